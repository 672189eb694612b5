/*
 * held_peers.h
 *	  One connection to each member, tied to the local transaction.  Locks taken through it are held
 *	  until that member has applied the transaction.  Runs in client backends.
 */
#ifndef QUORUM_HELD_PEERS_H
#define QUORUM_HELD_PEERS_H

#include "base/node/shmem.h"

#include "access/xact.h"
#include "transaction/remote/peer_query.h"

/*
 * Returns a connection with an open transaction, which the caller must not close.  Returns NULL,
 * with the reason in *why_not, if the member cannot be reached.
 */
extern PeerConnection *held_peer(const MemberState *member, char **why_not);

/* Closes this transaction's connections, which releases the locks taken through them. */
extern void held_peers_release(void);

/* Called by hooks.c at the events of each transaction. */
extern void held_peers_xact(XactEvent event);

#endif							/* QUORUM_HELD_PEERS_H */
