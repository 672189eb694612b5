/*
 * read_lease.c
 *	  See read_lease.h for the order of the writes and reads, and the reasons for it.
 *
 * Process: consensus worker, client backends.  Locks: none.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/atomics.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/monotonic_clock.h"
#include "ipc/reads/read_lease.h"

typedef struct ReadLease
{
	pg_atomic_uint64 until_ms;
	pg_atomic_uint64 index;
	pg_atomic_uint64 held_until_ms;
	pg_atomic_uint32 awaits_commit;
	pg_atomic_uint32 is_independent;
} ReadLease;

static ReadLease *lease = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u64(&lease->until_ms, 0);
	pg_atomic_init_u64(&lease->index, 0);
	pg_atomic_init_u64(&lease->held_until_ms, 0);
	pg_atomic_init_u32(&lease->awaits_commit, 0);
	pg_atomic_init_u32(&lease->is_independent, 0);
}

const SharedArea read_lease_area = {
	.name = "pg_quorum read lease",
	.pointer = &lease,
	.size = sizeof(ReadLease),
	.initialize = initialize_shared
};

void
read_lease_publish(uint64 until_ms, uint64 index, uint64 held_until_ms)
{
	/* The worker also ends the lease when it exits, which may be before it has published its PID. */
	Assert(until_ms == 0 || MyProcPid == QuorumShmem->consensus_pid);
	pg_atomic_write_u64(&lease->held_until_ms, held_until_ms);
	if (until_ms != 0)
	{
		pg_atomic_write_u64(&lease->index, index);
		pg_write_barrier();
	}
	pg_atomic_write_u64(&lease->until_ms, until_ms);
	pg_memory_barrier();
}

pg_attribute_hot bool
read_lease_index(uint64 *index)
{
	uint64		until_ms = pg_atomic_read_u64(&lease->until_ms);

	if (until_ms == 0)
		return false;
	pg_read_barrier();
	*index = pg_atomic_read_u64(&lease->index);

	/* The clock comes last: this process may have been suspended since it read until_ms. */
	return (uint64) monotonic_us() / 1000 < until_ms;
}

bool
read_lease_is_held(void)
{
	return (uint64) monotonic_us() / 1000 < pg_atomic_read_u64(&lease->held_until_ms);
}

void
read_lease_note_awaited_commit(bool awaits_commit)
{
	pg_atomic_write_u32(&lease->awaits_commit, awaits_commit ? 1 : 0);
}

bool
read_lease_awaits_commit(void)
{
	return pg_atomic_read_u32(&lease->awaits_commit) != 0;
}

void
read_lease_note_independent(bool is_independent)
{
	pg_atomic_write_u32(&lease->is_independent, is_independent ? 1 : 0);
}

bool
read_lease_is_wanted(bool is_voter)
{
	/* These nodes serve no reads.  With quorum.read_lease = 0, this node's clock is not trusted. */
	if (QuorumShmem->identity.is_witness || pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0 ||
		shmem_node_is_out() || quorum_read_lease_ms == 0)
		return false;
	if (quorum_follower_lease == FOLLOWER_LEASE_AUTO)
		return is_voter && pg_atomic_read_u32(&lease->is_independent) != 0;
	return quorum_follower_lease == FOLLOWER_LEASE_ON;
}
