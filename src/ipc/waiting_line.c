/*
 * waiting_line.c
 *	  Backends that wait for a free slot of the proposal queue, or for memory for their payload, in the order in which they came.
 *
 * Process: client backends; whoever gives something back wakes the first of the line.  A slot is handed to that one: nobody who came later can take it, and only
 * who has got one is woken.
 *
 * Who waits here holds the locks of his transaction, and nothing of it has left this node.  So he waits interruptibly: the lock watcher aborts him if he is in the
 * way of an agreed entry.  Those that have a slot never wait for a lock, so the line moves on.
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
#include "ipc/proposal_queue_internal.h"
#include "ipc/waiting_line.h"

#define NOBODY 0				/* backend ids start at 1 */
#define LONGEST_WAIT_MS 1000

typedef struct Waiter
{
	bool		is_waiting;
	int			next;
	int			previous;
	int			slot;			/* handed to it and not used yet; NO_SLOT: none */
	Size		length;
	Latch	   *latch;
} Waiter;

typedef struct WaitingLine
{
	int			head;
	int			tail;
	Waiter		waiters[FLEXIBLE_ARRAY_MEMBER]; /* by backend id */
} WaitingLine;

static WaitingLine *line = NULL;
static bool has_come = false;	/* this backend stands in the line, or has a slot that it has not used yet */

static Size
shared_size(void)
{
	return MAXALIGN(add_size(offsetof(WaitingLine, waiters), mul_size(MaxBackends + 1, sizeof(Waiter))));
}

static void
initialize_shared(void)
{
	for (int i = 0; i <= MaxBackends; i++)
		line->waiters[i].slot = NO_SLOT;
}

const SharedArea waiting_line_area = {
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
remove_from_line(int id)
{
	Waiter	   *waiter = &line->waiters[id];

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

/* Returns the latch of the one that has got a slot, or NULL. */
static Latch *
admit_first(void)
{
	int			id = line->head;

	if (id == NOBODY)
		return NULL;
	line->waiters[id].slot = proposal_reserve_slot(line->waiters[id].length);
	if (line->waiters[id].slot == NO_SLOT)
		return NULL;
	remove_from_line(id);
	return line->waiters[id].latch;
}

/* ---- whoever gives something back ---- */

/* Nearly always nobody waits.  Who came into the line before the caller gave something back is seen without the mutex, since the caller has held it since. */
void
waiting_line_admit(void)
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

/* Gets a slot at once unless others wait, or comes last. */
static int
take_slot_or_wait(Size length)
{
	Waiter	   *own = &line->waiters[MyBackendId];

	has_come = true;
	SpinLockAcquire(&proposal_queue->mutex);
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

/* NO_SLOT: this node hears no quorum any more, so that there is nothing to wait for. */
static int
wait_for_slot(void)
{
	int64		started = monotonic_us();
	long		timeout_ms = quorum_commit_timeout_ms > 0 ? Min(quorum_commit_timeout_ms, LONGEST_WAIT_MS) : LONGEST_WAIT_MS;
	int			slot;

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
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, timeout_ms, quorum_wait(WAIT_PROPOSAL_SLOT));
	}
}

int
waiting_line_take_slot(Size length)
{
	int			slot = take_slot_or_wait(length);

	if (slot == NO_SLOT)
		slot = wait_for_slot();
	if (slot == NO_SLOT)
		waiting_line_leave();
	return slot;
}

void
waiting_line_slot_is_used(void)
{
	line->waiters[MyBackendId].slot = NO_SLOT;
	has_come = false;
}

void
waiting_line_leave(void)
{
	Waiter	   *own;

	if (!has_come)
		return;
	has_come = false;
	own = &line->waiters[MyBackendId];
	SpinLockAcquire(&proposal_queue->mutex);
	if (own->is_waiting)
		remove_from_line(MyBackendId);
	if (own->slot != NO_SLOT)
		(void) proposal_free_slot(own->slot);
	own->slot = NO_SLOT;
	SpinLockRelease(&proposal_queue->mutex);
	waiting_line_admit();
}
