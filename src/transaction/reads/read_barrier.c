/*
 * read_barrier.c
 *	  Where statements wait so that their reads are linearizable: hooks at the start of queries and of utility statements.
 *
 * Process: client backend.  A statement that reads replicated tables waits, before it begins, until this node has applied all that was
 * acknowledged before, and takes its snapshot afterwards.  What runs inside of a statement (functions, triggers) has waited with it.
 *
 * A transaction with one snapshot (REPEATABLE READ, SERIALIZABLE) waits in its first statement, whatever that reads, since the later ones keep its
 * snapshot.  The snapshot is taken again after the wait (first_snapshot.c).  One that can't be replaced (it comes from a background worker)
 * is compared with what was acknowledged, and refused with 40001 if it is too old.  An imported snapshot and that of a replication
 * slot are used as they are, because the client has asked for that moment.
 *
 * The rule: a statement's plan and snapshot are both made after this node has applied its read index.  The plan is made again if definitions may have
 * changed (replan.c).  Snapshots are always the server's own, and none with a gap in the log is used (exact_snapshot.c).
 *
 * Must never run in the apply worker, in parallel workers, or for statements below the client's own.
 *
 * Invariants
 *	 1. nesting_level is 0 iff no query, and no utility statement but those that merely start a query, runs in this backend.
 *
 * Locks: see read_wait.c.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/objectaccess.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/portal.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "ipc/exact_snapshot.h"
#include "ipc/position.h"
#include "ipc/proposal_queue.h"
#include "ipc/turn.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/large_objects.h"
#include "transaction/capture/written_tables.h"
#include "transaction/reads/active_snapshot.h"
#include "transaction/reads/first_snapshot.h"
#include "transaction/reads/give_way.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/reads/replan.h"

/* A statement that reads nothing replicated, such as a query of quorum.status, waits no longer than this for a snapshot without a gap. */
#define STATUS_PATIENCE_MS 1000

static int	nesting_level = 0;
static Portal calling_portal = NULL;	/* that of the utility statement which runs; it may be a CALL */
static QueryDesc *unchecked_query = NULL;	/* began without a barrier (point_write.c), and may have to run again behind one */
static LocalTransactionId covered_transaction = InvalidLocalTransactionId;	/* whose one snapshot is known to be recent enough */

/*
 * Without a portal there is no statement of the client: deferred triggers at the end of a transaction without COMMIT.  A background
 * worker has none for any of its statements.  A physical standby is no member: it shows what it has replayed, as any hot standby does.
 */
pg_attribute_hot static bool
may_need_barrier(void)
{
	return nesting_level == 0 && quorum_read_consistency == READ_LINEARIZABLE && !am_apply_worker && !IsParallelWorker() &&
		(ActivePortal != NULL || MyBackendType == B_BG_WORKER) && IsTransactionState() && in_quorum_database() && !RecoveryInProgress();
}

/* Functions that the planner evaluates are part of the statement, and have waited with it. */
static void
plan_again(QueryDesc *query)
{
	nesting_level++;
	PG_TRY();
	{
		query->plannedstmt = replan_query(query);
	}
	PG_FINALLY();
	{
		nesting_level--;
	}
	PG_END_TRY();
	quarantine_check_plan(query->plannedstmt);
}

/* ---- the wait ---- */

/* For a transaction that keeps the snapshot that it has. */
static void
check_snapshot(Snapshot snapshot)
{
	uint64		read_index;
	uint64		position;

	if (covered_transaction == LOCAL_XID(MyProc))
		return;

	/* No hook shows whether CREATE_REPLICATION_SLOT has set the snapshot; it requires this level. */
	if (MyBackendType == B_WAL_SENDER && XactIsoLevel == XACT_REPEATABLE_READ)
		return;
	if (!read_wait_for_quorum(READ_CHOSEN, &read_index))
		report_no_linearizable_read();
	if (!position_is_current(snapshot, read_index, &position))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not read: the snapshot of the transaction is too old for a linearizable read"),
				 errdetail("The snapshot is at log index %llu, but commits up to %llu were acknowledged "
						   "before the statement began.",
						   (unsigned long long) position, (unsigned long long) read_index),
				 errhint("Retry with a newer snapshot.")));
	covered_transaction = LOCAL_XID(MyProc);
}

/*
 * The first statement of a transaction with one snapshot.  Without a quorum one that reads nothing replicated goes on, and a later one that does asks
 * again.  One that stands alone and reads nothing replicated need not wait.
 */
static void
first_statement_barrier(QueryDesc *query, bool stands_alone)
{
	uint64		read_index;

	if (!replicated_data_exists() || RecoveryInProgress())
	{
		first_snapshot_settle();
		return;
	}
	replan_note_wait();
	if (!stands_alone && read_wait_for_quorum(READ_CHOSEN, &read_index))
	{
		if (query != NULL && replan_is_needed())
			plan_again(query);
		if (first_snapshot_renew(query, quorum_commit_timeout_ms))
			covered_transaction = LOCAL_XID(MyProc);
	}
	else if (!turn_is_shared())
		first_snapshot_settle();
	else if (query != NULL && !IsTransactionBlock() && query_read_scope(query) == READS_NOTHING)
		(void) first_snapshot_renew(query, STATUS_PATIENCE_MS);
	else
		(void) first_snapshot_renew(query, quorum_commit_timeout_ms);
}

static void
wait_before_snapshot(void)
{
	uint64		read_index;

	if (!read_wait_for_quorum(READ_ACKNOWLEDGED, &read_index))
		report_no_linearizable_read();
}

/* Like the check of a foreign key: it acts on the newest version of each row, whatever its snapshot shows. */
static bool
only_locks_rows_of_one_table(const PlannedStmt *plan)
{
	return list_length(plan->relationOids) == 1 &&
		(plan->rowMarks != NIL || plan->commandType == CMD_UPDATE || plan->commandType == CMD_DELETE);
}

/* A query of a function, or of a client that reads what this node has, does not wait for a quorum.  What it sees is to be a prefix of the log all the same. */
static bool
may_see_a_gap(const QueryDesc *query)
{
	const PlannedStmt *plan = query->plannedstmt;

	return turn_is_shared() && turn_highest_granted() != 0 && plan->relationOids != NIL && !only_locks_rows_of_one_table(plan) &&
		!IsolationUsesXactSnapshot() && !am_apply_worker && !IsInParallelMode() && IsTransactionState() && snapshot_is_unused(query->snapshot) &&
		!exact_snapshot_is_newest(query->snapshot) && in_quorum_database() && replicated_tables_exist() && plan_reads_replicated_table(plan);
}

static void
query_barrier(QueryDesc *query)
{
	replan_note_wait();
	if (IsolationUsesXactSnapshot())
	{
		if (first_snapshot_is_open())
			first_statement_barrier(query, false);
		else if (replan_is_needed())	/* a utility statement around the query may have waited */
			plan_again(query);
		check_snapshot(query->snapshot);
		return;
	}
	give_way_begin(query);
	wait_before_snapshot();
	if (give_way_end() || replan_is_needed())
	{
		renew_query_snapshot(query);	/* the planner may evaluate functions */
		plan_again(query);
	}
	if (!exact_snapshot_is_newest(query->snapshot))
		renew_query_snapshot(query);
}

static void
utility_barrier(void)
{
	if (IsolationUsesXactSnapshot())
	{
		check_snapshot(GetTransactionSnapshot());
		return;
	}
	wait_before_snapshot();
	if (portal_snapshot_is_active())
		renew_portal_snapshot();
}

/* SET TRANSACTION SNAPSHOT */
static bool
imports_snapshot(Node *statement)
{
	return IsA(statement, VariableSetStmt) && ((VariableSetStmt *) statement)->name != NULL &&
		strcmp(((VariableSetStmt *) statement)->name, "TRANSACTION SNAPSHOT") == 0;
}

/*
 * A node that lags visibly waits all the same: else a client that changes on it what another has just changed elsewhere, one after the
 * other, would get a needless 40001.
 */
static bool
may_write_unchecked(const QueryDesc *query)
{
	return !IsolationUsesXactSnapshot() && !IsSubTransaction() && query->instrument_options == 0 &&
		!shmem_lags_visibly(turn_applied_index()) && !turn_lacks_given_up();
}

/* Of a transaction with one snapshot, and it is the client's. */
static bool
is_first_statement(void)
{
	return nesting_level == 0 && ActivePortal != NULL && !am_apply_worker && IsTransactionState() && in_quorum_database() && first_snapshot_is_open();
}

/*
 * Behind a COMMIT in a procedure or a DO block.  Nothing has waited for it, and it need not see more than this node has; but that without a gap.  Where the snapshot can't be
 * replaced it is an error if it has one.
 */
static void
first_statement_in_procedure(QueryDesc *query)
{
	if (first_snapshot_renew_in_procedure(query, calling_portal))
		return;
	first_snapshot_settle();
	(void) position_of_copy(query->snapshot);
}

static bool
is_first_in_procedure(void)
{
	return nesting_level > 0 && turn_is_shared() && calling_portal != NULL && ActiveSnapshotSet() && !am_apply_worker && IsTransactionState() && in_quorum_database() &&
		first_snapshot_is_open() && replicated_tables_exist();
}

/* ---- hooks ---- */

pg_attribute_hot void
barrier_start(QueryCall *call)
{
	ReadScope	scope = READS_NOTHING;

	if ((call->flags & EXEC_FLAG_EXPLAIN_ONLY) == 0 && may_need_barrier())
		scope = query_read_scope(call->query);
	if (nesting_level == 0)
		unchecked_query = scope == READS_WRITTEN_ROW && may_write_unchecked(call->query) ? call->query : NULL;
	if (scope != READS_NOTHING && unchecked_query != call->query)
		query_barrier(call->query);
	else if (is_first_statement())
		first_statement_barrier(call->query, quorum_read_consistency != READ_LINEARIZABLE || !IsTransactionBlock());
	else if (is_first_in_procedure())
		first_statement_in_procedure(call->query);
	else if ((call->flags & EXEC_FLAG_EXPLAIN_ONLY) == 0 && may_see_a_gap(call->query))
		renew_query_snapshot(call->query);
	if (first_snapshot_has_gap() && plan_reads_replicated_table(call->query->plannedstmt))
		exact_snapshot_report_gap();
	snapshot_mark_used(call->query->snapshot);
	if (nesting_level == 0)
		give_way_note_statement();
	query_goes_on(call);
}

pg_attribute_hot void
barrier_run(QueryCall *call)
{
	volatile bool is_unchecked = nesting_level == 0 && unchecked_query == call->query;

	if (nesting_level == 0)
		unchecked_query = NULL; /* another query may come to be where this one was */
	nesting_level++;
	PG_TRY();
	{
		query_goes_on(call);
		if (is_unchecked)
			point_write_repeat(call->query);
	}
	PG_FINALLY();
	{
		nesting_level--;
	}
	PG_END_TRY();
}

void
barrier_finish(QueryCall *call)
{
	nesting_level++;
	PG_TRY();
	{
		query_goes_on(call);
	}
	PG_FINALLY();
	{
		nesting_level--;
	}
	PG_END_TRY();
}

/* Those that only start a query: the barrier is at its start. */
static bool
merely_starts_a_query(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_ExplainStmt:
		case T_CreateTableAsStmt:
		case T_RefreshMatViewStmt:
		case T_ExecuteStmt:
		case T_DeclareCursorStmt:
			return true;
		case T_CopyStmt:
			return !((CopyStmt *) statement)->is_from;
		default:
			return false;
	}
}

static void
run_query_in_utility(UtilityCall *call)
{
	const UtilityCall *previous = replan_set_utility(call);

	PG_TRY();
	{
		utility_goes_on(call);
	}
	PG_FINALLY();
	{
		(void) replan_set_utility(previous);
	}
	PG_END_TRY();
}

static void
run_nested_utility(UtilityCall *call)
{
	if (nesting_level == 0 && !IsA(call->statement->utilityStmt, TransactionStmt) && !IsA(call->statement->utilityStmt, VariableSetStmt))
		give_way_note_statement();
	if (nesting_level++ == 0)
		calling_portal = ActivePortal;
	PG_TRY();
	{
		utility_goes_on(call);
	}
	PG_FINALLY();
	{
		if (--nesting_level == 0)
			calling_portal = NULL;
	}
	PG_END_TRY();
}

void
barrier_utility(UtilityCall *call)
{
	bool		is_import = imports_snapshot(call->statement->utilityStmt);

	/* Those without a snapshot (SET, SHOW, LOCK, SAVEPOINT) read nothing under it. */
	if (is_first_statement() && portal_snapshot_is_active())
		first_statement_barrier(NULL, quorum_read_consistency != READ_LINEARIZABLE);
	if (may_need_barrier() && utility_needs_read_barrier(call->statement->utilityStmt))
	{
		utility_barrier();
		if (replan_is_needed())
			replan_utility(call);
	}
	else if (turn_is_shared() && !am_apply_worker && !IsolationUsesXactSnapshot() && IsTransactionState() && IsA(call->statement->utilityStmt, CopyStmt) &&
			 portal_snapshot_is_active() && in_quorum_database() && utility_needs_read_barrier(call->statement->utilityStmt))
		renew_portal_snapshot();
	if (first_snapshot_has_gap() && IsA(call->statement->utilityStmt, CopyStmt) && utility_needs_read_barrier(call->statement->utilityStmt))
		exact_snapshot_report_gap();
	if (merely_starts_a_query(call->statement->utilityStmt))
		run_query_in_utility(call);
	else
		run_nested_utility(call);
	if (is_import)
	{
		covered_transaction = LOCAL_XID(MyProc);
		first_snapshot_settle();
	}
}

static void
large_object_barrier(void)
{
	if (quorum_read_consistency != READ_LINEARIZABLE || IsParallelWorker() || RecoveryInProgress() ||
		!database_capture_is_complete())
		return;
	if (IsolationUsesXactSnapshot())
		check_snapshot(GetTransactionSnapshot());
	else if (GetActiveSnapshot()->regd_count == 0)	/* else a query within the call has it */
	{
		wait_before_snapshot();
		renew_call_snapshot();
	}
}

/* The fast path of the protocol (PQfn, large objects) calls a function without a portal and without a statement, under a snapshot of its own. */
pg_attribute_hot void
barrier_note_function(Oid function)
{
	if (ActivePortal != NULL || debug_query_string != NULL || nesting_level != 0 || am_apply_worker ||
		!IsTransactionState() || !ActiveSnapshotSet() || !in_quorum_database())
		return;
	if (first_snapshot_is_open())
		first_statement_barrier(NULL, quorum_read_consistency != READ_LINEARIZABLE);
	if (large_objects_function_looks_up(function))
		large_object_barrier();
}
