/*
 * lock_checks.h
 *	  Wakes the lock watcher when this process waits for a lock that a chosen entry needs.  Runs in
 *	  the apply worker and in streaming apply workers.
 */
#ifndef QUORUM_LOCK_CHECKS_H
#define QUORUM_LOCK_CHECKS_H

#include "postgres.h"

extern void lock_checks_init(void); /* call before connecting to the database */
extern void lock_checks_init_without_waits(void);	/* alternative: cancels such a wait instead */
extern void lock_checks_start(void);	/* runs the timer while entries are applied */
extern void lock_checks_stop(void);
extern bool lock_checks_are_running(void);

/* While the timer is stopped: holds back its last signal, which would end a sleep for nothing. */
extern void lock_checks_mute(bool is_muted);

#endif							/* QUORUM_LOCK_CHECKS_H */
