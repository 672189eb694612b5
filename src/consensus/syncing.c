/*
 * syncing.c
 *	  Makes what the core wrote down durable, and tells it.  Process: the consensus worker.
 *
 * A thread does it (journal/journal_writer.c), one batch at a time, and what is appended meanwhile
 * is the next batch.  So the worker keeps answering other nodes however long a sync takes.
 *
 * One follower, the first by its number, spares the commit that waits for it that detour, and waits for the disk itself, as long as that is a
 * matter of a moment.  When one day the disk takes longer, hardly anybody is held up: the leader and the other followers, who do not wait, are a majority that hears
 * each other without this node.  That must hold where all disks stop at once, as they do on machines that share one.  From then on it does as they do, until the
 * disk has been fast for a while.  That is why the leader never waits itself, and nobody does as some node is not there.
 *
 * Invariant: PERSISTED is given only after fdatasync returned for every record up to that number.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "base/util/monotonic_clock.h"
#include "consensus/worker_internal.h"

#define SLOW_US 20000			/* a sync that takes longer … */
#define WARY_US 10000000		/* … keeps the worker from waiting for one for this time */

static int64 last_slow_us = 0;

/* A disk that becomes slow is to be seen with its first sync, and not only while that lasts: a long one counts at once, and fades. */
static void
note_duration(void)
{
	uint64		now = (uint64) monotonic_us();
	uint64		took_us = now - pg_atomic_read_u64(&QuorumShmem->journal_sync_began);
	uint64		lately_us = pg_atomic_read_u64(&QuorumShmem->journal_sync_lately_us);

	pg_atomic_fetch_add_u64(&QuorumShmem->counters.journal_sync_us, took_us);
	pg_atomic_fetch_add_u64(&QuorumShmem->counters.journal_syncs, 1);
	pg_atomic_write_u64(&QuorumShmem->journal_sync_lately_us, Max(took_us, (3 * lately_us + took_us) / 4));
	pg_atomic_write_u64(&QuorumShmem->journal_sync_ended, now);
	pg_atomic_write_u64(&QuorumShmem->journal_sync_began, 0);
	worker.journal_syncs++;
	if (took_us > SLOW_US)
		last_slow_us = (int64) now;
}

static void
tell_core(uint64 record)
{
	PaxosEvent	event = worker_event(PAXOS_EVENT_PERSISTED);

	event.persisted_record = record;
	event.durable_position = journal_durable_position(worker.journal);
	worker_step(&event);
}

/* ---- while the worker goes on ---- */

void
syncing_begin(void)
{
	int64		began_us;

	if (!worker.must_sync || worker.is_syncing)
		return;
	began_us = monotonic_us();
	if (!journal_begin_sync(worker.journal))
		return;
	worker.must_sync = false;
	worker.is_syncing = true;
	worker.syncing_record = worker.last_record;
	pg_atomic_write_u64(&QuorumShmem->journal_sync_began, (uint64) began_us);
}

void
syncing_end(void)
{
	if (!journal_end_sync(worker.journal))
		return;
	worker.is_syncing = false;
	note_duration();
	tell_core(worker.syncing_record);
}

/* ---- at once ---- */

static bool
others_can_do_without(const PaxosStatus *status)
{
	if (status->role != PAXOS_FOLLOWER || status->voter_count < 3)
		return false;
	for (int i = 0; i < status->peer_count; i++)
	{
		const PaxosPeerStatus *peer = &status->peers[i];

		if (peer->is_voter && (!peer->link_up || (peer->node_id != status->leader_id && peer->node_id < worker.journal_identity.node_id)))
			return false;
	}
	return true;
}

void
syncing_at_once(const PaxosStatus *status)
{
	if (!worker.must_sync || worker.is_syncing || !others_can_do_without(status) || monotonic_us() - last_slow_us < WARY_US)
		return;
	pg_atomic_write_u64(&QuorumShmem->journal_sync_began, (uint64) monotonic_us());
	if (!journal_sync_little(worker.journal))
	{
		pg_atomic_write_u64(&QuorumShmem->journal_sync_began, 0);
		return;
	}
	worker.must_sync = false;
	note_duration();
	tell_core(worker.last_record);
}
