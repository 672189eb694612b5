/*
 * instance_limit.h
 *	  A logical copy covers only the home database.  In a replicated instance it would move a node
 *	  past the entries of the other databases, so it is refused.  A witness has no databases to miss.
 */
#ifndef QUORUM_INSTANCE_LIMIT_H
#define QUORUM_INSTANCE_LIMIT_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

/* These raise 0A000 if this node, or that peer, knows that the instance is replicated. */
extern void refuse_copy_of_instance(void);
extern void refuse_copy_of_peer_instance(PeerConnection *peer);

#endif							/* QUORUM_INSTANCE_LIMIT_H */
