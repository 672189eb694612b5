/*
 * parallel_worker.h
 *	  What the apply worker shares with the parallel workers of one round (parallel_batch.h).
 */
#ifndef QUORUM_PARALLEL_WORKER_H
#define QUORUM_PARALLEL_WORKER_H

#include "postgres.h"

#include "port/atomics.h"
#include "storage/dsm.h"
#include "storage/itemptr.h"
#include "storage/shm_toc.h"

#define BUCKET_COUNT 256

/* Keys in the table of contents of the parallel context. */
#define BATCH_KEY_SHARED 1		/* SharedBatch */
#define BATCH_KEY_CHANGES 2		/* the bytes of all buckets */
#define BATCH_KEY_RECHECKS 3	/* an array of UniqueRecheck */

/* Row changes in log order, encoded as in a write set.  One spare byte follows, for the reader. */
typedef struct ChangeBucket
{
	uint32		start;
	uint32		length;
	uint32		change_count;
} ChangeBucket;

/* An index entry that may be a duplicate, unless another bucket removes the other row. */
typedef struct UniqueRecheck
{
	Oid			index;
	ItemPointerData row;
} UniqueRecheck;

typedef struct SharedBatch
{
	bool		only_prefetch;
	bool		uses_page_locks;
	uint32		bucket_count;
	ChangeBucket buckets[BUCKET_COUNT];	/* none is empty, and the longest come first */
	pg_atomic_uint32 next_bucket;
	pg_atomic_uint32 finished_buckets;
	uint32		max_rechecks;
	pg_atomic_uint32 recheck_count;
} SharedBatch;

extern PGDLLEXPORT void quorum_lane_worker_main(dsm_segment *segment, shm_toc *toc);

#endif							/* QUORUM_PARALLEL_WORKER_H */
