/*
 * late_barrier.h
 *	  The read barrier of a statement that turns out to read a replicated table after it has begun.
 *
 * Where only marked tables are replicated, a statement that names none of them starts without a
 * barrier, so that local work needs no quorum.  If a VOLATILE function or a trigger then reads one, it
 * waits at that point.  In any set-up, so does code that runs before the statement's plan does: for the
 * parser, the planner or a parameter.
 *
 * No query reads a replicated table under a snapshot that lacks the statement's read index.  A
 * snapshot that nothing has used yet is replaced.  Any other is compared with the index, and the query
 * fails with 40001 if it is too old.  That is rare, because whatever could read under a fixed snapshot
 * waits first (read_barrier.c).
 *
 * That first wait only spares the error, and no result depends on it.  So for *local* work, which
 * names no marked table, it is cut short after BRIEF_WAIT_MS.
 *
 * Process: client backend, parallel worker.
 */
#ifndef QUORUM_LATE_BARRIER_H
#define QUORUM_LATE_BARRIER_H

#include "postgres.h"

#include "executor/execdesc.h"

#include "base/util/shared_area.h"
#include "transaction/reads/read_barrier.h"

extern const SharedArea late_barrier_area;

/* ---- at the start of a client's statement ---- */

/* Code is about to run before the statement does.  Its wait also serves the statement. */
extern void statement_prepare(void);
extern void statement_begin(void);
extern void statement_forget_wait(void);

extern bool statement_has_waited(void);
extern bool statement_has_waited_first(void);	/* before it took any snapshot */

/* read_wait_for_quorum(), whose index then serves for the rest of the statement. */
extern bool statement_wait_for_quorum(ReadExtent extent, bool is_local);
extern bool statement_wait_was_cut_short(void);

/* ---- transactions with one snapshot ---- */

/* The snapshot is recent enough. */
extern void transaction_note_covered(void);
extern bool transaction_is_covered(void);

/* Waits and compares, unless that is known already.  Raises 25006 or 40001. */
extern void transaction_check_snapshot(Snapshot snapshot);

/* ---- exported snapshots ---- */

/*
 * An imported snapshot shows the moment of its export, if it was current then.  One that was exported
 * without a quorum, or for stale reads, is compared with the importer's read index like any other.
 */
extern void transaction_note_export(void);
extern bool exported_snapshot_is_stale(const char *identifier); /* ask before the import */
extern void transaction_note_import(void);	/* of a snapshot that is not stale */

/* ---- inside a statement ---- */

/* Waits, unless the statement has tried that already.  Returns false if the wait has failed. */
extern bool late_barrier_try(bool is_local);

/* Before a function that shares the active snapshot, which must be unused. */
extern void late_barrier_call(void);

/* Before a query or utility statement starts; either may get a new snapshot. */
extern void late_barrier_query(QueryDesc *query);
extern void late_barrier_utility(Node *statement);

/* Before a foreign key check that runs no query.  The active snapshot is the check's own. */
extern void late_barrier_key_check(void);

/* Before a parallel query runs: tells its workers whether they need a barrier of their own. */
extern void late_barrier_inform_workers(const QueryDesc *query);

#endif							/* QUORUM_LATE_BARRIER_H */
