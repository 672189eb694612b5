/*
 * late_barrier.c
 *	  See late_barrier.h.
 *
 * A hint says that statements of one shape have needed an early barrier.  The shape is what a plan
 * uses, so literals do not matter; in a transaction with one snapshot it is that of the first
 * statement.  Hints are shared, because a client may retry on another connection.  Each statement
 * that follows a hint uses up one credit, and each that then reads a marked table restores them.
 *
 * Locks: none.  Sessions may overwrite each other's hints, which are only advice.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/fmgroids.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_tables.h"
#include "ipc/positions/position.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/exact_snapshot.h"
#include "transaction/reads/active_snapshot.h"
#include "transaction/reads/first_snapshot.h"
#include "transaction/reads/late_barrier.h"
#include "transaction/reads/read_prediction.h"

#define HINT_COUNT 4096
#define HINT_CREDITS 1000

/* What a leader tells its parallel workers. */
typedef struct LeaderState
{
	bool		is_covered;		/* the query's snapshot */
	bool		owes_credit;
	uint32		shape;
} LeaderState;

typedef struct SharedBarriers
{
	pg_atomic_uint64 hints[HINT_COUNT]; /* the shape in the high half, the credits in the low one */
	LeaderState leaders[FLEXIBLE_ARRAY_MEMBER]; /* by their place in ProcGlobal */
} SharedBarriers;

static SharedBarriers *shared = NULL;

static bool has_waited = false; /* in the current statement */
static bool has_waited_late = false;
static uint64 read_index = 0;
static LocalTransactionId covered_transaction = InvalidLocalTransactionId;

static uint32 shape = 0;		/* 0: none */
static bool owes_credit = false;

static Size
shared_size(void)
{
	return add_size(offsetof(SharedBarriers, leaders), MaxBackends * sizeof(LeaderState));
}

static void
initialize_shared(void)
{
	for (int i = 0; i < HINT_COUNT; i++)
		pg_atomic_init_u64(&shared->hints[i], 0);
}

const SharedArea late_barrier_area = {
	.name = "pg_quorum late barriers",
	.pointer = &shared,
	.get_size = shared_size,
	.initialize = initialize_shared
};

/* ---- hints ---- */

static void
leave_hint(void)
{
	if (shape != 0)
		pg_atomic_write_u64(&shared->hints[shape % HINT_COUNT], (uint64) shape << 32 | HINT_CREDITS);
	owes_credit = false;
}

pg_attribute_hot static bool
follow_hint(uint32 hash)
{
	uint64		hint;

	shape = murmurhash32(hash_combine(hash, 2 * MyDatabaseId + IsolationUsesXactSnapshot()));
	hint = pg_atomic_read_u64(&shared->hints[shape % HINT_COUNT]);
	owes_credit = hint >> 32 == shape && (uint32) hint > 0;
	if (owes_credit)
		(void) pg_atomic_compare_exchange_u64(&shared->hints[shape % HINT_COUNT], &hint, hint - 1);
	return owes_credit;
}

static uint32
hash_of_text(const char *text)
{
	return text != NULL ? hash_bytes((const unsigned char *) text, (int) strlen(text)) : 0;
}

/* ---- the start of a statement ---- */

/* Can a wait still help?  Only before a snapshot is final. */
pg_attribute_hot static bool
begins_snapshot(void)
{
	return !IsolationUsesXactSnapshot() || first_snapshot_is_open();
}

pg_attribute_hot void
statement_forget_barrier(void)
{
	read_scope_begin_statement();
	has_waited = has_waited_late = false;
	if (shape != 0 && begins_snapshot())
		shape = 0;
}

/*
 * This is how pg_dump and similar tools begin: with a query of no user's table that exports the
 * snapshot, or is read-only.  They read all tables later, and never retry.
 */
static bool
begins_dump(const PlannedStmt *plan)
{
	ListCell   *cell;

	if (!IsolationUsesXactSnapshot() || !IsTransactionBlock() || plan->invalItems != NIL)
		return false;
	foreach(cell, plan->relationOids)
		if (lfirst_oid(cell) >= FirstNormalObjectId)
			return false;
	foreach(cell, plan->planTree->targetlist)
	{
		const Expr *column = lfirst_node(TargetEntry, cell)->expr;

		if (IsA(column, FuncExpr) && ((const FuncExpr *) column)->funcid == F_PG_EXPORT_SNAPSHOT)
			return true;
	}
	return XactReadOnly;
}

pg_attribute_hot bool
query_expects_late_read(const QueryDesc *query)
{
	const PlannedStmt *plan = query->plannedstmt;
	uint32		hash = 0;
	ListCell   *cell;

	if (!begins_snapshot())
		return false;
	foreach(cell, plan->relationOids)
		hash = hash_combine(hash, lfirst_oid(cell));
	foreach(cell, plan->invalItems)
		hash = hash_combine(hash, lfirst_node(PlanInvalItem, cell)->hashValue);
	return follow_hint(hash != 0 ? hash_combine(hash, plan->commandType) : hash_of_text(query->sourceText)) ||
		plan_may_read_late(plan) || begins_dump(plan);
}

bool
utility_expects_late_read(const UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;
	bool		runs_code = IsA(statement, DoStmt) || IsA(statement, CallStmt) || IsA(statement, CopyStmt);

	if (!begins_snapshot())
		return false;
	if (follow_hint(IsA(statement, CallStmt) ? ((CallStmt *) statement)->funcexpr->funcid : hash_of_text(call->query)))
		return true;

	/* In READ COMMITTED, the query that a statement starts decides for itself. */
	if (utility_merely_starts_query(statement) ? !IsolationUsesXactSnapshot() : !runs_code)
		return false;
	return utility_may_read_late(call);
}

pg_attribute_hot bool
statement_wait_for_quorum(ReadExtent extent)
{
	uint64		index;

	if (!read_wait_for_quorum(extent, &index))
		return false;
	read_index = index;
	has_waited = true;
	return true;
}

/* ---- snapshots that cannot be replaced ---- */

static void
require_read_index(Snapshot snapshot)
{
	uint64		position;

	if (!position_is_current(snapshot, read_index, &position))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not read: the snapshot of the transaction is too old for a linearizable read"),
				 errdetail("The snapshot is at log index %llu, but commits up to %llu were acknowledged "
						   "before the first read of a replicated table.",
						   (unsigned long long) position, (unsigned long long) read_index),
				 errhint("Retry with a newer snapshot.")));
}

void
transaction_note_covered(void)
{
	covered_transaction = LOCAL_XID(MyProc);
}

/* No hook shows whether CREATE_REPLICATION_SLOT has set the snapshot; it requires that level. */
static bool
transaction_is_covered(void)
{
	return covered_transaction == LOCAL_XID(MyProc) ||
		(MyBackendType == B_WAL_SENDER && XactIsoLevel == XACT_REPEATABLE_READ);
}

static void
check_transaction(Snapshot snapshot, bool needs_wait)
{
	if (owes_credit)
		leave_hint();
	if (transaction_is_covered())
		return;
	leave_hint();				/* even if the snapshot turns out to be good this time */
	if (needs_wait && !statement_wait_for_quorum(READ_CHOSEN))
		report_no_linearizable_read();
	require_read_index(snapshot);
	transaction_note_covered();
}

void
transaction_check_snapshot(Snapshot snapshot)
{
	check_transaction(snapshot, true);
}

/* ---- inside a statement ---- */

static bool
wait_once(void)
{
	if (has_waited)
		return true;
	PG_TRY();
	{
		has_waited_late = statement_wait_for_quorum(READ_ACKNOWLEDGED);
	}
	PG_CATCH();
	{
		/* The query's table locks may have blocked a TRUNCATE that it was waiting for. */
		leave_hint();
		PG_RE_THROW();
	}
	PG_END_TRY();
	return has_waited;
}

void
late_barrier_inform_workers(const QueryDesc *query)
{
	bool		is_covered = IsolationUsesXactSnapshot() ? transaction_is_covered() : snapshot_is_covered(query->snapshot);

	shared->leaders[MyProc - ProcGlobal->allProcs] = (LeaderState) {is_covered, owes_credit, shape};
}

/* In a parallel worker, which leaves hints in its leader's name. */
static bool
leader_is_covered(void)
{
	const LeaderState *leader = &shared->leaders[MyProc->lockGroupLeader - ProcGlobal->allProcs];

	if (shape == 0)
	{
		shape = leader->shape;
		owes_credit = leader->owes_credit;
	}
	return leader->is_covered;
}

static bool
can_be_renewed(const QueryDesc *query)
{
	return !IsolationUsesXactSnapshot() && !IsInParallelMode() && snapshot_is_unused(query->snapshot);
}

static void
renew_after_wait(QueryDesc *query)
{
	if (!exact_snapshot_is_newest(query->snapshot))
		renew_query_snapshot(query);
	snapshot_mark_covered(query->snapshot);
}

void
late_barrier_query(QueryDesc *query)
{
	bool		is_covered = IsParallelWorker() && leader_is_covered();

	if (query_read_scope(query) == READS_NOTHING)
	{
		/*
		 * This is the last chance to renew the snapshot for the STABLE functions that it calls.  A
		 * plain INSERT waits too, because its caller may catch a unique violation.
		 */
		if (can_be_renewed(query) &&
			(plan_names_replicated_table(query->plannedstmt) || plan_may_read_late(query->plannedstmt)) && wait_once())
			renew_after_wait(query);
		return;
	}
	if (owes_credit)
		leave_hint();
	if (is_covered || snapshot_is_covered(query->snapshot))
		return;
	if (IsolationUsesXactSnapshot())
	{
		check_transaction(GetTransactionSnapshot(), !has_waited);
		return;
	}
	if (!wait_once())
		report_no_linearizable_read();
	if (can_be_renewed(query))
	{
		renew_after_wait(query);
		return;
	}
	if (has_waited_late)
	{
		leave_hint();
		if (turn_is_shared())
			(void) position_of_copy(query->snapshot);	/* refuses a snapshot with a gap */
	}
	require_read_index(query->snapshot);
	snapshot_mark_covered(query->snapshot);
}

void
late_barrier_key_check(void)
{
	if (owes_credit)
		leave_hint();
	if (IsolationUsesXactSnapshot())
		check_transaction(GetTransactionSnapshot(), !has_waited);
	else if (!has_waited)		/* otherwise the snapshot was taken after the wait */
	{
		if (!wait_once())
			report_no_linearizable_read();
		renew_call_snapshot();
	}
}

static bool
locks_replicated_table(Node *statement)
{
	ListCell   *cell;

	if (!IsA(statement, LockStmt) && !IsA(statement, TruncateStmt))
		return false;
	foreach(cell, IsA(statement, LockStmt) ? ((LockStmt *) statement)->relations : ((TruncateStmt *) statement)->relations)
		if (replicated_table_by_relid(RangeVarGetRelid(lfirst_node(RangeVar, cell), NoLock, true)) != NULL)
			return true;
	return false;
}

void
late_barrier_utility(Node *statement)
{
	/* A later wait would hold a lock that keeps this node from applying the log. */
	if (locks_replicated_table(statement) && !IsolationUsesXactSnapshot())
		(void) wait_once();
	if (!utility_needs_read_barrier(statement))
		return;
	if (IsolationUsesXactSnapshot())
		check_transaction(GetTransactionSnapshot(), !has_waited);
	else if (!wait_once())
		report_no_linearizable_read();
	else if (portal_snapshot_is_active())
		renew_portal_snapshot();
	else if (ActiveSnapshotSet())
		renew_call_snapshot();	/* only VOLATILE code runs these, so the snapshot is their own */
}
