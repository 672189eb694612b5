/*
 * read_round.c
 *	  Linearizable reads between client backends and the consensus worker.  See read_round.h for the states and the invariants.
 *
 * Runs in client backends, in the consensus worker, and in whoever passes the turn.  Must never allocate, wait or raise an error under the
 * spinlock, whose sections touch a reader, or move those of one list.
 *
 * Whoever passes the turn looks at lowest_awaited without the spinlock.  That is safe because both sides write before they read, with a barrier
 * between: it publishes the applied index and then reads lowest_awaited; a reader's index is published in lowest_awaited, and then the applied
 * index is looked at once more.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/latch.h"
#include "storage/shmem.h"
#include "storage/spin.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/monotonic_clock.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/read_round.h"
#include "ipc/reads/recent_index.h"

#define NOBODY 0				/* backend ids start at 1 */
#define WAKEUPS_AT_ONCE 32

typedef struct Reader
{
	ReaderState state;
	uint64		round;			/* ASKED: number of the round that is to answer */
	uint64		index;			/* APPLYING, DONE */
	Latch	   *latch;
	int			next;			/* in the list of its state: ASKED or APPLYING */
	int			previous;
	pg_atomic_uint64 reads;		/* by all backends that have had this slot; needs no mutex */
} pg_attribute_aligned(PG_CACHE_LINE_SIZE) Reader;

typedef struct ReaderList
{
	int			head;
	int			tail;
} ReaderList;

#define OVERLAP_MS 5			/* a round that takes longer does not hold up the next */
#define RESTART_MS 2000			/* the postmaster starts a worker again after a second, and it reads its journal */

typedef struct ReadRounds
{
	slock_t		mutex;
	uint64		next_round;		/* whoever asks now is answered by it */
	bool		in_flight;		/* round next_round - 1, for up to OVERLAP_MS */
	uint64		began_ms;		/* of that round; only the consensus worker uses it */
	bool		is_wanted;		/* round next_round */
	ReaderList	asked;			/* in the order of their rounds */
	ReaderList	applying;
	pg_atomic_uint64 lowest_awaited;	/* UINT64_MAX: nobody waits */
	pg_atomic_uint64 no_quorum_since_ms;	/* 0: there is one */
	pg_atomic_uint32 gathers_entries;	/* 1: the apply worker has not been told yet of some that are chosen.  Consensus worker writes */
	pg_atomic_uint64 catalog_changes;
	pg_atomic_uint64 all_catalog_changes;
	Reader		readers[FLEXIBLE_ARRAY_MEMBER];
} ReadRounds;

static ReadRounds *rounds = NULL;

/* Latches to set once the spinlock is released. */
typedef struct Wakeups
{
	int			count;
	Latch	   *latches[WAKEUPS_AT_ONCE];
} Wakeups;

static Size
shared_size(void)
{
	return MAXALIGN(add_size(offsetof(ReadRounds, readers), mul_size(MaxBackends + 1, sizeof(Reader))));
}

static uint64
monotonic_ms(void)
{
	return (uint64) monotonic_us() / 1000;
}

static void
initialize_shared(void)
{
	SpinLockInit(&rounds->mutex);
	rounds->next_round = 1;
	pg_atomic_init_u64(&rounds->lowest_awaited, PG_UINT64_MAX);
	pg_atomic_init_u64(&rounds->no_quorum_since_ms, monotonic_ms());
	pg_atomic_init_u32(&rounds->gathers_entries, 0);
	pg_atomic_init_u64(&rounds->catalog_changes, 0);
	pg_atomic_init_u64(&rounds->all_catalog_changes, 0);
	for (int i = 0; i <= MaxBackends; i++)
		pg_atomic_init_u64(&rounds->readers[i].reads, 0);
}

const SharedArea read_round_area = {
	.name = "pg_quorum reads",
	.pointer = &rounds,
	.get_size = shared_size,
	.initialize = initialize_shared
};

static void
wake(const Wakeups *wakeups)
{
	for (int i = 0; i < wakeups->count; i++)
		SetLatch(wakeups->latches[i]);
}

/* ---- lists; the caller holds the mutex ---- */

static ReaderList *
list_of(const Reader *reader)
{
	return reader->state == READER_ASKED ? &rounds->asked : &rounds->applying;
}

static void
append(int id, ReaderState state)
{
	Reader	   *reader = &rounds->readers[id];
	ReaderList *list;

	reader->state = state;
	list = list_of(reader);
	reader->next = NOBODY;
	reader->previous = list->tail;
	if (list->tail != NOBODY)
		rounds->readers[list->tail].next = id;
	else
		list->head = id;
	list->tail = id;
}

/* Takes a reader out of the list in which it waits, if it does. */
static void
unlink_reader(int id)
{
	Reader	   *reader = &rounds->readers[id];
	ReaderList *list = list_of(reader);

	if (reader->state != READER_ASKED && reader->state != READER_APPLYING)
		return;
	if (reader->previous != NOBODY)
		rounds->readers[reader->previous].next = reader->next;
	else
		list->head = reader->next;
	if (reader->next != NOBODY)
		rounds->readers[reader->next].previous = reader->previous;
	else
		list->tail = reader->previous;
	reader->state = READER_IDLE;
}

/* The reader is told; false: no room to remember its latch, nothing was changed. */
static bool
tell(int id, ReaderState state, Wakeups *wakeups)
{
	Reader	   *reader = &rounds->readers[id];

	if (wakeups->count == WAKEUPS_AT_ONCE)
		return false;
	unlink_reader(id);
	reader->state = state;
	wakeups->latches[wakeups->count++] = reader->latch;
	return true;
}

static void
await(int id, uint64 index)
{
	rounds->readers[id].index = index;
	append(id, READER_APPLYING);
	if (index < pg_atomic_read_u64(&rounds->lowest_awaited))
		pg_atomic_write_u64(&rounds->lowest_awaited, index);
}

static void
find_lowest_awaited(void)
{
	uint64		lowest = PG_UINT64_MAX;

	for (int id = rounds->applying.head; id != NOBODY; id = rounds->readers[id].next)
		lowest = Min(lowest, rounds->readers[id].index);
	pg_atomic_write_u64(&rounds->lowest_awaited, lowest);
}

/* ---- client backends ---- */

void
read_round_ask(void)
{
	Reader	   *reader = &rounds->readers[MyBackendId];
	bool		must_wake;

	SpinLockAcquire(&rounds->mutex);
	unlink_reader(MyBackendId);
	must_wake = !rounds->is_wanted && !rounds->in_flight;	/* else the worker will look anyway */
	rounds->is_wanted = true;
	reader->latch = MyLatch;
	reader->round = rounds->next_round;
	reader->index = 0;
	append(MyBackendId, READER_ASKED);
	SpinLockRelease(&rounds->mutex);
	if (must_wake)
		shmem_wake_consensus();
}

void
read_round_ask_for_news(void)
{
	SpinLockAcquire(&rounds->mutex);
	rounds->is_wanted = true;
	SpinLockRelease(&rounds->mutex);
	shmem_wake_consensus();
}

void
read_round_await_index(uint64 index)
{
	SpinLockAcquire(&rounds->mutex);
	unlink_reader(MyBackendId);
	rounds->readers[MyBackendId].latch = MyLatch;
	await(MyBackendId, index);
	SpinLockRelease(&rounds->mutex);
	pg_memory_barrier();
	if (pg_atomic_read_u32(&rounds->gathers_entries) != 0)
		shmem_wake_apply();
	read_round_applied(turn_applied_index());
}

void
read_round_leave(void)
{
	SpinLockAcquire(&rounds->mutex);
	unlink_reader(MyBackendId);
	SpinLockRelease(&rounds->mutex);
}

ReaderState
read_round_poll(uint64 *index)
{
	ReaderState state;

	SpinLockAcquire(&rounds->mutex);
	state = rounds->readers[MyBackendId].state;
	*index = rounds->readers[MyBackendId].index;
	SpinLockRelease(&rounds->mutex);
	return state;
}

bool
read_round_has_reader(int backend_id)
{
	ReaderState state = backend_id > NOBODY && backend_id <= MaxBackends ?
		*(volatile ReaderState *) &rounds->readers[backend_id].state : READER_IDLE;

	return state == READER_ASKED || state == READER_APPLYING;
}

/* Each backend counts in a cache line of its own, so that concurrent reads do not contend. */
pg_attribute_hot void
read_round_count_read(void)
{
	pg_atomic_uint64 *reads = &rounds->readers[MyBackendId].reads;

	Assert(MyBackendId > NOBODY && MyBackendId <= MaxBackends);
	pg_atomic_write_u64(reads, pg_atomic_read_u64(reads) + 1);
}

uint64
read_round_total_reads(void)
{
	uint64		total = 0;

	for (int i = 0; i <= MaxBackends; i++)
		total += pg_atomic_read_u64(&rounds->readers[i].reads);
	return total;
}

uint64
read_round_ms_without_quorum(void)
{
	uint64		since_ms = pg_atomic_read_u64(&rounds->no_quorum_since_ms);
	uint64		now_ms = monotonic_ms();

	return since_ms == 0 || now_ms < since_ms ? 0 : Max(now_ms - since_ms, 1);
}

void
read_round_hurry(uint64 index)
{
	if (turn_chosen_index() < index)
		read_round_ask_for_news();
	else if (turn_applied_index() < index)
		shmem_wake_apply();
}

pg_attribute_hot uint64
read_round_catalog_changes(void)
{
	return pg_atomic_read_u64(&rounds->catalog_changes);
}

uint64
read_round_all_catalog_changes(void)
{
	return pg_atomic_read_u64(&rounds->all_catalog_changes);
}

void
read_round_note_catalog_change(bool is_of_worker)
{
	if (is_of_worker)
		pg_atomic_fetch_add_u64(&rounds->catalog_changes, 1);
	pg_atomic_fetch_add_u64(&rounds->all_catalog_changes, 1);
}

/* ---- consensus worker ---- */

bool
read_round_is_wanted(void)
{
	return *(volatile bool *) &rounds->is_wanted && !*(volatile bool *) &rounds->in_flight;
}

uint64
read_round_deadline_ms(void)
{
	return rounds->in_flight ? rounds->began_ms + OVERLAP_MS : PG_UINT64_MAX;
}

bool
read_round_begin(uint64 *number)
{
	bool		begun = false;

	if (rounds->in_flight && monotonic_ms() >= read_round_deadline_ms())
	{
		SpinLockAcquire(&rounds->mutex);
		rounds->in_flight = false;
		SpinLockRelease(&rounds->mutex);
	}
	if (!read_round_is_wanted())
		return false;
	rounds->began_ms = monotonic_ms();
	SpinLockAcquire(&rounds->mutex);
	if (read_round_is_wanted())
	{
		*number = rounds->next_round++;
		rounds->is_wanted = false;
		rounds->in_flight = begun = true;
	}
	SpinLockRelease(&rounds->mutex);
	if (begun)
	{
		pg_atomic_fetch_add_u64(&QuorumShmem->counters.read_rounds, 1);
		recent_index_begin_round(*number);
	}
	return begun;
}

/* Tells up to WAKEUPS_AT_ONCE readers of rounds up to `number`; false: there are more. */
static bool
answer_some(uint64 number, bool ok, uint64 read_index, bool is_applied)
{
	Wakeups		wakeups = {0};
	bool		all = true;

	SpinLockAcquire(&rounds->mutex);
	for (int id = rounds->asked.head; id != NOBODY && rounds->readers[id].round <= number && all; id = rounds->asked.head)
	{
		rounds->readers[id].index = read_index;
		if (!ok || is_applied)
			all = tell(id, ok ? READER_DONE : READER_FAILED, &wakeups);
		else
		{
			unlink_reader(id);
			await(id, read_index);
		}
	}
	SpinLockRelease(&rounds->mutex);
	wake(&wakeups);
	return all;
}

static void
answer(uint64 number, bool ok, uint64 read_index)
{
	bool		is_applied = ok && turn_applied_index() >= read_index;

	while (!answer_some(number, ok, read_index, is_applied))
		;
	if (ok && !is_applied)
	{
		pg_memory_barrier();
		read_round_applied(turn_applied_index());
	}
}

void
read_round_finish(uint64 number, bool ok, uint64 read_index)
{
	if (ok)
		recent_index_finish_round(number, read_index);
	answer(number, ok, read_index);
	SpinLockAcquire(&rounds->mutex);
	if (number + 1 == rounds->next_round)
		rounds->in_flight = false;
	SpinLockRelease(&rounds->mutex);
}

void
read_round_reset(void)
{
	SpinLockAcquire(&rounds->mutex);
	rounds->in_flight = false;
	rounds->next_round++;
	SpinLockRelease(&rounds->mutex);
	answer(rounds->next_round - 1, false, 0);	/* only this process moves next_round */
}

void
read_round_note_quorum(bool has_quorum)
{
	bool		had_quorum = pg_atomic_read_u64(&rounds->no_quorum_since_ms) == 0;

	if (has_quorum != had_quorum)
		pg_atomic_write_u64(&rounds->no_quorum_since_ms, has_quorum ? 0 : monotonic_ms());
}

/* Whoever begins to wait either sees that entries are gathered, or is seen here. */
bool
read_round_gather_entries(void)
{
	if (pg_atomic_read_u32(&rounds->gathers_entries) == 0)
		pg_atomic_write_u32(&rounds->gathers_entries, 1);
	pg_memory_barrier();
	return pg_atomic_read_u64(&rounds->lowest_awaited) != PG_UINT64_MAX;
}

void
read_round_gave_entries(void)
{
	if (pg_atomic_read_u32(&rounds->gathers_entries) != 0)
		pg_atomic_write_u32(&rounds->gathers_entries, 0);
}

void
read_round_note_restart(void)
{
	pg_atomic_write_u64(&rounds->no_quorum_since_ms, monotonic_ms() + RESTART_MS);
}

/* ---- whoever passes the turn ---- */

/* False: there are more. */
static bool
wake_some(uint64 index)
{
	Wakeups		wakeups = {0};
	bool		all = true;
	int			next;

	SpinLockAcquire(&rounds->mutex);
	for (int id = rounds->applying.head; id != NOBODY && all; id = next)
	{
		next = rounds->readers[id].next;
		if (rounds->readers[id].index <= index)
			all = tell(id, READER_DONE, &wakeups);
	}
	find_lowest_awaited();
	SpinLockRelease(&rounds->mutex);
	wake(&wakeups);
	return all;
}

void
read_round_applied(uint64 index)
{
	if (index < pg_atomic_read_u64(&rounds->lowest_awaited))
		return;
	while (!wake_some(index))
		;
}
