/*
 * marked_commits.c
 *	  The markers at the end of entries, and a ring of their commits; see marked_commits.h.
 *
 * Invariants
 *	 1. Entries commit one after the other (ipc/proposals/turn.c).  So at most one transaction has marked an
 *		entry and not ended, and the ring is sorted by index and by LSN.
 *	 2. The ring has every marked commit since its oldest one, and no gap lies between them.
 *	 3. Each index in the ring is that of an entry with verdict APPLY, so every node has its marker.
 *
 * Locks: a spinlock of its own.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "replication/slot.h"
#include "storage/spin.h"

#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/wait.h"
#include "log/markers/change_filter.h"
#include "log/markers/marked_commits.h"
#include "log/markers/markers.h"

/* A new slot may need seconds to read the WAL up to its consistent point, while commits go on. */
#define RING_SIZE 65536
#define POLL_MS 1

typedef struct MarkedCommits
{
	slock_t		mutex;
	uint64		first;			/* the commits with numbers from here ... */
	uint64		next;			/* ... up to here are known, unless they were overwritten */
	XLogRecPtr	open_since;		/* the open transaction of invariant 1 commits after this LSN */
	uint64		unordered_until;	/* see marked_commits_start() */
	uint64		last_gap;
	MarkedCommit ring[RING_SIZE];
} MarkedCommits;

static MarkedCommits *shared = NULL;	/* NULL if the setting is off */

/* Of the current transaction. */
static bool is_open = false;
static bool is_prepared = false;
static XLogRecPtr prepared_commit_end = InvalidXLogRecPtr;
static bool has_break = false;
static uint64 gap_index = 0;
static uint64 last_index = 0;	/* marked after any break; 0: none */

static Size
shared_size(void)
{
	return quorum_cluster_slots ? sizeof(MarkedCommits) : 0;
}

static void
initialize_shared(void)
{
	if (!quorum_cluster_slots)
		return;
	SpinLockInit(&shared->mutex);
}

const SharedArea marked_commits_area = {
	.name = "pg_quorum marked commits",
	.pointer = &shared,
	.get_size = shared_size,
	.initialize = initialize_shared
};

/* ---- writing ---- */

/* A cluster slot decodes only the home database, so it could not start at the marker of another. */
static bool
writes_markers(void)
{
	return quorum_cluster_slots && !shmem_is_witness() && own_database_tag() == 0;
}

static void
write_marker(MarkerKind kind, uint64 index)
{
	marker_write(&(Marker) {.kind = kind, .index = index});
	if (is_open)
		return;
	is_open = true;
	SpinLockAcquire(&shared->mutex);
	shared->open_since = XactLastRecEnd;
	SpinLockRelease(&shared->mutex);
}

/* The commit will empty the ring. */
static void
write_break(MarkerKind kind, uint64 index)
{
	write_marker(kind, index);
	has_break = true;
	last_index = 0;
}

void
mark_gap(uint64 index)
{
	if (!writes_markers())
		return;
	write_break(MARKER_GAP, index);
	gap_index = index;
}

void
mark_entry_end(uint64 index)
{
	if (am_apply_worker)
		changes_set_reloading(false);
	if (!writes_markers())
		return;

	/* Apply skips the rows that a quarantined table lacks, and its other rows may be wrong. */
	if (index <= shared->unordered_until || pg_atomic_read_u32(&QuorumShmem->quarantined_tables) != 0)
	{
		mark_gap(index);
		return;
	}
	write_marker(is_prepared ? MARKER_PREPARED_END : MARKER_ENTRY_END, index);
	last_index = index;
}

void
mark_prepared(void)
{
	is_prepared = writes_markers();
	if (is_prepared)
		marker_write(&(Marker) {.kind = MARKER_PREPARED});
}

void
marked_commits_note_prepared_commit(void)
{
	if (is_prepared)
		prepared_commit_end = XactLastCommitEnd;
}

void
marked_commits_forget(void)
{
	if (shared == NULL)
		return;
	SpinLockAcquire(&shared->mutex);
	shared->first = shared->next;
	SpinLockRelease(&shared->mutex);
}

void
mark_copy_begin(uint64 index)
{
	if (writes_markers())
		write_break(MARKER_COPY, index);
	else if (XLogLogicalInfoActive() && !shmem_is_witness())
		marker_write(&(Marker) {.kind = MARKER_COPY, .index = index});
}

void
mark_copy_end(uint64 index)
{
	/* A consumer at this index can go on here.  But it may be that of no entry: invariant 3. */
	if (writes_markers())
		write_break(MARKER_ENTRY_END, index);
}

static void
end_transaction(bool is_committed)
{
	XLogRecPtr	end_lsn = is_prepared ? prepared_commit_end : XactLastCommitEnd;

	SpinLockAcquire(&shared->mutex);
	if (is_committed && has_break)
	{
		shared->first = shared->next;
		shared->last_gap = Max(shared->last_gap, gap_index);
	}
	if (is_committed && last_index != 0)
		shared->ring[shared->next++ % RING_SIZE] = (MarkedCommit) {last_index, end_lsn};
	shared->open_since = InvalidXLogRecPtr;
	SpinLockRelease(&shared->mutex);
	is_open = is_prepared = has_break = false;
	last_index = gap_index = 0;
}

void
marked_commits_at_commit(void)
{
	if (is_open)
		end_transaction(true);
}

void
marked_commits_at_abort(void)
{
	if (am_apply_worker)
		changes_set_reloading(false);
	if (is_open)
		end_transaction(false);
	is_prepared = false;
}

void
marked_commits_start(uint64 applied_index, uint64 highest_index)
{
	if (!quorum_cluster_slots)
	{
		/* The setting may be on again before anybody has dropped the anchor. */
		if (XLogLogicalInfoActive() && SearchNamedReplicationSlot(ANCHOR_SLOT_NAME, true) != NULL)
			marker_write(&(Marker) {.kind = MARKER_GAP, .index = applied_index + 1});
		return;
	}

	/*
	 * If the server last ran with the setting off, entries may have committed ahead of earlier ones.
	 * No position before them describes this node's tables.
	 */
	SpinLockAcquire(&shared->mutex);
	shared->first = shared->next;
	shared->unordered_until = highest_index > applied_index ? highest_index : 0;
	SpinLockRelease(&shared->mutex);
}

/* ---- reading ---- */

/* The caller holds the mutex. */
static uint64
search_ring(XLogRecPtr lsn)
{
	uint64		oldest = Max(shared->first, shared->next - Min(shared->next, RING_SIZE));
	uint64		low = oldest;
	uint64		high = shared->next;

	/* Find the first commit that ends after the LSN. */
	while (low < high)
	{
		uint64		middle = low + (high - low) / 2;

		if (shared->ring[middle % RING_SIZE].end_lsn <= lsn)
			low = middle + 1;
		else
			high = middle;
	}
	return low > oldest ? shared->ring[(low - 1) % RING_SIZE].index : 0;
}

uint64
marked_commits_index_at(XLogRecPtr lsn)
{
	while (shared != NULL)
	{
		uint64		index;
		bool		is_final;

		SpinLockAcquire(&shared->mutex);
		is_final = XLogRecPtrIsInvalid(shared->open_since) || shared->open_since >= lsn;
		index = search_ring(lsn);
		SpinLockRelease(&shared->mutex);
		if (is_final)
			return index;
		wait_a_moment(POLL_MS, WAIT_TURN);
	}
	return 0;
}

uint64
marked_commits_last_gap(void)
{
	uint64		index;

	if (shared == NULL)
		return 0;
	SpinLockAcquire(&shared->mutex);
	index = shared->last_gap;
	SpinLockRelease(&shared->mutex);
	return index;
}
