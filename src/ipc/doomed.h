/*
 * doomed.h
 *	  Local transactions that stand in the way of an agreed entry: which they are, and why.  Processes: lock watcher, client backends.
 *
 * A transaction is doomed under the mutex of the proposal queue.  So it has either proposed, and then only the log decides about it; or it cannot propose any
 * more, and is aborted (sessions/).
 */
#ifndef QUORUM_DOOMED_H
#define QUORUM_DOOMED_H

#include "postgres.h"

#include "datatype/timestamp.h"

#include "base/util/compat.h"

#define DOOMED_KEY_LENGTH 256

typedef struct DoomedTransaction
{
	LocalTransactionId transaction;
	uint64		log_index;		/* of the entry that is being applied; 0: not known */
	char		node_name[NAMEDATALEN]; /* of its node */
	Oid			relid;			/* of the table whose lock is needed; invalid: not known */
	char		schema_name[NAMEDATALEN];
	char		table_name[NAMEDATALEN];
	char		key[DOOMED_KEY_LENGTH]; /* "(id)=(7)", of the row whose lock is needed; empty: none, or not known */
	int64		doomed_at;		/* monotonic_us() */
	int64		signal_at;		/* not before */
} DoomedTransaction;

/* ---- lock watcher ---- */

/*
 * A backend's current local transaction stands in the way of an agreed entry.  True: the caller is to signal it, and `doomed` now says what is kept of it, so
 * doomed_at is that of the first time.  Call it again as long as it is in the way: a backend may swallow a signal, or its code catch the error.
 *
 * False: nothing is to be done just now.  One that has proposed is never signalled.  If it is QUEUED it is rejected at once, and told by its latch.  If the log
 * says "apply" all the same, it holds a lock that is not among its keys, and has to give way (must_yield).
 */
extern bool proposal_doom(int pid, BackendId backend_id, DoomedTransaction *doomed);

/* Is the backend waiting for an entry that may have left this node? */
extern bool proposal_has_left(int pid);

/* ---- client backends ---- */

/* Is this backend's current transaction doomed?  Then why, unless `doomed` is NULL. */
extern bool proposal_own_doom(DoomedTransaction *doomed);

/* The same for the transaction that is just ending, once it has left the array of processes; it is forgotten by that. */
extern bool proposal_take_doom_of_ended(DoomedTransaction *doomed);

#endif							/* QUORUM_DOOMED_H */
