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
 * slot are used as they are while the node has a quorum, because the client has asked for that moment.
 *
 * Whatever could read a replicated table under a snapshot that is already fixed waits first.  It starts
 * all the same if there is no quorum, or if it is local work and the wait is long.  That is a transaction with one snapshot, and a
 * function that shares its caller's snapshot (plan_calls.h).  If a plan calls the function, the query
 * waits at its start; otherwise the call itself does.  Any other code waits when it reaches such a
 * table (late_barrier.h).
 *
 * In multi-primary mode a write also waits if it draws from a replicated sequence (sequence_order.c),
 * or if its session holds an advisory lock (advisory_locks.c).
 *
 * The rule: a statement's plan and snapshot are both made after this node has applied its read index.  The plan is made again if definitions may have
 * changed (replan.c).  Snapshots are always the server's own, and none with a gap in the log is used (exact_snapshot.c).
 *
 * Must never wait in the apply worker.  Only the late barrier waits in parallel workers, or for statements below the client's own.
 *
 * Invariants
 *	 1. nesting_level is 0 iff no query, no client's planner, and no utility statement but those that merely start a query, runs in this backend.
 *
 * Locks: see read_wait.c.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/portal.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "base/util/pinned_catalog.h"
#include "base/util/run_sql.h"
#include "ipc/positions/position.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/exact_snapshot.h"
#include "ipc/reads/read_lease.h"
#include "ipc/reads/read_round.h"
#include "ipc/reads/staleness.h"
#include "log/sequences/interleaving.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/effects/local_effects.h"
#include "transaction/capture/effects/sequence_order.h"
#include "transaction/capture/keys/advisory_locks.h"
#include "transaction/capture/rows/large_objects.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/reads/active_snapshot.h"
#include "transaction/reads/first_snapshot.h"
#include "transaction/reads/late_barrier.h"
#include "transaction/reads/lock_yield.h"
#include "transaction/reads/plan_calls.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/reads/replan.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

static int	nesting_level = 0;
static Portal calling_portal = NULL;	/* that of the utility statement which runs; it may be a CALL */
static QueryDesc *unchecked_query = NULL;	/* a write that began without a barrier (point_write.c, stale_errors.c) */
static bool alters_table = false;	/* the innermost utility statement is ALTER TABLE */
static TimestampTz fast_path_at = 0;	/* when the last message with a function call arrived */
static Oid	function_to_claim = InvalidOid;
static LocalTransactionId built_in_transaction = InvalidLocalTransactionId; /* see barrier_note_function() */

/*
 * Without a portal there is no statement of the client: deferred triggers at the end of a transaction without COMMIT.  A background
 * worker has none for any of its statements.  A physical standby is no member: it shows what it has replayed, as any hot standby does.
 */
pg_attribute_hot static bool
has_statement(void)
{
	return ActivePortal != NULL || MyBackendType == B_BG_WORKER;
}

pg_attribute_hot static bool
reads_are_linearizable(void)
{
	return quorum_read_consistency == READ_LINEARIZABLE && !am_apply_worker && IsTransactionState() && in_quorum_database() && !RecoveryInProgress();
}

pg_attribute_hot static bool
may_need_barrier(void)
{
	return nesting_level == 0 && has_statement() && !IsParallelWorker() && reads_are_linearizable();
}

static bool
in_trigger(void)
{
	return DatumGetInt32(DirectFunctionCall1(pg_trigger_depth, 0)) > 0;
}

/* Is a client's message being served?  A login has none, and must not depend on the quorum. */
pg_attribute_hot static bool
serves_request(void)
{
	return MyBackendType == B_BACKEND &&
		(debug_query_string != NULL || fast_path_at == GetCurrentStatementStartTimestamp());
}

/* Outside any statement, the parser, the planner, Bind and the fast path run code, and so do deferred triggers. */
pg_attribute_hot static void
note_code_before_statement(void)
{
	static LocalTransactionId synced = InvalidLocalTransactionId;

	if (nesting_level != 0 || ActivePortal != NULL)
		return;
	if (!in_trigger())
	{
		if (serves_request())
			statement_prepare();
	}
	else if (MyBackendType == B_BACKEND && debug_query_string == NULL && synced != LOCAL_XID(MyProc))
	{
		/* Sync ends a pipeline as COMMIT would, perhaps long after its last statement has waited. */
		synced = LOCAL_XID(MyProc);
		statement_begin();
	}
}

/*
 * The extension's own SQL waits by itself where it must.  Where the barrier is not deferred, a
 * statement that has waited first needs no more checks, and index builds and maintenance get none.
 */
pg_attribute_hot static bool
code_may_need_barrier(void)
{
	if (!reads_are_linearizable() || sql_is_running() || creating_extension ||
		!(has_statement() || serves_request() || in_trigger()))
		return false;
	return barrier_is_deferred() ||
		(!statement_has_waited_first() && MyBackendType == B_BACKEND && !InSecurityRestrictedOperation() &&
		 replicated_data_exists());
}

/* For any query but the statement's own. */
pg_attribute_hot static bool
may_need_late_barrier(void)
{
	return (nesting_level > 0 || !has_statement()) && code_may_need_barrier();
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

/*
 * The first statement of a transaction with one snapshot.  Without a quorum one that reads nothing replicated goes on, and a later one that does asks
 * again.  One that stands alone and reads nothing replicated need not wait.  A call on the fast path
 * has neither a query nor a utility statement.
 */
static void
first_statement_barrier(QueryDesc *query, const UtilityCall *utility, bool needs_wait)
{
	int			patience_ms = quorum_commit_timeout_ms;
	bool		is_current;

	if (!replicated_data_exists() || RecoveryInProgress())
	{
		first_snapshot_settle();
		return;
	}
	replan_note_wait();
	is_current = needs_wait && statement_wait_for_quorum(READ_CHOSEN, true);

	/* Only now is it worth finding out whether the statement is local. */
	if (needs_wait && !is_current && statement_wait_was_cut_short())
	{
		if (query != NULL ? plan_is_local(query->plannedstmt) : utility == NULL || utility_is_local(utility))
			patience_ms = BRIEF_WAIT_MS;
		else
			is_current = statement_wait_for_quorum(READ_CHOSEN, false);
	}
	if (is_current && query != NULL && replan_is_needed())
	{
		/* The planner may evaluate functions.  It may also wait for locks, so the snapshot is renewed twice. */
		(void) first_snapshot_renew(query, patience_ms);
		plan_again(query);
	}
	if (!is_current && query != NULL && !IsTransactionBlock() && query_read_scope(query) == READS_NOTHING)
		patience_ms = BRIEF_WAIT_MS;
	if ((is_current || turn_is_shared()) && first_snapshot_renew(query, patience_ms) && is_current)
		transaction_note_covered();
	first_snapshot_settle();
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
		!exact_snapshot_is_newest(query->snapshot) && in_quorum_database() && shared_tables_exist() && plan_reads_replicated_table(plan);
}

/* Without a quorum, a query that only might read replicated tables goes on. */
static void
query_barrier(QueryDesc *query, bool is_required)
{
	bool		has_waited;

	replan_note_wait();
	if (IsolationUsesXactSnapshot())
	{
		if (first_snapshot_is_open())
			first_statement_barrier(query, NULL, true);
		else if (replan_is_needed())	/* a utility statement around the query may have waited */
			plan_again(query);
		if (is_required)
			transaction_check_snapshot(query->snapshot);
		return;
	}
	lock_yield_begin(query);

	/* A function in a parameter of EXECUTE may have waited, and has then read under this snapshot. */
	has_waited = snapshot_is_covered(query->snapshot) ||
		statement_wait_for_quorum(READ_ACKNOWLEDGED, !is_required && plan_is_local(query->plannedstmt));
	if (!has_waited && is_required)
		report_no_linearizable_read();
	if (lock_yield_end() || replan_is_needed())
	{
		renew_query_snapshot(query);	/* the planner may evaluate functions */
		plan_again(query);
	}
	if (!has_waited)
		return;
	if (!snapshot_is_covered(query->snapshot) && !exact_snapshot_is_newest(query->snapshot))
		renew_query_snapshot(query);
	snapshot_mark_covered(query->snapshot);
}

/* For a utility statement, or a call on the fast path. */
static void
utility_barrier(bool owns_snapshot)
{
	if (IsolationUsesXactSnapshot())
		transaction_check_snapshot(GetTransactionSnapshot());
	else if (!statement_wait_for_quorum(READ_ACKNOWLEDGED, false))
		report_no_linearizable_read();
	else if (owns_snapshot)
		renew_call_snapshot();
}

static bool
lags_visibly(void)
{
	return shmem_lags_visibly(turn_applied_index()) || read_lease_awaits_commit();
}

/*
 * A node that lags visibly waits all the same: else a client that changes on it what another has just changed elsewhere, one after the
 * other, would get a needless 40001.  A node with a lease knows of every acknowledged commit, so there
 * this equals the barrier.
 */
static bool
may_write_unchecked(const QueryDesc *query)
{
	return !IsolationUsesXactSnapshot() && !IsSubTransaction() && query->instrument_options == 0 &&
		!lags_visibly() && !turn_lacks_given_up();
}

/* Likewise for a plain INSERT, but only where the wait needs no round trip. */
static bool
insert_waits_first(void)
{
	return writer_is_multi_primary() && lags_visibly() && read_lease_is_held();
}

/* Also where reads may be stale: the pollers on other nodes rely on it, and a write needs the quorum anyway. */
static bool
values_must_rise(void)
{
	return !am_apply_worker && in_quorum_database() && writer_is_multi_primary() && interleaving_is_in_force() &&
		!sql_is_running() && !creating_extension && !IsParallelWorker();
}

/*
 * Certification would not notice a value that is too low.  It would notice a write under an advisory
 * lock that this node has yet to apply, but with a needless 40001.
 */
static bool
write_waits_first(const PlannedStmt *plan)
{
	return gate_is_open() &&
		(advisory_locks_may_be_held() || (values_must_rise() && plan_uses_replicated_sequence(plan)));
}

/*
 * A plain INSERT reads unique indexes.  With one snapshot it relies on the wait of the transaction's
 * first statement, which local work may have cut short.
 */
pg_attribute_hot static bool
insert_lacks_wait(const PlannedStmt *plan)
{
	return IsolationUsesXactSnapshot() && plan_inserts_replicated_rows(plan) && code_may_need_barrier() &&
		barrier_is_deferred() && !transaction_is_covered();
}

/* The snapshot does not matter here.  Without a quorum, the error is the one that COMMIT would raise. */
static void
wait_before_writing(void)
{
	gate_check_may_write();
	if (!late_barrier_try(false))
		report_no_linearizable_read();
}

/* The plan is initialized, so the functions that it calls have been noted.  None has run yet. */
pg_attribute_hot static void
note_started(const QueryDesc *query)
{
	const PlannedStmt *plan = query->plannedstmt;
	bool		may_draw = plan->commandType != CMD_SELECT || plan->hasModifyingCTE ||
		(local_effects_sequence_calls() & SEQUENCE_CALL_NEXTVAL) != 0;

	if (may_draw && !statement_has_waited() &&
		((values_must_rise() && plan_uses_replicated_sequence(plan)) || insert_lacks_wait(plan)))
		wait_before_writing();
	if ((local_effects_sequence_calls() & SEQUENCE_CALL_NEXTVAL) != 0 && values_must_rise())
		sequence_order_note_targets(plan);
	sequence_order_note_start(may_draw);
	if (!advisory_locks_may_be_held())
		return;

	/* The queries of parallel workers do not come here. */
	if (plan->parallelModeNeeded && (statement_has_waited() || statement_wait_was_cut_short()))
		advisory_locks_note_use(query->snapshot, true);
	else if (plan_names_replicated_table(plan))
		advisory_locks_note_use(query->snapshot, plan_reads_replicated_table(plan));
}

/* The same for COPY of a table, which has no plan. */
static void
note_copy(const CopyStmt *copy)
{
	bool		is_replicated;

	if (copy->relation == NULL || !in_quorum_database() || !writer_is_multi_primary() || am_apply_worker)
		return;
	is_replicated = utility_needs_read_barrier((Node *) copy);
	if (is_replicated && copy->is_from && values_must_rise())
		wait_before_writing();
	sequence_order_note_start(copy->is_from);
	if (is_replicated && advisory_locks_may_be_held() && ActiveSnapshotSet())
		advisory_locks_note_use(GetActiveSnapshot(), !copy->is_from);
}

/* Of a transaction with one snapshot, and it is the client's. */
static bool
is_first_statement(void)
{
	return nesting_level == 0 && ActivePortal != NULL && !am_apply_worker && IsTransactionState() && in_quorum_database() && first_snapshot_is_open();
}

/*
 * Behind a COMMIT in a procedure or a DO block.  It must see the read index of the CALL, and no gap.  Where the snapshot can't be
 * replaced it is an error if it has one.
 */
static void
first_statement_in_procedure(QueryDesc *query)
{
	if (may_need_late_barrier())
		(void) late_barrier_try(plan_is_local(query->plannedstmt));
	if (first_snapshot_renew_in_procedure(query, calling_portal))
		return;
	first_snapshot_settle();
	(void) position_of_copy(query->snapshot);
}

static bool
is_first_in_procedure(void)
{
	return nesting_level > 0 && (turn_is_shared() || !statement_has_waited()) && calling_portal != NULL && ActiveSnapshotSet() && !am_apply_worker && IsTransactionState() && in_quorum_database() &&
		first_snapshot_is_open() && shared_tables_exist();
}

/*
 * Must the first statement of a transaction with one snapshot wait, although it names no replicated
 * table?  Not if it is a plain query that nothing can follow.  The extended protocol does not tell
 * whether a pipeline goes on, so there only queries of our own functions, such as quorum.status, are
 * taken to stand alone.
 */
static bool
first_statement_waits(const QueryDesc *query)
{
	return quorum_read_consistency == READ_LINEARIZABLE &&
		(query == NULL || IsTransactionBlock() || plan_may_run_code(query->plannedstmt) ||
		 (ActivePortal->cplan != NULL && query->plannedstmt->invalItems == NIL));
}

/* Decides for the statement's own query.  Returns false if it starts without a wait. */
pg_attribute_hot static bool
statement_barrier(QueryDesc *query)
{
	const PlannedStmt *plan = query->plannedstmt;
	ReadScope	scope = query_read_scope(query);
	bool		waits = scope == READS_TABLES;

	if (!waits && (plan_shares_snapshot(plan) || (built_in_transaction == LOCAL_XID(MyProc) && plan_may_run_code(plan))))
		waits = replicated_data_exists();
	else if (scope == READS_WRITTEN_ROW ||
			 (!waits && !IsolationUsesXactSnapshot() && !sql_is_running() && plan_inserts_replicated_rows(plan)))
	{
		waits = (scope == READS_WRITTEN_ROW ? !may_write_unchecked(query) : insert_waits_first()) ||
			write_waits_first(plan);
		if (!waits || plan->commandType == CMD_INSERT)	/* whose wait may find no quorum */
			unchecked_query = query;
	}
	if (waits)
		query_barrier(query, scope != READS_NOTHING);
	return waits;
}

/* Runs the remaining steps so that their queries are part of this one.  Also ends barrier_start(). */
pg_attribute_hot void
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

/* For a query that does not wait on its own account. */
pg_attribute_hot static void
prepare_snapshot(QueryCall *call, bool runs)
{
	if (is_first_statement())
		first_statement_barrier(call->query, NULL, first_statement_waits(call->query));
	else if (is_first_in_procedure())
		first_statement_in_procedure(call->query);
	else if (runs && may_see_a_gap(call->query))
		renew_query_snapshot(call->query);
}

pg_attribute_hot static void
end_planning(void)
{
	if (--nesting_level == 0)
		lock_yield_set_planning(false);
}

/*
 * Might a retry succeed?  A function that the planner calls may have read outdated rows.  Or it has
 * waited for a migration or a resync that dropped an object, whose OID the statement still has.
 */
static bool
planner_error_may_pass(int sqlstate, uint64 catalog_changes_before)
{
	if (lock_yield_ended_wait())
		return ERRCODE_TO_CATEGORY(sqlstate) != ERRCODE_OPERATOR_INTERVENTION;
	return sqlstate == ERRCODE_INTERNAL_ERROR && statement_has_waited() &&
		read_round_catalog_changes() != catalog_changes_before;
}

/* ---- hooks ---- */

/* The planner calls STABLE functions for its estimates, and their errors fail the statement. */
pg_attribute_hot PlannedStmt *
barrier_plan(planner_hook_type next, PLANNER_PARAMETERS)
{
	bool		is_outermost = nesting_level == 0;
	volatile bool has_own_snapshot;
	volatile uint64 catalog_changes;
	PlannedStmt *plan;

	if (is_outermost && MyBackendType != B_BACKEND)
		return next(PLANNER_ARGUMENTS);
	note_code_before_statement();

	/* A function's query is planned under the snapshot of its caller, which must keep that. */
	has_own_snapshot = !is_outermost && !IsolationUsesXactSnapshot() && ActiveSnapshotSet() && !IsInParallelMode() &&
		!snapshot_is_covered(GetActiveSnapshot()) && may_need_late_barrier();
	if (has_own_snapshot)
		push_unused_snapshot();
	if (is_outermost)
		lock_yield_set_planning(!IsolationUsesXactSnapshot());
	catalog_changes = read_round_catalog_changes();
	nesting_level++;
	PG_TRY();
	{
		plan = next(PLANNER_ARGUMENTS);
	}
	PG_CATCH();
	{
		if (planner_error_may_pass(geterrcode(), catalog_changes))
		{
			errcode(ERRCODE_T_R_SERIALIZATION_FAILURE);
			errhint("The statement was planned during a schema change. Retry the transaction.");
		}
		end_planning();
		PG_RE_THROW();
	}
	PG_END_TRY();
	end_planning();
	if (has_own_snapshot)
		PopActiveSnapshot();
	return plan;
}

pg_attribute_hot void
barrier_start(QueryCall *call)
{
	bool		runs = (call->flags & EXEC_FLAG_EXPLAIN_ONLY) == 0;

	note_code_before_statement();
	if (nesting_level == 0 && has_statement())
		statement_begin();
	if (staleness_ends_at(call->query->plannedstmt))
	{
		statement_forget_wait();
		if (nesting_level == 0 && has_statement() && snapshot_is_covered(call->query->snapshot))
			renew_query_snapshot(call->query);	/* a parameter of EXECUTE has read under it */
	}
	if (nesting_level == 0)
		unchecked_query = NULL;
	if (!(runs && may_need_barrier() && statement_barrier(call->query)))
		prepare_snapshot(call, runs);

	/* ALTER TABLE cannot wait for the log while it checks a foreign key against a table that it has locked. */
	if (runs && may_need_late_barrier() && !(alters_table && plan_blocks_apply(call->query->plannedstmt)))
		late_barrier_query(call->query);
	if (first_snapshot_has_gap() && plan_reads_replicated_table(call->query->plannedstmt))
		exact_snapshot_report_gap();
	snapshot_mark_used(call->query->snapshot);
	if (nesting_level == 0)
		lock_yield_note_statement();
	barrier_finish(call);		/* functions that prune partitions are part of this query */
	if (runs)
		note_started(call->query);
}

pg_attribute_hot void
barrier_run(QueryCall *call)
{
	volatile bool is_unchecked = nesting_level == 0 && unchecked_query == call->query;

	if (nesting_level == 0)
		unchecked_query = NULL; /* another query may come to be where this one was */
	if (call->query->plannedstmt->parallelModeNeeded)
		late_barrier_inform_workers(call->query);
	nesting_level++;
	PG_TRY();
	{
		query_goes_on(call);
		if (is_unchecked && call->query->operation != CMD_INSERT)
		{
			is_unchecked = false;
			point_write_repeat(call->query);
		}
	}
	PG_CATCH();
	{
		nesting_level--;
		if (is_unchecked && !statement_has_waited() && reads_are_linearizable())
			stale_error_rethrow(call->query);
		PG_RE_THROW();
	}
	PG_END_TRY();
	nesting_level--;
}

/* What barrier_start() does for the query that older servers run instead. */
void
barrier_before_key_check(const PlannedStmt *plan)
{
	note_code_before_statement();
	if (may_need_late_barrier() && !(alters_table && plan_blocks_apply(plan)))
		late_barrier_key_check();
	if (first_snapshot_has_gap())
		exact_snapshot_report_gap();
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
	bool		outer_alters_table = alters_table;

	alters_table = IsA(call->statement->utilityStmt, AlterTableStmt);
	if (nesting_level == 0 && !IsA(call->statement->utilityStmt, TransactionStmt) && !IsA(call->statement->utilityStmt, VariableSetStmt))
		lock_yield_note_statement();
	if (nesting_level++ == 0)
		calling_portal = ActivePortal;
	PG_TRY();
	{
		utility_goes_on(call);
	}
	PG_FINALLY();
	{
		alters_table = outer_alters_table;
		if (--nesting_level == 0)
			calling_portal = NULL;
	}
	PG_END_TRY();
}

void
barrier_utility(UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;
	const char *imported = snapshot_named_by(statement);
	bool		imports_current = imported != NULL && !exported_snapshot_is_stale(imported);
	bool		may_wait = may_need_barrier();

	/* That includes COMMIT, whose deferred checks must see what was acknowledged before it was sent. */
	if (nesting_level == 0 && has_statement())
		statement_begin();
	if (staleness_ends_at(call->statement))
		statement_forget_wait();
	if (!IsA(statement, TransactionStmt) && may_need_late_barrier())
		late_barrier_utility(statement);

	/* Those without a snapshot (SET, SHOW, LOCK, SAVEPOINT) read nothing under it. */
	if (is_first_statement() && portal_snapshot_is_active())
		first_statement_barrier(NULL, call, first_statement_waits(NULL));
	if (may_wait && utility_needs_read_barrier(statement))
	{
		utility_barrier(portal_snapshot_is_active());
		if (replan_is_needed())
			replan_utility(call);
	}
	else if (may_wait && built_in_transaction == LOCAL_XID(MyProc) && portal_snapshot_is_active() &&
			 statement_wait_for_quorum(READ_ACKNOWLEDGED, true))
		renew_portal_snapshot();
	else if (turn_is_shared() && !am_apply_worker && !IsolationUsesXactSnapshot() && IsTransactionState() && IsA(call->statement->utilityStmt, CopyStmt) &&
			 portal_snapshot_is_active() && in_quorum_database() && utility_needs_read_barrier(call->statement->utilityStmt))
		renew_portal_snapshot();
	if (first_snapshot_has_gap() && IsA(call->statement->utilityStmt, CopyStmt) && utility_needs_read_barrier(call->statement->utilityStmt))
		exact_snapshot_report_gap();
	if (IsA(statement, CopyStmt))
		note_copy((const CopyStmt *) statement);
	if (utility_merely_starts_query(call->statement->utilityStmt))
		run_query_in_utility(call);
	else
		run_nested_utility(call);
	if (imports_current)
		transaction_note_import();
	if (imported != NULL)
		first_snapshot_settle();
}

/* The fast path of the protocol (PQfn, large objects) calls a function without a portal and without a statement, under a snapshot of its own. */
pg_attribute_hot static void
note_fast_path(Oid function)
{
	if (ActivePortal != NULL || debug_query_string != NULL || nesting_level != 0 || am_apply_worker ||
		!IsTransactionState() || !ActiveSnapshotSet() || !in_quorum_database())
		return;
	if (error_context_stack == NULL)	/* else a login trigger or a deferred trigger runs */
		fast_path_at = GetCurrentStatementStartTimestamp();
	note_code_before_statement();
	if (first_snapshot_is_open())
		first_statement_barrier(NULL, NULL, first_statement_waits(NULL));
	if (large_objects_function_looks_up(function) && reads_are_linearizable() && !IsParallelWorker() &&
		database_capture_is_complete())
	{
		if (!serves_request())
			statement_forget_wait();	/* a worker's last wait may be long ago */
		utility_barrier(GetActiveSnapshot()->regd_count == 0);	/* else a query within the call has it */
	}
}

/* ---- functions that are called outside a plan ---- */

/* Other processes have no messages that tell where a statement begins, only their outermost queries. */
static bool
call_may_need_barrier(void)
{
	note_code_before_statement();
	return (nesting_level > 0 || MyBackendType == B_BACKEND) && code_may_need_barrier();
}

pg_attribute_hot static void
wait_before_call(Oid function)
{
	uint32		kinds = function_call_kinds(function);

	if ((kinds & (CALL_SHARES_SNAPSHOT | CALL_RUNS_SQL)) == 0 || !call_may_need_barrier())
		return;
	if (IsolationUsesXactSnapshot())
	{
		/* The snapshot stays open, and the first statement takes it once more. */
		if (ActivePortal == NULL && first_snapshot_is_open() && !statement_has_waited() && late_barrier_try(true) &&
			first_snapshot_renew(NULL, quorum_commit_timeout_ms))
			transaction_note_covered();
		return;
	}
	if ((kinds & CALL_SHARES_SNAPSHOT) == 0)
		return;
	if (call_snapshot_is_unused())
		late_barrier_call();

	/*
	 * PL/pgSQL keeps a simple expression until the transaction ends, and evaluates it under a new
	 * snapshot each time.  So each call must be seen.  No hook shows those of a built-in function,
	 * and the transaction's later statements wait for it instead.
	 */
	if (function >= FirstNormalObjectId)
		function_to_claim = function;
	else if (barrier_is_deferred() && !IsParallelWorker())
	{
		built_in_transaction = LOCAL_XID(MyProc);
		(void) late_barrier_try(true);
	}
}

/* An expression that calls the function is being initialized. */
pg_attribute_hot void
barrier_note_function(Oid function)
{
	note_fast_path(function);
	wait_before_call(function);
	if (function == F_PG_EXPORT_SNAPSHOT)
		transaction_note_export();
}

/*
 * The executor asks right after barrier_note_function().  The planner asks too, and would not inline
 * a claimed function.  Triggers are called without an expression.
 */
bool
barrier_claims(Oid function)
{
	bool		is_noted = function == function_to_claim;

	function_to_claim = InvalidOid;
	return is_noted ||
		((function_call_kinds(function) & CALL_SHARES_SNAPSHOT) != 0 && get_func_rettype(function) == TRIGGEROID);
}

/* Before each call of a function that any module has claimed, or that has settings of its own. */
pg_attribute_hot void
barrier_enter_function(Oid function)
{
	if (!IsolationUsesXactSnapshot() && call_snapshot_is_unused() &&
		(function_call_kinds(function) & CALL_SHARES_SNAPSHOT) != 0 && call_may_need_barrier())
		late_barrier_call();
}
