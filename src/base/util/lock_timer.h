/*
 * lock_timer.h
 *	  Lets a session act while it sleeps in the lock manager.
 *
 * The server has only ten timeouts for all extensions, so these users share one.
 */
#ifndef QUORUM_LOCK_TIMER_H
#define QUORUM_LOCK_TIMER_H

#include "postgres.h"

#include "utils/timeout.h"

/* Calls the handler in signal context, until the timer is stopped or an error ends the statement. */
extern void lock_timer_start(timeout_handler_proc handler, int interval_ms);
extern void lock_timer_stop(void);

#endif							/* QUORUM_LOCK_TIMER_H */
