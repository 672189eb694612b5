/*
 * piece_pace.h
 *	  Sends the chunks of a large transaction no faster than the other nodes apply them.
 *
 * Whatever a node has not applied when the final entry arrives delays all later commits and reads
 * there.  So the sender measures how long each chunk takes from being chosen until the pacing node
 * has applied it, and sizes its window to keep that time below a second.  It does not wait for a
 * node that is down, does no streaming apply or makes no progress (ipc/bulk_flow.h).
 *
 * Process: client backend.
 */
#ifndef QUORUM_PIECE_PACE_H
#define QUORUM_PIECE_PACE_H

#include "postgres.h"

extern void piece_pace_begin(void);

/* Call when sending goes on after a pause, in which nobody saw how soon chunks were applied. */
extern void piece_pace_resume(void);

/*
 * May this chunk be sent now?  Ask for chunks in order, starting at 0.  If the result is false, the
 * latch will be set when it is time to ask again.
 */
extern bool piece_pace_allows(uint32 number);

/* Records that the chunk was chosen at this log index. */
extern void piece_pace_note_chosen(uint32 number, uint64 log_index);

#endif							/* QUORUM_PIECE_PACE_H */
