/*
 * exact_snapshot.c
 *	  See exact_snapshot.h.
 *
 * What makes it safe to hide a transaction that has committed
 *	- The row versions that it has replaced are still there.  Each backend holds a snapshot from before it proposes until its commit is visible (commit_gate.c).  So while
 *	  the first missing entry is under way, its backend keeps what any later one has replaced.  The reader takes over that horizon from it.
 *	- Nobody misses what was acknowledged to him.  Only what commits at this moment is hidden: a reader has waited before, for what he is to see.
 *
 * Invariants
 *	 1. Nothing was read under a snapshot before it is changed.
 *	 2. Entries of other nodes, and those that workers perform, are applied before any later one is let commit.  So only those of turn_list_commits() can be missing.
 *
 * Locks: none.  Interrupts are served while waiting.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/wait_event.h"

#include "compat.h"
#include "queue/exact_snapshot.h"
#include "queue/quick_latch.h"
#include "queue/read_round.h"
#include "queue/turn.h"
#include "shared/monotonic_clock.h"
#include "shared/shmem.h"

#define CHECK_INTERVAL_MS 100
#define PATIENCE_MS 2000			/* for an entry that a crash has left missing, on a node that hears no quorum */

/* ---- waiting ---- */

/* A node that can't go on shows what it has, and lets nobody wait for the same twice. */
static void
await_index(uint64 index)
{
	static uint64 awaited_in_vain = 0;
	int64		started = monotonic_us();
	uint64		reached;

	if (turn_applied_index() >= index || index == awaited_in_vain)
		return;
	read_round_await_index(index);
	while (read_round_poll(&reached) != READER_DONE && ms_since(started) < PATIENCE_MS && pg_atomic_read_u32(&QuorumShmem->apply_failed) == 0)
	{
		quick_latch_wait(CHECK_INTERVAL_MS, PG_WAIT_EXTENSION);
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
	if (turn_applied_index() < index)
		awaited_in_vain = index;
}

void
exact_snapshot_await_commits(void)
{
	if (turn_is_shared())
		await_index(turn_highest_committed());
}

/* ---- what is to be hidden ---- */

typedef struct Hidden
{
	int			count;
	TransactionId xids[LOCAL_COMMITS];
	TransactionId oldest;
} Hidden;

static void
hide(Hidden *hidden, TransactionId xid)
{
	if (hidden->count == 0 || TransactionIdPrecedes(xid, hidden->oldest))
		hidden->oldest = xid;
	hidden->xids[hidden->count++] = xid;
}

/* The server is to keep what the hidden ones have replaced.  False: it may be gone already. */
static bool
keep_replaced(const Hidden *hidden, PGPROC *keeper)
{
	if (TransactionIdIsValid(MyProc->xmin) && TransactionIdPrecedesOrEquals(MyProc->xmin, hidden->oldest))
		return true;
	return keeper != NULL && ProcArrayInstallRestoredXmin(hidden->oldest, keeper);
}

/* False: the snapshot is too old to tell, has no room (parallel workers take it over), or nobody keeps what would have to be seen instead. */
static bool
find_hidden(Snapshot snapshot, uint64 applied_index, Hidden *hidden)
{
	static LocalCommits commits;
	const LocalCommit *missing = NULL;

	hidden->count = 0;
	if (turn_highest_granted() <= applied_index)
		return true;			/* nothing can have been committed ahead of another one */
	if (!turn_list_commits(applied_index, &commits))
		return false;
	if (commits.failed_index > applied_index)
	{
		await_index(commits.failed_index);
		return turn_applied_index() < commits.failed_index;	/* else another snapshot is better */
	}
	for (int i = 0; i < commits.count; i++)
		if (XidInMVCCSnapshot(commits.commits[i].xid, snapshot) && (missing == NULL || commits.commits[i].index < missing->index))
			missing = &commits.commits[i];
	for (int i = 0; missing != NULL && i < commits.count; i++)
		if (commits.commits[i].index > missing->index && !XidInMVCCSnapshot(commits.commits[i].xid, snapshot))
			hide(hidden, commits.commits[i].xid);
	return hidden->count == 0 ||
		(snapshot->xcnt + hidden->count <= GetMaxSnapshotXidCount() && keep_replaced(hidden, missing->process));
}

/* With room for the hidden ones.  Their subtransactions are found by their parents. */
static void
put_hidden(Snapshot snapshot, TransactionId *xids, const Hidden *hidden)
{
	memcpy(xids, snapshot->xip, snapshot->xcnt * sizeof(TransactionId));
	memcpy(xids + snapshot->xcnt, hidden->xids, hidden->count * sizeof(TransactionId));
	snapshot->xip = xids;
	snapshot->xcnt += hidden->count;
	snapshot->suboverflowed = true;
	if (TransactionIdPrecedes(hidden->oldest, snapshot->xmin))
		snapshot->xmin = hidden->oldest;
	snapshot->snapXactCompletionCount = 0;
}

/* ---- snapshots ---- */

static Snapshot latest = NULL;	/* where the server keeps the one that it has taken last; READ COMMITTED */

/* Transactions only leave the list of those that run, as long as the end of the snapshot is the same. */
static bool
is_copy_of_latest(Snapshot snapshot)
{
	return snapshot->xmax == latest->xmax && snapshot->xmin == latest->xmin && snapshot->xcnt == latest->xcnt && snapshot->subxcnt == latest->subxcnt &&
		snapshot->suboverflowed == latest->suboverflowed && snapshot->curcid == GetCurrentCommandId(false);
}

/*
 * The server counts the transactions that have ended, and asks the same question under a lock.  The order does without: an entry's transaction is counted before it is known as
 * applied, and known as let go before it is counted.
 */
pg_attribute_hot bool
exact_snapshot_is_newest(Snapshot snapshot)
{
#ifdef PG_HAVE_8BYTE_SINGLE_COPY_ATOMICITY
	uint64		applied_index = turn_applied_index();

	if (latest == NULL || latest->snapXactCompletionCount != *(volatile uint64 *) &TransamVariables->xactCompletionCount || !is_copy_of_latest(snapshot))
		return false;
	pg_read_barrier();
	return turn_highest_granted() <= applied_index;
#else
	return false;
#endif
}

Snapshot
exact_snapshot_take(void)
{
	static SnapshotData exact;
	static TransactionId *xids = NULL;
	static Hidden hidden;
	Snapshot	snapshot;
	uint64		applied_index;

	if (!turn_is_shared())
		return GetTransactionSnapshot();
	do
	{
		CHECK_FOR_INTERRUPTS();
		applied_index = turn_applied_index();
		snapshot = GetTransactionSnapshot();
		latest = IsolationUsesXactSnapshot() ? NULL : snapshot;
	} while (!find_hidden(snapshot, applied_index, &hidden));
	if (hidden.count == 0)
		return snapshot;
	if (xids == NULL)
		xids = MemoryContextAlloc(TopMemoryContext, GetMaxSnapshotXidCount() * sizeof(TransactionId));
	exact = *snapshot;
	put_hidden(&exact, xids, &hidden);
	return &exact;
}

bool
exact_snapshot_make(Snapshot snapshot, uint64 applied_index)
{
	static Hidden hidden;

	if (!turn_is_shared())
		return true;
	if (!find_hidden(snapshot, applied_index, &hidden))
		return false;
	if (hidden.count > 0 && IsolationIsSerializable())
	{
		/* SSI may have forgotten a committed transaction, and would miss conflicts with it. */
		exact_snapshot_await_commits();
		return false;
	}
	if (hidden.count > 0)
		put_hidden(snapshot, MemoryContextAlloc(TopTransactionContext, (snapshot->xcnt + hidden.count) * sizeof(TransactionId)), &hidden);
	return true;
}
