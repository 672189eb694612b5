/*
 * streaming_apply.c
 *	  Manages the streaming apply workers, and hands final entries over to them.  See streaming_apply.h.
 *
 * Runs in the apply worker, the lock watcher and the streaming apply workers.  Locks: the spinlock
 * of the worker slots; latches are set after it is released.
 *
 * A slot starts FREE, and is QUEUED until its transaction may have a worker.  It is STARTING once its
 * process has been requested, WORKING while that process applies chunks, and FINAL_ENTRY once the apply
 * worker has handed that over.  It is IDLE while a process that has confirmed and committed DDL waits
 * for the next transaction.  may_enter() says which process may make which change.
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
#include "ipc/apply/companion.h"
#include "ipc/apply/database_tasks.h"
#include "ipc/apply/worker_slots.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "log/entries/chunk.h"
#include "log/entries/entry_database.h"
#include "replica/apply/databases/rounds.h"
#include "replica/apply/streaming/streaming_apply.h"

#define START_TIMEOUT_MS 30000		/* in case the postmaster does not start the process */
#define CHECK_INTERVAL_MS 1000
#define LINGER_MS 10000				/* a new process costs more than a small DDL statement */
#define EVICTION_MS 200				/* after this time, someone else has taken the freed slot */

/* For how long a transaction stays in the queue; see max_wait_ms(). */
#define SHORT_WAIT_MS 1000
#define EXIT_WAIT_MS 5000
#define LONG_WAIT_MS 60000

typedef enum StreamingState
{
	STREAMING_FREE = 0,
	STREAMING_QUEUED,
	STREAMING_STARTING,
	STREAMING_WORKING,
	STREAMING_FINAL_ENTRY,
	STREAMING_IDLE
} StreamingState;

typedef struct WorkerSlot
{
	StreamingState state;
	uint64		ticket;			/* orders the queue, and identifies the process requested */
	int64		since_us;		/* when it became QUEUED or STARTING */
	StreamingTask task;
	Oid			database;		/* InvalidOid: the home database */
	bool		may_wait;		/* its writer would wait for a worker */
	bool		is_logged;		/* that it waits */
	bool		is_leaving;		/* its process was told to free its worker slot */
	int			pid;
	PGPROC	   *process;
	uint32		chunks;			/* these two: see streaming_report_chunks */
	uint32		chunk_us;
	uint64		streamed_index;	/* see streaming_report_applied */
	uint64		entry_index;	/* the final entry, in state FINAL_ENTRY */
} WorkerSlot;

/* The counts are also read without the mutex. */
typedef struct StreamingShared
{
	slock_t		mutex;
	volatile int working;		/* slots neither FREE nor IDLE */
	volatile int queued;
	volatile int used;			/* all slots from here on are FREE */
	uint64		last_ticket;
	WorkerSlot	slots[FLEXIBLE_ARRAY_MEMBER];
} StreamingShared;

/* Enough for all workers, and for all sessions of a writer that is configured like this node. */
#define SLOT_COUNT MaxBackends
#define FOREACH_SLOT(slot) \
	for (WorkerSlot *slot = shared->slots; slot < shared->slots + shared->used; slot++)

static StreamingShared *shared = NULL;
static WorkerSlot *own = NULL;	/* in a streaming apply worker */

/* The log index of the confirmation request for this worker's transaction, or 0. */
static volatile uint64 request_index = 0;

static volatile bool insists = false;

static Size
shared_size(void)
{
	return add_size(offsetof(StreamingShared, slots), mul_size(SLOT_COUNT, sizeof(WorkerSlot)));
}

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
}

const SharedArea streaming_area = {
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
	return slot->state != STREAMING_FREE && slot->state != STREAMING_IDLE;
}

/* Publishes the slowest worker's progress; see streaming_report_applied().  The caller holds the mutex. */
static void
publish_progress(void)
{
	uint64		least = 0;

	FOREACH_SLOT(slot)
		if ((slot->state == STREAMING_STARTING || slot->state == STREAMING_WORKING) && slot->streamed_index != 0)
			least = least == 0 ? slot->streamed_index : Min(least, slot->streamed_index);
	pg_atomic_write_u64(&QuorumShmem->performed_ahead, least);
}

#ifdef USE_ASSERT_CHECKING
/* The apply worker reads QUEUED slots without the mutex, so no other process may change those. */
static bool
may_enter(const WorkerSlot *slot, StreamingState state)
{
	bool		is_apply_worker = MyProcPid == QuorumShmem->apply_pid;

	switch (slot->state)
	{
		case STREAMING_FREE:
			return is_apply_worker && state == STREAMING_QUEUED;
		case STREAMING_QUEUED:
			return is_apply_worker && (state == STREAMING_STARTING || state == STREAMING_FREE);
		case STREAMING_STARTING:
			return is_apply_worker ? state == STREAMING_QUEUED || state == STREAMING_FREE : state == STREAMING_WORKING;
		case STREAMING_WORKING:
			return slot == own ? state == STREAMING_QUEUED || state == STREAMING_FREE :
				is_apply_worker && state == STREAMING_FINAL_ENTRY;
		case STREAMING_FINAL_ENTRY:
			return slot == own ? state == STREAMING_IDLE || state == STREAMING_FREE :
				is_apply_worker && state == STREAMING_FINAL_ENTRY;
		case STREAMING_IDLE:
			return slot == own ? state == STREAMING_FREE : is_apply_worker && state == STREAMING_WORKING;
	}
	return false;
}
#endif

/* The caller holds the mutex. */
static void
set_state(WorkerSlot *slot, StreamingState state)
{
	bool		had_task = has_task(slot);

	Assert(slot < shared->slots + shared->used && may_enter(slot, state));
	shared->queued += (state == STREAMING_QUEUED) - (slot->state == STREAMING_QUEUED);
	slot->state = state;
	shared->working += (int) has_task(slot) - (int) had_task;
	Assert(shared->queued >= 0 && shared->queued <= shared->working && shared->working <= shared->used);
	publish_progress();
}

/* The caller holds the mutex. */
static void
free_slot(WorkerSlot *slot)
{
	set_state(slot, STREAMING_FREE);
	slot->pid = 0;
	slot->process = NULL;
	while (shared->used > 0 && shared->slots[shared->used - 1].state == STREAMING_FREE)
		shared->used--;
}

/* Puts the task of `request` into a slot that has no process.  The caller holds the mutex. */
static void
enqueue(WorkerSlot *slot, WorkerSlot request, int64 now)
{
	*slot = (WorkerSlot) {
		.state = slot->state, .ticket = request.ticket, .since_us = now, .task = request.task,
		.database = request.database, .may_wait = request.may_wait,
		.streamed_index = request.task.is_for_request ? 0 : request.task.first_index
	};
	set_state(slot, STREAMING_QUEUED);
}

/* ---- apply worker ---- */

static bool
is_same_task(const StreamingTask *one, const StreamingTask *other)
{
	return one->group == other->group && one->origin == other->origin && one->incarnation == other->incarnation;
}

/* Returns that transaction's slot, or NULL.  The caller holds the mutex. */
static WorkerSlot *
find_slot(const StreamingTask *task, int64 now)
{
	WorkerSlot *found = NULL;

	FOREACH_SLOT(slot)
	{
		if (slot->state == STREAMING_STARTING && now - slot->since_us > START_TIMEOUT_MS * INT64CONST(1000))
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
		if (slot->state == STREAMING_WORKING && !slot->is_leaving && (slot->task.is_early || !only_early) &&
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
streaming_evict_busy(void)
{
	return streaming_evict_idle() || end_a_worker(false);
}

/* ---- the queue, in the apply worker ---- */

static WorkerSlot *
first_queued(void)
{
	WorkerSlot *first = NULL;

	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (slot->state == STREAMING_QUEUED && (first == NULL || slot->ticket < first->ticket))
			first = slot;
	SpinLockRelease(&shared->mutex);
	return first;
}

/* An idle process in the same database is better than a new one.  streaming_wake() wakes it. */
static bool
give_to_idle_worker(WorkerSlot *queued)
{
	bool		is_given = false;

	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (!is_given && slot->state == STREAMING_IDLE && !slot->is_leaving &&
			slot->task.database_tag == queued->task.database_tag && !queued->task.is_companion)
		{
			/* The process keeps its slot, so the task moves there.  The counts go by the old states. */
			queued->pid = slot->pid;
			queued->process = slot->process;
			*slot = *queued;
			slot->state = STREAMING_IDLE;
			set_state(slot, STREAMING_WORKING);
			free_slot(queued);
			is_given = true;
		}
	SpinLockRelease(&shared->mutex);
	return is_given;
}

static void
change_state(WorkerSlot *slot, StreamingState state, int64 since_us)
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

	change_state(slot, STREAMING_STARTING, monotonic_us());
	if (worker_launch(WORKER_STREAMING, slot->database, UInt32GetDatum((uint32) slot->ticket), NULL))
	{
		next_eviction = 0;
		return true;
	}
	change_state(slot, STREAMING_QUEUED, queued_us);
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
max_wait_ms(const WorkerSlot *slot, bool may_grow)
{
	if (!slot->may_wait)
		return SHORT_WAIT_MS;
	return may_grow && instance_is_replicated() ? LONG_WAIT_MS : EXIT_WAIT_MS;
}

/* Call if the first transaction of the queue cannot start.  Returns false if it is to be dropped. */
static bool
keep_waiting(WorkerSlot *slot, int64 had_worker_us, bool may_grow)
{
	if (ms_since(slot->may_wait ? Max(slot->since_us, had_worker_us) : slot->since_us) >= max_wait_ms(slot, may_grow))
		return false;
	if (!slot->may_wait || ms_since(slot->since_us) < SHORT_WAIT_MS)
		return true;
	database_workers_note_lack();
	if (slot->is_logged)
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
is_of_ended_term(const StreamingTask *task)
{
	uint64		term_index = pg_atomic_read_u64(&LeaderTermShmem->opened_index);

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
streaming_start_queued(void)
{
	static Deadline next_attempt = 0;
	bool		may_grow;
	int			slots;

	if (!streaming_has_queue() || !interval_is_due(&next_attempt, STREAMING_QUEUE_POLL_MS / 2))
		return;
	slots = worker_slots_for_streams(&may_grow);
	if (serve_queue(slots, may_grow))
		streaming_wake();
}

/* Returns NULL if all are in use.  The caller holds the mutex. */
static WorkerSlot *
find_free_slot(void)
{
	FOREACH_SLOT(slot)
		if (slot->state == STREAMING_FREE)
			return slot;
	return shared->used < SLOT_COUNT ? &shared->slots[shared->used++] : NULL;
}

/* Gives the transaction a worker, or a place in the queue, or neither.  The caller calls streaming_wake(). */
static void
add_task(const StreamingTask *task, bool may_wait)
{
	Oid			database = task->database_tag != 0 ? round_find_database(task->database_tag) : InvalidOid;
	int64		now = monotonic_us();
	bool		may_grow;
	int			slots = worker_slots_for_streams(&may_grow);
	WorkerSlot *slot;
	int			replaced_pid = 0;

	/* Right after a crash, a tagged database may have the transaction already. */
	if (task->database_tag != 0 && (!OidIsValid(database) || task->first_index < highest_position_at_start()))
		return;
	SpinLockAcquire(&shared->mutex);
	slot = find_slot(task, now);

	if (slot != NULL && task->is_companion && !slot->task.is_companion)
	{
		/* A worker that has begun with the chunks cannot change its lock group.  Its exit queues the new task. */
		slot->task = *task;
		slot->may_wait = may_wait;
		slot->is_leaving = slot->pid != 0;
		slot->streamed_index = 0;
		publish_progress();
		replaced_pid = slot->pid;
	}
	else if (slot != NULL)
	{
		/* Its COMMIT has begun after early chunks, or the apply worker passes a chunk again after an error. */
		slot->task.is_early &= task->is_early;
		slot->may_wait |= may_wait;
	}
	else if ((shared->working < slots || (may_wait && (slots > 0 || may_grow))) && (slot = find_free_slot()) != NULL)
		enqueue(slot, (WorkerSlot) {.ticket = ++shared->last_ticket, .task = *task, .database = database,
									.may_wait = may_wait}, now);
	SpinLockRelease(&shared->mutex);
	if (replaced_pid != 0)
		(void) kill(replaced_pid, SIGINT);
	(void) serve_queue(slots, may_grow);
}

/* ---- entries, in the apply worker ---- */

/*
 * Starts a worker at the first chunk that refers to an earlier one, namely the transaction's first.
 * If that was before COMMIT, the worker may be gone when COMMIT begins, and another one starts over.
 */
void
streaming_note_chunk(const LogItem *item)
{
	char		bytes[CHUNK_HEAD_BYTES];
	ChunkHead	head;
	LogItem		first;

	if (item->origin == QuorumShmem->identity.node_id || item->verdict != LOG_VERDICT_PIECE)
		return;
	chosen_log_read_head(item, bytes, sizeof(bytes));
	if (!chunk_peek(bytes, sizeof(bytes), &head))
		return;
	if (head.kind == CHUNK_DATA && head.number == CHUNKS_IN_FLIGHT)
		add_task(&(StreamingTask) {item->origin, item->incarnation, head.group, head.earlier_index,
							   false, entry_database_tag(item), head.is_early}, !head.is_early);
	if (head.kind == CHUNK_COMMITTING && head.earlier_index > 0 && head.earlier_index < item->index &&
		chosen_log_try_read_item(head.earlier_index, &first))
		add_task(&(StreamingTask) {item->origin, item->incarnation, head.group, head.earlier_index,
							   false, entry_database_tag(&first)}, true);
	if (head.kind == CHUNK_CANCELED)
		streaming_cancel(item, head.group); /* it may be in a long statement, not reading the log */
}

void
streaming_start(const LogItem *request, uint64 group, uint32 tag, bool may_wait, bool as_companion)
{
	if (as_companion)
		companion_expect();
	add_task(&(StreamingTask) {request->origin, request->incarnation, group, request->index, true, tag,
							   false, as_companion}, may_wait);
}

bool
streaming_is_started(const LogItem *request, uint64 group)
{
	int64		now = monotonic_us();
	bool		is_started;

	SpinLockAcquire(&shared->mutex);
	is_started = find_slot(&(StreamingTask) {request->origin, request->incarnation, group}, now) != NULL;
	SpinLockRelease(&shared->mutex);
	return is_started;
}

void
streaming_cancel(const LogItem *request, uint64 group)
{
	int64		now = monotonic_us();
	WorkerSlot *slot;
	int			pid = 0;

	SpinLockAcquire(&shared->mutex);
	slot = find_slot(&(StreamingTask) {request->origin, request->incarnation, group}, now);
	if (slot != NULL && (slot->state == STREAMING_QUEUED || slot->state == STREAMING_STARTING))
		free_slot(slot);
	else if (slot != NULL && slot->state == STREAMING_WORKING)
	{
		pid = slot->pid;
		slot->may_wait = false;
	}
	SpinLockRelease(&shared->mutex);
	if (pid != 0)
		(void) kill(pid, SIGINT);
}

void
streaming_leave_queue(const LogItem *request, uint64 group)
{
	int64		now = monotonic_us();
	WorkerSlot *slot;

	SpinLockAcquire(&shared->mutex);
	slot = find_slot(&(StreamingTask) {request->origin, request->incarnation, group}, now);
	if (slot != NULL && slot->state == STREAMING_QUEUED)
		free_slot(slot);
	SpinLockRelease(&shared->mutex);
}

void
streaming_wake(void)
{
	if (!is_any_working())
		return;
	FOREACH_SLOT(slot)
	{
		PGPROC	   *process = *(PGPROC *volatile *) &slot->process;

		if (process != NULL && *(volatile StreamingState *) &slot->state != STREAMING_IDLE)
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
	StreamingTask task = {item->origin, item->incarnation, group, 0};
	WorkerSlot *found = NULL;

	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
	{
		if (!has_task(slot) || !is_same_task(&slot->task, &task))
			continue;
		if (slot->state == STREAMING_QUEUED || slot->state == STREAMING_STARTING)
		{
			free_slot(slot);
			continue;
		}
		slot->entry_index = item->index;
		set_state(slot, STREAMING_FINAL_ENTRY);
		found = slot;
	}
	SpinLockRelease(&shared->mutex);
	return found;
}

static bool
has_final_entry(const WorkerSlot *slot, uint64 index)
{
	bool		has_final_entry;

	SpinLockAcquire(&shared->mutex);
	has_final_entry = slot->state == STREAMING_FINAL_ENTRY && slot->entry_index == index;
	SpinLockRelease(&shared->mutex);
	return has_final_entry;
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
streaming_finish(const LogItem *item)
{
	WorkerSlot *slot = is_any_working() ? find_worker(item) : NULL;

	if (slot != NULL)
		streaming_wake();
	while (slot != NULL && turn_applied_index() < item->index && has_final_entry(slot, item->index))
	{
		wait_a_moment(CHECK_INTERVAL_MS, WAIT_APPLY_MAIN);
	}
	pg_read_barrier();

	/* Check even without a slot, since the worker may just have committed and exited. */
	return turn_applied_index() >= item->index;
}

/* ---- any process ---- */

bool
streaming_has_queue(void)
{
	return shared->queued > 0;
}

int
streaming_count(void)
{
	return shared->working;
}

/* A worker that has not started counts as blocked, because the postmaster may hang. */
static ReportedStream
describe_stream(const WorkerSlot *slot)
{
	const volatile PGPROC *process = slot->process;
	StreamState state = process == NULL || process->waitLock != NULL ? STREAM_BLOCKED : STREAM_WORKING;

	return (ReportedStream) {slot->task.group, slot->state == STREAMING_QUEUED ? STREAM_QUEUED : state,
							 slot->chunks, slot->chunk_us};
}

int
streaming_list_streams(ReportedStream *streams)
{
	int			count = 0;

	if (!is_any_working())
		return 0;
	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (count < REPORT_MAX_STREAMS && (slot->state == STREAMING_STARTING || slot->state == STREAMING_WORKING))
			streams[count++] = describe_stream(slot);
	FOREACH_SLOT(slot)
		if (count < REPORT_MAX_STREAMS && slot->state == STREAMING_QUEUED)
			streams[count++] = describe_stream(slot);
	SpinLockRelease(&shared->mutex);
	return count;
}

bool
streaming_evict_idle(void)
{
	WorkerSlot *oldest = NULL;
	PGPROC	   *process = NULL;

	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (slot->state == STREAMING_IDLE && !slot->is_leaving && (oldest == NULL || slot->ticket < oldest->ticket))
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
streaming_is_working(int pid)
{
	bool		found = false;

	if (!is_any_working())
		return false;
	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		found |= slot->state == STREAMING_WORKING && slot->pid == pid;
	SpinLockRelease(&shared->mutex);
	return found;
}

bool
streaming_abort_worker(int pid)
{
	if (!streaming_is_working(pid))
		return false;
	(void) kill(pid, SIGINT);
	return true;
}

int
streaming_next_with_final_entry(int *slot)
{
	int			pid = 0;

	if (!is_any_working())
		return 0;
	SpinLockAcquire(&shared->mutex);
	for (; *slot < shared->used && pid == 0; ++*slot)
		if (shared->slots[*slot].state == STREAMING_FINAL_ENTRY)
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
	if (own->state == STREAMING_WORKING && own->is_leaving && own->may_wait)
		enqueue(own, *own, now);
	else
		free_slot(own);
	SpinLockRelease(&shared->mutex);
	own = NULL;
	shmem_wake_apply();
}

bool
streaming_begin(Datum argument, StreamingTask *task)
{
	SpinLockAcquire(&shared->mutex);
	FOREACH_SLOT(slot)
		if (slot->state == STREAMING_STARTING && (uint32) slot->ticket == DatumGetUInt32(argument))
		{
			set_state(slot, STREAMING_WORKING);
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
take_next_task(StreamingTask *task, bool is_last_check)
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
streaming_linger(StreamingTask *task)
{
	Deadline	deadline = deadline_in_ms(LINGER_MS);

	/* A command that needs this database vacant terminates us, like its database worker. */
	request_index = 0;
	SpinLockAcquire(&shared->mutex);
	set_state(own, STREAMING_IDLE);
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
streaming_note_request(uint64 index)
{
	request_index = index;
	streaming_report_applied(0);	/* all its chunks have been sent */
}

bool
streaming_is_confirming(void)
{
	return request_index != 0 && streaming_awaits_final_entry();
}

void
streaming_set_insisting(bool is_insisting)
{
	insists = is_insisting;
}

bool
streaming_is_insisting(void)
{
	return (insists || request_index != 0) && streaming_awaits_final_entry();
}

/* A transaction from an earlier leader term cannot commit, and a lost primary may never cancel it. */
bool
streaming_is_outdated(void)
{
	return streaming_is_confirming() &&
		(pg_atomic_read_u64(&LeaderTermShmem->opened_index) > request_index || known_node_is_lost(own->task.origin));
}

void
streaming_report_chunks(uint32 count, uint32 chunk_us)
{
	SpinLockAcquire(&shared->mutex);
	own->chunks = count;
	own->chunk_us = chunk_us;
	SpinLockRelease(&shared->mutex);
}

void
streaming_report_applied(uint64 index)
{
	SpinLockAcquire(&shared->mutex);
	own->streamed_index = index;
	publish_progress();
	SpinLockRelease(&shared->mutex);
}

bool
streaming_awaits_final_entry(void)
{
	return own != NULL && *(volatile StreamingState *) &own->state != STREAMING_FINAL_ENTRY;
}

uint64
streaming_entry_index(void)
{
	uint64		entry_index;

	SpinLockAcquire(&shared->mutex);
	entry_index = own->state == STREAMING_FINAL_ENTRY ? own->entry_index : 0;
	SpinLockRelease(&shared->mutex);
	return entry_index;
}
