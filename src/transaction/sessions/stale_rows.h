/*
 * stale_rows.h
 *	  Keeps sessions in a tagged database from seeing unlogged rows from before a failover.
 *
 * A failover empties unlogged tables (replica/apply/databases/unlogged_tables.h), but must not
 * visit every database.  So the apply worker only marks each tagged database with a file.  The
 * first session that finds the mark has the tables emptied by a worker, if any has rows, and all
 * others wait.
 */
#ifndef QUORUM_STALE_ROWS_H
#define QUORUM_STALE_ROWS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/util/hook_call.h"
#include "base/util/shared_area.h"

/* In any replicated database, in a transaction.  The list has the OIDs of such tables with pages. */
extern bool table_is_emptied_at_failover(Oid relid);
extern List *unlogged_tables_with_rows(void);

/* Apply worker, in a transaction. */
extern void stale_rows_mark_databases(void);

/* A session, before a transaction's first statement.  Reports at that level if it cannot. */
extern void stale_rows_remove(int elevel);

/*
 * The worker.  The first takes a lock that lasts until the process exits, and returns whether this
 * database is marked.
 */
extern bool stale_rows_lock(void);
extern void stale_rows_unmark(void);

/* Step of the utility hook: a copy of a marked database is marked too. */
extern void stale_rows_utility(UtilityCall *call);

extern const SharedArea stale_rows_area;

#endif							/* QUORUM_STALE_ROWS_H */
