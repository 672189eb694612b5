/*
 * bulk_flow.h
 *	  How much of large transactions this node has under way at a time, and in which portions, so that others' commits find room between them.
 *
 * All large transactions of a node share a few *places*; each piece (log/entries/piece.h) needs one from its proposal until it is chosen.  Whoever has none goes before
 * those that have one.  How long a piece takes tells how large the next ones may be.
 *
 * Other nodes apply the pieces as they arrive.  The progress of the one that sets the pace
 * (consensus/successors.h) is kept here too, for the senders (transaction/commit/piece_pace.h).
 *
 * Process: client backends, consensus worker.  Locks: a spinlock inside.
 */
#ifndef QUORUM_BULK_FLOW_H
#define QUORUM_BULK_FLOW_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea bulk_flow_area;

/*
 * A place for one more piece beside the `held` ones of this backend: returns how many bytes it may have; 0: none is free, and the latch will be set when one
 * is.  Whoever has been told so calls bulk_flow_stop_waiting() in the end.
 */
extern Size bulk_flow_take(int held);
extern void bulk_flow_stop_waiting(void);	/* safe in an abort, and without need */

/* All that are to be waited for have performed the pieces up to that log index.  wake_me: the latch will be set when that changes. */
#define BULK_FLOW_NOBODY_PERFORMS PG_UINT64_MAX
extern uint64 bulk_flow_performed_index(bool wake_me);

/* Consensus worker: how far the member that sets the pace has applied; 0: there is none. */
extern void bulk_flow_note_performed(uint64 index);

/* Consensus worker: does one piece take that member so long that senders will soon stop waiting? */
extern bool bulk_flow_is_stalling(void);

/* The piece is chosen, `took_us` after it was proposed; 0: it was given up. */
extern void bulk_flow_give_back(int64 took_us);

#endif							/* QUORUM_BULK_FLOW_H */
