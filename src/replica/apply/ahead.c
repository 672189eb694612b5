/*
 * ahead.c
 *	  Who performs large transactions ahead of their turn, and how the apply worker leaves their entries to them; see ahead.h.
 *
 * Processes: apply worker, lock watcher, those that perform ahead.  Locks: the spinlock of the places; latches are set after it is released.
 *
 * A place is FREE, STARTING from when its process was asked for, WORKING while that performs, and IN_TURN from when the apply worker has left it the entry.
 * It is IDLE while a process that has confirmed and committed DDL waits for the next transaction.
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
#include "log/entries/piece.h"
#include "replica/apply/ahead.h"

#define PLACES 3					/* each is a background worker only while there is something to do */
#define START_TIMEOUT_MS 30000		/* the server had no place for the process, or was too busy */
#define LOOK_INTERVAL_MS 1000
#define LINGER_MS 10000				/* a new process costs more than a small DDL statement */

typedef enum AheadState
{
	AHEAD_FREE = 0,
	AHEAD_STARTING,
	AHEAD_WORKING,
	AHEAD_IN_TURN,
	AHEAD_IDLE
} AheadState;

typedef struct AheadPlace
{
	AheadState	state;
	uint32		ticket;			/* of the process that was asked for last */
	Deadline	start_deadline;
	AheadTask	task;
	int			pid;
	Latch	   *latch;
	uint64		performed_index;	/* see ahead_note_performed */
	uint64		entry_index;	/* IN_TURN */
} AheadPlace;

typedef struct AheadShared
{
	slock_t		mutex;
	int			working;		/* places that are neither FREE nor IDLE; read without the mutex, too */
	AheadPlace	places[PLACES];
} AheadShared;

static AheadShared *shared = NULL;
static AheadPlace *own = NULL;	/* of a process that performs ahead */
static volatile uint64 request_index = 0;	/* of its transaction; 0: it is not being confirmed */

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

/* For the senders of pieces, who go no faster (ipc/bulk_flow.h).  The caller holds the mutex. */
static void
publish_performed(void)
{
	uint64		least = 0;

	for (int i = 0; i < PLACES; i++)
	{
		const AheadPlace *place = &shared->places[i];

		if ((place->state == AHEAD_STARTING || place->state == AHEAD_WORKING) && place->performed_index != 0)
			least = least == 0 ? place->performed_index : Min(least, place->performed_index);
	}
	pg_atomic_write_u64(&QuorumShmem->performed_ahead, least);
}

/* The caller holds the mutex. */
static void
free_place(AheadPlace *place)
{
	if (place->state != AHEAD_IDLE)
		shared->working--;
	place->state = AHEAD_FREE;
	place->pid = 0;
	place->latch = NULL;
	publish_performed();
}

/* ---- apply worker ---- */

static bool
is_same_task(const AheadTask *one, const AheadTask *other)
{
	return one->group == other->group && one->origin == other->origin && one->incarnation == other->incarnation;
}

/* The place of that transaction, or NULL.  The caller holds the mutex. */
static AheadPlace *
find_place(const AheadTask *task, int64 now)
{
	AheadPlace *found = NULL;

	for (int i = 0; i < PLACES; i++)
	{
		AheadPlace *place = &shared->places[i];

		if (place->state == AHEAD_STARTING && now > place->start_deadline)
			free_place(place);
		if (place->state != AHEAD_FREE && place->state != AHEAD_IDLE && is_same_task(&place->task, task))
			found = place;
	}
	return found;
}

/* An idle process is better than a new one.  The caller holds the mutex. */
static AheadPlace *
find_unused_place(void)
{
	AheadPlace *found = NULL;

	for (int i = 0; i < PLACES; i++)
	{
		if (shared->places[i].state == AHEAD_IDLE)
			return &shared->places[i];
		if (shared->places[i].state == AHEAD_FREE)
			found = &shared->places[i];
	}
	return found;
}

/*
 * Returns a place whose process is to be started.  NULL: there is none, or the group has one, or an
 * idle process has got the task; ahead_wake() tells it.
 */
static AheadPlace *
take_place(const AheadTask *task, uint32 *ticket)
{
	int64		now = monotonic_us();
	AheadPlace *taken;
	bool		needs_process = false;

	SpinLockAcquire(&shared->mutex);
	/* The apply worker passes a piece again after an error. */
	taken = find_place(task, now) == NULL ? find_unused_place() : NULL;
	if (taken != NULL)
	{
		needs_process = taken->state == AHEAD_FREE;
		taken->state = needs_process ? AHEAD_STARTING : AHEAD_WORKING;
		taken->task = *task;
		taken->start_deadline = now + (int64) START_TIMEOUT_MS * 1000;
		taken->entry_index = 0;
		taken->performed_index = task->is_for_request ? 0 : task->first_index;
		publish_performed();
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
	AheadPlace *place = take_place(task, &ticket);

	if (place == NULL)
		return;
	worker_describe(&worker, "quorum ahead", "quorum_ahead_worker_main", BGW_NEVER_RESTART);
	worker.bgw_main_arg = UInt32GetDatum(ticket * PLACES + (uint32) (place - shared->places));
	if (RegisterDynamicBackgroundWorker(&worker, NULL))
		return;
	SpinLockAcquire(&shared->mutex);	/* max_worker_processes are there: then it is done in its turn */
	free_place(place);
	SpinLockRelease(&shared->mutex);
}

/* A group that has so many pieces that one names an earlier one: its first. */
void
ahead_note_piece(const LogItem *item)
{
	char		bytes[PIECE_HEAD_BYTES];
	PieceHead	head;

	if (item->origin == QuorumShmem->identity.node_id || item->verdict != LOG_VERDICT_PIECE)
		return;
	chosen_log_read_head(item, bytes, sizeof(bytes));
	if (!piece_peek(bytes, sizeof(bytes), &head))
		return;
	if (head.kind == PIECE_DATA && head.number == PIECES_SIDE_BY_SIDE)
		start_process(&(AheadTask) {item->origin, item->incarnation, head.group, head.earlier_index});
	if (head.kind == PIECE_GIVEN_UP)
		ahead_cancel(item, head.group); /* it may be inside a long statement, and not reading the log */
}

void
ahead_start(const LogItem *request, uint64 group)
{
	start_process(&(AheadTask) {request->origin, request->incarnation, group, request->index, true});
}

bool
ahead_is_started(const LogItem *request, uint64 group)
{
	int64		now = monotonic_us();
	bool		is_started;

	SpinLockAcquire(&shared->mutex);
	is_started = find_place(&(AheadTask) {request->origin, request->incarnation, group}, now) != NULL;
	SpinLockRelease(&shared->mutex);
	return is_started;
}

void
ahead_cancel(const LogItem *request, uint64 group)
{
	int64		now = monotonic_us();
	AheadPlace *place;
	int			pid = 0;

	SpinLockAcquire(&shared->mutex);
	place = find_place(&(AheadTask) {request->origin, request->incarnation, group}, now);
	if (place != NULL && place->state == AHEAD_STARTING)
		free_place(place);
	else if (place != NULL && place->state == AHEAD_WORKING)
		pid = place->pid;
	SpinLockRelease(&shared->mutex);
	if (pid != 0)
		(void) kill(pid, SIGINT);
}

void
ahead_wake(void)
{
	for (int i = 0; is_any_working() && i < PLACES; i++)
	{
		Latch	   *latch = *(Latch *volatile *) &shared->places[i].latch;

		if (latch != NULL && *(volatile AheadState *) &shared->places[i].state != AHEAD_IDLE)
			SetLatch(latch);
	}
}

/*
 * The place of the process that performs the entry's pieces, which has its turn from now on; NULL: there is none.  It may have had it before, if the apply
 * worker was interrupted while it waited.  One that has not begun yet comes too late.
 */
static AheadPlace *
leave_to(const LogItem *item, uint64 group)
{
	AheadTask	task = {item->origin, item->incarnation, group, 0};
	AheadPlace *found = NULL;

	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < PLACES; i++)
	{
		AheadPlace *place = &shared->places[i];

		if (place->state == AHEAD_FREE || place->state == AHEAD_IDLE || !is_same_task(&place->task, &task))
			continue;
		if (place->state == AHEAD_STARTING)
		{
			free_place(place);
			continue;
		}
		place->state = AHEAD_IN_TURN;
		place->entry_index = item->index;
		found = place;
		publish_performed();
	}
	SpinLockRelease(&shared->mutex);
	return found;
}

static bool
is_in_turn(const AheadPlace *place, uint64 index)
{
	bool		is_in_turn;

	SpinLockAcquire(&shared->mutex);
	is_in_turn = place->state == AHEAD_IN_TURN && place->entry_index == index;
	SpinLockRelease(&shared->mutex);
	return is_in_turn;
}

static AheadPlace *
find_performer(const LogItem *item)
{
	char	   *payload = chosen_log_read_payload(item);
	WriteSetHeader header;
	bool		is_large = writeset_peek_header(payload, item->length, &header) && header.piece_count > 0;

	pfree(payload);
	return is_large ? leave_to(item, header.piece_group) : NULL;
}

bool
ahead_finish(const LogItem *item)
{
	AheadPlace *place = is_any_working() ? find_performer(item) : NULL;

	if (place != NULL)
		ahead_wake();
	while (place != NULL && turn_applied_index() < item->index && is_in_turn(place, item->index))
	{
		wait_a_moment(LOOK_INTERVAL_MS, WAIT_APPLY_MAIN);
	}
	pg_read_barrier();
	return turn_applied_index() >= item->index; /* without a place, too: it may just have ended */
}

/* ---- lock watcher ---- */

bool
ahead_is_working(int pid)
{
	bool		found = false;

	if (!is_any_working())
		return false;
	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < PLACES; i++)
		found |= shared->places[i].state == AHEAD_WORKING && shared->places[i].pid == pid;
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
ahead_next_in_turn(int *place)
{
	int			pid = 0;

	if (!is_any_working())
		return 0;
	SpinLockAcquire(&shared->mutex);
	for (; *place < PLACES && pid == 0; ++*place)
		if (shared->places[*place].state == AHEAD_IN_TURN)
			pid = shared->places[*place].pid;
	SpinLockRelease(&shared->mutex);
	return pid;
}

/* ---- those that perform ahead ---- */

/* Whatever its end was: the apply worker looks what has become of the entry. */
static void
leave(int code, Datum argument)
{
	if (own == NULL)
		return;
	SpinLockAcquire(&shared->mutex);
	free_place(own);
	SpinLockRelease(&shared->mutex);
	own = NULL;
	shmem_wake_apply();
}

bool
ahead_begin(Datum argument, AheadTask *task)
{
	uint32		number = DatumGetUInt32(argument);
	AheadPlace *place = &shared->places[number % PLACES];

	SpinLockAcquire(&shared->mutex);
	if (place->state == AHEAD_STARTING && place->ticket * PLACES + number % PLACES == number)
	{
		place->state = AHEAD_WORKING;
		place->pid = MyProcPid;
		place->latch = MyLatch;
		*task = place->task;
		own = place;
	}
	SpinLockRelease(&shared->mutex);
	if (own == NULL)
		return false;
	before_shmem_exit(leave, (Datum) 0);
	return true;
}

/* At the end of its patience the place is freed in the same step, so that no task gets lost. */
static bool
take_next_task(AheadTask *task, bool is_last_look)
{
	bool		has_task;

	SpinLockAcquire(&shared->mutex);
	has_task = own->state != AHEAD_IDLE;
	*task = own->task;
	if (!has_task && is_last_look)
	{
		free_place(own);
		own = NULL;
	}
	SpinLockRelease(&shared->mutex);
	return has_task;
}

bool
ahead_linger(AheadTask *task)
{
	Deadline	deadline = deadline_in_ms(LINGER_MS);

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
	ahead_note_performed(0);	/* all its pieces have been sent */
}

bool
ahead_is_confirming(void)
{
	return request_index != 0 && ahead_is_before_turn();
}

/* Nothing of an earlier leader term commits, and a writer that is gone may never say so. */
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
	publish_performed();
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
