/*
 * lock_checks.h
 *	  Calls the lock watcher when this process waits for a lock that an agreed entry needs.  Process: apply worker, and those that perform ahead of it.
 */
#ifndef QUORUM_LOCK_CHECKS_H
#define QUORUM_LOCK_CHECKS_H

extern void lock_checks_init(void); /* before the connection to the database */
extern void lock_checks_init_without_waits(void);	/* or this: such a wait is canceled instead */
extern void lock_checks_start(void);	/* from now on, while entries are performed */
extern void lock_checks_stop(void);

#endif							/* QUORUM_LOCK_CHECKS_H */
