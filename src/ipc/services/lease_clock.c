/*
 * lease_clock.c
 *	  Measures how long this node has known each log entry; see lease_clock.h.
 *
 * Process: the consensus worker starts and stops the clock, the apply worker and client backends
 * record and query times, and the compactor saves them.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "port/atomics.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"

#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/util/file_bytes.h"
#include "base/util/monotonic_clock.h"
#include "ipc/proposals/turn.h"
#include "ipc/services/lease_clock.h"
#include "log/entries/index_times.h"

#define TRANCHE "pg_quorum lease clock"
#define CLOCK_PATH QUORUM_DIRECTORY "/lease_clock"
#define CLOCK_TEMPORARY_PATH CLOCK_PATH ".tmp"
#define CLOCK_MAGIC 0x514C4541	/* "QLEA" */
#define CLOCK_VERSION 1
#define HEAD_BYTES 32
#define SAMPLE_BYTES 24
#define MAX_BYTES (HEAD_BYTES + INDEX_TIMES_SAMPLES * SAMPLE_BYTES + 4)
#define SAVE_STEP_MS 10000

typedef struct LeaseClock
{
	LWLock	   *lock;
	pg_atomic_uint32 is_running;	/* set by the consensus worker; the rest needs the lock */
	int64		offset_ms;		/* while running: clock = monotonic clock + offset */
	int64		stopped_ms;		/* while stopped: the clock's value */
	uint64		cluster_id;		/* the cluster that `times` belongs to, or 0 */
	uint32		node_id;
	int64		saved_ms;
	uint64		saved_index;
	IndexTimes	times;
} LeaseClock;

static LeaseClock *shared = NULL;

static void
initialize_shared(void)
{
	shared->lock = &(GetNamedLWLockTranche(TRANCHE))[0].lock;
	pg_atomic_init_u32(&shared->is_running, 0);
}

const SharedArea lease_clock_area = {
	.name = TRANCHE,
	.pointer = &shared,
	.size = sizeof(LeaseClock),
	.has_lock = true,
	.initialize = initialize_shared
};

/* ---- the clock; under the lock ---- */

static int64
clock_ms(void)
{
	return pg_atomic_read_u32(&shared->is_running) != 0 ?
		monotonic_us() / 1000 + shared->offset_ms : shared->stopped_ms;
}

static void
set_clock(int64 now_ms)
{
	shared->offset_ms = now_ms - monotonic_us() / 1000;
	shared->stopped_ms = now_ms;
}

void
lease_clock_run(bool has_quorum)
{
	int64		now_ms;

	if (pg_atomic_read_u32(&shared->is_running) == (has_quorum ? 1 : 0))
		return;
	LWLockAcquire(shared->lock, LW_EXCLUSIVE);
	now_ms = clock_ms();
	set_clock(now_ms);
	pg_atomic_write_u32(&shared->is_running, has_quorum ? 1 : 0);
	LWLockRelease(shared->lock);
}

/* ---- the file ---- */

static uint8 *
put_u32(uint8 *bytes, uint32 number)
{
	put_uint32(bytes, number);
	return bytes + 4;
}

static uint8 *
put_u64(uint8 *bytes, uint64 number)
{
	put_uint64(bytes, number);
	return bytes + 8;
}

/* Returns the length. */
static int
encode(uint8 *bytes)
{
	uint8	   *end = put_u32(put_u32(bytes, CLOCK_MAGIC), CLOCK_VERSION);

	end = put_u32(put_u64(end, shared->cluster_id), shared->node_id);
	end = put_u32(put_u64(end, (uint64) clock_ms()), shared->times.count);
	for (uint32 i = 0; i < shared->times.count; i++)
	{
		const IndexTime *sample = &shared->times.samples[i];

		end = put_u64(put_u64(put_u64(end, sample->index), (uint64) sample->clock_ms), (uint64) sample->begun_ms);
	}
	end = put_u32(end, crc_of(bytes, end - bytes));
	return (int) (end - bytes);
}

/* Returns false if the file is damaged, or belongs to another cluster or node. */
static bool
decode(const uint8 *bytes, Size length, const NodeIdentity *identity, int64 *now_ms, IndexTimes *times)
{
	const uint8 *sample = bytes + HEAD_BYTES;

	if (length < HEAD_BYTES + 4 || get_uint32(bytes) != CLOCK_MAGIC || get_uint32(bytes + 4) != CLOCK_VERSION ||
		get_uint64(bytes + 8) != identity->cluster_id || get_uint32(bytes + 16) != identity->node_id)
		return false;
	*now_ms = (int64) get_uint64(bytes + 20);
	times->count = get_uint32(bytes + 28);
	if (*now_ms < 0 || *now_ms > PG_INT64_MAX / 2 || times->count > INDEX_TIMES_SAMPLES ||
		length != HEAD_BYTES + times->count * SAMPLE_BYTES + 4 ||
		crc_of(bytes, length - 4) != get_uint32(bytes + length - 4))
		return false;
	for (uint32 i = 0; i < times->count; i++, sample += SAMPLE_BYTES)
		times->samples[i] = (IndexTime) {get_uint64(sample), (int64) get_uint64(sample + 8),
										 (int64) get_uint64(sample + 16)};
	return index_times_are_valid(times, *now_ms);
}

static bool
load(const NodeIdentity *identity, int64 *now_ms, IndexTimes *times)
{
	uint8	   *bytes = palloc(MAX_BYTES + 1);
	int			fd = OpenTransientFile(CLOCK_PATH, O_RDONLY | PG_BINARY);
	ssize_t		length = 0;

	if (fd >= 0)
	{
		length = read(fd, bytes, MAX_BYTES + 1);
		CloseTransientFile(fd);
	}
	if (length <= 0 || !decode(bytes, (Size) length, identity, now_ms, times))
	{
		*now_ms = 0;
		times->count = 0;
	}
	pfree(bytes);
	return times->count > 0;
}

/*
 * Loads the file unless shared memory already describes this node's current log.  It does not after
 * a server restart, or after the node has joined another cluster.
 */
static void
ensure_loaded(void)
{
	NodeIdentity identity;
	IndexTimes *times;
	int64		now_ms;

	shmem_get_identity(&identity);
	if (shared->cluster_id == identity.cluster_id && shared->node_id == identity.node_id)
		return;

	/* Read the file without the lock, then check again: another process may have loaded it. */
	times = palloc(sizeof(IndexTimes));
	(void) load(&identity, &now_ms, times);
	LWLockAcquire(shared->lock, LW_EXCLUSIVE);
	if (shared->cluster_id != identity.cluster_id || shared->node_id != identity.node_id)
	{
		shared->times = *times;
		set_clock(now_ms);
		shared->cluster_id = identity.cluster_id;
		shared->node_id = identity.node_id;
		shared->saved_ms = now_ms;
		shared->saved_index = times->count > 0 ? times->samples[times->count - 1].index : 0;
	}
	LWLockRelease(shared->lock);
	pfree(times);
}

/* Saves after each new sample, and otherwise less often as the newest sample ages. */
static bool
is_worth_saving(void)
{
	const IndexTime *newest = &shared->times.samples[shared->times.count - 1];
	int64		now_ms = clock_ms();

	return newest->index != shared->saved_index ||
		now_ms - shared->saved_ms >= Max(SAVE_STEP_MS, (now_ms - newest->clock_ms) / INDEX_TIMES_PART);
}

void
lease_clock_save(void)
{
	StringInfoData content;
	int64		now_ms;
	uint64		index = 0;

	if (!identity_exists())
		return;
	ensure_loaded();					/* load soon after startup, since time counts from then */
	if (shared->times.count == 0)	/* unlocked check: leases are not in use */
		return;
	initStringInfo(&content);
	enlargeStringInfo(&content, MAX_BYTES);
	LWLockAcquire(shared->lock, LW_SHARED);
	now_ms = clock_ms();
	if (shared->cluster_id != 0 && shared->times.count > 0 && is_worth_saving())
	{
		index = shared->times.samples[shared->times.count - 1].index;
		content.len = encode((uint8 *) content.data);
	}
	LWLockRelease(shared->lock);
	if (content.len > 0)
	{
		file_replace(CLOCK_PATH, CLOCK_TEMPORARY_PATH, &content);
		LWLockAcquire(shared->lock, LW_EXCLUSIVE);
		shared->saved_ms = now_ms;
		shared->saved_index = index;
		LWLockRelease(shared->lock);
	}
	pfree(content.data);
}

/* ---- recording and querying ---- */

void
lease_clock_prepare(void)
{
	ensure_loaded();
}

void
lease_clock_note(uint64 index)
{
	ensure_loaded();
	LWLockAcquire(shared->lock, LW_EXCLUSIVE);
	index_times_note(&shared->times, index, clock_ms());
	LWLockRelease(shared->lock);
}

int64
lease_clock_age_ms(uint64 index)
{
	int64		age_ms = 0;
	bool		is_known;

	ensure_loaded();
	LWLockAcquire(shared->lock, LW_SHARED);
	is_known = index_times_age(&shared->times, index, clock_ms(), &age_ms);
	LWLockRelease(shared->lock);
	if (!is_known && index <= turn_applied_index())
		lease_clock_note(index);
	return age_ms;
}
