/*
 * ddl_rows.h
 *	  Values that a statement gives to rows that are there.  What another node might compute otherwise comes from the origin.
 *
 * Process: the client backend that runs the statement.
 *
 * Code of users is never run again on other nodes for that: it may write rows, which are in the log already, and whoever owns a table could stop the other nodes by it.
 */
#ifndef QUORUM_DDL_ROWS_H
#define QUORUM_DDL_ROWS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "schema/common/ddl_record.h"

/* What is known before ALTER TABLE runs. */
typedef struct AlteredTable
{
	const AlterTableStmt *statement;	/* a copy: the server writes into its own */
	Oid			relid;
	List	   *files;			/* of it and what inherits from it */
	List	   *columns;		/* char *: that ADD COLUMN will make */
	bool		changes_type;	/* of a column */
	bool		has_own_values;	/* other nodes might compute them otherwise */
	List	   *merged;			/* char *: of those columns, the ones that a child already has */
	List	   *replaceable;	/* char *: the ones whose default other nodes may replace with a constant */
	bool		needs_rows;		/* it has such values, and no constant can stand for them */
} AlteredTable;

extern void ddl_rows_before(AlteredTable *table, const AlterTableStmt *statement, const char *query);

/* After it: notes constants, and the tables that the statement is to find empty elsewhere.  Returns these, as Oid; their rows are to be sent. */
extern List *ddl_rows_after(AlteredTable *table, DdlRecord *record);

/*
 * All rows, as insertions.  The table is locked against others.  is_decoded: cluster slots on the other
 * nodes are to show them.
 */
extern void ddl_send_rows(Oid relid, uint64 table_id, bool is_decoded);

#endif							/* QUORUM_DDL_ROWS_H */
