/*
 * view_rows.h
 *	  The rows of a materialized view are computed on one node and replicated.
 *
 * WRITESET_VIEW_ROWS is u8 flags, text schema, text name, u32 count and that many rows.  Flag 1: the
 * view's earlier rows are removed first.  Flag 2: readers are not blocked, as with CONCURRENTLY.
 * Flag 4, only with flag 2: the rows are added to those that stay.  Flag 1 then removes only the rows
 * that are listed before the count (view_changes.h).
 */
#ifndef QUORUM_VIEW_ROWS_H
#define QUORUM_VIEW_ROWS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lockdefs.h"

#include "log/entries/writeset.h"
#include "schema/common/ddl_statement.h"

/* On the origin, after the statement: notes the view whose rows must follow it, if any. */
extern void view_rows_note(DdlStatement *statement);

/* Adds the rows of the view, or their changes, to the write set, unless it is not populated. */
extern void view_rows_capture(Oid relid, bool is_concurrent);

/* In the apply worker: the body of the operation is read from the reader. */
extern void view_rows_apply(WriteSetReader *reader);

/* The replicated materialized view of that name, locked in that mode, or InvalidOid. */
extern Oid	view_rows_find(char *schema_name, char *view_name, LOCKMODE mode);

/* Gives the view an empty file, and marks it as populated or not. */
extern void view_rows_renew(Oid relid, bool is_populated);

#endif							/* QUORUM_VIEW_ROWS_H */
