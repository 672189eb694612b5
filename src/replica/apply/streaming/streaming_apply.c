/*
 * ahead.c
 *	  Manages the streaming apply workers, and hands final entries over to them.  See ahead.h.
 *
 * Runs in the apply worker, the lock watcher and the streaming apply workers.  Locks: the spinlock
 * of the worker slots; latches are set after it is released.
 *
 * A slot starts FREE, and is QUEUED until its transaction may have a worker.  It is STARTING once its
 * process has been requested, WORKING while that process applies chunks, and IN_TURN once the apply
 * worker has handed it the final entry.  It is IDLE while a process that has confirmed and committed
 * DDL waits for the next transaction.  Only the apply worker takes a slot out of FREE and QUEUED.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "storage/shmem.h"
#include "storage/spin.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "base/catalog/instance.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/wait.h"
#include "ipc/known_nodes.h"
#include "ipc/office.h"
#include "ipc/turn.h"
#include "ipc/worker_slots.h"
#include "log/entries/entry_database.h"
#include "log/entries/piece.h"
#include "replica/apply/ahead.h"
#include "replica/apply/rounds.h"

#define START_TIMEOUT_MS 30000		/* in case the postmaster does not start the process */
#define CHECK_INTERVAL_MS 1000
#define LINGER_MS 10000				/* a new process costs more than a small DDL statement */
#define EVICTION_MS 200				/* after this time, someone else has taken the freed slot */

/* For how long a transaction stays in the queue; see patience_ms(). */
#define SHORT_WAIT_MS 1000
#define EXIT_WAIT_MS 5000
#define LONG_WAIT_MS 60000

typedef enum AheadState
{
	AHEAD_FREE = 0,
	AHEAD_QUEUED,
	AHEAD_STARTING,
	AHEAD_WORKING,
	AHEAD_IN_TURN,
	AHEAD_IDLE
} AheadState;

typedef struct WorkerSlot
{
	AheadState	state;
	uint64		ticket;			/* orders the queue, and identifies the process requested */
	int64		since_us;		/* when it became QUEUED or STARTING */
	AheadTask	task;
	Oid			database;		/* InvalidOid: the home database */
	bool		may_wait;		/* its writer would wait for a worker */
	bool		is_logged;		/* that it waits */
	bool		is_leaving;		/* its process was told to free its worker slot */
	int			pid;
	PGPROC	   *process;
	uint32		chunks;			/* these two: see ahead_note_chunks */
	uint32		chunk_us;
	uint64		performed_index;	/* see ahead_note_performed */
	uint64		entry_index;	/* the final entry, if IN_TURN */
} WorkerSlot;

/* The counts are also read without the mutex. */
typedef struct AheadShared
{
	slock_t		mutex;
	volatile int working;		/* slots neither FREE nor IDLE */
	volatile int queued;
	volatile int used;			/* all slots from here on are FREE */
	uint64		last_ticket;
	WorkerSlot	slots[FLEXIBLE_ARRAY_MEMBER];
} AheadShared;

/* Enough for all workers, and for all sessions of a writer that is configured like this node. */
#define SLOT_COUNT MaxBackends
#define FOREACH_SLOT(slot) \
	for (WorkerSlot *slot = shared->slots; slot < shared->slots + shared->used; slot++)

static AheadShared *shared = NULL;
static WorkerSlot *own = NULL;	/* in a streaming apply worker */

/* The log index of the confirmation request for this worker's transaction, or 0. */
static volatile uint64 request_index = 0;

static volatile bool insists = false;

static Size
shared_size(void)
{
	return add_size(offsetof(AheadShared, slots), mul_size(SLOT_COUNT, sizeof(WorkerSlot)));
}

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
}

const SharedArea ahead_area = {
	.name = "pg_quorum ahead",
	.pointer = &shared,
	.get_size = shared_size,
	.initialize = initialize_shared
};

static bool
is_any_working(void)
{
	return shared->working > 0;
}

static bool
has_task(const WorkerSlot *slot)
{
	return slot->state != AHEAD_FREE && slot->state != AHEAD_IDLE;
}

/* Publishes the slowest worker's progress; see ahead_note_performed().  The caller holds the mutex. */
static void
publish_progress(void)
{
	uint64		least = 0;

	FOREACH_SLOT(slot)
		if ((slot->state == AHEAD_STARTING || slot->state == AHEAD_WORKING) && slot->performed_index != 0)
			least = least == 0 ? slot->performed_index : Min(least, slot->performed_index);
	pg_atomic_write_u64(&QuorumShmem->performed_ahead, least);
}

/* The caller holds the mutex. */
static void
set_state(WorkerSlot *slot, AheadState state)
{
	bool		had_task = has_task(slot);

	shared->queued += (state == AHEAD_QUEUED) - (slot->state == AHEAD_QUEUED);
	slot->state = state;
	shared->working += (int) has_task(slot) - (int) had_task;
	publish_progress();
}

/* The caller holds the mutex. */
static void
free_slot(WorkerSlot *slot)
{
	set_state(slot, AHEAD_FREE);
	slot->pid = 0;
	slot->process = NULL;
	while (shared->used > 0 && shared->slots[shared->used - 1].state == AHEAD_FREE)
		shared->used--;
}

/* Puts the task of `request` into a slot that has no process.  The caller holds the mutex. */
static void
enqueue(WorkerSlot *slot, WorkerSlot request, int64 now)
{
	*slot = (WorkerSlot) {
		.state = slot->state, .ticket = request.ticket, .since_us = now, .task = request.task,
		.database = request.database, .may_wait = request.may_wait,
		.performed_index = request.task.is_for_request ? 0 : request.task.first_index
	};
	set_state(slot, AHEAD_QUEUED);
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

	FOREACH_SLOT(slot)
	{
		if (slot->state == AHEAD_STARTING && now - slot->since_us > START_TIMEOUT_MS * INT64CONST(1000))
			free_slot(slot);
		if (has_task(slot) && is_same_task(&slot->task, task))
			found = slot;
	}
	return found;
}

/* Tells a worker without its final entry to exit, the newest first.  Returns false if there is none. */
static bool
end_a_worker(bool only_early)
{
	WorkerSlot *found = NULL;
	int			pid = 0;

	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (slot->state == AHEAD_WORKING && !slot->is_leaving && (slot->task.is_early || !only_early) &&
			(found == NULL || slot->ticket > found->ticket))
			found = slot;
	if (found != NULL)
	{
		found->is_leaving = true;
		pid = found->pid;
	}
	SpinLockRelease(&shared->mutex);
	return pid != 0 && kill(pid, SIGINT) == 0;
}

bool
ahead_free_a_process(void)
{
	return ahead_evict_idle() || end_a_worker(false);
}

/* ---- the queue, in the apply worker ---- */

static WorkerSlot *
first_queued(void)
{
	WorkerSlot *first = NULL;

	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (slot->state == AHEAD_QUEUED && (first == NULL || slot->ticket < first->ticket))
			first = slot;
	SpinLockRelease(&shared->mutex);
	return first;
}

/* An idle process in the same database is better than a new one.  ahead_wake() wakes it. */
static bool
give_to_idle_worker(WorkerSlot *queued)
{
	bool		is_given = false;

	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (!is_given && slot->state == AHEAD_IDLE && !slot->is_leaving &&
			slot->task.database_tag == queued->task.database_tag)
		{
			queued->pid = slot->pid;
			queued->process = slot->process;
			*slot = *queued;
			slot->state = AHEAD_IDLE;
			set_state(slot, AHEAD_WORKING);
			free_slot(queued);
			is_given = true;
		}
	SpinLockRelease(&shared->mutex);
	return is_given;
}

static void
change_state(WorkerSlot *slot, AheadState state, int64 since_us)
{
	SpinLockAcquire(&shared->mutex);
	slot->since_us = since_us;
	set_state(slot, state);
	SpinLockRelease(&shared->mutex);
}

/* The apply worker must not wait for an evicted worker to exit, so the caller tries again later. */
static bool
start_process(WorkerSlot *slot)
{
	static Deadline next_eviction = 0;
	int64		queued_us = slot->since_us;
	BackgroundWorker worker;

	worker_describe(&worker, STREAMING_WORKER_NAME, "quorum_ahead_worker_main", BGW_NEVER_RESTART);
	worker_set_database(&worker, slot->database);
	worker.bgw_main_arg = UInt32GetDatum((uint32) slot->ticket);
	change_state(slot, AHEAD_STARTING, monotonic_us());
	if (RegisterDynamicBackgroundWorker(&worker, NULL))
	{
		next_eviction = 0;
		return true;
	}
	change_state(slot, AHEAD_QUEUED, queued_us);
	if (interval_is_due(&next_eviction, EVICTION_MS))
		(void) worker_slots_evict();
	return false;
}

/*
 * Streaming workers end with their transactions, so these are waited for without a limit.  Other
 * workers may depend on a session that never ends.  Without the queue, the apply worker does the work.
 *
 * Servers with one replicated database often have the default of eight slots.  A single index build or
 * parallel query can then take the last one for hours, and each writer would keep its locks in vain.
 */
static int
patience_ms(const WorkerSlot *slot, bool may_grow)
{
	if (!slot->may_wait)
		return SHORT_WAIT_MS;
	return may_grow && instance_is_replicated() ? LONG_WAIT_MS : EXIT_WAIT_MS;
}

/* Call if the first transaction of the queue cannot start.  Returns false if it is to be dropped. */
static bool
keep_waiting(WorkerSlot *slot, int64 had_worker_us, bool may_grow)
{
	if (ms_since(slot->may_wait ? Max(slot->since_us, had_worker_us) : slot->since_us) >= patience_ms(slot, may_grow))
		return false;
	if (slot->is_logged || !slot->may_wait || ms_since(slot->since_us) < SHORT_WAIT_MS)
		return true;
	slot->is_logged = true;
	ereport(LOG,
			(errmsg("streaming apply of a transaction from node %u is waiting for a worker slot",
					slot->task.origin),
			 errhint("Raise max_worker_processes, and restart the server.")));

	/* A transaction that has not begun its COMMIT may stay idle, or wait for the locks of this one. */
	(void) end_a_worker(true);
	return true;
}

/* A transaction that is still open when a new leader term begins cannot commit. */
static bool
is_of_ended_term(const AheadTask *task)
{
	uint64		term_index = pg_atomic_read_u64(&OfficeShmem->opened_index);

	return task->first_index < term_index && term_index <= turn_applied_index();
}

/* Returns whether an idle worker has got a task. */
static bool
serve_queue(int slots, bool may_grow)
{
	static int64 had_worker_us = 0;
	bool		must_wake = false;
	WorkerSlot *slot;

	while ((slot = first_queued()) != NULL)
	{
		int			busy = shared->working - shared->queued;

		if (busy > 0)
			had_worker_us = monotonic_us();
		if (!is_of_ended_term(&slot->task))
		{
			bool		is_given = busy < slots && give_to_idle_worker(slot);

			must_wake |= is_given;
			if (is_given || (busy < slots && start_process(slot)))
				continue;
			if (keep_waiting(slot, had_worker_us, may_grow))
				break;
		}
		SpinLockAcquire(&shared->mutex);
		free_slot(slot);
		SpinLockRelease(&shared->mutex);
	}
	return must_wake;
}

void
ahead_start_queued(void)
{
	static Deadline next_attempt = 0;
	bool		may_grow;
	int			slots;

	if (!ahead_has_queue() || !interval_is_due(&next_attempt, AHEAD_QUEUE_POLL_MS / 2))
		return;
	slots = worker_slots_for_streams(&may_grow);
	if (serve_queue(slots, may_grow))
		ahead_wake();
}

/* Returns NULL if all are in use.  The caller holds the mutex. */
static WorkerSlot *
find_free_slot(void)
{
	FOREACH_SLOT(slot)
		if (slot->state == AHEAD_FREE)
			return slot;
	return shared->used < SLOT_COUNT ? &shared->slots[shared->used++] : NULL;
}

/* Gives the transaction a worker, or a place in the queue, or neither.  The caller calls ahead_wake(). */
static void
add_task(const AheadTask *task, bool may_wait)
{
	Oid			database = task->database_tag != 0 ? round_find_database(task->database_tag) : InvalidOid;
	int64		now = monotonic_us();
	bool		may_grow;
	int			slots = worker_slots_for_streams(&may_grow);
	WorkerSlot *slot;

	/* Right after a crash, a tagged database may have the transaction already. */
	if (task->database_tag != 0 && (!OidIsValid(database) || task->first_index < highest_position_at_start()))
		return;
	SpinLockAcquire(&shared->mutex);
	slot = find_slot(task, now);

	/* Its COMMIT has begun after early chunks, or the apply worker passes a chunk again after an error. */
	if (slot != NULL)
	{
		slot->task.is_early &= task->is_early;
		slot->may_wait |= may_wait;
	}
	else if ((shared->working < slots || (may_wait && (slots > 0 || may_grow))) && (slot = find_free_slot()) != NULL)
		enqueue(slot, (WorkerSlot) {.ticket = ++shared->last_ticket, .task = *task, .database = database,
									.may_wait = may_wait}, now);
	SpinLockRelease(&shared->mutex);
	(void) serve_queue(slots, may_grow);
}

/* ---- entries, in the apply worker ---- */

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
		add_task(&(AheadTask) {item->origin, item->incarnation, head.group, head.earlier_index,
							   false, entry_database_tag(item), head.is_early}, !head.is_early);
	if (head.kind == PIECE_COMMITTING && head.earlier_index > 0 && head.earlier_index < item->index &&
		chosen_log_try_read_item(head.earlier_index, &first))
		add_task(&(AheadTask) {item->origin, item->incarnation, head.group, head.earlier_index,
							   false, entry_database_tag(&first)}, true);
	if (head.kind == PIECE_GIVEN_UP)
		ahead_cancel(item, head.group); /* it may be in a long statement, not reading the log */
}

void
ahead_start(const LogItem *request, uint64 group, uint32 tag, bool may_wait)
{
	add_task(&(AheadTask) {request->origin, request->incarnation, group, request->index, true, tag}, may_wait);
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
	if (slot != NULL && (slot->state == AHEAD_QUEUED || slot->state == AHEAD_STARTING))
		free_slot(slot);
	else if (slot != NULL && slot->state == AHEAD_WORKING)
	{
		pid = slot->pid;
		slot->may_wait = false;
	}
	SpinLockRelease(&shared->mutex);
	if (pid != 0)
		(void) kill(pid, SIGINT);
}

void
ahead_wake(void)
{
	if (!is_any_working())
		return;
	FOREACH_SLOT(slot)
	{
		PGPROC	   *process = *(PGPROC *volatile *) &slot->process;

		if (process != NULL && *(volatile AheadState *) &slot->state != AHEAD_IDLE)
			SetLatch(&process->procLatch);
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
	FOREACH_SLOT(slot)
	{
		if (!has_task(slot) || !is_same_task(&slot->task, &task))
			continue;
		if (slot->state == AHEAD_QUEUED || slot->state == AHEAD_STARTING)
		{
			free_slot(slot);
			continue;
		}
		slot->entry_index = item->index;
		set_state(slot, AHEAD_IN_TURN);
		found = slot;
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

/* ---- any process ---- */

bool
ahead_has_queue(void)
{
	return shared->queued > 0;
}

int
ahead_count(void)
{
	return shared->working;
}

/* A worker that has not started counts as blocked, because the postmaster may hang. */
static ReportedStream
describe_stream(const WorkerSlot *slot)
{
	const volatile PGPROC *process = slot->process;
	StreamState state = process == NULL || process->waitLock != NULL ? STREAM_BLOCKED : STREAM_WORKING;

	return (ReportedStream) {slot->task.group, slot->state == AHEAD_QUEUED ? STREAM_QUEUED : state,
							 slot->chunks, slot->chunk_us};
}

int
ahead_list_streams(ReportedStream *streams)
{
	int			count = 0;

	if (!is_any_working())
		return 0;
	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (count < REPORT_MAX_STREAMS && (slot->state == AHEAD_STARTING || slot->state == AHEAD_WORKING))
			streams[count++] = describe_stream(slot);
	FOREACH_SLOT(slot)
		if (count < REPORT_MAX_STREAMS && slot->state == AHEAD_QUEUED)
			streams[count++] = describe_stream(slot);
	SpinLockRelease(&shared->mutex);
	return count;
}

bool
ahead_evict_idle(void)
{
	WorkerSlot *oldest = NULL;
	PGPROC	   *process = NULL;

	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (slot->state == AHEAD_IDLE && !slot->is_leaving && (oldest == NULL || slot->ticket < oldest->ticket))
			oldest = slot;
	if (oldest != NULL)
	{
		oldest->is_leaving = true;
		process = oldest->process;
	}
	SpinLockRelease(&shared->mutex);
	if (process != NULL)
		SetLatch(&process->procLatch);
	return process != NULL;
}

/* ---- lock watcher ---- */

bool
ahead_is_working(int pid)
{
	bool		found = false;

	if (!is_any_working())
		return false;
	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		found |= slot->state == AHEAD_WORKING && slot->pid == pid;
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
	for (; *slot < shared->used && pid == 0; ++*slot)
		if (shared->slots[*slot].state == AHEAD_IN_TURN)
			pid = shared->slots[*slot].pid;
	SpinLockRelease(&shared->mutex);
	return pid;
}

/* ---- streaming apply workers ---- */

/*
 * Frees the slot on any exit.  The apply worker then checks whether the entry was applied.  A
 * transaction that has only lost its worker slot keeps its place in the queue.
 */
static void
leave(int code, Datum argument)
{
	int64		now = monotonic_us();

	if (own == NULL)
		return;
	SpinLockAcquire(&shared->mutex);
	if (own->state == AHEAD_WORKING && own->is_leaving && own->may_wait)
		enqueue(own, *own, now);
	else
		free_slot(own);
	SpinLockRelease(&shared->mutex);
	own = NULL;
	shmem_wake_apply();
}

bool
ahead_begin(Datum argument, AheadTask *task)
{
	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (slot->state == AHEAD_STARTING && (uint32) slot->ticket == DatumGetUInt32(argument))
		{
			set_state(slot, AHEAD_WORKING);
			slot->pid = MyProcPid;
			slot->process = MyProc;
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
	bool		is_given;

	SpinLockAcquire(&shared->mutex);
	is_given = has_task(own);
	*task = own->task;
	if (!is_given && (is_last_check || own->is_leaving))
	{
		free_slot(own);
		own = NULL;
	}
	SpinLockRelease(&shared->mutex);
	return is_given;
}

bool
ahead_linger(AheadTask *task)
{
	Deadline	deadline = deadline_in_ms(LINGER_MS);

	/* A command that needs this database vacant terminates us, like its database worker. */
	request_index = 0;
	SpinLockAcquire(&shared->mutex);
	set_state(own, AHEAD_IDLE);
	SpinLockRelease(&shared->mutex);
	shmem_wake_apply();
	pgstat_report_activity(STATE_IDLE, NULL);
	while (!take_next_task(task, false))
	{
		if (own == NULL)
			return false;		/* it was evicted */
		if (!wait_until(deadline, worker_report_statistics(LINGER_MS), WAIT_APPLY_MAIN))
			return take_next_task(task, true);
	}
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
ahead_note_chunks(uint32 count, uint32 chunk_us)
{
	SpinLockAcquire(&shared->mutex);
	own->chunks = count;
	own->chunk_us = chunk_us;
	SpinLockRelease(&shared->mutex);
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
