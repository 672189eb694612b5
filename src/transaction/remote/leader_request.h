/*
 * leader_request.h
 *	  Requests that only the leader can carry out, from any node.
 */
#ifndef QUORUM_LEADER_REQUEST_H
#define QUORUM_LEADER_REQUEST_H

#include "postgres.h"

#include "base/node/shmem.h"

/* here(argument) runs if this node leads.  Otherwise the leader runs sql, as the peer role. */
typedef struct LeaderRequest
{
	void		(*here) (const void *argument);
	const void *argument;
	const char *sql;
	const char *parameter;		/* $1 */
} LeaderRequest;

/*
 * Returns false, with the error in *why_not, if a later attempt may succeed.  The outcome of this
 * attempt may then be unknown.  Other errors are raised.
 */
extern bool leader_try_request(const LeaderRequest *request, ErrorData **why_not);

/* Is this an error that a failover or a restart of the other node causes? */
extern bool is_passing_error(int sqlstate);

/* NULL: not a member, as far as this node knows. */
extern const MemberState *status_member(const NodeStatus *status, uint32 node_id);
extern const MemberState *status_member_by_name(const NodeStatus *status, const char *node_name);

#endif							/* QUORUM_LEADER_REQUEST_H */
