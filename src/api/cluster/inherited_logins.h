/*
 * inherited_logins.h
 *	  Takes LOGIN from the local roles that a physical copy has inherited from another node, and marks
 *	  its local databases as frozen copies.
 *
 * Process: the client backend that joins or rejoins.
 */
#ifndef QUORUM_INHERITED_LOGINS_H
#define QUORUM_INHERITED_LOGINS_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

/*
 * The arguments are those of the join.  Does nothing on a server that is no such copy.  The change is
 * committed on return, whatever becomes of the caller's transaction.
 */
extern void inherited_logins_disable(PeerConnection *leader, const char *node_name, const char *conninfo);

#endif							/* QUORUM_INHERITED_LOGINS_H */
