/*
 * late_barrier.h
 *	  The read barrier of a statement that turns out to read a marked table after it has begun.
 *
 * Where only single tables are replicated, a statement that names none of them starts without a
 * barrier, so that local work needs no quorum.  If a function, a trigger or a later statement of a
 * transaction with one snapshot then reads a marked table, it waits at that point.
 *
 * The rule: no query reads a marked table under a snapshot that lacks the statement's read index.
 * A snapshot that nothing has used yet is replaced.  Any other is compared with the index, and the
 * query fails with 40001 if it is too old.
 *
 * Two kinds of advice keep that error rare, by making a statement wait before it begins: what the
 * catalogs predict (read_prediction.h), and hints that earlier statements of the same shape have
 * left.  If such a wait finds no quorum, the statement goes on.  So wrong advice costs a wait or a
 * retry, and never causes a stale read.
 *
 * Process: client backend, parallel worker.
 */
#ifndef QUORUM_LATE_BARRIER_H
#define QUORUM_LATE_BARRIER_H

#include "postgres.h"

#include "executor/execdesc.h"

#include "base/util/hook_call.h"
#include "base/util/shared_area.h"
#include "transaction/reads/read_barrier.h"

extern const SharedArea late_barrier_area;

/* ---- at the start of a client's statement ---- */

extern void statement_forget_barrier(void);

/* Should the statement wait now, although it names no marked table? */
extern bool query_expects_late_read(const QueryDesc *query);
extern bool utility_expects_late_read(const UtilityCall *call);

/* read_wait_for_quorum(), whose index then serves for the rest of the statement. */
extern bool statement_wait_for_quorum(ReadExtent extent);

/* ---- transactions with one snapshot ---- */

/* The snapshot is recent enough, or the client has chosen it. */
extern void transaction_note_covered(void);

/* Waits and compares, unless that is known already.  Raises 25006 or 40001. */
extern void transaction_check_snapshot(Snapshot snapshot);

/* ---- inside a statement ---- */

/* Before a query or utility statement starts; either may get a new snapshot. */
extern void late_barrier_query(QueryDesc *query);
extern void late_barrier_utility(Node *statement);

/* Before a foreign key check that runs no query.  The active snapshot is the check's own. */
extern void late_barrier_key_check(void);

/* Before a parallel query runs: tells its workers whether they need a barrier of their own. */
extern void late_barrier_inform_workers(const QueryDesc *query);

#endif							/* QUORUM_LATE_BARRIER_H */
