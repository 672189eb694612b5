/*
 * new_table_rows.h
 *	  Makes logical decoding show the rows that a new table gets before it is replicated.
 *
 * CREATE TABLE AS fills the table first, and the capture trigger comes at the end of the statement.
 * So the writer puts markers around the statement's rows (log/markers/change_filter.h).  An event
 * trigger may fill the table of a plain CREATE TABLE in the same way.
 *
 * Process: the client backend that runs the statement.
 */
#ifndef QUORUM_NEW_TABLE_ROWS_H
#define QUORUM_NEW_TABLE_ROWS_H

#include "postgres.h"

#include "catalog/objectaccess.h"

typedef struct NewTableWatch
{
	struct NewTableWatch *outer;	/* of the statement that runs this one */
	bool		expects_table;
	Oid			relid;			/* the marked table, once it exists */
} NewTableWatch;

/* Around the server's part of each DDL statement.  Call the second after an error too. */
extern void new_table_watch_begin(NewTableWatch *watch, bool expects_table);
extern void new_table_watch_end(const NewTableWatch *watch);

extern void new_table_note_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id,
								  const void *argument);

/* Does this node's WAL show the table's rows so far as insertions? */
extern bool new_table_is_marked(const NewTableWatch *watch, Oid relid);

/* Once the statement's tables are replicated. */
extern void new_table_finish(const NewTableWatch *watch);

#endif							/* QUORUM_NEW_TABLE_ROWS_H */
