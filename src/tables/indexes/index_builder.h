/*
 * index_builder.h
 *	  Builds the indexes of large tables in the background, as REINDEX CONCURRENTLY does; the apply
 *	  worker only creates their definitions.  It also works off analyze_queue.h,
 *	  reindex_queue.h and pending_lists.h.
 *
 * Process: a background worker in each database, which ends when there is nothing left to build.
 */
#ifndef QUORUM_INDEX_BUILDER_H
#define QUORUM_INDEX_BUILDER_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/util/shared_area.h"

/*
 * For the apply worker and streaming apply workers, outside any transaction.  Call the first at
 * startup, and the second after a commit that may have left an index to build.
 */
extern void index_builder_look(void);
extern void index_builder_note_commit(void);

/* For work that need not wait for a commit. */
extern void index_builder_start(void);

/* For the visitor of a tagged database, in a transaction: has the builder do what is left to do. */
extern void index_builder_visit(bool is_first);

/* For the check worker: starts a builder whose delay has passed. */
extern void index_builder_start_next(void);

/* While the builder lacks a worker slot, the apply worker keeps trying to start it. */
#define INDEX_BUILDER_RESTART_MS 1000
extern bool index_builder_lacks_worker(void);
extern void index_builder_try_again(void);

extern PGDLLEXPORT void quorum_index_builder_main(Datum argument);

extern const SharedArea index_builder_area;

extern bool is_index_builder(int pid);

/* The processes that an index of that database waits for: its builder, or else those that leave no room. */
extern List *index_builder_pids(Oid database);

/*
 * For the timer of a process that locks tables for another node's DDL; safe in a signal handler.
 * Ends the builder, and returns true, if this process waits for the table that it works on.  Waiting
 * would deadlock, because a concurrent build waits for older snapshots.  The builder starts again.
 */
extern bool index_builder_end_if_blocking(void);

#endif							/* QUORUM_INDEX_BUILDER_H */
