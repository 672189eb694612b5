/*
 * worker_cleanup.h
 *	  One cleanup for all that a background worker holds, which runs after every error and at exit.
 *
 * An abort gives back only what belongs to the transaction.  Whatever else a module holds across a
 * step of the worker (a session lock, a flag in shared memory, a static variable that refers to
 * either) needs a release function here.
 *
 * Process: a background worker with a database connection.
 */
#ifndef QUORUM_WORKER_CLEANUP_H
#define QUORUM_WORKER_CLEANUP_H

#include "postgres.h"

/*
 * Registers a function once, however often this is called.  It runs outside a transaction, after
 * the locks have been released.  It must not fail, and must do no harm if nothing is held.
 */
extern void worker_on_cleanup(void (*release) (void));

/* Aborts the transaction, releases all locks and the replication slot, and runs those functions. */
extern void worker_clean_up(void);

/* Declares session locks on one relation, or none with InvalidOid, until the next cleanup. */
extern void worker_keeps_locks_on(Oid relid);

/* For the top of a worker's loop.  Asserts that it has no transaction, and no undeclared lock. */
#ifdef USE_ASSERT_CHECKING
extern void worker_assert_holds_nothing(void);
#else
#define worker_assert_holds_nothing() ((void) 0)
#endif

#endif							/* QUORUM_WORKER_CLEANUP_H */
