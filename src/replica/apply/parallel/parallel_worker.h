/*
 * lane_worker.h
 *	  What the apply worker shares with the parallel workers of one round (lanes.h).
 */
#ifndef QUORUM_LANE_WORKER_H
#define QUORUM_LANE_WORKER_H

#include "postgres.h"

#include "port/atomics.h"
#include "storage/dsm.h"
#include "storage/itemptr.h"
#include "storage/shm_toc.h"

#define LANE_COUNT 256

/* Keys in the table of contents of the parallel context. */
#define LANES_KEY_SHARED 1		/* LanesShared */
#define LANES_KEY_CHANGES 2		/* the bytes of all lanes */
#define LANES_KEY_RECHECKS 3	/* an array of UniqueRecheck */

/* Row changes in log order, encoded as in a write set.  One spare byte follows, for the reader. */
typedef struct Lane
{
	uint32		start;
	uint32		length;
	uint32		change_count;
} Lane;

/* An index entry that may be a duplicate, unless another lane removes the other row. */
typedef struct UniqueRecheck
{
	Oid			index;
	ItemPointerData row;
} UniqueRecheck;

typedef struct LanesShared
{
	bool		only_prefetch;
	bool		uses_page_locks;
	uint32		lane_count;
	Lane		lanes[LANE_COUNT];	/* none is empty, and the longest come first */
	pg_atomic_uint32 next_lane;
	pg_atomic_uint32 finished_lanes;
	uint32		max_rechecks;
	pg_atomic_uint32 recheck_count;
} LanesShared;

extern PGDLLEXPORT void quorum_lane_worker_main(dsm_segment *segment, shm_toc *toc);

#endif							/* QUORUM_LANE_WORKER_H */
