/*
 * ahead.c
 *	  Who performs large transactions ahead of their turn, and how the apply worker leaves their entries to them; see ahead.h.
 *
 * Processes: apply worker, lock watcher, those that perform ahead.  Locks: the spinlock of the places; latches are set after it is released.
 *
 * A place is FREE, STARTING from when its process was asked for, WORKING while that performs, and IN_TURN from when the apply worker has left it the entry.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/shmem.h"
#include "storage/spin.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/wait.h"
#include "ipc/turn.h"
#include "log/entries/piece.h"
#include "replica/apply/ahead.h"

#define PLACES 3					/* each is a background worker only while there is something to do */
#define START_TIMEOUT_MS 30000		/* the server had no place for the process, or was too busy */
#define LOOK_INTERVAL_MS 1000

typedef enum AheadState
{
	AHEAD_FREE = 0,
	AHEAD_STARTING,
	AHEAD_WORKING,
	AHEAD_IN_TURN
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
	int			working;		/* places that are not FREE; read without the mutex, too */
	AheadPlace	places[PLACES];
} AheadShared;

static AheadShared *shared = NULL;
static AheadPlace *own = NULL;	/* of a process that performs ahead */

Size
ahead_shmem_size(void)
{
	return MAXALIGN(sizeof(AheadShared));
}

void
ahead_shmem_startup(void)
{
	bool		found;

	shared = ShmemInitStruct("pg_quorum ahead", ahead_shmem_size(), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(AheadShared));
	SpinLockInit(&shared->mutex);
}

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
	place->state = AHEAD_FREE;
	place->pid = 0;
	place->latch = NULL;
	shared->working--;
	publish_performed();
}

/* ---- apply worker ---- */

static bool
is_same_task(const AheadTask *one, const AheadTask *other)
{
	return one->group == other->group && one->origin == other->origin && one->incarnation == other->incarnation;
}

/* Returns a free place, or NULL if there is none or the group has one. */
static AheadPlace *
take_place(const AheadTask *task, uint32 *ticket)
{
	int64		now = monotonic_us();
	AheadPlace *taken = NULL;
	bool		is_taken = false;

	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < PLACES; i++)
	{
		AheadPlace *place = &shared->places[i];

		if (place->state == AHEAD_STARTING && now > place->start_deadline)
			free_place(place);
		if (place->state == AHEAD_FREE)
			taken = place;
		else if (is_same_task(&place->task, task))
			is_taken = true;	/* the apply worker passes a piece again after an error */
	}
	if (is_taken)
		taken = NULL;
	if (taken != NULL)
	{
		taken->state = AHEAD_STARTING;
		taken->task = *task;
		taken->start_deadline = now + (int64) START_TIMEOUT_MS * 1000;
		taken->entry_index = 0;
		taken->performed_index = task->first_index;
		publish_performed();
		*ticket = ++taken->ticket;
		shared->working++;
	}
	SpinLockRelease(&shared->mutex);
	return taken;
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
	if (piece_peek(bytes, sizeof(bytes), &head) && head.kind == PIECE_DATA && head.number == PIECES_SIDE_BY_SIDE)
	{
		AheadTask	task = {item->origin, item->incarnation, head.group, head.earlier_index};

		start_process(&task);
	}
}

void
ahead_wake(void)
{
	for (int i = 0; is_any_working() && i < PLACES; i++)
	{
		Latch	   *latch = *(Latch *volatile *) &shared->places[i].latch;

		if (latch != NULL)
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

		if (place->state == AHEAD_FREE || !is_same_task(&place->task, &task))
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
ahead_give_way(int pid)
{
	bool		found = false;

	if (!is_any_working())
		return false;
	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < PLACES; i++)
		found |= shared->places[i].state == AHEAD_WORKING && shared->places[i].pid == pid;
	SpinLockRelease(&shared->mutex);
	if (found)
		(void) kill(pid, SIGINT);
	return found;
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
