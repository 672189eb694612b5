/*
 * piece_pace.h
 *	  A large transaction's pieces are sent no faster than the other nodes perform them.
 *
 * What a node has not performed when the last entry comes holds up all that is committed or read there afterwards.  So the sender looks how long each piece takes
 * from when it is chosen until the node that sets the pace has applied it, and lets so many be on their way that this stays below a second.  A node that is
 * down, does no streaming apply or makes no progress is not waited for (ipc/bulk_flow.h).
 *
 * Process: client backend.
 */
#ifndef QUORUM_PIECE_PACE_H
#define QUORUM_PIECE_PACE_H

#include "postgres.h"

extern void piece_pace_begin(void);

/* May that piece be sent now?  They are asked for in order, from 0.  False: the latch will be set when it is time to ask again. */
extern bool piece_pace_allows(uint32 number);

/* It is chosen, with that log index. */
extern void piece_pace_note_chosen(uint32 number, uint64 log_index);

#endif							/* QUORUM_PIECE_PACE_H */
