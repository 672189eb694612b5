/*
 * polling.h
 *	  A session waits for its commit, and the consensus worker for its next event, without going to sleep.
 *
 * A processor that has nothing to run halts.  To wake it up takes long beside a commit on fast disks, and longest in a virtual machine.  So for a moment these two keep
 * looking, and let anybody else run who wants to.  The worker says until when (consensus/poll_rule.h).  Each ends its wait in the ordinary way, so nothing but speed
 * depends on this.
 */
#ifndef QUORUM_POLLING_H
#define QUORUM_POLLING_H

#include "postgres.h"

/* A session, until its latch is set.  It returns at once if sessions are not to poll, else within milliseconds. */
extern void polling_wait_for_latch(uint32 wait_event);

/* ---- consensus worker ---- */

/* True: has_come() said so.  False: it is to sleep for what is left of its timeout (-1: none). */
extern bool polling_wait(bool (*has_come) (void *argument), void *argument, long timeout_ms);

/* In monotonic_us(); 0: not at all. */
extern void polling_go_on_until(int64 worker_us, int64 session_us);

/* For how long polling processes have been kept from running, in sum. */
extern uint64 polling_lost_us(void);

#endif							/* QUORUM_POLLING_H */
