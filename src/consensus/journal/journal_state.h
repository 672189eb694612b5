/*
 * journal_state.h
 *	  The open journal, and what journal_file.c (writing) and journal_recovery.c (opening) call of each other.  Private to this folder.
 */
#ifndef QUORUM_JOURNAL_STATE_H
#define QUORUM_JOURNAL_STATE_H

#include "postgres.h"

#include "consensus/journal/journal_disk.h"
#include "consensus/journal/journal_writer.h"

struct Journal
{
	char		directory[MAXPGPATH];
	JournalFormat format;
	uint64		start_count;
	uint64		first_segment;
	PaxosSlot	first_slot;

	JournalPosition append;
	JournalPosition durable;
	uint32		append_segment_bytes;	/* the length that the segment at `append` has, or will be given */

	JournalBatch batches[2];
	JournalBatch *filling;		/* holds what was appended since the last sync began … */
	JournalBatch *syncing;		/* … and the other one what that is to make durable; NULL: none is under way */

	JournalDisk disk;
	JournalWriter *writer;		/* NULL: the disk is the worker's own */
	uint64		batches_given;	/* to the writer */
	uint64		last_recycling;	/* the last of them that gives up segments, or will; 0: none */

	JournalPosition recovered;	/* where it ended when it was opened */
	uint8	   *note;			/* the last NOTE, appended again when its segment may go; NULL: none */
	uint32		note_length;
	uint32		note_capacity;
};

/* Buffers a START record; see journal_open. */
extern void journal_append_start(Journal *journal);

/* The last NOTE is this one. */
extern void journal_keep_note(Journal *journal, const uint8 *bytes, uint32 length);

#endif							/* QUORUM_JOURNAL_STATE_H */
