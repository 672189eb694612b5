/*
 * wait_queue.c
 *	  A FIFO queue of backends that wait for a slot of the proposal queue, or for payload memory.
 *
 * Process: client backends, and any process that frees a slot or memory.  That process hands a slot
 * directly to the first waiter, so a later arrival cannot take it, and only backends that have a
 * slot are woken.
 *
 * A waiter holds its transaction's locks, but its entry has not left this node.  So the wait is
 * interruptible, and the lock watcher aborts the waiter if it blocks apply.  Backends that have a
 * slot never wait for a lock, so the queue keeps moving.
 *
 * Locks: the proposal queue's spinlock; latches are set after it is released.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"
#include "storage/shmem.h"
#include "utils/wait_event.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/monotonic_clock.h"
#include "base/util/wait_events.h"
#include "ipc/proposals/proposal_queue_internal.h"
#include "ipc/proposals/wait_queue.h"

#define NOBODY 0				/* backend IDs start at 1 */
#define LONGEST_WAIT_MS 1000

typedef struct Waiter
{
	bool		is_waiting;
	int			next;
	int			previous;
	int			slot;			/* reserved for it but not used yet, or NO_SLOT */
	Size		length;
	Latch	   *latch;
} Waiter;

typedef struct WaitQueue
{
	int			head;
	int			tail;
	Waiter		waiters[FLEXIBLE_ARRAY_MEMBER]; /* by backend ID */
} WaitQueue;

static WaitQueue *line = NULL;
static bool is_enlisted = false;	/* this backend is waiting, or has an unused slot */

static Size
shared_size(void)
{
	return MAXALIGN(add_size(offsetof(WaitQueue, waiters), mul_size(MaxBackends + 1, sizeof(Waiter))));
}

static void
initialize_shared(void)
{
	for (int i = 0; i <= MaxBackends; i++)
		line->waiters[i].slot = NO_SLOT;
}

const SharedArea wait_queue_area = {
	.name = "pg_quorum waiting line",
	.pointer = &line,
	.get_size = shared_size,
	.initialize = initialize_shared
};

/* ---- the line; the caller holds the mutex ---- */

static void
append(int id, Size length)
{
	Waiter	   *waiter = &line->waiters[id];

	Assert(!waiter->is_waiting);
	Assert((line->head == NOBODY) == (line->tail == NOBODY));
	waiter->is_waiting = true;
	waiter->length = length;
	waiter->latch = MyLatch;
	waiter->next = NOBODY;
	waiter->previous = line->tail;
	if (line->tail != NOBODY)
		line->waiters[line->tail].next = id;
	else
		line->head = id;
	line->tail = id;
}

static void
remove_from_queue(int id)
{
	Waiter	   *waiter = &line->waiters[id];

	Assert(waiter->is_waiting);
	waiter->is_waiting = false;
	if (waiter->previous != NOBODY)
		line->waiters[waiter->previous].next = waiter->next;
	else
		line->head = waiter->next;
	if (waiter->next != NOBODY)
		line->waiters[waiter->next].previous = waiter->previous;
	else
		line->tail = waiter->previous;
}

/* Reserves a slot for the first waiter, if possible.  Returns its latch, or NULL. */
static Latch *
admit_first(void)
{
	int			id = line->head;

	if (id == NOBODY)
		return NULL;
	Assert(line->waiters[id].slot == NO_SLOT);

	/* If its payload does not fit yet, smaller ones wait too, or they could starve it. */
	line->waiters[id].slot = proposal_reserve_slot(line->waiters[id].length);
	if (line->waiters[id].slot == NO_SLOT)
		return NULL;
	remove_from_queue(id);
	return line->waiters[id].latch;
}

/* ---- after freeing a slot or memory ---- */

/*
 * The queue is nearly always empty, so check without the mutex.  The caller held the mutex when it
 * freed something, so it sees every backend that was waiting by then.
 */
void
wait_queue_admit(void)
{
	Latch	   *latch;

	while (*(volatile int *) &line->head != NOBODY)
	{
		SpinLockAcquire(&proposal_queue->mutex);
		latch = admit_first();
		SpinLockRelease(&proposal_queue->mutex);
		if (latch == NULL)
			return;
		SetLatch(latch);
	}
}

/* ---- client backends ---- */

/* Reserves a slot at once if no backend is waiting, or else joins the end of the queue. */
static int
take_slot_or_wait(Size length)
{
	Waiter	   *own = &line->waiters[MyBackendId];

	Assert(!is_enlisted);
	is_enlisted = true;
	SpinLockAcquire(&proposal_queue->mutex);

	/* An earlier process with this backend ID has left nothing behind, however it ended. */
	Assert(own->slot == NO_SLOT && !own->is_waiting);
	if (line->head == NOBODY)
		own->slot = proposal_reserve_slot(length);
	if (own->slot == NO_SLOT)
		append(MyBackendId, length);
	SpinLockRelease(&proposal_queue->mutex);
	return own->slot;
}

static int
poll_slot(void)
{
	int			slot;

	SpinLockAcquire(&proposal_queue->mutex);
	slot = line->waiters[MyBackendId].slot;
	SpinLockRelease(&proposal_queue->mutex);
	return slot;
}

static void
check_timeout(int64 started)
{
	if (quorum_commit_timeout_ms == 0 || ms_since(started) < quorum_commit_timeout_ms)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
			 errmsg("too many transactions wait for the quorum: the transaction was not committed"),
			 errdetail("The transaction waited for a queue slot for quorum.commit_timeout, %d ms. "
					   "quorum.max_pending_transactions is %d.",
					   quorum_commit_timeout_ms, proposal_queue->slot_count),
			 errhint("Retry with backoff.")));
}

/* Returns NO_SLOT if this node loses its quorum, since waiting is then pointless. */
static int
wait_for_slot(void)
{
	int64		started = monotonic_us();
	long		timeout_ms = quorum_commit_timeout_ms > 0 ?
		Min(quorum_commit_timeout_ms, LONGEST_WAIT_MS) : LONGEST_WAIT_MS;
	int			slot;

	/* The lock watcher must be able to abort this transaction. */
	Assert(InterruptHoldoffCount == 0);
	for (;;)
	{
		ResetLatch(MyLatch);
		if (pg_atomic_read_u32(&QuorumShmem->may_write) == 0)
			return NO_SLOT;
		slot = poll_slot();
		if (slot != NO_SLOT)
			return slot;
		CHECK_FOR_INTERRUPTS();
		check_timeout(started);
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, timeout_ms,
						 quorum_wait(WAIT_PROPOSAL_SLOT));
	}
}

int
wait_queue_take_slot(Size length)
{
	int			slot = take_slot_or_wait(length);

	if (slot == NO_SLOT)
		slot = wait_for_slot();
	if (slot == NO_SLOT)
		wait_queue_leave();
	return slot;
}

void
wait_queue_slot_is_used(void)
{
	Assert(is_enlisted && line->waiters[MyBackendId].slot != NO_SLOT);
	line->waiters[MyBackendId].slot = NO_SLOT;
	is_enlisted = false;
}

void
wait_queue_leave(void)
{
	Waiter	   *own;

	if (!is_enlisted)
		return;
	is_enlisted = false;
	own = &line->waiters[MyBackendId];
	SpinLockAcquire(&proposal_queue->mutex);

	/* Another process may have reserved a slot for this one since it last looked. */
	Assert(own->slot == NO_SLOT || (!own->is_waiting && proposal_queue->slots[own->slot].state == PROPOSAL_FREE));
	if (own->is_waiting)
		remove_from_queue(MyBackendId);
	if (own->slot != NO_SLOT)
		(void) proposal_free_slot(own->slot);
	own->slot = NO_SLOT;
	SpinLockRelease(&proposal_queue->mutex);
	wait_queue_admit();
}
