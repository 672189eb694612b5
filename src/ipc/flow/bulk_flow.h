/*
 * bulk_flow.h
 *	  Limits the number and size of the chunks that this node has in flight, so that streamed
 *	  transactions leave room for other commits.
 *
 * All streamed transactions of a node share a few "places".  A chunk (log/entries/chunk.h) occupies
 * one from its proposal until it is chosen.  A backend without a place has priority over those that
 * hold one.  The time that a chunk takes determines the size of the next ones.
 *
 * A chunk is chosen as soon as a majority has it.  A server on a slower link would fall ever farther
 * behind, and its reads of all tables would wait for the backlog.  So no place is given out while a
 * server that wants a lease lacks more than the last few chosen chunks.  If it does not get them
 * within a second, the load goes on without it until it has caught up.
 *
 * Process: client backends, consensus worker.  Locks: a private spinlock.
 */
#ifndef QUORUM_BULK_FLOW_H
#define QUORUM_BULK_FLOW_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea bulk_flow_area;

/*
 * Takes a place for one more chunk; `held` is the number that this backend already has.  Returns
 * the chunk's maximum size.  Returns 0 if no place is available: the latch is then set when one
 * becomes free, and the caller must eventually call bulk_flow_stop_waiting().
 */
extern Size bulk_flow_take(int held);
extern void bulk_flow_stop_waiting(void);	/* safe during abort, and when not waiting */

/* How far the log has got, by the measure that ends groups of chunks (log/entries/chunk_groups.h). */
extern uint64 bulk_flow_log_place(void);
extern void bulk_flow_note_log_place(uint64 place);

/*
 * One transaction of a node at a time may send chunks before its COMMIT, since each occupies a worker
 * on the replicas and holds back log compaction.  The first returns false if another one does.
 */
extern bool bulk_flow_begin_early(void);
extern void bulk_flow_end_early(void);

/*
 * Releases a place.  took_us is the time from proposal to choice, or 0 if the chunk was abandoned.
 */
extern void bulk_flow_give_back(int64 took_us);

/* Call this for a chunk that was chosen, before its place is released. */
extern void bulk_flow_note_chosen(uint64 log_index);

/* Consensus worker, in each iteration: PaxosStatus.readers_slot, or 0 to wait for no server. */
extern void bulk_flow_note_readers(uint64 log_index);

#endif							/* QUORUM_BULK_FLOW_H */
