/*
 * retention.h
 *	  Creates and advances the anchor, and so decides how much WAL this node retains.  See the README.
 *
 * Process: the slots worker, inside a transaction.  Any function that changes the anchor can take long.
 */
#ifndef QUORUM_RETENTION_H
#define QUORUM_RETENTION_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* How old a restart point must be, in units of quorum.slot_sync_interval. */
#define GRACE_INTERVALS 6

/* Is there a valid anchor whose place in the log is known? */
extern bool retention_has_anchor(void);

/* Replaces what is left of an earlier anchor.  Waits for the running transactions to end. */
extern void retention_create_anchor(void);

/* Takes restart points, and keeps clear of max_slot_wal_keep_size.  Needs no quorum. */
extern void retention_keep_within_limit(void);

/*
 * Releases the WAL that no slot needs.  No slot is below lowest_index, according to the table as it
 * was after a report of this node that began at reported_us.
 */
extern void retention_release(uint64 lowest_index, int64 reported_us);

/* The lowest position that this node can serve.  Needs an anchor. */
extern uint64 retention_first_index(void);

/* From where a slot at this index needs the WAL; InvalidXLogRecPtr: from the anchor on. */
extern XLogRecPtr retention_needed_lsn(uint64 index);

#endif							/* QUORUM_RETENTION_H */
