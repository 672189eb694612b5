/*
 * table_history.h
 *	  The history of marked tables, in quorum.table_ddl: their markings, and their DDL.
 *
 * Each node adds a row in the transaction that marks or changes a table.  A resync replays the donor's rows
 * that its own node has missed (replica/resync/missed_ddl.c), and then takes over the donor's history.
 *
 * The statements of one table form a chain: each row names the one before it.  The end of the chain is the
 * version of this node's definition, so it is kept as long as the table is replicated.  Apart from that only
 * the last TABLE_HISTORY_LENGTH changes are kept.  Markings are not in the chain, because a node whose
 * extension was older than 1.4 has no row for them.
 *
 * The renames of enum labels are all kept, because nothing else could show them (replica/resync/missed_labels.c).
 */
#ifndef QUORUM_TABLE_HISTORY_H
#define QUORUM_TABLE_HISTORY_H

#include "postgres.h"

#include "schema/common/ddl_record.h"

#define TABLE_HISTORY_LENGTH 10000

/* The columns of quorum.table_ddl, as this query returns them. */
#define TABLE_HISTORY_COLUMNS 8
#define TABLE_HISTORY_QUERY \
	"SELECT change_id, table_id, previous, place, origin_node, statement, log_format," \
	" pg_catalog.encode(record, 'hex') FROM quorum.table_ddl ORDER BY place, change_id"

typedef struct HistoryRow
{
	uint64		change_id;		/* 0 for a marking */
	uint64		table_id;
	uint64		previous;		/* change_id of the table's statement before this one; 0 if none */
	int64		place;
	uint32		origin_node;
	const char *statement;
	int			log_format;
	StringInfoData record;		/* a write set operation, followed by its CRC32C */
} HistoryRow;

extern void table_history_store(const DdlRecord *record, uint32 origin_node);

/* After a table has become active.  Does nothing unless it is a marked table. */
extern void table_history_store_marking(uint64 table_id);

/* A suspension, or with table_id 0 a resumption (suspension.h).  Like markings, they are not in the chain. */
extern void table_history_store_operation(uint64 table_id, const StringInfoData *operation);

/* Takes the body of a WRITESET_TYPE_LABEL operation, and stores it if it is a rename. */
extern void table_history_store_label(const char *body, int length);

/* The change_id of the table's last statement on this node; 0 if none. */
extern uint64 table_history_version(uint64 table_id);

/* How many rows have this ID. */
extern int64 table_history_count(uint64 table_id);

/* Makes the history that of another node (HistoryRow *); NIL empties it. */
extern void table_history_replace(const List *rows);

/* These validate what they read, because it comes from a peer.  The first takes a row of TABLE_HISTORY_QUERY. */
extern HistoryRow *table_history_parse(char *const *columns);
extern void table_history_read_statement(const HistoryRow *row, DdlRecord *record);
extern char *table_history_read_marking(const HistoryRow *row, DdlTable *table);	/* returns the definition */

/* Is the row such an operation?  If so, the reader is at its body. */
extern bool table_history_read_operation(const HistoryRow *row, WriteSetOperation operation, WriteSetReader *reader);

#endif							/* QUORUM_TABLE_HISTORY_H */
