/*
 * late_barrier.c
 *	  See late_barrier.h.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_tables.h"
#include "base/node/workers.h"
#include "base/util/require.h"
#include "ipc/positions/position.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/exact_snapshot.h"
#include "ipc/reads/staleness.h"
#include "transaction/reads/active_snapshot.h"
#include "transaction/reads/late_barrier.h"
#include "transaction/reads/lock_yield.h"
#include "transaction/sessions/refusal.h"
#include "transaction/sessions/writer.h"

/* What the processes that get a backend's snapshot must know about it. */
typedef struct SharedSnapshots
{
	bool		parallel_query_is_covered;
	LocalTransactionId stale_export;	/* has exported a snapshot that no quorum has confirmed */
} SharedSnapshots;

static SharedSnapshots *shared_snapshots = NULL;	/* by the backend's place in ProcGlobal */

/* These are about the current statement. */
static bool has_waited = false;
static bool has_waited_late = false;
static bool found_no_quorum = false;
static bool was_cut_short = false;
static uint64 read_index = 0;

static TimestampTz prepared_at = 0; /* when the message arrived that statement_prepare() has seen */
static LocalTransactionId covered_transaction = InvalidLocalTransactionId;
static LocalTransactionId importing_transaction = InvalidLocalTransactionId;

static Size
shared_size(void)
{
	return MaxBackends * sizeof(SharedSnapshots);
}

const SharedArea late_barrier_area = {
	.name = "pg_quorum late barriers",
	.pointer = &shared_snapshots,
	.get_size = shared_size
};

static SharedSnapshots *
snapshots_of(const PGPROC *backend)
{
	Assert(backend - ProcGlobal->allProcs < MaxBackends);
	return &shared_snapshots[backend - ProcGlobal->allProcs];
}

/* ---- the start of a statement ---- */

/* A wait serves only within one message of the client, who may learn of more commits before the next. */
pg_attribute_hot void
statement_prepare(void)
{
	if (prepared_at != 0 && prepared_at == GetCurrentStatementStartTimestamp())
		return;
	prepared_at = GetCurrentStatementStartTimestamp();
	staleness_begin_statement();
	has_waited = has_waited_late = found_no_quorum = was_cut_short = false;
}

pg_attribute_hot void
statement_begin(void)
{
	statement_prepare();
	prepared_at = 0;
	found_no_quorum = false;
}

void
statement_forget_wait(void)
{
	has_waited = has_waited_late = false;
}

bool
statement_has_waited(void)
{
	return has_waited;
}

pg_attribute_hot bool
statement_has_waited_first(void)
{
	return has_waited && !has_waited_late;
}

bool
statement_wait_was_cut_short(void)
{
	return was_cut_short;
}

/*
 * DEFERRABLE asks to wait rather than get 40001.  A backup begins like local work, and nobody retries
 * it.  pg_dump may have any application_name, but it always has these two settings.
 */
pg_attribute_hot static bool
prefers_waiting(void)
{
	return XactDeferrable || (XactReadOnly && !synchronize_seqscans);
}

pg_attribute_hot static bool
obtain_index(ReadExtent extent, bool is_local, uint64 *index)
{
	if (!is_local || prefers_waiting() || !barrier_is_deferred())
	{
		found_no_quorum = !read_wait_for_quorum(extent, index);
		return !found_no_quorum;
	}
	if (!was_cut_short && read_wait_briefly(extent, index))
		return true;

	/* A planner that has yielded leaves the wait to the start of its query. */
	if (lock_yield_ended_wait())
		found_no_quorum = true;
	else
		was_cut_short = true;
	return false;
}

pg_attribute_hot bool
statement_wait_for_quorum(ReadExtent extent, bool is_local)
{
	uint64		index = read_index;

	/* The apply worker would wait for itself, and so would a session that it cannot abort. */
	Assert(!am_apply_worker);
	Assert(InterruptHoldoffCount == 0);
	found_no_quorum = false;
	if (!has_waited && !read_wait_is_skipped(&index) && !obtain_index(extent, is_local, &index))
		return false;
	read_index = index;
	has_waited = true;
	has_waited_late = false;
	return true;
}

/* ---- snapshots that cannot be replaced ---- */

static void
require_read_index(Snapshot snapshot)
{
	uint64		position;

	/* Otherwise read_index would be an earlier statement's. */
	Require(has_waited);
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

/*
 * Has the client asked for an earlier moment?  No hook shows whether CREATE_REPLICATION_SLOT has set
 * the snapshot, but it requires that isolation level.
 */
static bool
snapshot_is_chosen(void)
{
	return importing_transaction == LOCAL_XID(MyProc) ||
		(MyBackendType == B_WAL_SENDER && XactIsoLevel == XACT_REPEATABLE_READ);
}

/* A chosen snapshot needs no wait, but a server that is cut off from its cluster serves none. */
bool
transaction_is_covered(void)
{
	return covered_transaction == LOCAL_XID(MyProc) || (snapshot_is_chosen() && node_has_quorum());
}

void
transaction_check_snapshot(Snapshot snapshot)
{
	Assert(IsolationUsesXactSnapshot());
	if (!transaction_is_covered())
	{
		if (!has_waited)
			has_waited_late = statement_wait_for_quorum(READ_CHOSEN, false);
		if (!has_waited)
			report_no_linearizable_read();
		if (!snapshot_is_chosen())
			require_read_index(snapshot);
	}
	transaction_note_covered();
}

/* ---- exported snapshots ---- */

void
transaction_note_export(void)
{
	bool		is_current = !IsolationUsesXactSnapshot() ? has_waited :
		covered_transaction == LOCAL_XID(MyProc) || snapshot_is_chosen();

	if (!is_current)
		snapshots_of(MyProc)->stale_export = LOCAL_XID(MyProc);
}

/* An identifier begins with the exporter's virtual transaction ID. */
bool
exported_snapshot_is_stale(const char *identifier)
{
	unsigned int number;
	unsigned int transaction;
	const PGPROC *exporter;

	/* NOLINTNEXTLINE(cert-err34-c): the server refuses a malformed identifier */
	if (sscanf(identifier, "%X-%X", &number, &transaction) != 2 || number > MaxBackends)
		return false;
	exporter = BackendIdGetProc(number + (PG_VERSION_NUM >= 170000 ? 1 : 0));
	return exporter != NULL && exporter - ProcGlobal->allProcs < MaxBackends &&
		snapshots_of(exporter)->stale_export == transaction;
}

void
transaction_note_import(void)
{
	importing_transaction = LOCAL_XID(MyProc);
}

/* ---- inside a statement ---- */

static bool
wait_once(bool is_local)
{
	if (!has_waited)
		has_waited_late = statement_wait_for_quorum(READ_ACKNOWLEDGED, is_local);
	return has_waited;
}

bool
late_barrier_try(bool is_local)
{
	return !found_no_quorum && wait_once(is_local);
}

void
late_barrier_call(void)
{
	Assert(call_snapshot_is_unused() && !IsolationUsesXactSnapshot());
	if (!late_barrier_try(true))
		return;
	if (!exact_snapshot_is_newest(GetActiveSnapshot()))
		renew_call_snapshot();
	snapshot_mark_covered(GetActiveSnapshot());
}

void
late_barrier_inform_workers(const QueryDesc *query)
{
	snapshots_of(MyProc)->parallel_query_is_covered =
		IsolationUsesXactSnapshot() ? transaction_is_covered() : snapshot_is_covered(query->snapshot);
}

static void
renew_after_wait(QueryDesc *query)
{
	Require(has_waited);
	if (!exact_snapshot_is_newest(query->snapshot))
		renew_query_snapshot(query);
	snapshot_mark_covered(query->snapshot);
}

void
late_barrier_query(QueryDesc *query)
{
	const PlannedStmt *plan = query->plannedstmt;
	bool		can_be_renewed = !IsolationUsesXactSnapshot() && !IsInParallelMode() && snapshot_is_unused(query->snapshot);

	if (snapshot_is_covered(query->snapshot) || lock_yield_ended_wait() ||
		(IsParallelWorker() && snapshots_of(MyProc->lockGroupLeader)->parallel_query_is_covered))
		return;
	if (!nested_plan_needs_barrier(plan))
	{
		/*
		 * This is the last chance to renew the snapshot for the STABLE functions that it calls.  A
		 * plain INSERT waits too, because its caller may catch a unique violation.  So does a catalog
		 * query that has a replicated table's OID, so that it sees the latest migration.
		 */
		if (can_be_renewed &&
			(plan_inserts_replicated_rows(plan) || plan_names_replicated_table(plan) || plan_shares_snapshot(plan)) &&
			late_barrier_try(plan_is_local(plan)))
			renew_after_wait(query);
		return;
	}
	if (IsolationUsesXactSnapshot())
	{
		transaction_check_snapshot(GetTransactionSnapshot());
		return;
	}
	if (!wait_once(false))
	{
		if (lock_yield_ended_wait())
			return;
		report_no_linearizable_read();
	}
	if (can_be_renewed)
	{
		renew_after_wait(query);
		return;
	}

	/*
	 * A primary has committed everything itself, so a statement's snapshot lacks only concurrent
	 * commits.  Its clients expect no 40001 in READ COMMITTED.
	 */
	if (writer_is_single_primary() && !barrier_is_deferred())
		return;
	if (has_waited_late && turn_is_shared())
		(void) position_of_copy(query->snapshot);	/* refuses a snapshot with a gap */
	require_read_index(query->snapshot);
	snapshot_mark_covered(query->snapshot);
}

void
late_barrier_key_check(void)
{
	if (IsolationUsesXactSnapshot())
		transaction_check_snapshot(GetTransactionSnapshot());
	else if (!has_waited)		/* otherwise the snapshot was taken after the wait */
	{
		if (!wait_once(false))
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
		if (relation_is_shared(RangeVarGetRelid(lfirst_node(RangeVar, cell), NoLock, true)))
			return true;
	return false;
}

void
late_barrier_utility(Node *statement)
{
	/* A later wait would hold a lock that keeps this node from applying the log. */
	if (locks_replicated_table(statement) && !IsolationUsesXactSnapshot())
		(void) late_barrier_try(false);
	if (!utility_needs_read_barrier(statement))
		return;
	if (IsolationUsesXactSnapshot())
		transaction_check_snapshot(GetTransactionSnapshot());
	else if (!wait_once(false))
		report_no_linearizable_read();
	else if (ActiveSnapshotSet())
		renew_call_snapshot();	/* only VOLATILE code runs these, so the snapshot is their own */
}
