/*
 * trimming.c
 *	  How much of the log is kept, and its trimming.  Process: consensus worker.
 *
 * Must never drop what the log state does not cover, nor a segment that an open slot, a promise or the configuration still needs.
 *
 * A segment of the journal goes, the oldest first, if each slot that has an acceptance in it is below the log state's index, and
 *	 - every member has delivered those slots, and quorum.log_keep_size is left without it; or
 *	 - the journal is longer than the retention allows (log_limits.c), or the segment older than quorum.log_retention_age and quorum.log_keep_size is left:
 *	   a member that is away for longer will have to copy the tables.
 * Neither applies to what a log hold keeps (holding.c).
 * Who leads knows what each member has delivered, and tells the others.  Where no leader says so, a member
 * whose link is up is taken for one that a leader looks after.
 *
 * Invariants
 *	 1. The order is: first_held_index is raised, promise and configuration are appended again, the journal says durably from which slot on it is
 *		held, segments go, files of the chosen log go.  A crash between two of these leaves more than is needed, never less.
 *	 2. The segment with an acceptance of the log state's own index, or of a later slot, stays: without it, a journal that lost its end would look like
 *		one that was trimmed (P8).
 *
 * Locks: none.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <time.h>

#include "utils/memutils.h"

#include "base/node/config.h"
#include "consensus/compactor.h"
#include "consensus/holding.h"
#include "consensus/log_limits.h"
#include "consensus/worker_internal.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/entries/chosen_log.h"

#define LOOK_INTERVAL_MS 250
#define SEGMENTS_AT_ONCE 4		/* each costs this worker a rename or removal that is waited for */
#define MOST_SEGMENTS_BETWEEN_STATES 2
#define BYTES_PER_MB (1024 * 1024)

/* The highest slot that has an acceptance in a segment; segments without one are not listed.  Ascending. */
typedef struct SegmentSlots
{
	uint64		segment_number;
	PaxosSlot	highest_slot;
	uint64		bytes;			/* up to the end of its last acceptance */
} SegmentSlots;

static SegmentSlots *segments = NULL;
static int	segment_count = 0;
static int	segment_capacity = 0;
static PaxosSlot highest_accepted = 0;
static PaxosBallot highest_ballot = {0, 0};	/* of all records that ever were in the journal, as far as this process has seen it */

static void
forget_segments(int count)
{
	segment_count -= count;
	memmove(segments, segments + count, segment_count * sizeof(SegmentSlots));
}

static void
note_acceptance(PaxosSlot slot, JournalPlace place)
{
	uint64		segment_number = place.segment_number;
	uint64		bytes = (uint64) place.offset + place.length;

	highest_accepted = Max(highest_accepted, slot);
	if (segment_count > 0 && segments[segment_count - 1].segment_number == segment_number)
	{
		segments[segment_count - 1].highest_slot = Max(segments[segment_count - 1].highest_slot, slot);
		segments[segment_count - 1].bytes = bytes;
		return;
	}
	if (segment_count == segment_capacity)
	{
		segment_capacity = Max(64, 2 * segment_capacity);
		segments = segments == NULL ? MemoryContextAlloc(TopMemoryContext, segment_capacity * sizeof(SegmentSlots))
			: repalloc_huge(segments, segment_capacity * sizeof(SegmentSlots));
	}
	segments[segment_count].segment_number = segment_number;
	segments[segment_count].bytes = bytes;
	segments[segment_count++].highest_slot = slot;
}

void
trimming_note_record(const PaxosRecord *record, JournalPlace place)
{
	if (paxos_ballot_compare(record->ballot, highest_ballot) > 0)
		highest_ballot = record->ballot;
	if (record->type == PAXOS_RECORD_ACCEPTED)
		note_acceptance(record->slot, place);
}

PaxosSlot
trimming_highest_accepted(void)
{
	return highest_accepted;
}

uint64
trimming_bytes_from(PaxosSlot slot)
{
	uint64		bytes = 0;

	for (int i = 0; i < segment_count; i++)
		if (bytes > 0 || segments[i].highest_slot >= slot)
			bytes += segments[i].bytes;
	return bytes;
}

/* ---- the log state ---- */

/* So much of the journal may follow the state before a new one is made: a restart reads it, and it is kept in any case. */
static int
segments_between_states(void)
{
	int			half_of_kept = quorum_log_keep_size_mb / 2 / (int) (JOURNAL_SEGMENT_BYTES / BYTES_PER_MB);

	return Max(1, Min(half_of_kept, MOST_SEGMENTS_BETWEEN_STATES));
}

/*
 * Up to where a log state may be made: what is applied, but not behind a piece whose transaction is still to be applied.  So the log behind the state has all
 * that the tables lack, and what is before it may go.  That is known of what was delivered at some moment, as soon as all of it is applied.
 */
static uint64
state_target(void)
{
	static uint64 target = 0;
	static uint64 next_target = 0;
	static PaxosSlot next_at = 0;	/* when this is applied */
	uint64		applied_index = turn_is_initialised() ? turn_applied_index() : 0;

	if (applied_index < next_at || applied_index > delivery_last())
		return target;			/* or tables were copied, to which the log is still to lead */
	target = next_target;
	next_target = delivery_state_index();
	next_at = delivery_last();
	if (applied_index == next_at)
		target = next_target;
	return target;
}

/* The position row is to say that all of it is in the tables: without the log nothing else does (ipc/positions/position_ring.h). */
static void
want_log_state(uint64 state_index, uint64 newest_index)
{
	static uint64 wanted_target = 0;	/* until the row says so; 0: none */
	int			behind = 0;
	uint64		target = state_target();

	target = Min(target, newest_index);
	if (!compactor_is_idle() || target <= state_index)
		return;
	for (int i = segment_count - 1; i >= 0 && segments[i].highest_slot > state_index; i--)
		if (i == 0 || segments[i - 1].highest_slot < target)
			behind++;
	if (behind <= segments_between_states())
		return;
	if (wanted_target <= state_index || wanted_target > target)
		wanted_target = target;
	if (!turn_is_recorded(wanted_target))
		return;
	compactor_request(wanted_target);
	wanted_target = 0;
}

/* ---- what may go ---- */

/* Every member has the entries up to here, or has them from somebody else. */
static PaxosSlot
slot_of_all(const PaxosStatus *status)
{
	if (status->knows_delivered_by_all)
		return Min(status->delivered_slot, status->delivered_by_all);
	for (uint32 p = 0; p < status->peer_count; p++)
		if (!status->peers[p].link_up)
			return 0;
	return status->delivered_slot;
}

typedef struct SegmentFile
{
	uint64		bytes;
	int64		age_s;			/* since it was last written to */
} SegmentFile;

static SegmentFile
look_at_segment(uint64 segment_number)
{
	char		path[MAXPGPATH];
	struct stat status;
	SegmentFile file;

	journal_segment_path(QUORUM_DIRECTORY, segment_number, path, sizeof(path));
	if (stat(path, &status) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not stat file \"%s\": %m", path)));
	file.bytes = (uint64) status.st_size;
	file.age_s = (int64) time(NULL) - (int64) status.st_mtime;
	return file;
}

static bool
may_go(uint64 segment_number, PaxosSlot highest_slot, PaxosSlot of_all, uint64 *journal_bytes)
{
	uint64		retention_bytes = log_limits_retention_bytes();
	uint64		kept_bytes = Min((uint64) quorum_log_keep_size_mb * BYTES_PER_MB, retention_bytes);
	SegmentFile file = look_at_segment(segment_number);
	bool		is_spare = *journal_bytes >= kept_bytes + file.bytes;
	bool		is_old = quorum_log_retention_age_s > 0 && file.age_s > quorum_log_retention_age_s;

	if (*journal_bytes <= retention_bytes && !(is_spare && (highest_slot <= of_all || is_old)))
		return false;
	*journal_bytes -= Min(file.bytes, *journal_bytes);
	return true;
}

/* Recovery has seen them, and then they were removed, as it had been said before a crash that they may go. */
static void
forget_removed_segments(uint64 first_segment)
{
	int			count = 0;

	while (count < segment_count && segments[count].segment_number < first_segment)
		count++;
	forget_segments(count);
}

/* Segments below what is returned may go; *first_slot: the log is held from there on without them.  *listed: how many entries of `segments` they are. */
static uint64
find_first_segment(const PaxosStatus *status, uint64 first_kept, PaxosSlot *first_slot, int *listed)
{
	uint64		segment_number = journal_first_segment(worker.journal);
	uint64		end = Min(journal_append_segment(worker.journal), segment_number + SEGMENTS_AT_ONCE);
	uint64		journal_bytes = journal_size_bytes(worker.journal);
	PaxosSlot	of_all = slot_of_all(status);

	forget_removed_segments(segment_number);
	*listed = 0;
	*first_slot = journal_first_slot(worker.journal);
	for (; segment_number < end; segment_number++)
	{
		bool		is_listed = *listed < segment_count && segments[*listed].segment_number == segment_number;
		PaxosSlot	highest_slot = is_listed ? segments[*listed].highest_slot : 0;

		if (highest_slot >= first_kept || !may_go(segment_number, highest_slot, of_all, &journal_bytes))
			break;
		*first_slot = Max(*first_slot, highest_slot + 1);
		*listed += is_listed ? 1 : 0;
	}
	return segment_number;
}

/* ---- trimming ---- */

/* They may stand in what goes away.  A restart takes the highest ballot of all records for promised, so it is to find the same. */
static void
append_promise_and_config(void)
{
	PaxosRecord promise = {.type = PAXOS_RECORD_PROMISE, .ballot = highest_ballot};
	PaxosRecord config = {.type = PAXOS_RECORD_CONFIG, .slot = worker.config_slot};
	PaxosProposalId no_id = {0, 0, 0};
	StringInfoData bytes;

	if (highest_ballot.round != 0)
		(void) journal_append(worker.journal, &promise);
	initStringInfo(&bytes);
	member_config_encode(&worker.config, &bytes);
	config.value = paxos_value_make(&worker.allocator, PAXOS_VALUE_CONFIG, no_id, (uint8 *) bytes.data, bytes.len);
	(void) journal_append(worker.journal, &config);
	paxos_value_release(&worker.allocator, config.value);
	pfree(bytes.data);
}

static void
begin_trimming(uint64 first_segment, PaxosSlot first_slot, int listed)
{
	trimming_set_first_held(first_slot);
	append_promise_and_config();
	journal_recycle_before(worker.journal, first_segment, first_slot);
	worker.must_sync = true;
	forget_segments(listed);
}

/* The journal's segments are gone. */
static void
end_trimming(void)
{
	PaxosSlot	first_slot = journal_first_slot(worker.journal);

	chosen_log_remove_before(first_slot);
	ereport(quorum_log_level,
			(errmsg("log compacted: it begins at index %llu, in segment %llu of the journal", (unsigned long long) first_slot,
					(unsigned long long) journal_first_segment(worker.journal))));
}

/* Readers look at it after a failure, so it is there before what makes them fail. */
void
trimming_set_first_held(PaxosSlot first_slot)
{
	pg_atomic_write_u64(&QuorumShmem->first_held_index, first_slot);
	pg_memory_barrier();
}

/* The disk does its part meanwhile; the next look ends what the last one has begun. */
void
trimming_run(const PaxosStatus *status)
{
	static uint64 last_look_ms = 0;
	static bool is_trimming = false;
	uint64		now_ms = worker_now_ms();
	uint64		state_index = pg_atomic_read_u64(&QuorumShmem->log_state_index);
	uint64		first_segment;
	PaxosSlot	first_slot;
	int			listed;
	HoldLimits	held;

	if (now_ms < last_look_ms + LOOK_INTERVAL_MS)
		return;
	last_look_ms = now_ms;
	(void) turn_is_recorded(turn_highest_committed());	/* nodes of the release before ask for quorum.position when they join */
	holding_run(status);
	log_limits_check_absent(status);
	held = holding_limits();
	want_log_state(state_index, held.newest_snapshot);
	if (is_trimming && !journal_has_recycled(worker.journal))
		return;
	if (is_trimming)
		end_trimming();
	first_segment = find_first_segment(status, Min(state_index, held.first_kept), &first_slot, &listed);
	is_trimming = first_segment > journal_first_segment(worker.journal);
	if (is_trimming)
		begin_trimming(first_segment, first_slot, listed);
}

/* ---- what was trimmed elsewhere ---- */

/*
 * One peer has trimmed what this node lacks; another may hold it and be teaching it.  Only when nothing has come for two election timeouts are the tables
 * worth a copy.
 */
static bool
nobody_teaches(const PaxosStatus *status)
{
	static uint64 since_ms = 0;
	static uint64 delivered_slot = 0;
	uint64		now_ms = worker_now_ms();

	if (status->snapshot_needed == 0 || since_ms == 0 || status->delivered_slot != delivered_slot)
		since_ms = now_ms;
	delivered_slot = status->delivered_slot;
	return now_ms - since_ms >= 2 * (uint64) quorum_election_timeout_ms;
}

/* Others no longer have what this node's log lacks, or this node no longer has what its tables lack (they are an older copy). */
void
trimming_publish_lack(const PaxosStatus *status)
{
	uint64		needed = nobody_teaches(status) ? status->snapshot_needed : 0;

	if (needed == 0 && turn_is_initialised() && turn_applied_index() + 1 < chosen_log_first_held())
		needed = chosen_log_first_held();
	if (needed == pg_atomic_read_u64(&QuorumShmem->snapshot_needed))
		return;
	if (needed != 0 && pg_atomic_read_u64(&QuorumShmem->snapshot_needed) == 0)
		ereport(LOG,
				(errmsg("the log that this node needs has been compacted, and begins at index " UINT64_FORMAT, needed),
				 errhint("The log is kept up to quorum.log_retention_size for an absent node, and up to "
						 "quorum.log_hold_size during a copy; see quorum.log_holds on the leader.")));
	pg_atomic_write_u64(&QuorumShmem->snapshot_needed, needed);
	shmem_wake_apply();			/* it is to copy the tables, or need not any more */
}
