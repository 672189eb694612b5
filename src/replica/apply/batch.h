/*
 * batch.h
 *	  A local transaction that applies several entries.  The apply worker and the database workers
 *	  choose the entries, and share the steps here.
 */
#ifndef QUORUM_BATCH_H
#define QUORUM_BATCH_H

#include "postgres.h"

#include "log/entries/chosen_log.h"

#define BATCH_MAX_ENTRIES 256
#define BATCH_MAX_BYTES (4 * 1024 * 1024)
#define BATCH_MAX_MS 50			/* progress shows only at a commit, and flow control goes by it */
#define BATCH_MAX_SEARCH_MS 1000

typedef struct Batch
{
	uint64		first_index;
	uint64		last_index;
	Size		bytes;
	uint64		applied_entries;
	uint64		passed_entries; /* of other databases; on a witness, all */
	int64		began_us;
	int64		counts_from_us; /* towards BATCH_MAX_MS */
	bool		has_locator;	/* of a table without a key */
} Batch;

/* Starts the transaction.  backlog: how many entries are waiting for this process. */
extern void batch_begin(Batch *batch, uint64 first_index, uint64 backlog, bool may_be_parallel);

/*
 * Applies an entry with verdict APPLY.  Returns false if it needs a transaction of its own, and
 * this one has applied others.  *is_last: no other entry may follow it in this transaction.
 */
extern bool batch_apply_entry(Batch *batch, const LogItem *item, bool *is_last);

/* Has it reached its limit of bytes or time? */
extern bool batch_is_full(const Batch *batch);

/*
 * Moves the position row to batch->last_index, commits, and clears the batch.  entries: how many of
 * the backlog it has taken.
 */
extern void batch_commit(Batch *batch, uint64 entries);

/* Call after a rollback. */
extern void batch_forget(void);

#endif							/* QUORUM_BATCH_H */
