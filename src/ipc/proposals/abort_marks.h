/*
 * abort_marks.h
 *	  Local transactions that are marked for abort because they block the apply of a
 *	  chosen entry, and the reason for each.
 *
 * A transaction is marked under the proposal queue's mutex.  So either it has already proposed its
 * entry, and only the log decides its outcome, or it can no longer propose and is aborted
 * (transaction/sessions/).
 *
 * Process: lock watcher, client backends.
 */
#ifndef QUORUM_ABORT_MARKS_H
#define QUORUM_ABORT_MARKS_H

#include "postgres.h"

#include "datatype/timestamp.h"

#include "base/util/compat.h"

#define ABORT_MARK_KEY_LENGTH 256

typedef struct AbortMark
{
	LocalTransactionId transaction;
	uint64		log_index;		/* of the entry being applied; 0 if unknown */
	char		node_name[NAMEDATALEN]; /* origin of that entry */
	Oid			relid;			/* the table whose lock is needed; invalid if unknown */
	char		schema_name[NAMEDATALEN];
	char		table_name[NAMEDATALEN];

	/* "(id)=(7)" of the row whose lock is needed; empty if none or unknown. */
	char		key[ABORT_MARK_KEY_LENGTH];

	int64		marked_at;		/* monotonic_us() */
	int64		signal_at;		/* earliest time for the next signal */
} AbortMark;

/* ---- lock watcher ---- */

/*
 * Marks a backend's current transaction for abort.  Call it repeatedly while the transaction blocks
 * apply, since a backend may miss a signal or catch the error.
 *
 * Returns true if the caller should signal the backend.  *mark is then set to the stored record,
 * whose marked_at is from the first call.
 *
 * A transaction that has submitted its entry is not signaled.  If the entry is still QUEUED, it is
 * rejected at once and the backend's latch is set.  If it is CHOSEN, the transaction holds a lock
 * that is not among its certified keys, and must yield (must_yield).
 */
extern bool abort_mark_set(int pid, BackendId backend_id, AbortMark *mark);

/* Is the backend waiting for an entry that may have left this node? */
extern bool proposal_has_left(int pid);

/* Has it been allowed to commit? */
extern bool proposal_is_granted(int pid);

/* ---- client backends ---- */

/* Is the current transaction marked for abort?  If so, fills *mark, unless that is NULL. */
extern bool abort_mark_get_own(AbortMark *mark);

/* The same for a transaction that is ending and has left the proc array.  Clears the mark. */
extern bool abort_mark_take_at_end(AbortMark *mark);

#endif							/* QUORUM_ABORT_MARKS_H */
