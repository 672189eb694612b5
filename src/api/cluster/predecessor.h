/*
 * predecessor.h
 *	  The member whose place this server takes, after its own region's failover or in a rejoin.
 *
 * Process: the client backend that joins.
 */
#ifndef QUORUM_PREDECESSOR_H
#define QUORUM_PREDECESSOR_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

/* 55000 if the member of that name and conninfo runs on another server. */
extern void refuse_running_original(PeerConnection *leader, const char *name, const char *conninfo);

/* The steps of quorum.replace_node(), in order.  This one raises 55000 unless the data is a member's. */
extern void predecessor_require_copy(void);

/* Is this server that member already, as after an earlier call? */
extern bool predecessor_is_replaced(PeerConnection *leader, const char *name, const char *conninfo);

/* 55000 if this server must not replace that member.  Otherwise it gives up any identity that it has. */
extern void predecessor_prepare(PeerConnection *leader, const char *name);

/* After all checks of the join.  Does nothing if the cluster has no such member. */
extern void predecessor_remove(PeerConnection *leader, const char *name);

#endif							/* QUORUM_PREDECESSOR_H */
