/*
 * active_snapshot.h
 *	  READ COMMITTED: replaces the snapshot of a query or utility statement that is about to start.
 *	  first_snapshot.h does the same for the other isolation levels.
 *
 * Process: client backend.
 */
#ifndef QUORUM_ACTIVE_SNAPSHOT_H
#define QUORUM_ACTIVE_SNAPSHOT_H

#include "postgres.h"

#include "access/xact.h"
#include "executor/execdesc.h"

/* Is the active snapshot the one that PortalRunUtility() took? */
extern bool portal_snapshot_is_active(void);

/* These put a new snapshot without a gap (exact_snapshot.h) in place of the old one. */
extern void renew_portal_snapshot(void);
extern void renew_query_snapshot(QueryDesc *query);
extern void renew_call_snapshot(void);	/* the active one, which no query has */

/* The queries of a STABLE function share one snapshot, so only the first of them may replace it. */
extern void snapshot_mark_used(Snapshot snapshot);
extern bool snapshot_is_unused(Snapshot snapshot);
extern bool call_snapshot_is_unused(void);

/* Pushes a copy of the active snapshot that may be replaced, although the original is in use. */
extern void push_unused_snapshot(void);

/* A covered snapshot includes the read index of the statement that took it.  A cursor keeps it for later statements. */
extern void snapshot_mark_covered(Snapshot snapshot);
extern bool snapshot_is_covered(Snapshot snapshot);

/* Called by hooks.c at the events of each transaction. */
extern void active_snapshot_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_ACTIVE_SNAPSHOT_H */
