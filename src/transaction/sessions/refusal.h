/*
 * refusal.h
 *	  Why this node cannot serve a request now.  The callers word the error for a write
 *	  (may_write.c) or for a linearizable read (reads/read_wait.c).
 */
#ifndef QUORUM_REFUSAL_H
#define QUORUM_REFUSAL_H

#include "postgres.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"

/* If several reasons hold, the first one counts. */
typedef enum Refusal
{
	REFUSAL_NO_CLUSTER,
	REFUSAL_STARTING,			/* the consensus worker has not published the identity yet */
	REFUSAL_LEFT_BEHIND,		/* by force_new_cluster() on another node */
	REFUSAL_REMOVED,
	REFUSAL_APPLY_STOPPED,
	REFUSAL_MINORITY,			/* too few voters can be reached */
	REFUSAL_NO_LEADER,			/* enough can, but no leader with a majority responds */
	REFUSAL_NOT_READY			/* none of the above: an election, or apply has to catch up */
} Refusal;

/* For a request that was refused already.  Also returns the state that it judged by. */
extern Refusal node_refusal(NodeStatus *status, NodeIdentity *identity);

/* The DETAIL for REFUSAL_MINORITY, within an ereport(). */
extern int	errdetail_minority(const NodeStatus *status, const NodeIdentity *identity);

/* For a wait for a log index: raises 55000 if apply has stopped. */
extern void require_apply_running(void);

/* Ends such a wait with 55000, after the node has left or was removed. */
pg_noreturn extern void report_node_is_out(void);

#endif							/* QUORUM_REFUSAL_H */
