/*
 * journal_disk.h
 *	  The journal's files as they are written to: batches of records become durable, segments come and go.  Private to this folder.
 *
 * Whoever calls it has the disk to himself: the consensus worker until the writer runs, the writer's thread from then on, which lends it to the worker while it has
 * nothing to do (journal_writer.h).  So it raises no
 * error, allocates nothing and writes no log, but says what failed.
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
	JournalPosition sealed;		/* what its records say is durable */
	JournalPosition end;		/* set when it is full: the journal ends there */

	/* Segments [gone_first, gone_end) are needed no more once this is durable; none if both are 0. */
	uint64		gone_first;
	uint64		gone_end;
} JournalBatch;

typedef struct JournalDisk
{
	const char *directory;
	const JournalFormat *format;
	uint64		last_segment;	/* that exists */
	uint64		total_bytes;	/* of all segment files */

	int			fd;				/* of the segment that is written to; -1: none */
	uint64		fd_segment;
	char		fd_path[MAXPGPATH];
	uint64		fd_bytes;		/* length of the file */
	bool		fd_is_dirty;

	SegmentPreparation preparation;
	uint64		prepare_credit_bytes;
} JournalDisk;

/* What is left to do when a batch is durable and everybody may know. */
typedef struct JournalChore
{
	uint64		append_segment; /* the journal ends there */
	uint32		append_offset;
	uint64		gone_first;
	uint64		gone_end;
} JournalChore;

/* True: the batch is durable.  An error before the sync leaves it as it was: it can be written again, to the same places. */
extern bool disk_write_batch(JournalDisk *disk, const JournalBatch *batch, JournalFailure *failure);

/* That takes one write and one sync, and no chore is due afterwards. */
extern bool disk_has_little_to_do(const JournalDisk *disk, const JournalBatch *batch);

extern JournalChore disk_chore_of(const JournalBatch *batch);
extern bool disk_is_chore_due(const JournalDisk *disk, const JournalChore *chore);	/* or the next two have nothing to do */
extern bool disk_drop_segments(JournalDisk *disk, const JournalChore *chore, JournalFailure *failure);

/* Brings the pages into the cache that are written to until the next chore: a write to a part of any other would wait for the disk. */
extern void disk_read_ahead(const JournalDisk *disk, const JournalChore *chore);

/* Makes a piece of the next segment.  False: that failed, which matters only when the segment is needed. */
extern bool disk_prepare_next(JournalDisk *disk, const JournalChore *chore, JournalFailure *failure);

#endif							/* QUORUM_JOURNAL_DISK_H */
