/*
 * apply_process.h
 *	  Start and error cleanup of the processes that store other nodes' rows: the apply worker, the
 *	  streaming apply worker, parallel workers and copy workers.
 */
#ifndef QUORUM_APPLY_PROCESS_H
#define QUORUM_APPLY_PROCESS_H

#include "postgres.h"

/*
 * Connects to the database, and sets up the settings and guards under which changes are applied.
 * A parallel worker has its connection and settings from the apply worker.
 */
extern void apply_process_start(void);

/*
 * Rolls back, forgets what the transaction and its error (if any) have left in this process, and
 * switches to the context.  Call it with interrupts held.  Only the apply worker needs it, also
 * after a dry run: the other processes exit after an error.
 */
extern void apply_process_clean_up(MemoryContext context);

/* These two are for the processes that apply the log in order: the apply worker and the database workers. */

/* Sets deadlock_timeout.  Call again when the configuration has been reloaded. */
extern void apply_let_lock_watcher_come_first(void);

/* Clears what other processes know of the transaction that has ended. */
extern void apply_withdraw_transaction(void);

#endif							/* QUORUM_APPLY_PROCESS_H */
