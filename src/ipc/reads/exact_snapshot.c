/*
 * exact_snapshot.c
 *	  See exact_snapshot.h.
 *
 * The rule: a snapshot is never changed.  It is used as the server took it, or not at all.
 *
 * So a query sees every commit that it would see on a plain server, whatever lock or signal made
 * the session depend on that commit, and SSI and VACUUM work with snapshots that they know.  The
 * only price is a wait, and a wait that runs out is an error.
 *
 * Why only this node's own commits can make a gap: a worker applies an entry only when all earlier
 * ones are visible, and no later entry is granted before it has finished (proposal_queue.h).  That
 * includes a prepared transaction that the worker commits for a lost session (early_commits.h).
 *
 * Locks: none.  Interrupts are served while waiting.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/snapmgr.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/monotonic_clock.h"
#include "base/util/wait.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/exact_snapshot.h"
#include "ipc/reads/read_round.h"

#define CHECK_INTERVAL_MS 100

/* ---- gaps ---- */

/*
 * Waits until the index is applied.  The timeout counts only time without progress, since the
 * missing entry may be a large one that the apply worker is applying again.
 */
static bool
await_index(uint64 index, int max_wait_ms)
{
	uint64		seen_progress = 0;
	int64		stalled_since = monotonic_us();
	uint64		reached;

	Assert(InterruptHoldoffCount == 0);
	if (turn_applied_index() >= index)
		return true;
	read_round_await_index(index);
	while (read_round_poll(&reached) != READER_DONE)
	{
		uint64		progress = turn_applied_index() + pg_atomic_read_u64(&QuorumShmem->apply_steps);

		if (progress != seen_progress)
			stalled_since = monotonic_us();
		seen_progress = progress;
		if (pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0 || shmem_log_is_gone() ||
			(max_wait_ms != 0 && ms_since(stalled_since) >= max_wait_ms))
			return turn_applied_index() >= index;
		wait_a_moment(CHECK_INTERVAL_MS, WAIT_READ);
	}
	return true;
}

/*
 * Returns the last entry that the snapshot may see after one that it may miss; 0 if there is none.
 * applied_index was read before the snapshot was taken, so the snapshot sees everything up to it.
 */
static uint64
last_after_gap(Snapshot snapshot, uint64 applied_index)
{
	LocalCommit commits[LOCAL_COMMITS];
	int			count;
	bool		misses_one = false;
	uint64		last = 0;

	/* A gap takes two entries: one that the snapshot misses, and a later one that was granted. */
	if (turn_highest_granted() <= applied_index + 1)
		return 0;
	if (turn_early_index() > applied_index)
		return turn_early_index();
	count = turn_list_commits(applied_index, commits);
	if (count < 0)
		return turn_highest_granted();	/* too many have committed since to tell */
	for (int i = 0; i < count; i++)
	{
		bool		has_ended = TransactionIdIsValid(commits[i].xid) && !XidInMVCCSnapshot(commits[i].xid, snapshot);

		/* A commit that is visible after one that may not be is a gap. */
		if (has_ended && misses_one)
			last = applied_index + 1 + i;
		misses_one |= !has_ended || commits[i].in_doubt;
	}
	return last;
}

static void
release_order(int code, Datum argument)
{
	turn_release_order();
}

/*
 * A busy node may always have some gap.  So commits are put in log order for a moment: once those
 * that were granted before have finished, every snapshot is a prefix.
 */
static Snapshot
take_in_order(Snapshot (*take) (void), int max_wait_ms)
{
	volatile Snapshot snapshot = NULL;

	turn_hold_order();
	PG_ENSURE_ERROR_CLEANUP(release_order, (Datum) 0);
	{
		if (await_index(turn_highest_granted(), max_wait_ms))
			snapshot = take();
	}
	PG_END_ENSURE_ERROR_CLEANUP(release_order, (Datum) 0);
	turn_release_order();
	return snapshot;
}

Snapshot
exact_snapshot_try(Snapshot (*take) (void), int max_wait_ms)
{
	for (int attempt = 0; attempt < 2; attempt++)
	{
		uint64		applied_index = turn_applied_index();
		Snapshot	snapshot = take();
		uint64		last = last_after_gap(snapshot, applied_index);

		if (last == 0)
			return snapshot;

		/* That closes this gap, but the next snapshot may have a new one. */
		if (!await_index(last, max_wait_ms))
			return NULL;
	}
	return take_in_order(take, max_wait_ms);
}

void
exact_snapshot_report_gap(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("could not take a consistent snapshot of the replicated tables"),
			 errdetail("A later transaction committed on this node before an earlier log entry, "
					   "which was not applied in time."),
			 errhint("Retry the transaction, or connect to another node if quorum.status shows a last_error.")));
}

/* ---- READ COMMITTED ---- */

/* The server's static storage for its latest snapshot; NULL unless in READ COMMITTED. */
static Snapshot latest = NULL;

/* Comparing counts is enough: for a given xmax, the set of running transactions only shrinks. */
static bool
is_copy_of_latest(Snapshot snapshot)
{
	return snapshot->xmax == latest->xmax && snapshot->xmin == latest->xmin &&
		snapshot->xcnt == latest->xcnt && snapshot->subxcnt == latest->subxcnt &&
		snapshot->suboverflowed == latest->suboverflowed && snapshot->curcid == GetCurrentCommandId(false);
}

/*
 * Compares the server's count of completed transactions, as GetSnapshotData() does under a lock.
 * The order of the reads makes the lock unnecessary: an entry's transaction is published as granted
 * before it is counted, and is counted before it is published as applied.
 */
pg_attribute_hot bool
exact_snapshot_is_newest(Snapshot snapshot)
{
#ifdef PG_HAVE_8BYTE_SINGLE_COPY_ATOMICITY
	uint64		applied_index = turn_applied_index();

	if (latest == NULL ||
		latest->snapXactCompletionCount !=
		*(volatile uint64 *) &TransamVariables->xactCompletionCount ||
		!is_copy_of_latest(snapshot))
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
	Snapshot	snapshot = exact_snapshot_try(GetTransactionSnapshot, quorum_commit_timeout_ms);

	if (snapshot == NULL)
		exact_snapshot_report_gap();
	latest = IsolationUsesXactSnapshot() ? NULL : snapshot;
	return snapshot;
}
