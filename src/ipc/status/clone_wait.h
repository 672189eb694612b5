/*
 * clone_wait.h
 *	  A node that needs new data waits for "quorumctl heal", if quorum.resync_by_clone is on.
 *
 * The server never replaces itself.  It keeps its data, and shows "waiting for a clone" in quorum.status.
 * If quorumctl refuses, or does not come within quorum.clone_timeout, it shows "no clone: " and the reason,
 * and the logical copy begins where one is possible.  quorumctl/commands/heal.py learns of both states
 * from quorum.clone_request().  Up to 1.4 it looked for these texts, so they must stay.
 *
 * Process: the apply worker; for a node that has lost durable state, the check worker.
 */
#ifndef QUORUM_CLONE_WAIT_H
#define QUORUM_CLONE_WAIT_H

#include "postgres.h"

typedef enum CloneCause
{
	CLONE_FOR_COMPACTED_LOG,
	CLONE_FOR_FAILING_ENTRY,
	CLONE_FOR_LOST_STATE
} CloneCause;

/*
 * Call it before each attempt at a logical copy.  Returns true if the node is to wait instead, and
 * publishes its state either way.
 */
extern bool clone_is_awaited(CloneCause cause);

/* The node needs no new data any more, or gets it in another way.  Cheap. */
extern void clone_wait_end(void);

/* For the check worker's loop. */
extern void clone_wait_look(void);

#endif							/* QUORUM_CLONE_WAIT_H */
