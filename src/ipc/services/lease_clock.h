/*
 * lease_clock.h
 *	  Measures how long this node has known each log entry.  The leases of the coordination services
 *	  expire by this clock.
 *
 * The clock is local to the node.  It never goes back, whatever happens to the wall clock.  It
 * stops while the node has no quorum, since no lease can be renewed then.  After a restart it
 * continues from its last saved value, without the time in between.  So it never runs faster than
 * real time, and never overestimates an age.
 *
 * The file is QUORUM_DIRECTORY/lease_clock, big-endian: u32 magic, u32 version 1, u64 cluster ID,
 * u32 node ID, u64 clock in ms, u32 count; for each sample (index_times.h) u64 index, u64 clock,
 * u64 begun; then a CRC32C of all preceding bytes.  If the file is missing or damaged, all entries
 * count as just applied.
 *
 * Locks: a private LWLock, never held together with another or while waiting.
 */
#ifndef QUORUM_LEASE_CLOCK_H
#define QUORUM_LEASE_CLOCK_H

#include "postgres.h"

#include "base/util/compat.h"
#include "base/util/shared_area.h"

extern const SharedArea lease_clock_area;

/* Consensus worker, in each iteration: runs the clock only while this node has a quorum. */
extern void lease_clock_run(bool has_quorum);

/*
 * Call before a commit that lease_clock_note() will follow.  Reads the file if necessary, which
 * could fail.
 */
extern void lease_clock_prepare(void);

/* Records that the entry at this index, which changed a lease, has been applied. */
extern void lease_clock_note(uint64 index);

/*
 * Returns a lower bound on how long this node has known the entry.  If no sample covers it, its age
 * counts from now on.  That is not done for an entry that is not applied here yet, or all unapplied
 * entries before it would look just as old.
 */
extern int64 lease_clock_age_ms(uint64 index);

/* Compactor: writes the file if it is out of date. */
extern void lease_clock_save(void);

#endif							/* QUORUM_LEASE_CLOCK_H */
