/*
 * session_signal.h
 *	  Signals a backend to abort its transaction.  Runs in the lock watcher and in client backends.
 */
#ifndef QUORUM_SESSION_SIGNAL_H
#define QUORUM_SESSION_SIGNAL_H

#include "postgres.h"

#include "storage/lock.h"

#include "base/util/shared_area.h"

extern const SharedArea session_signal_area;

/* ---- lock watcher ---- */

/*
 * Aborts a transaction that is marked for abort (ipc/proposals/abort_marks.h), whether its session
 * is idle or running a statement.  Does nothing if it has ended.  May have to be repeated: see
 * abort_mark_set().
 */
extern void session_signal_abort(int pid, VirtualTransactionId transaction);

/*
 * Terminates the session if it is waiting for its client within a statement, where nothing else can
 * interrupt it.
 */
extern void session_signal_end_if_silent(int pid, VirtualTransactionId transaction);

/* ---- client backends ---- */

/* Makes this session abort the rest of its transaction when it next waits for a command. */
extern void session_signal_self(void);

/*
 * Call after a marked transaction has left the ProcArray, so that no signal for it hits the next
 * one.
 */
extern void session_signal_settle(void);

/* The system cache whose invalidation messages wake the session.  It has no other callback. */
#define SESSION_SIGNAL_CACHE AMNAME

#endif							/* QUORUM_SESSION_SIGNAL_H */
