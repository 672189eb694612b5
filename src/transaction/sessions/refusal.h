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

/* Is this node a running member that applies the log, and has a quorum as far as it knows? */
extern bool node_has_quorum(void);

/*
 * Is this an independent server with marked tables, but in no cluster?  A promoted standby or a
 * restored backup is such a server.  It cannot know what the cluster has committed since.
 */
extern bool server_is_detached(void);

#define DETACHED_REMEDY \
	"If this server replaces a member, remove that one with quorum.remove_node() on another server, " \
	"and call quorum.join() here with overwrite => true. To keep the tables as local ones, call " \
	"quorum.leave_cluster(). After pg_upgrade, stop the server and move the directory pg_quorum " \
	"from the old data directory to the new one."

/* The DETAIL for REFUSAL_MINORITY, within an ereport(). */
extern int	errdetail_minority(const NodeStatus *status, const NodeIdentity *identity);

/* For a wait for a log index: raises 55000 if apply has stopped. */
extern void require_apply_running(void);

/* Ends such a wait with 55000, after the node has left or was removed. */
pg_noreturn extern void report_node_is_out(void);

#endif							/* QUORUM_REFUSAL_H */
