/*
 * position_ring.h
 *	  The ring of position rows (table quorum.position_ring): which of the last entries are in the tables, though they were committed side by side.
 *
 * The transaction of log index i sets row i % COMMIT_WINDOW to i.  None is let commit further than that behind the applied index (proposal_queue.h), so all that a
 * row forgets is there.  What the tables hold, after a crash or under a snapshot, follows from the highest index M in the ring: everything up to M - COMMIT_WINDOW, and of
 * the entries behind it those that the ring has.
 *
 * A database whose extension is at 1.0 has no such table.  Then commits take turns, and each moves the position row.  The first one after the update of
 * the extension still does, and lets those behind it go side by side.
 *
 * Process: client backends in the gate, the apply worker.
 */
#ifndef QUORUM_POSITION_RING_H
#define QUORUM_POSITION_RING_H

#include "postgres.h"

#include "storage/buf.h"
#include "utils/relcache.h"
#include "utils/snapshot.h"

#include "ipc/turn.h"

typedef struct PositionRing
{
	uint64		highest;		/* 0: the ring is empty, or there is none */
	uint64		indexes[COMMIT_WINDOW]; /* index i at i % COMMIT_WINDOW */
} PositionRing;

/* Oid of quorum.position_ring, or InvalidOid. */
extern Oid	position_ring_relid(void);

/* In the transaction of that entry, once it may be committed. */
extern void position_ring_update(uint64 index);
extern void position_ring_at_commit(void);
extern void position_ring_at_abort(void);

/* After a position row on that page was updated by its TID, which does not prune as a scan would.  The caller has one pin; rows on the page may move. */
extern void position_page_prune(Relation relation, Buffer buffer);

/* What the newest rows say; also notes where they are.  False: there is no ring. */
extern bool position_ring_find(PositionRing *ring);

/* What a snapshot sees that is registered or active.  Takes no predicate locks. */
extern void position_ring_under_snapshot(Snapshot snapshot, PositionRing *ring);

/* In the transaction that replaces the tables by those of another node, or forgets them: no entry behind that index is in them. */
extern void position_ring_forget(uint64 after_index);

extern bool position_ring_has(const PositionRing *ring, uint64 index);

#endif							/* QUORUM_POSITION_RING_H */
