/*
 * database_tasks.c
 *	  The slots of the database workers, and the one task; see database_tasks.h.
 *
 * Invariants
 *	 1. At most one worker has a task.  It reports the result only after its transaction has ended,
 *		also when it exits.  So two processes never apply entries at the same time.
 *	 2. The task belongs to that worker, and to the apply worker while no other runs it.
 *	 3. A worker that is leaving gets no task.  Its database may have a new worker meanwhile.
 *
 * Locks: a spinlock of its own.  Latches are set and signals sent after it is released.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/shmem.h"
#include "storage/spin.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/wait.h"
#include "ipc/apply/database_tasks.h"
#include "ipc/apply/worker_slots.h"

#define IDLE_MS 60000
#define COLD_MS 5000			/* a worker that has been idle this long is the first to be evicted */
#define POLL_MS 1000			/* the latch is set for all that is waited for */
#define EXIT_POLL_MS 10
#define EVICTION_MS 500			/* after this time, someone else has taken the freed slot */
#define NO_SLOT_ATTEMPTS 2		/* the postmaster frees a slot only a moment after the exit */

typedef struct WorkerSlot
{
	Oid			database;		/* InvalidOid: the slot is free */
	uint32		ticket;			/* identifies the process that was requested for it */
	int			pid;			/* 0 until that has started */
	Latch	   *latch;
	bool		is_leaving;
	bool		is_exit_expected;
	bool		is_reused;		/* it has been given more than one task */
	int64		used_at;		/* monotonic_us() */
} WorkerSlot;

typedef struct DatabaseTasks
{
	slock_t		mutex;
	WorkerSlot *volatile holder;	/* of the task, or NULL; also read without the mutex */
	bool		is_returned;	/* the last holder has finished the task */
	bool		was_exit_expected;	/* of the last holder */
	volatile bool has_begun;	/* the holder is connected, and watches its own lock waits */
	uint32		last_ticket;
	Deadline	lacks_slots_until;
	DatabaseTask task;
	WorkerSlot	slots[FLEXIBLE_ARRAY_MEMBER];
} DatabaseTasks;

/* One more than there can be workers, so that a request always finds a free one. */
#define SLOT_COUNT (max_worker_processes + 1)
#define FOREACH_SLOT(slot) \
	for (WorkerSlot *slot = shared->slots; slot < shared->slots + SLOT_COUNT; slot++)

static DatabaseTasks *shared = NULL;
static WorkerSlot *own = NULL;	/* in a database worker */

static Size
shared_size(void)
{
	return add_size(offsetof(DatabaseTasks, slots), mul_size(SLOT_COUNT, sizeof(WorkerSlot)));
}

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
}

const SharedArea database_tasks_area = {
	.name = "pg_quorum database turn",
	.pointer = &shared,
	.get_size = shared_size,
	.initialize = initialize_shared
};

/* The caller holds the mutex. */
static void
free_slot(WorkerSlot *slot)
{
	if (shared->holder == slot)
	{
		shared->was_exit_expected = slot->is_exit_expected;
		pg_write_barrier();
		shared->holder = NULL;
	}
	memset(slot, 0, sizeof(*slot));
}

static void
wake_apply_worker(void)
{
	Latch	   *latch = *(Latch *volatile *) &QuorumShmem->apply_latch;

	if (latch != NULL)
		SetLatch(latch);
}

/* ---- ending workers ---- */

/* Tells the slot's worker to exit, if it is one of that database.  Returns its ticket, or 0. */
static uint32
dismiss(WorkerSlot *slot, Oid database)
{
	WorkerSlot	seen = {0};
	bool		has_task;

	SpinLockAcquire(&shared->mutex);
	has_task = shared->holder == slot;
	if (OidIsValid(slot->database) && slot != own && (!OidIsValid(database) || slot->database == database))
	{
		seen = *slot;
		slot->is_leaving = true;
		if (slot->pid == 0)
			free_slot(slot);	/* its process will find that it is not wanted */
	}
	SpinLockRelease(&shared->mutex);

	/* An idle worker exits when it sees is_leaving, but a busy one does not look at that. */
	if (seen.pid != 0 && has_task)
		(void) kill(seen.pid, SIGTERM);
	else if (seen.pid != 0)
		SetLatch(seen.latch);
	return seen.ticket;
}

static void
stop_worker(WorkerSlot *slot, Oid database)
{
	uint32		ticket = dismiss(slot, database);

	while (ticket != 0 && *(volatile uint32 *) &slot->ticket == ticket)
		wait_a_moment(EXIT_POLL_MS, WAIT_TURN);
}

void
database_workers_stop(Oid database)
{
	FOREACH_SLOT(slot)
		stop_worker(slot, database);
}

void
database_workers_expect_exit(Oid database)
{
	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		slot->is_exit_expected |= slot->database == database;
	SpinLockRelease(&shared->mutex);
}

void
database_workers_note_lack(void)
{
	Deadline	until = deadline_in_ms(IDLE_MS);

	SpinLockAcquire(&shared->mutex);
	shared->lacks_slots_until = until;
	SpinLockRelease(&shared->mutex);
}

bool
database_workers_lack_slots(void)
{
	Deadline	until;

	SpinLockAcquire(&shared->mutex);
	until = shared->lacks_slots_until;
	SpinLockRelease(&shared->mutex);
	return !deadline_has_passed(until);
}

/*
 * If more databases take turns than there are slots, the worker that has been idle longest is needed
 * next, and to evict it would cost a process for every task.  So unless it is cold, the latest
 * newcomer goes instead: most databases keep their workers, and the others share one slot.
 */
static bool
evict(bool only_cold)
{
	int64		cold_before = monotonic_us() - COLD_MS * INT64CONST(1000);
	WorkerSlot *victim = NULL;
	WorkerSlot *newcomer = NULL;
	Latch	   *latch = NULL;

	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
	{
		if (slot->pid == 0 || slot->is_leaving || slot == shared->holder)
			continue;
		if (victim == NULL || slot->used_at < victim->used_at)
			victim = slot;
		if (!slot->is_reused && (newcomer == NULL || slot->used_at > newcomer->used_at))
			newcomer = slot;
	}
	if (victim != NULL && victim->used_at >= cold_before)
		victim = only_cold ? NULL : newcomer != NULL ? newcomer : victim;
	if (victim != NULL)
	{
		victim->is_leaving = true;
		latch = victim->latch;
	}
	SpinLockRelease(&shared->mutex);
	if (latch != NULL)
		SetLatch(latch);
	return latch != NULL;
}

bool
database_workers_evict(void)
{
	if (!evict(false))
		return false;
	database_workers_note_lack();
	return true;
}

void
database_workers_evict_cold(void)
{
	(void) evict(true);
}

int
applier_pid(void)
{
	const volatile WorkerSlot *holder = shared->holder;
	int			pid = holder != NULL ? holder->pid : 0;

	return pid != 0 ? pid : QuorumShmem->apply_pid;
}

/* ---- the apply worker ---- */

void
database_task_reclaim(void)
{
	WorkerSlot *holder = shared->holder;

	Assert(MyProcPid == QuorumShmem->apply_pid);
	if (holder != NULL)
		stop_worker(holder, InvalidOid);
}

DatabaseTask *
database_task_new(DatabaseTaskKind kind, Oid database, const char *name)
{
	DatabaseTask *task = &shared->task;

	database_task_reclaim();
	task->kind = kind;
	task->database = database;
	strlcpy(NameStr(task->database_name), name, NAMEDATALEN);
	task->name_was_taken = task->may_be_parallel = task->has_answer = false;
	task->failed_index = task->position = task->last_own_commit = 0;
	task->count = task->error.sqlerrcode = 0;
	return task;
}

/* Gives the task to the database's slot, or else to a free one.  Returns a copy of the slot. */
static WorkerSlot
offer_task(void)
{
	int64		now = monotonic_us();
	WorkerSlot *found = NULL;
	WorkerSlot	copy = {0};

	Assert(OidIsValid(shared->task.database));
	SpinLockAcquire(&shared->mutex);
	Assert(shared->holder == NULL); /* invariant 1 */

	/* The database's own slot wins over a free one, whichever comes first. */
	FOREACH_SLOT(slot)
		if ((slot->database == shared->task.database && !slot->is_leaving) ||
			(found == NULL && !OidIsValid(slot->database)))
			found = slot;
	if (found != NULL && !OidIsValid(found->database))
	{
		found->database = shared->task.database;
		shared->last_ticket = shared->last_ticket % PG_INT32_MAX + 1;
		found->ticket = shared->last_ticket;
	}
	if (found != NULL)
	{
		found->used_at = now;
		found->is_reused = found->pid != 0;
		copy = *found;
	}
	shared->holder = found;
	shared->is_returned = shared->has_begun = false;
	SpinLockRelease(&shared->mutex);
	return copy;
}

/* Returns NULL if max_worker_processes leaves no room. */
static BackgroundWorkerHandle *
start_process(uint32 ticket)
{
	BackgroundWorkerHandle *handle;
	Deadline	next_eviction = 0;
	int			attempts = 0;

	while (!worker_launch(WORKER_DATABASE, shared->task.database, UInt32GetDatum(ticket), &handle))
	{
		if (interval_is_due(&next_eviction, EVICTION_MS) && !worker_slots_evict() &&
			++attempts == NO_SLOT_ATTEMPTS)
			return NULL;
		wait_a_moment(EXIT_POLL_MS, WAIT_APPLY_MAIN);
	}
	return handle;
}

TaskOutcome
database_task_run(void)
{
	WorkerSlot	slot = offer_task();
	BackgroundWorkerHandle *handle = NULL;
	Deadline	grace_end = deadline_in_ms(quorum_lock_grace_period_ms);
	pid_t		pid;

	if (slot.pid != 0)
		SetLatch(slot.latch);
	else if (slot.ticket == 0 || (handle = start_process(slot.ticket)) == NULL)
	{
		database_task_reclaim();
		database_workers_note_lack();
		return TASK_NO_SLOT;
	}
	while (shared->holder != NULL)
	{
		/* A process that exits before it has attached leaves its slot behind. */
		if (handle != NULL && GetBackgroundWorkerPid(handle, &pid) == BGWH_STOPPED)
			database_task_reclaim();
		else
			wait_a_moment(POLL_MS, WAIT_APPLY_MAIN);

		/* A new worker may be waiting for the lock on its database, and has no timer yet. */
		if (handle != NULL && !shared->has_begun && deadline_has_passed(grace_end))
			shmem_wake_watcher();
	}
	pg_read_barrier();
	SetLatch(MyLatch);			/* the wait may have consumed a wakeup for the main loop */
	if (shared->is_returned)
		return TASK_FINISHED;
	return shared->was_exit_expected ? TASK_WORKER_ENDED : TASK_WORKER_EXITED;
}

/* ---- database workers ---- */

static void
detach(int code, Datum argument)
{
	SpinLockAcquire(&shared->mutex);
	Assert(own->pid == MyProcPid);
	free_slot(own);
	SpinLockRelease(&shared->mutex);
	own = NULL;
	wake_apply_worker();
}

bool
database_worker_attach(Datum argument)
{
	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (slot->ticket == DatumGetUInt32(argument))
		{
			Assert(slot->pid == 0 && own == NULL);
			slot->pid = MyProcPid;
			slot->latch = MyLatch;
			own = slot;
		}
	SpinLockRelease(&shared->mutex);

	/* This precedes the connection, so it runs after the server has ended the transaction. */
	if (own != NULL)
		before_shmem_exit(detach, (Datum) 0);
	return own != NULL;
}

DatabaseTask *
database_task_await(void)
{
	Deadline	deadline = deadline_in_ms(IDLE_MS);

	for (;;)
	{
		bool		is_late = deadline_has_passed(deadline);
		bool		has_task;
		bool		is_leaving;

		SpinLockAcquire(&shared->mutex);
		has_task = shared->holder == own;
		shared->has_begun |= has_task;
		own->is_leaving |= is_late && !has_task;
		is_leaving = own->is_leaving;
		SpinLockRelease(&shared->mutex);
		if (is_leaving)
			return NULL;
		if (has_task)
			return &shared->task;
		(void) wait_until(deadline, worker_report_statistics(IDLE_MS), WAIT_APPLY_MAIN);
	}
}

void
database_task_finish(void)
{
	/* Invariant 1: the apply worker goes on as soon as the task has no holder. */
	Assert(!IsTransactionOrTransactionBlock());
	SpinLockAcquire(&shared->mutex);
	Assert(shared->holder == own);
	own->is_leaving |= shared->task.kind == TASK_SURVEY;
	shared->is_returned = true;
	pg_write_barrier();
	shared->holder = NULL;
	SpinLockRelease(&shared->mutex);
	wake_apply_worker();
}
