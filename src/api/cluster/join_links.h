/*
 * join_links.h
 *	  Tries the links that a joining node will need.  Process: client backend of that node.
 */
#ifndef QUORUM_JOIN_LINKS_H
#define QUORUM_JOIN_LINKS_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

typedef enum JoinLinks
{
	LINKS_TO_LEADER,			/* enough for a learner */
	LINKS_TO_VOTERS,
	LINKS_WITH_PASSWORDS		/* to all members, after both sides have stored the password */
} JoinLinks;

/*
 * Tries all at once, and raises an error that names the first missing link.  Skips the members that `member` cannot
 * reach, and those in `checked`, the result of an earlier call.  LINKS_WITH_PASSWORDS keeps its connections.
 */
extern List *join_check_links(PeerConnection *member, const char *node_name, const char *conninfo, JoinLinks wanted,
							  const List *checked);

/* Sends its question for the members; see peer_send_ahead(). */
extern void join_check_links_ahead(PeerConnection *member, const char *node_name, const char *conninfo);

#endif							/* QUORUM_JOIN_LINKS_H */
