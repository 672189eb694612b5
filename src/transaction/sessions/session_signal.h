/*
 * session_signal.h
 *	  Tells a backend that its transaction must end.  Processes: lock watcher, client backends.
 */
#ifndef QUORUM_SESSION_SIGNAL_H
#define QUORUM_SESSION_SIGNAL_H

#include "postgres.h"

#include "storage/lock.h"

#include "base/util/shared_area.h"

extern const SharedArea session_signal_area;

/* ---- lock watcher ---- */

/*
 * Aborts a doomed transaction (ipc/doomed.h), whether its session waits for its client or is at a statement; if it is over, nothing happens.  May have to
 * be said again: see proposal_doom().
 */
extern void session_signal_abort(int pid, VirtualTransactionId transaction);

/* Ends the session if it waits for its client in the middle of a statement, where it hears of nothing else. */
extern void session_signal_end_if_silent(int pid, VirtualTransactionId transaction);

/* ---- client backends ---- */

/* To itself: what is left of a doomed transaction goes as soon as the session waits for its client's next command. */
extern void session_signal_self(void);

/* A doomed transaction has just left the array of processes: no signal for it hits the next one. */
extern void session_signal_settle(void);

/* The system cache whose invalidation messages wake a session for this.  Nobody else has a callback for it. */
#define SESSION_SIGNAL_CACHE AMNAME

#endif							/* QUORUM_SESSION_SIGNAL_H */
