/*
 * held_peers.h
 *	  Connections to members that belong to the caller's transaction, one for each: what they lock there stays locked until that member has applied the transaction.
 *	  Process: client backend.
 */
#ifndef QUORUM_HELD_PEERS_H
#define QUORUM_HELD_PEERS_H

#include "base/node/shmem.h"

#include "access/xact.h"
#include "transaction/remote/peer_query.h"

/* Within a transaction there.  Not to be closed.  NULL, with the reason in *why_not: it cannot be reached. */
extern PeerConnection *held_peer(const MemberState *member, char **why_not);

/* Called by hooks.c at the events of each transaction. */
extern void held_peers_xact(XactEvent event);

#endif							/* QUORUM_HELD_PEERS_H */
