/*
 * short_locks.h
 *	  Takes locks that block writers without making them wait for long.
 *
 * A waiting lock request blocks everybody who comes after it.  So an attempt waits only briefly.  If
 * it fails it releases its locks, and waits for the holders outside the lock queue:
 *
 *		Backoff		backoff = {0};
 *
 *		while (!short_locks_try(&backoff, action, argument))
 *			short_locks_back_off(&backoff);
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_SHORT_LOCKS_H
#define QUORUM_SHORT_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lock.h"

#include "base/util/wait.h"

typedef struct Backoff
{
	LOCKTAG		tag;			/* the lock that the last attempt did not get */
	LOCKMODE	mode;			/* NoLock: it is not known */
	List	   *busy_relations; /* Oid, the latest first */
	int64		began_us;
	int			failures;
	int			deadlocks;
	bool		is_quiet;		/* the client gets no notice of the wait */
} Backoff;

/*
 * Runs the action in a subtransaction.  False: it was rolled back for want of a lock.  That is an
 * error instead once lock_timeout has passed since the first attempt, or after many deadlocks.
 */
extern bool short_locks_try(Backoff *backoff, void (*action) (void *argument), void *argument);

/*
 * Runs the action in a subtransaction, and rolls it back.  False: a lock was not granted within wait_ms.
 * At the deadline that is an error.
 */
extern bool short_locks_probe(void (*action) (void *argument), void *argument, long wait_ms, Deadline deadline);

/* Takes no snapshot.  Interruptible, and bounded by lock_timeout. */
extern void short_locks_back_off(Backoff *backoff);

/* For the action.  Outside an attempt they wait as any lock request does. */
extern void short_lock_relations(List *relids, LOCKMODE mode);
extern void short_lock_object(Oid class_id, Oid object_id, uint16 sub_id, LOCKMODE mode);
extern void short_lock_shared_object(Oid class_id, Oid object_id, uint16 sub_id, LOCKMODE mode);

#endif							/* QUORUM_SHORT_LOCKS_H */
