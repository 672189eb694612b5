/*
 * read_lease.h
 *	  The leader's lease in shared memory: who finds it valid has a read index without asking anybody.  The core says how long it holds (consensus/core/lease.c).
 *
 * The consensus worker writes, before it carries out any effect of the step that changed it.  Many backends read, without a lock:
 *
 *	 worker:	index; write barrier; until; full barrier; then what others may conclude from it: its messages
 *	 reader:	until; read barrier; index; clock; then it waits until the index is applied, and takes its snapshot
 *
 * Why a reader may stand still anywhere in between.  Who sees `until` sees at least the index that stood beside it.  That is never less than what clients of
 * other nodes were told to be acknowledged: the core's told_slot goes up before a message says so.  What clients of this node know is turn_told_index().  At the moment at which the
 * clock is read nothing new can have been chosen behind the leader's back; what comes later need not be seen.  What ends a lease early is visible here before another node hears of it.
 * The reader's order is not to be changed: an index that was read first could be from before this node led.
 */
#ifndef QUORUM_READ_LEASE_H
#define QUORUM_READ_LEASE_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea read_lease_area;

/* Consensus worker.  until_ms is of monotonic_us() / 1000, 0: there is none, and the index stays. */
extern void read_lease_publish(uint64 until_ms, uint64 index);

/* Client backends; false: no lease. */
extern bool read_lease_index(uint64 *index);

#endif							/* QUORUM_READ_LEASE_H */
