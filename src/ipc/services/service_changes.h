/*
 * service_changes.h
 *	  Notifies sessions that LISTEN, and sessions that wait for a lock, when rows of the
 *	  coordination services change.
 *
 * Process: client backends and the apply worker, each for its own commits.  So on every node, the
 * notification is sent by the transaction that makes the change visible there.
 *
 * Channels and payloads:
 *	 - quorum.locks: the name of a lock that was taken or released;
 *	 - quorum.messages: the queue in which a message became ready;
 *	 - quorum.settings: the key.
 *
 * Every listener receives every payload, so a name that is reserved for some roles is sent as an
 * empty string.
 */
#ifndef QUORUM_SERVICE_CHANGES_H
#define QUORUM_SERVICE_CHANGES_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "base/util/shared_area.h"

#define LOCKS_CHANNEL "quorum.locks"

extern const SharedArea service_changes_area;

/*
 * Call in the transaction that changes a row; old_row or new_row is NULL if there is none.  by_log
 * means that the caller is applying a log entry, and will call service_changes_notify() before it
 * commits.  For other tables this costs only a comparison of names.
 */
extern void service_changes_note(Relation relation, TupleTableSlot *old_row, TupleTableSlot *new_row, bool by_log);

/* Notifies about a lock whose row has not changed.  The caller continues as with by_log. */
extern void service_changes_note_lock(const char *name);

/*
 * Sends the notifications before an applied entry commits.  Drops them rather than wait long or
 * fail on a full queue.
 */
extern void service_changes_notify(void);

/* Call the first after a commit, with its log index, and the second after an abort. */
extern void service_changes_committed(uint64 index);
extern void service_changes_forget(void);

/* In place of the first, after a commit whose changes are not known to this process. */
extern void service_changes_committed_any(uint64 index);

/* Counts the commits that have changed quorum.config_item on this node. */
extern uint32 service_changes_of_config(void);

/* Called after a commit that took, renewed or released a lock.  _PG_init sets it. */
extern void (*service_changes_on_locks) (void);

/* ---- waiting for a lock ---- */

/*
 * Prepare before checking the lock, so that no later change is missed.  The wait returns after a
 * change or the timeout.
 */
extern void service_changes_prepare_to_wait(void);
extern void service_changes_wait(long timeout_ms);
extern void service_changes_end_wait(void);

#endif							/* QUORUM_SERVICE_CHANGES_H */
