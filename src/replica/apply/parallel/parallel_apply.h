/*
 * parallel_apply.h
 *	  Decides which batches are rounds (parallel_batch.h), and how large they get.
 *
 * Workers take milliseconds to start and use more CPU than one process.  So they are used only
 * while this node has a backlog, and only as long as they turn out to be faster.  Nothing depends
 * on them: after any error the same entries are applied serially, which finds the cause.
 *
 * Process: the apply worker and the database workers, each of which measures its own database.  Here
 * and in parallel_batch.h, "the apply worker" stands for both.  Each batch calls these functions in
 * their order.
 */
#ifndef QUORUM_PARALLEL_APPLY_H
#define QUORUM_PARALLEL_APPLY_H

#include "postgres.h"

#include "log/entries/writeset.h"

/* In the batch's transaction, before its first entry.  The backlog is in entries. */
extern void parallel_apply_begin(uint64 first_index, uint64 backlog, bool may_be_round);

/*
 * For each operation, before its body is read.  Returns true if the round has taken it.  Otherwise
 * the caller applies it, and all earlier changes on which it may depend have been applied.
 */
extern bool parallel_apply_take(WriteSetReader *reader, WriteSetOperation operation,
								uint64 table_id, uint64 index, uint32 origin);

/* After each entry with verdict APPLY: marks its end in the WAL, now or after its changes. */
extern void parallel_apply_end_entry(uint64 index);

/* Applies what the round has taken so far.  The rest of the batch is serial. */
extern void parallel_apply_stop(void);

/* A round has its own limits, in place of those of a serial batch. */
extern bool parallel_apply_is_collecting(void);
extern bool parallel_apply_has_room(uint64 index);

/*
 * After the last entry: applies what the round has taken.  Returns the rows that other processes
 * changed.  If there are any, the transaction must not read replicated tables any more.
 */
extern uint64 parallel_apply_finish(uint64 last_index, uint64 entries);

/*
 * An error in a round need not belong to the entry at which it was raised, nor to any entry.  So the
 * caller only passes it here, after the abort, and tries again.
 */
extern bool parallel_apply_is_round(void);
extern void parallel_apply_after_error(const ErrorData *error);

#endif							/* QUORUM_PARALLEL_APPLY_H */
