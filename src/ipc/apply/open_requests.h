/*
 * open_requests.h
 *	  Which requests for confirmation (log/entries/confirmation.h) are still waiting for a decision.
 *
 * The consensus worker sees an entry before the apply worker reaches it.  So it can tell the apply
 * worker that a request is stale, which spares a replica that catches up from running DDL twice,
 * and ends a dry run whose transaction was canceled.  It also wakes the backends that wait for
 * answers.
 *
 * All of this is a hint: a writer repeats its request until it has its answers.  So if too many are
 * open, the one that was repeated least recently is forgotten.
 *
 * Locks: none of its own.
 */
#ifndef QUORUM_OPEN_REQUESTS_H
#define QUORUM_OPEN_REQUESTS_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "log/entries/chosen_log.h"

extern const SharedArea open_requests_area;

/*
 * The consensus worker calls this for each entry, before it publishes the entry's index.  Returns
 * true if the entry opens or closes a request, so that the apply worker should be woken at once.
 */
extern bool open_requests_note_entry(uint64 index, const LogItem *item, const char *payload);

/* The consensus worker calls this after it has published the entries that it has noted. */
extern void open_requests_wake_writer(void);

/*
 * A confirmation is true whether or not its entry gets chosen, which takes another round trip.  So
 * the consensus worker passes each data entry here when it accepts it, and the writer may look.
 */
extern void open_requests_note_accepted(uint32 origin, const char *payload, Size length);
extern bool open_requests_has_confirmed(uint32 node_id, uint64 group);

/* Safe in a signal handler. */
extern bool open_requests_contain(uint64 group);

/* The final entry of the last transaction that had DDL confirmed and committed; 0: none. */
extern uint64 open_requests_last_commit_index(void);

/* Between these calls, answers set the latch of this backend.  It should poll too. */
extern void open_requests_await_answers(void);
extern void open_requests_stop_waiting(void);

/* A streaming worker calls these around its work on a request.  The second is always safe. */
extern void open_requests_begin_confirming(uint64 group);
extern void open_requests_end_confirming(void);

/*
 * Publishes the processes whose locks those workers are waiting for, and returns whether there is one.
 * For the lock watcher: this locks the whole lock manager, which the consensus worker must not do.
 */
extern bool open_requests_look_for_blocker(void);

/* One of those processes, chosen at random, and the group that it blocks; or 0.  Takes no lock. */
extern int	open_requests_blocker(uint64 *group);

#endif							/* QUORUM_OPEN_REQUESTS_H */
