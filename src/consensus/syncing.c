/*
 * syncing.c
 *	  Makes the core's journal records durable, and reports that to the core.
 *
 * Process: consensus worker.
 *
 * A thread does the syncs (journal/journal_writer.c), one batch at a time, and the records appended
 * meanwhile form the next batch.  So the worker keeps answering other nodes however long a sync
 * takes.
 *
 * One follower, the one with the lowest node ID, saves commits the handoff to the thread: it syncs
 * in the worker itself as long as syncs are fast.  If its disk stalls, the leader and the other
 * followers are still a responsive majority.  That must hold even if all disks stall at once, as on
 * shared storage.  So the leader never syncs in the worker, and no node does while a voter is
 * unreachable.  After a slow sync, this follower also uses the thread until its disk has been fast
 * for a while.
 *
 * Invariant: PERSISTED is given only after fdatasync returned for every record up to that number.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "base/util/monotonic_clock.h"
#include "consensus/worker_internal.h"

#define SLOW_US 20000			/* a sync that takes longer is slow */
#define SLOW_SYNC_BACKOFF_US 10000000	/* after a slow sync, use only the thread for this long */

static int64 last_slow_us = 0;

static bool probe_is_requested = false;
static bool sync_serves_probe = false;	/* the sync in progress began after the request */
static bool sync_is_empty = false;	/* it has no records, and counts in no statistics */

/*
 * Records the duration of a sync.  The recent value rises at once and decays gradually, so that a
 * slow disk shows with its first slow sync and stays visible after it.
 */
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
report_to_core(uint64 record)
{
	PaxosEvent	event = worker_event(PAXOS_EVENT_PERSISTED);

	event.persisted_record = record;
	event.durable_position = journal_durable_position(worker.journal);
	worker_step(&event);
}

/* ---- in the thread ---- */

void
syncing_begin(void)
{
	int64		began_us;

	if ((!worker.must_sync && !probe_is_requested) || worker.is_syncing)
		return;
	began_us = monotonic_us();
	sync_is_empty = probe_is_requested && journal_pad_if_empty(worker.journal);
	if (!journal_begin_sync(worker.journal))
		return;
	sync_serves_probe = probe_is_requested;
	probe_is_requested = false;
	worker.must_sync = false;
	worker.is_syncing = true;
	worker.syncing_record = worker.last_record;
	if (!sync_is_empty)
		pg_atomic_write_u64(&QuorumShmem->journal_sync_began, (uint64) began_us);
}

void
syncing_end(void)
{
	if (!journal_end_sync(worker.journal))
		return;
	worker.is_syncing = false;
	sync_serves_probe = false;
	if (sync_is_empty)
		return;
	note_duration();
	report_to_core(worker.syncing_record);
}

void
syncing_request_probe(void)
{
	probe_is_requested = true;
}

bool
syncing_probe_is_waiting(void)
{
	return probe_is_requested || sync_serves_probe;
}

/* ---- in the worker ---- */

static bool
others_can_do_without(const PaxosStatus *status)
{
	if (status->role != PAXOS_FOLLOWER || status->voter_count < 3)
		return false;
	for (int i = 0; i < status->peer_count; i++)
	{
		const PaxosPeerStatus *peer = &status->peers[i];

		/* Every voter must be reachable, and no other follower may have a lower ID. */
		if (peer->is_voter &&
			(!peer->link_up ||
			 (peer->node_id != status->leader_id &&
			  peer->node_id < worker.journal_identity.node_id)))
			return false;
	}
	return true;
}

void
syncing_inline(const PaxosStatus *status)
{
	if (!worker.must_sync || worker.is_syncing || probe_is_requested || !others_can_do_without(status) ||
		monotonic_us() - last_slow_us < SLOW_SYNC_BACKOFF_US)
		return;
	pg_atomic_write_u64(&QuorumShmem->journal_sync_began, (uint64) monotonic_us());
	if (!journal_sync_little(worker.journal))
	{
		pg_atomic_write_u64(&QuorumShmem->journal_sync_began, 0);
		return;
	}
	worker.must_sync = false;
	note_duration();
	report_to_core(worker.last_record);
}
