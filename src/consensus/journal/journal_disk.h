/*
 * journal_disk.h
 *	  Writes the journal's files: makes batches of records durable, and creates and removes
 *	  segments.  Private to this directory.
 *
 * The caller must have exclusive use of the JournalDisk.  It belongs to the consensus worker until
 * the writer thread starts, and then to the thread; the worker may borrow it while the thread is
 * idle (journal_writer.h).  Because they run in a thread, these functions never raise an error,
 * allocate memory or log.  They describe a failure in a JournalFailure instead.
 */
#ifndef QUORUM_JOURNAL_DISK_H
#define QUORUM_JOURNAL_DISK_H

#include "postgres.h"

#include "consensus/journal/journal_segment.h"

/* A part of a batch that goes to one segment. */
typedef struct JournalSpan
{
	uint64		segment_number;
	uint32		segment_bytes;	/* the file must have this length first */
	uint32		offset;			/* in the file */
	size_t		batch_offset;
	size_t		length;
} JournalSpan;

/* Records that become durable together. */
typedef struct JournalBatch
{
	uint8	   *bytes;
	size_t		used;
	size_t		size;
	JournalSpan *spans;
	int			span_count;
	int			span_capacity;
	JournalPosition sealed;		/* the position that its records state as durable */
	JournalPosition end;		/* end of the journal after it; set when complete */

	/* Segments [gone_first, gone_end) are obsolete once the batch is durable; 0 and 0 if none. */
	uint64		gone_first;
	uint64		gone_end;
} JournalBatch;

typedef struct JournalDisk
{
	const char *directory;
	const JournalFormat *format;
	uint64		last_segment;	/* the highest segment that exists */
	uint64		total_bytes;	/* of all segment files */

	int			fd;				/* of the segment being written, or -1 */
	uint64		fd_segment;
	char		fd_path[MAXPGPATH];
	uint64		fd_bytes;		/* length of the file */
	bool		fd_is_dirty;

	SegmentPreparation preparation;
	uint64		prepare_credit_bytes;
} JournalDisk;

/* Maintenance that can wait until a batch has been reported as durable. */
typedef struct JournalChore
{
	uint64		append_segment; /* the current end of the journal */
	uint32		append_offset;
	uint64		gone_first;
	uint64		gone_end;
} JournalChore;

/*
 * Returns true once the batch is durable.  After a failure before the sync, the batch is unchanged
 * and can be written again to the same offsets.
 */
extern bool disk_write_batch(JournalDisk *disk, const JournalBatch *batch, JournalFailure *failure);

/* Does the batch need only one write and one sync, with no chore afterwards? */
extern bool disk_has_little_to_do(const JournalDisk *disk, const JournalBatch *batch);

extern JournalChore disk_chore_of(const JournalBatch *batch);

/* If this returns false, disk_drop_segments() and disk_prepare_next() have nothing to do. */
extern bool disk_is_chore_due(const JournalDisk *disk, const JournalChore *chore);

extern bool disk_drop_segments(JournalDisk *disk, const JournalChore *chore, JournalFailure *failure);

/*
 * Prefetches the pages that will be written before the next chore.  A partial write to an uncached
 * page would have to wait for a read.
 */
extern void disk_read_ahead(const JournalDisk *disk, const JournalChore *chore);

/*
 * Prepares part of the next segment.  A failure, unless of a sync, matters only once the segment is
 * needed.
 */
extern bool disk_prepare_next(JournalDisk *disk, const JournalChore *chore, JournalFailure *failure);

#endif							/* QUORUM_JOURNAL_DISK_H */
