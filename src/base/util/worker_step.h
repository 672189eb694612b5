/*
 * worker_step.h
 *	  Runs a piece of a background worker's job, so that an error does not end the worker.
 *
 * Process: a background worker with a database connection, outside any transaction.
 */
#ifndef QUORUM_WORKER_STEP_H
#define QUORUM_WORKER_STEP_H

#include "postgres.h"

/* A transaction with an active snapshot, as a client's statement has. */
extern void worker_begin_transaction(void);
extern void worker_commit_transaction(void);

/* In PG_CATCH: runs worker_clean_up(), switches to the context, and returns a copy of the error there. */
extern ErrorData *worker_recover(MemoryContext context);

/* Return the step's error, or NULL.  It is cancelled after the timeout, unless that is 0. */
extern ErrorData *worker_try(void (*step) (void), int timeout_ms);
extern ErrorData *worker_try_in_transaction(void (*step) (void), int timeout_ms);

#endif							/* QUORUM_WORKER_STEP_H */
