/*
 * bulk_flow.c
 *	  Flow control for the chunks of streamed transactions; see bulk_flow.h.
 *
 * The chunk size grows while chunks take little longer than the fastest recent one, and shrinks
 * when they take much longer.  A long delay means that they are queuing on a link or at a disk, and
 * so are all other commits.  Only the extra time counts, because on a busy machine or a distant
 * link smaller chunks would be no faster.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/latch.h"
#include "storage/shmem.h"
#include "storage/spin.h"

#include "base/node/config.h"
#include "base/util/compat.h"
#include "base/util/monotonic_clock.h"
#include "ipc/flow/bulk_flow.h"
#include "log/entries/chunk.h"

#define PLACES CHUNKS_IN_FLIGHT
#define SMALLEST_BYTES (16 * 1024)
#define FIRST_BYTES (64 * 1024)
#define LARGEST_BYTES (LOG_ENTRY_MAX_BYTES - CHUNK_HEAD_BYTES)
#define QUICK_US ((int64) quorum_election_timeout_ms * 1000 / 8)
#define SLOW_US ((int64) quorum_election_timeout_ms * 1000 / 4)
#define READERS_PATIENCE_US 1000000

typedef struct ChosenChunk
{
	uint64		log_index;
	int64		chosen_us;
} ChosenChunk;

typedef struct BulkFlow
{
	slock_t		mutex;
	int			taken;
	int			waiting;		/* backends that hold no place and want one */
	Size		chunk_bytes;
	int64		quickest_us;	/* recent minimum; rises a little with each slower chunk */
	ChosenChunk chosen[PLACES]; /* a ring of the latest ones */
	int			oldest_chosen;
	uint64		readers_index;	/* only the consensus worker writes these two */
	bool		readers_are_left_behind;
	pg_atomic_uint64 log_place;
	pg_atomic_flag has_early_sender;
	int			latch_count;
	Latch	   *latches[FLEXIBLE_ARRAY_MEMBER];	/* of the backends to wake, by backend ID */
} BulkFlow;

static BulkFlow *flow = NULL;
static bool is_waiting = false; /* this backend is counted in flow->waiting */

static Size
shared_size(void)
{
	/* Backend IDs start at 1. */
	return MAXALIGN(add_size(offsetof(BulkFlow, latches), mul_size(MaxBackends + 1, sizeof(Latch *))));
}

static void
initialize_shared(void)
{
	SpinLockInit(&flow->mutex);
	flow->chunk_bytes = FIRST_BYTES;
	pg_atomic_init_u64(&flow->log_place, 0);
	pg_atomic_init_flag(&flow->has_early_sender);
}

const SharedArea bulk_flow_area = {
	.name = "pg_quorum bulk flow",
	.pointer = &flow,
	.get_size = shared_size,
	.initialize = initialize_shared
};

/* ---- backends to wake; the caller holds the mutex ---- */

static void
put_latch(int id, Latch *latch)
{
	flow->latch_count += (latch != NULL) - (flow->latches[id] != NULL);
	flow->latches[id] = latch;
}

static Latch *
take_latch(int id)
{
	Latch	   *latch = flow->latches[id];

	put_latch(id, NULL);
	return latch;
}

/* ---- places ---- */

/*
 * Wakes all registered backends, of which there are usually none.  Each checks once, and registers
 * again if it still has to wait.
 */
static void
wake_all(void)
{
	for (int id = 1; id <= MaxBackends && *(volatile int *) &flow->latch_count > 0; id++)
	{
		Latch	   *latch;

		SpinLockAcquire(&flow->mutex);
		latch = take_latch(id);
		SpinLockRelease(&flow->mutex);
		if (latch != NULL)
			SetLatch(latch);
	}
}

/* The caller holds the mutex. */
static bool
readers_lag(void)
{
	return flow->readers_index != 0 && flow->readers_index < flow->chosen[flow->oldest_chosen].log_index;
}

/* The check and the registration of the latch are atomic, so no wakeup is lost. */
Size
bulk_flow_take(int held)
{
	Size		chunk_bytes = 0;

	SpinLockAcquire(&flow->mutex);
	Assert(held <= flow->taken);
	Assert(!is_waiting || (held == 0 && flow->waiting > 0));

	/* A backend that has a place gets no second one while another backend has none. */
	if (flow->taken < PLACES && (held == 0 || flow->waiting == 0) &&
		(!readers_lag() || flow->readers_are_left_behind))
	{
		flow->taken++;
		chunk_bytes = flow->chunk_bytes;
		flow->waiting -= is_waiting ? 1 : 0;
		is_waiting = false;
	}
	else
	{
		put_latch(MyBackendId, MyLatch);
		flow->waiting += held == 0 && !is_waiting ? 1 : 0;
		is_waiting |= held == 0;
	}
	SpinLockRelease(&flow->mutex);
	return chunk_bytes;
}

void
bulk_flow_stop_waiting(void)
{
	bool		was_waiting = is_waiting;

	SpinLockAcquire(&flow->mutex);
	(void) take_latch(MyBackendId);
	flow->waiting -= is_waiting ? 1 : 0;
	is_waiting = false;
	SpinLockRelease(&flow->mutex);
	if (was_waiting)
		wake_all();				/* backends that hold a place may now take another */
}

/* ---- servers on slower links ---- */

void
bulk_flow_note_chosen(uint64 log_index)
{
	ChosenChunk chunk = {log_index, monotonic_us()};

	SpinLockAcquire(&flow->mutex);
	flow->chosen[flow->oldest_chosen] = chunk;
	flow->oldest_chosen = (flow->oldest_chosen + 1) % PLACES;
	SpinLockRelease(&flow->mutex);
}

void
bulk_flow_note_readers(uint64 log_index)
{
	int64		now_us;
	bool		was_paused;
	bool		is_paused;

	if (log_index == 0 && flow->readers_index == 0)
		return;
	now_us = monotonic_us();
	SpinLockAcquire(&flow->mutex);
	was_paused = readers_lag() && !flow->readers_are_left_behind;
	flow->readers_index = log_index;
	if (!readers_lag())
		flow->readers_are_left_behind = false;
	else if (now_us - flow->chosen[flow->oldest_chosen].chosen_us > READERS_PATIENCE_US)
		flow->readers_are_left_behind = true;
	is_paused = readers_lag() && !flow->readers_are_left_behind;
	SpinLockRelease(&flow->mutex);
	if (was_paused && !is_paused)
		wake_all();
}

/* ---- chunks before COMMIT ---- */

uint64
bulk_flow_log_place(void)
{
	return pg_atomic_read_u64(&flow->log_place);
}

void
bulk_flow_note_log_place(uint64 place)
{
	pg_atomic_write_u64(&flow->log_place, place);
}

bool
bulk_flow_begin_early(void)
{
	return pg_atomic_test_set_flag(&flow->has_early_sender);
}

void
bulk_flow_end_early(void)
{
	Assert(!pg_atomic_unlocked_test_flag(&flow->has_early_sender));
	pg_atomic_clear_flag(&flow->has_early_sender);
}

/* ---- chunk size ---- */

/* The caller holds the mutex. */
static void
adapt_chunk_size(int64 took_us)
{
	if (flow->quickest_us == 0 || took_us < flow->quickest_us)
		flow->quickest_us = took_us;
	else
		flow->quickest_us += 1 + flow->quickest_us / 64;
	if (took_us < flow->quickest_us + QUICK_US)
		flow->chunk_bytes = Min(flow->chunk_bytes * 2, LARGEST_BYTES);
	else if (took_us > flow->quickest_us + SLOW_US)
		flow->chunk_bytes = Max(flow->chunk_bytes / 2, SMALLEST_BYTES);
}

void
bulk_flow_give_back(int64 took_us)
{
	SpinLockAcquire(&flow->mutex);
	Assert(flow->taken > 0);
	flow->taken--;
	if (took_us > 0)
		adapt_chunk_size(took_us);
	SpinLockRelease(&flow->mutex);
	wake_all();
}
