/*
 * abort_marks.c
 *	  Local transactions that are marked for abort because they block apply; see abort_marks.h.
 *
 * Process: lock watcher, client backends.
 *
 * Locks: the proposal queue's spinlock.  No latch is set while it is held.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/proc.h"
#include "utils/timestamp.h"

#include "ipc/proposals/abort_marks.h"
#include "ipc/proposals/proposal_queue_internal.h"

#define SIGNAL_AGAIN_US 10000
#define CAUGHT_AFTER_US 1000000 /* if it still blocks apply by then, it caught the error */

AbortMark  *abort_marks = NULL;

/* ---- lock watcher ---- */

/*
 * Returns the slot that a backend waits on, or NO_SLOT.  Chunks do not count, since they decide
 * nothing.  The caller holds the mutex.
 */
static int
slot_of_backend(int pid)
{
	for (int i = 0; i < proposal_queue->slots_used; i++)
		if (proposal_queue->slots[i].state != PROPOSAL_FREE && proposal_queue->slots[i].pid == pid &&
			proposal_queue->slots[i].kind != PROPOSAL_PIECE)
			return i;
	return NO_SLOT;
}

/*
 * Marks a transaction that has proposed nothing.  Returns true if it is time to signal it.  The
 * caller holds the mutex.
 */
static bool
mark_unproposed(AbortMark *known, AbortMark *mark)
{
	int64		now = mark->marked_at;

	if (known->transaction != mark->transaction)
	{
		*known = *mark;
		known->signal_at = now;
	}
	if (now < known->signal_at)
		return false;
	known->signal_at = now + SIGNAL_AGAIN_US;
	*mark = *known;
	return true;
}

/* Returns the latch to set, or NULL.  The caller holds the mutex. */
static Latch *
mark_proposed(int slot, AbortMark *known, const AbortMark *mark)
{
	ProposalSlot *item = &proposal_queue->slots[slot];

	if (item->transaction != mark->transaction)
		return NULL;			/* it has ended, and the backend's next one blocks nothing */
	if (item->state == PROPOSAL_QUEUED)
	{
		proposal_reject_queued(slot);
		*known = *mark;			/* the details for its error message */
		known->signal_at = mark->marked_at + CAUGHT_AFTER_US;
		return item->latch;
	}

	/*
	 * A PROPOSED one keeps its locks until the log has rejected or chosen it, and a GRANTED one is
	 * about to release them.
	 */
	if (item->state != PROPOSAL_CHOSEN)
		return NULL;
	item->must_yield = true;
	return item->latch;
}

bool
abort_mark_set(int pid, BackendId backend_id, AbortMark *mark)
{
	AbortMark  *known = &abort_marks[backend_id];
	Latch	   *latch = NULL;
	bool		must_signal = false;
	int			slot;

	SpinLockAcquire(&proposal_queue->mutex);
	slot = slot_of_backend(pid);
	if (slot == NO_SLOT)
		must_signal = mark_unproposed(known, mark);
	else
		latch = mark_proposed(slot, known, mark);
	SpinLockRelease(&proposal_queue->mutex);
	if (latch != NULL)
		SetLatch(latch);
	return must_signal;
}

static ProposalState
state_of_backend(int pid)
{
	int			slot;
	ProposalState state;

	SpinLockAcquire(&proposal_queue->mutex);
	slot = slot_of_backend(pid);
	state = slot != NO_SLOT ? proposal_queue->slots[slot].state : PROPOSAL_FREE;
	SpinLockRelease(&proposal_queue->mutex);
	return state;
}

bool
proposal_has_left(int pid)
{
	ProposalState state = state_of_backend(pid);

	return state == PROPOSAL_PROPOSED || state == PROPOSAL_CHOSEN;
}

bool
proposal_is_granted(int pid)
{
	return state_of_backend(pid) == PROPOSAL_GRANTED;
}

/* ---- client backends ---- */

/* Checks without the mutex, since the transaction is hardly ever marked. */
static bool
is_marked_for_abort(LocalTransactionId transaction)
{
	return MyBackendId != InvalidBackendId && LocalTransactionIdIsValid(transaction) &&
		*(volatile LocalTransactionId *) &abort_marks[MyBackendId].transaction == transaction;
}

static void
copy_own(AbortMark *mark, bool forget)
{
	SpinLockAcquire(&proposal_queue->mutex);
	*mark = abort_marks[MyBackendId];
	if (forget)
		abort_marks[MyBackendId].transaction = InvalidLocalTransactionId;
	SpinLockRelease(&proposal_queue->mutex);
}

bool
abort_mark_get_own(AbortMark *mark)
{
	if (MyProc == NULL || !is_marked_for_abort(LOCAL_XID(MyProc)))
		return false;
	if (mark != NULL)
		copy_own(mark, false);
	return true;
}

/*
 * The transaction's local ID remains in its virtual transaction lock a little longer than in the
 * proc array.  The barrier ensures that a process that marks it from now on sees that it has left
 * the proc array, and sends no signal.
 */
pg_attribute_hot bool
abort_mark_take_at_end(AbortMark *mark)
{
	Assert(MyProc == NULL || !LocalTransactionIdIsValid(LOCAL_XID(MyProc)));
	pg_memory_barrier();
	if (MyProc == NULL || !is_marked_for_abort(MyProc->fpLocalTransactionId))
		return false;
	copy_own(mark, true);
	return true;
}
