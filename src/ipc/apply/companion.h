/*
 * companion.h
 *	  The streaming worker that confirms long DDL in multi-primary mode, while the log goes on (P29).
 *
 * The origin has locked the tables here in the apply worker's lock group (schema/locks/held_tables.c), so
 * this worker, the companion, joins that group.  The two then ignore each other's locks, and one that waits
 * for the other's row does so in a loop that the lock watcher cannot see.  These rules replace the locks.
 * Each ends the companion, and a dry run takes over.
 *
 *	1. The two never write the same table, since GIN and HNSW rely on page locks.  Each locks the table
 *	   first and then looks at the other's locks, so at least one of them notices.
 *	2. The apply worker runs neither DDL nor the actions of local foreign keys, which may use anything,
 *	   and removes no files.
 *	3. The apply worker commits nothing while their locks collide.  The lock watcher checks that too, which
 *	   ends any wait for a row.
 *
 * The companion can still lock a marked table that the apply worker has just written.  But the origin
 * holds that lock too, so the entry aborts the transaction there, or has it rejected (invariant 7 of
 * src/README).
 */
#ifndef QUORUM_COMPANION_H
#define QUORUM_COMPANION_H

#include "postgres.h"

/* The apply worker calls this outside of a transaction, so none of its transactions misses the companion. */
extern void companion_expect(void);

/*
 * Makes this process, which must hold no lock, the companion until it exits.  Returns false if there is one
 * already, or if rule 2 has applied since companion_expect().
 */
extern bool companion_begin(void);
extern bool is_companion(int pid);

/*
 * Rules 1, 2 and 3.  They return when the companion has rolled back, and do nothing in other processes than
 * the apply worker, except that the first raises an error in the companion.
 */
extern void companion_check_locks(void);
extern void companion_end(void);
extern void companion_before_commit(void);

/* For the lock watcher. */
extern void companion_cancel_if_colliding(void);

#endif							/* QUORUM_COMPANION_H */
