/*
 * failover_watch.h
 *	  Notices on the leader that no replica could take over, and says so.
 *
 * A replica can take over if it is a voter with tables that is in contact and has no obstacle
 * (node_readiness.h).  A cluster without any replica never had failover, and is left alone.
 * Whether the others would still be a majority is not judged here: each absent node has its own alert.
 *
 * Process: the consensus worker looks; client backends read the result.  Locks: a spinlock of its own.
 */
#ifndef QUORUM_FAILOVER_WATCH_H
#define QUORUM_FAILOVER_WATCH_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea failover_watch_area;

/* The consensus worker calls this several times a second. */
extern void failover_watch_look(void);

/* Why no replica can take over, palloc'd.  NULL if one can, or if this node is not the leader. */
extern char *failover_problem(void);

/* Called before a write.  Warns the client, unless any client was warned in the last minute. */
extern void failover_warn_writer(void);

#endif							/* QUORUM_FAILOVER_WATCH_H */
