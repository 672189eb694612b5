/*
 * journal_disk.c
 *	  Makes batches of journal records durable, and manages the segments; see journal_disk.h.
 *
 * A batch takes one pwrite and one fdatasync for each segment that it touches.  Segments are
 * preallocated and zeroed (journal_segment.c), so a write does not change a file's length, and
 * fdatasync has only the data to flush.
 *
 * Invariants
 *	 1. Only the segment that `fd` is open on may have unsynced writes: it is synced before another
 *		one is opened.
 *	 2. last_segment exists durably, and no later segment is written to (journal.c, invariant 4).
 *	 3. Segments are removed only after the record that makes them obsolete is durable.
 *
 * Locks: none.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "storage/fd.h"

#include "consensus/journal/journal_disk.h"

/*
 * The next segment is prepared while the current one fills: PREPARE_RATIO bytes for each byte
 * written, in steps of at least PREPARE_STEP_BYTES.
 */
#define PREPARE_RATIO 4
#define PREPARE_STEP_BYTES (256 * 1024)

/* ---- one batch ---- */

static bool
sync_open_segment(JournalDisk *disk, JournalFailure *failure)
{
	if (disk->fd_is_dirty && pg_fdatasync(disk->fd) != 0)
	{
		(void) segment_failed(failure, "fdatasync file", disk->fd_path);
		failure->is_sync = true;
		return false;
	}
	disk->fd_is_dirty = false;
	return true;
}

/* Syncs the open segment before it opens another (invariant 1). */
static bool
switch_to_segment(JournalDisk *disk, uint64 segment_number, JournalFailure *failure)
{
	if (disk->fd >= 0 && disk->fd_segment == segment_number)
		return true;
	if (disk->fd >= 0)
	{
		if (!sync_open_segment(disk, failure))
			return false;
		close(disk->fd);
	}
	disk->fd = segment_open(disk->directory, segment_number, disk->fd_path, failure);
	disk->fd_segment = segment_number;
	return disk->fd >= 0 && segment_file_bytes(disk->fd, disk->fd_path, &disk->fd_bytes, failure);
}

/* For a record that is longer than a segment. */
static bool
lengthen_open_segment(JournalDisk *disk, uint32 segment_bytes, JournalFailure *failure)
{
	if (disk->fd_bytes >= segment_bytes)
		return true;
	if (!segment_zero(disk->fd, disk->fd_path, disk->fd_bytes, segment_bytes, failure) ||
		!segment_fsync(disk->fd, disk->fd_path, failure))
		return false;
	disk->total_bytes += segment_bytes - disk->fd_bytes;
	disk->fd_bytes = segment_bytes;
	return true;
}

static void
note_new_segment(JournalDisk *disk)
{
	disk->last_segment++;
	disk->total_bytes += JOURNAL_SEGMENT_BYTES;
}

/* Creates segments before the SEGMENT_END record that points to them is written (invariant 2). */
static bool
make_segments_up_to(JournalDisk *disk, uint64 segment_number, JournalFailure *failure)
{
	while (disk->last_segment < segment_number)
	{
		if (segment_prepare(&disk->preparation, disk->directory, disk->format,
							disk->last_segment + 1, JOURNAL_SEGMENT_BYTES,
							failure) != SEGMENT_READY)
			return false;
		note_new_segment(disk);
		disk->prepare_credit_bytes = 0;
	}
	return true;
}

static bool
write_span(JournalDisk *disk, const JournalBatch *batch, const JournalSpan *span, JournalFailure *failure)
{
	if (!switch_to_segment(disk, span->segment_number, failure) ||
		!lengthen_open_segment(disk, span->segment_bytes, failure))
		return false;
	disk->fd_is_dirty = true;
	return segment_write(disk->fd, disk->fd_path, batch->bytes + span->batch_offset, span->length,
						 span->offset, failure);
}

bool
disk_write_batch(JournalDisk *disk, const JournalBatch *batch, JournalFailure *failure)
{
	if (!make_segments_up_to(disk, batch->end.segment_number, failure))
		return false;
	for (int i = 0; i < batch->span_count; i++)
		if (!write_span(disk, batch, &batch->spans[i], failure))
			return false;
	disk->prepare_credit_bytes += (uint64) batch->used * PREPARE_RATIO;
	return sync_open_segment(disk, failure);
}

bool
disk_has_little_to_do(const JournalDisk *disk, const JournalBatch *batch)
{
	const JournalSpan *span = batch->spans;

	return batch->span_count == 1 && disk->fd >= 0 && disk->fd_segment == span->segment_number &&
		disk->fd_bytes >= span->segment_bytes &&
		batch->gone_end == 0 && disk->prepare_credit_bytes + (uint64) batch->used * PREPARE_RATIO < PREPARE_STEP_BYTES;
}

/* ---- maintenance after a batch ---- */

JournalChore
disk_chore_of(const JournalBatch *batch)
{
	JournalChore chore = {
		.append_segment = batch->end.segment_number, .append_offset = batch->end.offset,
		.gone_first = batch->gone_first, .gone_end = batch->gone_end
	};

	return chore;
}

bool
disk_is_chore_due(const JournalDisk *disk, const JournalChore *chore)
{
	return chore->gone_end != 0 || disk->prepare_credit_bytes >= PREPARE_STEP_BYTES;
}

void
disk_read_ahead(const JournalDisk *disk, const JournalChore *chore)
{
#ifdef USE_POSIX_FADVISE
	(void) posix_fadvise(disk->fd, chore->append_offset, 2 * PREPARE_STEP_BYTES / PREPARE_RATIO, POSIX_FADV_WILLNEED);
#endif
}

/* Subtracts the sizes of the obsolete segments from total_bytes. */
static bool
subtract_obsolete_segments(JournalDisk *disk, const JournalChore *chore, JournalFailure *failure)
{
	for (uint64 number = chore->gone_first; number < chore->gone_end; number++)
	{
		char		path[MAXPGPATH];
		uint64		bytes;
		int			fd = segment_open(disk->directory, number, path, failure);
		bool		is_known = fd >= 0 && segment_file_bytes(fd, path, &bytes, failure);

		if (fd >= 0)
			close(fd);
		if (!is_known)
			return false;
		disk->total_bytes -= bytes;
	}
	return true;
}

bool
disk_drop_segments(JournalDisk *disk, const JournalChore *chore, JournalFailure *failure)
{
	return subtract_obsolete_segments(disk, chore, failure) &&
		segment_recycle(&disk->preparation, disk->directory, chore->gone_first, chore->gone_end, failure);
}

bool
disk_prepare_next(JournalDisk *disk, const JournalChore *chore, JournalFailure *failure)
{
	uint32		budget_bytes;
	SegmentStep step;

	/* Prepare no more than one segment ahead. */
	if (disk->last_segment > chore->append_segment)
		disk->prepare_credit_bytes = 0;
	if (disk->prepare_credit_bytes < PREPARE_STEP_BYTES)
		return true;
	budget_bytes = (uint32) Min(disk->prepare_credit_bytes, JOURNAL_SEGMENT_BYTES);
	disk->prepare_credit_bytes = 0;
	step = segment_prepare(&disk->preparation, disk->directory, disk->format,
						   disk->last_segment + 1, budget_bytes, failure);
	if (step == SEGMENT_READY)
		note_new_segment(disk);
	return step != SEGMENT_FAILED;
}
