/*
 * same_types.h
 *	  Are the types that replicated tables use the same on two nodes?  Process: client backends.
 */
#ifndef QUORUM_SAME_TYPES_H
#define QUORUM_SAME_TYPES_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

#define TYPES_HINT "Make the type the same on both nodes, with the same labels in the same order, using ALTER TYPE ... ADD VALUE or RENAME VALUE."

/*
 * The first type that differs between the two nodes, as a sentence for DETAIL; NULL if there is none.  One that a node does not have at all is left to whoever makes
 * the table there.  Of the tables that `peer` replicates, or of one here.
 */
extern char *different_type_there(PeerConnection *peer);
extern char *different_type_of(PeerConnection *peer, Oid relid);

#endif							/* QUORUM_SAME_TYPES_H */
