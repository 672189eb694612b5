/*
 * expiry.h
 *	  Notifies the sessions that LISTEN on "quorum.locks" when a lock expires.
 */
#ifndef QUORUM_EXPIRY_H
#define QUORUM_EXPIRY_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea expiry_area;

extern bool expiry_has_listeners(void);

/* After a commit that took, renewed or released a lock.  Cannot fail. */
extern void expiry_note_change(void);

/* ---- the services worker ---- */

/* Milliseconds until expiry_notify() is due; 0 if it is due now, LONG_MAX without listeners. */
extern long expiry_due_in_ms(void);

/* Runs its own transaction.  After an error it is due again soon, and loses nothing. */
extern void expiry_notify(void);

#endif							/* QUORUM_EXPIRY_H */
