/*
 * doorbell.h
 *	  How a session that has queued a proposal wakes the consensus worker.
 *
 * SetLatch() sends a signal, and the worker must read that from a descriptor before it does anything else.  The doorbell is an eventfd: to ring it costs less, and the
 * worker empties it when the proposal has left.  Where there is no eventfd the doorbell sets the latch.
 *
 * It ends the wait in transport_wait() only.  So it is for what the worker looks at in its main loop, and nowhere else.
 */
#ifndef QUORUM_DOORBELL_H
#define QUORUM_DOORBELL_H

#include "postgres.h"

/* In the postmaster, whose children inherit the descriptor. */
extern void doorbell_init(void);
extern Size doorbell_shmem_size(void);
extern void doorbell_shmem_startup(void);

/* After the news is in shared memory. */
extern void doorbell_ring(void);

/* ---- consensus worker ---- */

/* What to wait for; PGINVALID_SOCKET: the latch does it all. */
extern pgsocket doorbell_descriptor(void);

/* Empties the descriptor, if it has ended the last wait. */
extern void doorbell_before_wait(void);

/* Since the last wait?  For a worker that polls, for whom nobody needs to write to the descriptor. */
extern bool doorbell_has_rung(void);

/* Before each sleep.  False: it has rung since the last wait, so the worker must not sleep. */
extern bool doorbell_may_sleep(void);

/* After each wait, before the worker looks for news. */
extern void doorbell_woke_up(bool is_readable);

#endif							/* QUORUM_DOORBELL_H */
