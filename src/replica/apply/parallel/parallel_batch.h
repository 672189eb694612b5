/*
 * parallel_batch.h
 *	  Applies the row changes of many entries in several processes, but in one local transaction.
 *
 * The apply worker collects the changes of a batch, which is then called a round.  They are hashed
 * by table and primary key into buckets, and PostgreSQL's parallel workers take the buckets one by one.
 * The workers share the apply worker's transaction ID.  So there is one commit record, and no
 * snapshot, standby or backup can see part of a round.
 *
 * Invariants
 *	 1. Within a round, one process makes all changes of a row, in log order.
 *	 2. Command IDs are private to a process.  So no process reads a row of another one under an
 *		MVCC snapshot: workers run no code of users (bucket_rules.c), and after them the apply worker
 *		only checks unique indexes, moves the position row and commits.
 *	 3. The apply worker holds every table lock that the workers take, because theirs end first.
 *	 4. If several workers may insert into an index that relies on page locks, all have left the lock
 *		group (parallel_worker.c).
 *
 * With wal_level = logical, workers only read the pages that the changes need.  Then the apply
 * worker applies the changes in log order.
 *
 * Process: apply worker, in one transaction with an active snapshot.  parallel_apply.h says when.
 */
#ifndef QUORUM_PARALLEL_BATCH_H
#define QUORUM_PARALLEL_BATCH_H

#include "postgres.h"

#include "log/entries/writeset.h"

/* What parallel_batch_run() did. */
typedef struct ParallelBatchResult
{
	int			workers;		/* 0: the apply worker did it all */
	bool		only_prefetched;
	uint64		rows_of_workers;	/* changed by them, so row_apply_take_count() lacks them */
} ParallelBatchResult;

/* parallel_batch_run() may be given fewer workers, but not more. */
extern void parallel_batch_begin(int workers);

/*
 * Collects the INSERT, UPDATE or DELETE whose body is next in the reader.  Returns false, having
 * read nothing, if the caller has to apply it.
 */
extern bool parallel_batch_add(WriteSetReader *reader, WriteSetOperation operation, uint64 table_id,
							   uint64 index, uint32 origin);

/* With quorum.cluster_slots: the entry's marker is to follow the changes collected so far. */
extern void parallel_batch_add_entry_end(uint64 index);

extern bool parallel_batch_must_end_at(uint64 table_id);	/* a row of that table */
extern bool parallel_batch_is_empty(void);

/* If so, no further entry should join the round. */
extern bool parallel_batch_is_full(void);

/* Each of these applies what was collected, and ends the round. */
extern ParallelBatchResult parallel_batch_run(int workers);
extern void parallel_batch_run_serially(void);

#endif							/* QUORUM_PARALLEL_BATCH_H */
