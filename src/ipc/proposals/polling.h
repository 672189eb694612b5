/*
 * polling.h
 *	  Lets a session wait for its commit, and the consensus worker for its next event, without
 *	  sleeping.
 *
 * An idle CPU halts.  Waking it takes long compared with a commit on fast disks, especially in a
 * virtual machine.  So these two processes poll briefly, yielding the CPU to any other runnable
 * process.  The worker decides for how long (consensus/poll_rule.h).  Each then finishes its wait
 * in the ordinary way, so only speed depends on polling.
 */
#ifndef QUORUM_POLLING_H
#define QUORUM_POLLING_H

#include "postgres.h"

/*
 * Session: polls until its latch is set, for a few milliseconds at most.  Returns at once if
 * sessions should not poll now.
 */
extern void polling_wait_for_latch(uint32 wait_event);

/* ---- consensus worker ---- */

/*
 * Polls until has_come() returns true.  If the result is false, the caller should sleep for the
 * rest of its timeout (-1 for none).
 */
extern bool polling_wait(bool (*has_come) (void *argument), void *argument, long timeout_ms);

/* Sets the ends of the polling periods, in monotonic_us(); 0 for no polling. */
extern void polling_go_on_until(int64 worker_us, int64 session_us);

/* Returns the total time that polling processes have spent without a CPU. */
extern uint64 polling_lost_us(void);

#endif							/* QUORUM_POLLING_H */
