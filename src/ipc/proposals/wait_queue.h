/*
 * wait_queue.h
 *	  A FIFO queue of backends that wait for a slot of the proposal queue, or for payload memory.
 */
#ifndef QUORUM_WAIT_QUEUE_H
#define QUORUM_WAIT_QUEUE_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea wait_queue_area;

/* ---- client backends ---- */

/*
 * Reserves a slot with room for a payload of that length.  Waits interruptibly, and raises 53400
 * after quorum.commit_timeout.  Returns -1 if this node loses its quorum meanwhile.
 */
extern int	wait_queue_take_slot(Size length);

/* Leaves the queue and frees an unused slot.  Call after any error, even one that is caught. */
extern void wait_queue_leave(void);

/* Records that the reserved slot is now in use.  The caller holds the proposal queue's mutex. */
extern void wait_queue_slot_is_used(void);

/* ---- after freeing a slot or payload memory, and releasing the mutex ---- */

extern void wait_queue_admit(void);

#endif							/* QUORUM_WAIT_QUEUE_H */
