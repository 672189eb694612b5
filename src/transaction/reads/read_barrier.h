/*
 * read_barrier.h
 *	  Linearizable reads: which statements need one (read_scope.c), how one waits (read_wait.c), where that is done (read_barrier.c), and
 *	  which can do without (point_write.c).
 *	  Process: client backend.
 */
#ifndef QUORUM_READ_BARRIER_H
#define QUORUM_READ_BARRIER_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "nodes/parsenodes.h"
#include "optimizer/planner.h"

#include "base/util/compat.h"
#include "base/util/compat_query.h"
#include "base/util/hook_call.h"

/* ---- read_scope.c ---- */

typedef enum ReadScope
{
	READS_NOTHING,				/* that is replicated */
	READS_WRITTEN_ROW,			/* see point_write.c */
	READS_TABLES				/* itself or, as far as can be known, in a function or trigger */
} ReadScope;

/* Tables or large objects. */
extern bool replicated_data_exists(void);

/* Are only marked tables replicated, so that a statement may start without a barrier (late_barrier.h)? */
extern bool barrier_is_deferred(void);

/* The one place that decides what a query that is about to start has to see. */
extern ReadScope query_read_scope(const QueryDesc *query);

/* The same inside a statement, where the queries of functions and triggers are checked when they start. */
extern bool nested_plan_needs_barrier(const PlannedStmt *plan);

/* Could a function read a replicated table under the plan's own snapshot? */
extern bool plan_shares_snapshot(const PlannedStmt *plan);

/* Does it call a user's function, or write a table, which may fire triggers? */
extern bool plan_may_run_code(const PlannedStmt *plan);

/* Directly, or through a partitioned table. */
extern bool plan_inserts_replicated_rows(const PlannedStmt *plan);

/* In itself, not in a function or trigger. */
extern bool plan_reads_replicated_table(const PlannedStmt *plan);

/*
 * Also as the target of a plain INSERT, or by its OID alone, as a catalog query does.  In a custom plan,
 * any parameter with that OID counts.
 */
extern bool plan_names_replicated_table(const PlannedStmt *plan);

/* Can only a function, a trigger or a foreign key lead it to a marked table? */
extern bool plan_is_local(const PlannedStmt *plan);

/* The same for a utility statement, whose query this rewrites, and so locks its tables. */
extern bool utility_is_local(const UtilityCall *call);

/* Does a utility statement read one?  What it runs through the executor is looked at there. */
extern bool utility_needs_read_barrier(Node *statement);

/* Those that only start a query: the barrier is at its start. */
extern bool utility_merely_starts_query(Node *statement);

/* Does the plan use a replicated table that this transaction has locked against writes? */
extern bool plan_blocks_apply(const PlannedStmt *plan);

/* ---- read_barrier.c ---- */

/* For foreign_key_checks.h; the plan only names the table.  May replace the active snapshot. */
extern void barrier_before_key_check(const PlannedStmt *plan);

/* Steps of the hooks for the planner and for function calls. */
extern PlannedStmt *barrier_plan(planner_hook_type next, PLANNER_PARAMETERS);
extern bool barrier_claims(Oid function);
extern void barrier_enter_function(Oid function);

/* ---- stale_errors.c ---- */

/* In PG_CATCH, for a plain INSERT or a write by key that has passed no barrier. */
pg_noreturn extern void stale_error_rethrow(const QueryDesc *query);

/* ---- point_write.c ---- */

/* Is it an UPDATE or DELETE of one row by its primary key, that reads nothing else? */
extern bool point_write_has_shape(const PlannedStmt *plan);

/* After such a query has run without a barrier: if it found no row, it runs again behind one.  Not among the client's statements. */
extern void point_write_repeat(QueryDesc *query);

/* ---- quarantine.c ---- */

/* Raises an error if the plan uses a table whose rows are known to differ on this node. */
extern void quarantine_check_plan(const PlannedStmt *plan);

/* ---- read_wait.c ---- */

typedef enum ReadExtent
{
	READ_ACKNOWLEDGED,			/* enough for a linearizable read */
	READ_CHOSEN					/* and what this node knows to be chosen: for a snapshot that is kept, which would conflict with it, and for places in the log */
} ReadExtent;

/*
 * Waits until this node has applied all that was acknowledged anywhere before the call, and returns true.  False: no quorum confirms that.
 * Interruptible: holds no lock but those of the transaction, and has interrupts enabled.
 */
extern bool read_wait_for_quorum(ReadExtent extent, uint64 *read_index);

/* The same, but also false after this long, or at once while the node lacks what timed out before. */
#define BRIEF_WAIT_MS 1000
extern bool read_wait_briefly(ReadExtent extent, uint64 *read_index);

/* For clients' statements: does quorum.max_staleness let this one begin at once? */
extern bool read_wait_is_skipped(uint64 *read_index);

/* Called whenever read_wait_for_quorum() has succeeded.  _PG_init sets it. */
extern void (*read_wait_before_snapshot) (void);

/* Raises 25006 for the above. */
pg_noreturn extern void report_no_linearizable_read(void);

#endif							/* QUORUM_READ_BARRIER_H */
