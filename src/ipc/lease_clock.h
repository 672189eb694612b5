/*
 * lease_clock.h
 *	  For how long this node has known what stands at an index of the log: what leases of the coordination services run out by.
 *
 * The clock is this node's own.  It never goes back, whatever is done to the wall clock, and it stands still while this node hears no quorum, since nobody can renew a lease
 * then.  A restart continues it where it was last saved; time in between is not counted.  So it runs no faster than time does, and nothing looks older to it than it is.
 *
 * The file (QUORUM_DIRECTORY/lease_clock, big endian): u32 magic, u32 version 1, u64 cluster id, u32 node id, u64 clock in ms, u32 count, per sample of index_times.h
 * u64 index, u64 clock, u64 begun; CRC32C of all before.  One that is missing or damaged is as if all had been applied just now.
 *
 * Locks: an LWLock of its own, never held together with another nor while waiting.
 */
#ifndef QUORUM_LEASE_CLOCK_H
#define QUORUM_LEASE_CLOCK_H

#include "postgres.h"

#include "base/util/compat.h"
#include "base/util/shared_area.h"

extern const SharedArea lease_clock_area;

/* Consensus worker, in each turn of its loop: does this node hear a quorum? */
extern void lease_clock_run(bool has_quorum);

/* Before the commit of who is going to note something: a file may have to be read, which could fail. */
extern void lease_clock_prepare(void);

/* Whoever has applied a change of a lease, at that index. */
extern void lease_clock_note(uint64 index);

/*
 * For how long this node has known the entry there, at least.  Of one that nothing is known about, time counts from now on; but never of one that is not applied here yet, or all
 * that come before it would look as old.
 */
extern int64 lease_clock_age_ms(uint64 index);

/* Compactor: writes the file if there is anything new to say. */
extern void lease_clock_save(void);

#endif							/* QUORUM_LEASE_CLOCK_H */
