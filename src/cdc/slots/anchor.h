/*
 * anchor.h
 *	  The anchor: one ordinary logical slot per node, which retains the WAL and the catalog rows
 *	  for all cluster slots.  A cluster slot is decoded from the anchor's place in the WAL.
 *
 * The slots worker creates and advances the anchor (cdc/worker/retention.c).
 *
 * Process: any that is connected to the replicated database.  Dropping needs a transaction.
 */
#ifndef QUORUM_ANCHOR_H
#define QUORUM_ANCHOR_H

#include "postgres.h"

#include "replication/slot.h"

/* False: there is none, it is still being created, or the server has invalidated it. */
extern bool anchor_read(ReplicationSlotPersistentData *anchor);

/*
 * Makes MyReplicationSlot retain what the anchor retains, and returns the LSN from which commits can
 * then be decoded.  InvalidXLogRecPtr: there is no valid anchor.
 */
extern XLogRecPtr anchor_hold(void);

/* For a resync, across which no slot can be decoded: the anchor would only retain the copy's WAL. */
extern void anchor_drop(void);

/* For a node that leaves: its positions and markers would be misread in its next cluster. */
extern void anchor_drop_with_cluster_slots(void);

/* Drops a slot of this database, if it exists, and terminates the process that uses it. */
extern void slot_drop_by_force(const char *name);

#endif							/* QUORUM_ANCHOR_H */
