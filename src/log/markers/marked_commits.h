/*
 * marked_commits.h
 *	  Marks the end of each entry, and remembers where in the WAL the latest entries committed.
 *
 * A new cluster slot starts at the last entry that committed before the slot's consistent point.
 * The memory is empty after a start of the server, a copy of the tables or a gap, until the next
 * entry commits.  In an idle cluster, gate_put_fence_of_nothing() provides one.
 *
 * Nothing here has any effect if quorum.cluster_slots is off, or in a tagged database, except where
 * it says so.
 */
#ifndef QUORUM_MARKED_COMMITS_H
#define QUORUM_MARKED_COMMITS_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "base/util/shared_area.h"

typedef struct MarkedCommit
{
	uint64		index;			/* of the last entry in the local transaction */
	XLogRecPtr	end_lsn;		/* of its commit record, which may not be flushed yet */
} MarkedCommit;

extern const SharedArea marked_commits_area;

/* ---- for slots ---- */

/*
 * Returns the index of the last entry whose commit record ends at or before the LSN, or 0 if that is
 * not known.  Waits, interruptibly, for an entry that is being committed and may be the answer.
 */
extern uint64 marked_commits_index_at(XLogRecPtr lsn);

/* The highest index that was committed with a MARKER_GAP since the server started, or 0. */
extern uint64 marked_commits_last_gap(void);

/* ---- in the transaction that commits entries ---- */

/* After the last change of each entry whose verdict is APPLY.  Marks a gap if it has to. */
extern void mark_entry_end(uint64 index);

/* In a mixed transaction: before its PREPARE, and right after its backend's COMMIT PREPARED. */
extern void mark_prepared(void);
extern void marked_commits_note_prepared_commit(void);

/* Before the commit of an orphan, whose marker follows later.  No new slot may begin between the two. */
extern void marked_commits_forget(void);

/* No consumer may go on from an earlier position to this entry or beyond. */
extern void mark_gap(uint64 index);

/* Before the first change of a copy of the tables, even with the setting off; and after the last. */
extern void mark_copy_begin(uint64 index);
extern void mark_copy_end(uint64 index);

/* When the transaction ends, before the next entry may commit. */
extern void marked_commits_at_commit(void);
extern void marked_commits_at_abort(void);

/* ---- when the apply worker has found its position, before any entry commits ---- */

/*
 * In a transaction.  The tables have all entries up to applied_index, and none after highest_index.
 * With the setting off, this writes a gap if slots from before still retain WAL.
 */
extern void marked_commits_start(uint64 applied_index, uint64 highest_index);

#endif							/* QUORUM_MARKED_COMMITS_H */
