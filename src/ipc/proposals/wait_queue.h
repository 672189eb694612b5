/*
 * waiting_line.h
 *	  A FIFO queue of backends that wait for a slot of the proposal queue, or for payload memory.
 */
#ifndef QUORUM_WAITING_LINE_H
#define QUORUM_WAITING_LINE_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea waiting_line_area;

/* ---- client backends ---- */

/*
 * Reserves a slot with room for a payload of that length.  Waits interruptibly, and raises 53400
 * after quorum.commit_timeout.  Returns -1 if this node loses its quorum meanwhile.
 */
extern int	waiting_line_take_slot(Size length);

/* Leaves the queue and frees an unused slot.  Call after any error, even one that is caught. */
extern void waiting_line_leave(void);

/* Records that the reserved slot is now in use.  The caller holds the proposal queue's mutex. */
extern void waiting_line_slot_is_used(void);

/* ---- after freeing a slot or payload memory, and releasing the mutex ---- */

extern void waiting_line_admit(void);

#endif							/* QUORUM_WAITING_LINE_H */
