/*
 * read_lease.h
 *	  This node's lease in shared memory.  While it is valid, a backend gets a read index without any
 *	  messages.  The core computes its duration (lease.c and follower_lease.c in consensus/core).
 *
 * The consensus worker publishes the lease before it carries out any effect of the step that
 * changed it.  Backends read it without a lock:
 *
 *	 worker:	index; write barrier; until; full barrier; send the step's messages
 *	 reader:	until; read barrier; index; clock; wait until the index is applied; take a snapshot
 *
 * A reader may be suspended between any two steps.  If it sees a value of `until`, it sees at least
 * the index that was published with it.  That index covers every commit acknowledged to clients of
 * other nodes, because the core raises told_slot before a message announces the slot.
 * turn_told_index() covers this node's own clients.  If the lease is valid when the clock is read,
 * nothing can have been chosen without the leader's knowledge, and later commits need not be seen.
 * An early end of the lease is visible here before any other node learns of it.
 * A follower sets `until` to 0 before it reports a slot as accepted, until that slot is chosen.
 * So does any node before it lets a follower acknowledge a commit early (core/early_choice.c).
 *
 * Do not reorder the reader's steps: an index read first could date from before this node led.
 */
#ifndef QUORUM_READ_LEASE_H
#define QUORUM_READ_LEASE_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea read_lease_area;

/*
 * Consensus worker.  until_ms is in monotonic_us() / 1000; 0 ends the lease and leaves the index
 * unchanged.  held_until_ms is for read_lease_is_held().
 */
extern void read_lease_publish(uint64 until_ms, uint64 index, uint64 held_until_ms);

/*
 * May a distant follower have acknowledged a commit that this node does not know as chosen, or has
 * not even received?  This is only a hint that a write should pass the read barrier first.
 */
extern void read_lease_note_awaited_commit(bool awaits_commit);
extern bool read_lease_awaits_commit(void);

/* Client backends.  Returns false if there is no valid lease. */
extern bool read_lease_index(uint64 *index);

/*
 * Does this node hold a lease, as leader or follower?  Then a read barrier is free unless it meets a
 * write.  This is only a hint about the cost: it never replaces the barrier.
 */
extern bool read_lease_is_held(void);

/*
 * The consensus worker has no database, so the check worker notes for it whether this server is
 * independent.  A late or wrong answer costs only time.
 */
extern void read_lease_note_independent(bool is_independent);

/* Should this node ask the leader for a lease?  See quorum.follower_lease. */
extern bool read_lease_is_wanted(bool is_voter);

#endif							/* QUORUM_READ_LEASE_H */
