/*
 * waiting_line.h
 *	  Backends that wait for a free slot of the proposal queue, or for memory for their payload, in the order in which they came.
 */
#ifndef QUORUM_WAITING_LINE_H
#define QUORUM_WAITING_LINE_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea waiting_line_area;

/* ---- client backends ---- */

/*
 * Returns a slot that nobody else uses, and into which a payload of that length may go.  Waits for its turn, interruptibly, no longer than
 * quorum.commit_timeout: then 53400.  -1: meanwhile this node has lost its quorum.
 */
extern int	waiting_line_take_slot(Size length);

/* After an error, whoever caught it: gives back what has not been used of that. */
extern void waiting_line_leave(void);

/* The slot that was taken is in use from now on; under the queue's mutex. */
extern void waiting_line_slot_is_used(void);

/* ---- whoever has given back a slot, or the memory of a payload, after the mutex is released ---- */

extern void waiting_line_admit(void);

#endif							/* QUORUM_WAITING_LINE_H */
