/*
 * table_copy.h
 *	  Sends what quorum.replicate() sends before the table becomes active: its definition and its rows.  Process: client backend.
 */
#ifndef QUORUM_TABLE_COPY_H
#define QUORUM_TABLE_COPY_H

#include "postgres.h"

#include "utils/relcache.h"

#include "log/entries/marking.h"

/*
 * All of it belongs to the caller's transaction: definition and rows are changes of that, and nothing is sent before it commits.  The name
 * was reserved before it was looked whether it is free.  Returns the number of rows that a snapshot taken now sees.  Tells its progress.
 */
extern void table_copy_reserve_name(Relation relation, uint64 table_id);
extern uint64 table_copy_capture(Relation relation, uint64 table_id, const char *definition);
extern uint64 table_copy_capture_rows(Relation relation, uint64 table_id);	/* alone: the others have the definition otherwise */

/* In place of the definitions.  Each table's rows and activation must follow. */
extern void table_copy_capture_marking(const Marking *marking);

/* From the commit of the caller's transaction on it is replicated, here and, by its write set, on every other node. */
extern void table_copy_activate(Oid relation_id, uint64 table_id, uint64 row_count);

/* Undoes what an interrupted replicate() left. */
extern void table_copy_send_forget(uint64 table_id);

#endif							/* QUORUM_TABLE_COPY_H */
