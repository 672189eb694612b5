/*
 * xid_skip.c
 *	  Advances the transaction ID counter; see the header.
 *
 * To everything that reads the WAL, the skipped IDs are subtransactions that were rolled back: each
 * batch is listed in an ordinary abort record.  That costs four bytes of WAL per ID, but a bare jump of
 * the counter is not safe.  A hot standby takes every ID in a gap for a running transaction, and its
 * recovery fails with "too many KnownAssignedXids" if they do not fit into its array.
 *
 * In the commit log the IDs stay "in progress", like those of transactions that were lost in a crash.
 * No tuple contains them.
 *
 * Process: apply workers.  Locks: XidGenLock, for one batch at a time; those of the slots, to read them.
 */
#include "postgres.h"

#include "access/clog.h"
#include "access/commit_ts.h"
#include "access/subtrans.h"
#include "access/transam.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "storage/lwlock.h"
#include "storage/pmsignal.h"
#include "storage/proc.h"
#include "utils/timestamp.h"

#include "base/util/attempt.h"
#include "base/util/compat.h"
#include "base/util/compat_replication.h"
#include "base/util/wait.h"
#include "ipc/proposals/leader_term.h"
#include "transaction/capture/effects/xid_skip.h"

/*
 * A standby has room for PGPROC_MAX_CACHED_SUBXIDS + 1 IDs per process of its primary.  A batch uses
 * the shares of our three workers that have no database connection, and so never have an ID.
 */
#define BATCH_SIZE (3 * PGPROC_MAX_CACHED_SUBXIDS)

#define AUTOVACUUM_SIGNAL_INTERVAL_MS 5000

uint64
xid_next(void)
{
	return U64FromFullTransactionId(ReadNextFullTransactionId());
}

/*
 * The limit lies halfway between forced autovacuum and the first wraparound warning.  It is well past
 * the former, so that a replica keeps up while an ordinary anti-wraparound vacuum runs.  And whatever
 * a peer asks for, the node is left with as many IDs again for real work.
 */
static bool
must_wait_for_vacuum(void)
{
	static Deadline next_signal = 0;
	TransactionId next;
	TransactionId forced;
	uint32		room;

	LWLockAcquire(XidGenLock, LW_SHARED);
	next = XidFromFullTransactionId(TransamVariables->nextXid);
	forced = TransamVariables->xidVacLimit;
	room = (TransamVariables->xidWarnLimit - forced) / 2;
	LWLockRelease(XidGenLock);
	if (TransactionIdPrecedes(next, forced))
		return false;

	/* With autovacuum off, the server does this only at certain IDs, which we skip or never reach. */
	if (interval_is_due(&next_signal, AUTOVACUUM_SIGNAL_INTERVAL_MS))
		SendPostmasterSignal(PMSIGNAL_START_AUTOVAC_LAUNCHER);
	return next - forced >= room;
}

/*
 * The initial snapshot of a logical slot lists every ID in its range that did not commit, and has room
 * for only one per process.  That range begins after the creation of the slot has begun.  A primary does
 * not wait, because its clients need the IDs.
 */
static bool
must_wait_for_slot(void)
{
	bool		is_building = false;

	if (pg_atomic_read_u64(&LeaderTermShmem->held_index) != NO_LEADER_TERM)
		return false;
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < ALL_SLOT_COUNT && !is_building; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		if (!slot->in_use || !SlotIsLogical(slot))
			continue;
		SpinLockAcquire(&slot->mutex);
		is_building = TransactionIdIsValid(slot->effective_xmin) &&
			XLogRecPtrIsInvalid(slot->data.confirmed_flush);
		SpinLockRelease(&slot->mutex);
	}
	LWLockRelease(ReplicationSlotControlLock);
	return is_building;
}

/* The caller holds XidGenLock, and is in a subtransaction that has an ID and will be rolled back. */
static void
skip_batch(void)
{
	FullTransactionId next = TransamVariables->nextXid;
	TransactionId skipped[BATCH_SIZE];

	/*
	 * The pages come first, because that can fail.  The counter has not moved then, and whoever takes
	 * these IDs later zeroes the same, still unused pages again.
	 */
	for (int i = 0; i < BATCH_SIZE; i++)
	{
		TransactionId xid = XidFromFullTransactionId(next);

		ExtendCLOG(xid);
		ExtendCommitTs(xid);
		ExtendSUBTRANS(xid);
		skipped[i] = xid;
		FullTransactionIdAdvance(&next);
	}

	/*
	 * Under the lock, no later ID can reach the WAL before this record, and a checkpoint that misses
	 * the new counter has its redo point before the record.  The real rollback then logs the current
	 * subtransaction as aborted a second time, which recovery accepts.
	 */
	START_CRIT_SECTION();
	(void) XactLogAbortRecord(GetCurrentTimestamp(), BATCH_SIZE, skipped, 0, NULL, 0, NULL, 0,
							  InvalidTransactionId, NULL);
	TransamVariables->nextXid = next;
	END_CRIT_SECTION();
}

static void
take_xid_and_skip(void *unused)
{
	(void) GetCurrentTransactionId();
	LWLockAcquire(XidGenLock, LW_EXCLUSIVE);
	skip_batch();
	LWLockRelease(XidGenLock);
}

bool
xid_skip_to(uint64 target)
{
	while (xid_next() < target)
	{
		ErrorData  *error;

		CHECK_FOR_INTERRUPTS();
		if (must_wait_for_vacuum() || must_wait_for_slot())
			return false;

		/* Its rollback also moves the xmax of new snapshots up to this batch. */
		error = attempt_try(take_xid_and_skip, NULL, false);
		if (error != NULL)
			ReThrowError(error);
	}
	return true;
}
