/*
 * service_changes.h
 *	  Tells who waits that rows of the coordination services have changed: sessions that LISTEN, and sessions that wait for a lock.
 *
 * Processes: client backends and the apply worker, each for what it commits itself.  So a notification is sent on each node, by the transaction that makes the change visible there.
 *
 * Channels, and what is sent: quorum.locks, the name of a lock that was taken or became free; quorum.messages, the queue in which a message became ready;
 * quorum.settings, the key.  Of a name that is reserved for some roles nothing but an empty text is sent, since whoever listens hears all.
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
 * In the transaction that changes the row; NULL: there is none.  by_log: who performs what the log says, and calls service_changes_notify() before its commit.  Costs a
 * comparison of names for other tables.
 */
extern void service_changes_note(Relation relation, TupleTableSlot *old_row, TupleTableSlot *new_row, bool by_log);

/* For a lock whose row has not changed.  The caller goes on as with by_log. */
extern void service_changes_note_lock(const char *name);

/* Before the commit of what the log says.  Never waits for long, nor fails for want of room: then it is not sent. */
extern void service_changes_notify(void);

/* After the commit of what was noted, at that index of the log; and after an abort. */
extern void service_changes_committed(uint64 index);
extern void service_changes_forget(void);

/* Called after a commit that took, renewed or released a lock.  _PG_init sets it. */
extern void (*service_changes_on_locks) (void);

/* ---- who waits for a lock ---- */

/* Before the look that is to miss no change from then on; returns after a change, or when the time is over. */
extern void service_changes_prepare_to_wait(void);
extern void service_changes_wait(long timeout_ms);
extern void service_changes_end_wait(void);

#endif							/* QUORUM_SERVICE_CHANGES_H */
