/*
 * ahead.c
 *	  Manages the streaming apply workers, and hands final entries over to them.  See ahead.h.
 *
 * Runs in the apply worker, the lock watcher and the streaming apply workers.  Locks: the spinlock
 * of the worker slots; latches are set after it is released.
 *
 * A slot starts FREE.  It is STARTING once its process has been requested, WORKING while that
 * process applies chunks, and IN_TURN once the apply worker has handed it the final entry.  It is
 * IDLE while a process that has confirmed and committed DDL waits for the next transaction.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/spin.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/wait.h"
#include "ipc/known_nodes.h"
#include "ipc/office.h"
#include "ipc/turn.h"
#include "log/entries/entry_database.h"
#include "log/entries/piece.h"
#include "replica/apply/ahead.h"
#include "replica/apply/rounds.h"

#define WORKER_SLOTS 3					/* a slot has a process only while there is work */
#define START_TIMEOUT_MS 30000		/* in case the postmaster does not start the process */
#define CHECK_INTERVAL_MS 1000
#define LINGER_MS 10000				/* a new process costs more than a small DDL statement */

typedef enum AheadState
{
	AHEAD_FREE = 0,
	AHEAD_STARTING,
	AHEAD_WORKING,
	AHEAD_IN_TURN,
	AHEAD_IDLE
} AheadState;

typedef struct WorkerSlot
{
	AheadState	state;
	uint32		ticket;			/* identifies the last process requested */
	Deadline	start_deadline;
	AheadTask	task;
	int			pid;
	Latch	   *latch;
	uint64		performed_index;	/* see ahead_note_performed */
	uint64		entry_index;	/* the final entry, if IN_TURN */
} WorkerSlot;

typedef struct AheadShared
{
	slock_t		mutex;
	int			working;		/* slots neither FREE nor IDLE; also read without the mutex */
	WorkerSlot	slots[WORKER_SLOTS];
} AheadShared;

static AheadShared *shared = NULL;
static WorkerSlot *own = NULL;	/* in a streaming apply worker */

/* The log index of the confirmation request for this worker's transaction, or 0. */
static volatile uint64 request_index = 0;

static volatile bool insists = false;

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
}

const SharedArea ahead_area = {
	.name = "pg_quorum ahead",
	.pointer = &shared,
	.size = sizeof(AheadShared),
	.initialize = initialize_shared
};

static bool
is_any_working(void)
{
	return *(volatile int *) &shared->working > 0;
}

/*
 * Publishes the slowest worker's progress, which paces the senders of chunks (ipc/bulk_flow.h).
 * The caller holds the mutex.
 */
static void
publish_progress(void)
{
	uint64		least = 0;

	for (int i = 0; i < WORKER_SLOTS; i++)
	{
		const WorkerSlot *slot = &shared->slots[i];

		if ((slot->state == AHEAD_STARTING || slot->state == AHEAD_WORKING) && slot->performed_index != 0)
			least = least == 0 ? slot->performed_index : Min(least, slot->performed_index);
	}
	pg_atomic_write_u64(&QuorumShmem->performed_ahead, least);
}

/* The caller holds the mutex. */
static void
free_slot(WorkerSlot *slot)
{
	if (slot->state != AHEAD_IDLE)
		shared->working--;
	slot->state = AHEAD_FREE;
	slot->pid = 0;
	slot->latch = NULL;
	publish_progress();
}

/* ---- apply worker ---- */

static bool
is_same_task(const AheadTask *one, const AheadTask *other)
{
	return one->group == other->group && one->origin == other->origin && one->incarnation == other->incarnation;
}

/* Returns that transaction's slot, or NULL.  The caller holds the mutex. */
static WorkerSlot *
find_slot(const AheadTask *task, int64 now)
{
	WorkerSlot *found = NULL;

	for (int i = 0; i < WORKER_SLOTS; i++)
	{
		WorkerSlot *slot = &shared->slots[i];

		if (slot->state == AHEAD_STARTING && now > slot->start_deadline)
			free_slot(slot);
		if (slot->state != AHEAD_FREE && slot->state != AHEAD_IDLE && is_same_task(&slot->task, task))
			found = slot;
	}
	return found;
}

/* An idle process is better than a new one, but all are in the home database.  The caller holds the mutex. */
static WorkerSlot *
find_unused_slot(const AheadTask *task)
{
	WorkerSlot *found = NULL;

	for (int i = 0; i < WORKER_SLOTS; i++)
	{
		if (shared->slots[i].state == AHEAD_IDLE && task->database_tag == 0)
			return &shared->slots[i];
		if (shared->slots[i].state == AHEAD_FREE)
			found = &shared->slots[i];
	}
	return found;
}

/*
 * Returns a slot whose process must be started.  Returns NULL if no slot is available, if the
 * transaction already has one, or if an idle process got the task; ahead_wake() wakes that one.
 */
static WorkerSlot *
take_slot(const AheadTask *task, uint32 *ticket)
{
	int64		now = monotonic_us();
	WorkerSlot *taken;
	bool		needs_process = false;

	SpinLockAcquire(&shared->mutex);

	/* After an error, the apply worker can pass the same chunk again. */
	taken = find_slot(task, now) == NULL ? find_unused_slot(task) : NULL;
	if (taken != NULL)
	{
		needs_process = taken->state == AHEAD_FREE;
		taken->state = needs_process ? AHEAD_STARTING : AHEAD_WORKING;
		taken->task = *task;
		taken->start_deadline = now + (int64) START_TIMEOUT_MS * 1000;
		taken->entry_index = 0;
		taken->performed_index = task->is_for_request ? 0 : task->first_index;
		publish_progress();
		*ticket = ++taken->ticket;
		shared->working++;
	}
	SpinLockRelease(&shared->mutex);
	return needs_process ? taken : NULL;
}

static void
start_process(const AheadTask *task)
{
	BackgroundWorker worker;
	uint32		ticket = 0;
	Oid			database = task->database_tag != 0 ? round_find_database(task->database_tag) : InvalidOid;
	WorkerSlot *slot;

	/* Right after a crash, a tagged database may have the transaction already. */
	if (task->database_tag != 0 && (!OidIsValid(database) || task->first_index < highest_position_at_start()))
		return;
	slot = take_slot(task, &ticket);
	if (slot == NULL)
		return;
	worker_describe(&worker, "quorum ahead", "quorum_ahead_worker_main", BGW_NEVER_RESTART);
	worker_set_database(&worker, database);
	worker.bgw_main_arg = UInt32GetDatum(ticket * WORKER_SLOTS + (uint32) (slot - shared->slots));
	if (RegisterDynamicBackgroundWorker(&worker, NULL))
		return;

	/* No background worker is free, so the apply worker will apply the transaction itself. */
	SpinLockAcquire(&shared->mutex);
	free_slot(slot);
	SpinLockRelease(&shared->mutex);
}

/*
 * Starts a worker at the first chunk that refers to an earlier one, namely the transaction's first.
 * If that was before COMMIT, the worker may be gone when COMMIT begins, and another one starts over.
 */
void
ahead_note_piece(const LogItem *item)
{
	char		bytes[PIECE_HEAD_BYTES];
	PieceHead	head;
	LogItem		first;

	if (item->origin == QuorumShmem->identity.node_id || item->verdict != LOG_VERDICT_PIECE)
		return;
	chosen_log_read_head(item, bytes, sizeof(bytes));
	if (!piece_peek(bytes, sizeof(bytes), &head))
		return;
	if (head.kind == PIECE_DATA && head.number == PIECES_SIDE_BY_SIDE)
		start_process(&(AheadTask) {item->origin, item->incarnation, head.group, head.earlier_index,
									false, entry_database_tag(item), head.is_early});
	if (head.kind == PIECE_COMMITTING && head.earlier_index > 0 && head.earlier_index < item->index &&
		chosen_log_try_read_item(head.earlier_index, &first))
		start_process(&(AheadTask) {item->origin, item->incarnation, head.group, head.earlier_index,
									false, entry_database_tag(&first)});
	if (head.kind == PIECE_GIVEN_UP)
		ahead_cancel(item, head.group); /* it may be in a long statement, not reading the log */
}

void
ahead_start(const LogItem *request, uint64 group, uint32 tag)
{
	start_process(&(AheadTask) {request->origin, request->incarnation, group, request->index, true, tag});
}

bool
ahead_is_started(const LogItem *request, uint64 group)
{
	int64		now = monotonic_us();
	bool		is_started;

	SpinLockAcquire(&shared->mutex);
	is_started = find_slot(&(AheadTask) {request->origin, request->incarnation, group}, now) != NULL;
	SpinLockRelease(&shared->mutex);
	return is_started;
}

void
ahead_cancel(const LogItem *request, uint64 group)
{
	int64		now = monotonic_us();
	WorkerSlot *slot;
	int			pid = 0;

	SpinLockAcquire(&shared->mutex);
	slot = find_slot(&(AheadTask) {request->origin, request->incarnation, group}, now);
	if (slot != NULL && slot->state == AHEAD_STARTING)
		free_slot(slot);
	else if (slot != NULL && slot->state == AHEAD_WORKING)
		pid = slot->pid;
	SpinLockRelease(&shared->mutex);
	if (pid != 0)
		(void) kill(pid, SIGINT);
}

bool
ahead_free_a_process(void)
{
	WorkerSlot	found = {0};

	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < WORKER_SLOTS; i++)
		if (shared->slots[i].state == AHEAD_IDLE || (shared->slots[i].state == AHEAD_WORKING && found.pid == 0))
			found = shared->slots[i];
	SpinLockRelease(&shared->mutex);
	return found.pid != 0 && kill(found.pid, SIGINT) == 0;
}

void
ahead_wake(void)
{
	for (int i = 0; is_any_working() && i < WORKER_SLOTS; i++)
	{
		Latch	   *latch = *(Latch *volatile *) &shared->slots[i].latch;

		if (latch != NULL && *(volatile AheadState *) &shared->slots[i].state != AHEAD_IDLE)
			SetLatch(latch);
	}
}

/*
 * Hands the final entry to the worker that is applying its chunks, and returns that worker's slot,
 * or NULL if there is none.  The entry may already have been handed over, if the apply worker was
 * interrupted while waiting.  A worker that has not started yet is too late, and loses its slot.
 */
static WorkerSlot *
hand_over(const LogItem *item, uint64 group)
{
	AheadTask	task = {item->origin, item->incarnation, group, 0};
	WorkerSlot *found = NULL;

	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < WORKER_SLOTS; i++)
	{
		WorkerSlot *slot = &shared->slots[i];

		if (slot->state == AHEAD_FREE || slot->state == AHEAD_IDLE || !is_same_task(&slot->task, &task))
			continue;
		if (slot->state == AHEAD_STARTING)
		{
			free_slot(slot);
			continue;
		}
		slot->state = AHEAD_IN_TURN;
		slot->entry_index = item->index;
		found = slot;
		publish_progress();
	}
	SpinLockRelease(&shared->mutex);
	return found;
}

static bool
is_in_turn(const WorkerSlot *slot, uint64 index)
{
	bool		is_in_turn;

	SpinLockAcquire(&shared->mutex);
	is_in_turn = slot->state == AHEAD_IN_TURN && slot->entry_index == index;
	SpinLockRelease(&shared->mutex);
	return is_in_turn;
}

static WorkerSlot *
find_worker(const LogItem *item)
{
	char	   *payload = chosen_log_read_payload(item);
	WriteSetHeader header;
	bool		is_large = writeset_peek_header(payload, item->length, &header) && header.piece_count > 0;

	pfree(payload);
	return is_large ? hand_over(item, header.piece_group) : NULL;
}

bool
ahead_finish(const LogItem *item)
{
	WorkerSlot *slot = is_any_working() ? find_worker(item) : NULL;

	if (slot != NULL)
		ahead_wake();
	while (slot != NULL && turn_applied_index() < item->index && is_in_turn(slot, item->index))
	{
		wait_a_moment(CHECK_INTERVAL_MS, WAIT_APPLY_MAIN);
	}
	pg_read_barrier();

	/* Check even without a slot, since the worker may just have committed and exited. */
	return turn_applied_index() >= item->index;
}

/* ---- lock watcher ---- */

bool
ahead_is_working(int pid)
{
	bool		found = false;

	if (!is_any_working())
		return false;
	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < WORKER_SLOTS; i++)
		found |= shared->slots[i].state == AHEAD_WORKING && shared->slots[i].pid == pid;
	SpinLockRelease(&shared->mutex);
	return found;
}

bool
ahead_give_way(int pid)
{
	if (!ahead_is_working(pid))
		return false;
	(void) kill(pid, SIGINT);
	return true;
}

int
ahead_next_in_turn(int *slot)
{
	int			pid = 0;

	if (!is_any_working())
		return 0;
	SpinLockAcquire(&shared->mutex);
	for (; *slot < WORKER_SLOTS && pid == 0; ++*slot)
		if (shared->slots[*slot].state == AHEAD_IN_TURN)
			pid = shared->slots[*slot].pid;
	SpinLockRelease(&shared->mutex);
	return pid;
}

/* ---- streaming apply workers ---- */

/* Frees the slot on any exit.  The apply worker then checks whether the entry was applied. */
static void
leave(int code, Datum argument)
{
	if (own == NULL)
		return;
	SpinLockAcquire(&shared->mutex);
	free_slot(own);
	SpinLockRelease(&shared->mutex);
	own = NULL;
	shmem_wake_apply();
}

bool
ahead_begin(Datum argument, AheadTask *task)
{
	uint32		number = DatumGetUInt32(argument);
	WorkerSlot *slot = &shared->slots[number % WORKER_SLOTS];

	SpinLockAcquire(&shared->mutex);
	if (slot->state == AHEAD_STARTING && slot->ticket * WORKER_SLOTS + number % WORKER_SLOTS == number)
	{
		slot->state = AHEAD_WORKING;
		slot->pid = MyProcPid;
		slot->latch = MyLatch;
		*task = slot->task;
		own = slot;
	}
	SpinLockRelease(&shared->mutex);
	if (own == NULL)
		return false;
	before_shmem_exit(leave, (Datum) 0);
	return true;
}

/* On the last check, the slot is freed under the same lock, so that no task is lost. */
static bool
take_next_task(AheadTask *task, bool is_last_check)
{
	bool		has_task;

	SpinLockAcquire(&shared->mutex);
	has_task = own->state != AHEAD_IDLE;
	*task = own->task;
	if (!has_task && is_last_check)
	{
		free_slot(own);
		own = NULL;
	}
	SpinLockRelease(&shared->mutex);
	return has_task;
}

bool
ahead_linger(AheadTask *task)
{
	Deadline	deadline = deadline_in_ms(LINGER_MS);

	/* It could serve only its own database, and would keep that from being a template. */
	if (task->database_tag != 0)
		return false;
	request_index = 0;
	SpinLockAcquire(&shared->mutex);
	own->state = AHEAD_IDLE;
	shared->working--;
	SpinLockRelease(&shared->mutex);
	shmem_wake_apply();
	pgstat_report_activity(STATE_IDLE, NULL);
	while (!take_next_task(task, false))
		if (!wait_until(deadline, worker_report_statistics(LINGER_MS), WAIT_APPLY_MAIN))
			return take_next_task(task, true);
	return true;
}

void
ahead_note_request(uint64 index)
{
	request_index = index;
	ahead_note_performed(0);	/* all its chunks have been sent */
}

bool
ahead_is_confirming(void)
{
	return request_index != 0 && ahead_is_before_turn();
}

void
ahead_set_insisting(bool is_insisting)
{
	insists = is_insisting;
}

bool
ahead_is_insisting(void)
{
	return (insists || request_index != 0) && ahead_is_before_turn();
}

/* A transaction from an earlier leader term cannot commit, and a lost primary may never cancel it. */
bool
ahead_is_outdated(void)
{
	return ahead_is_confirming() &&
		(pg_atomic_read_u64(&OfficeShmem->opened_index) > request_index || known_node_is_lost(own->task.origin));
}

void
ahead_note_performed(uint64 index)
{
	SpinLockAcquire(&shared->mutex);
	own->performed_index = index;
	publish_progress();
	SpinLockRelease(&shared->mutex);
}

bool
ahead_is_before_turn(void)
{
	return own != NULL && *(volatile AheadState *) &own->state != AHEAD_IN_TURN;
}

uint64
ahead_entry_index(void)
{
	uint64		entry_index;

	SpinLockAcquire(&shared->mutex);
	entry_index = own->state == AHEAD_IN_TURN ? own->entry_index : 0;
	SpinLockRelease(&shared->mutex);
	return entry_index;
}
