/*
 * same_values.h
 *	  Do the databases of two nodes take the same values for equal, and have them in one order?  Process: client backends.
 */
#ifndef QUORUM_SAME_VALUES_H
#define QUORUM_SAME_VALUES_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

/*
 * Compares this database with the one that `peer` leads to; `joiner` names the one of the two that is about to join ("this node", "the joining node \"n4\""),
 * which is the other one if `peer_joins`.  ERROR 55000 if a value that both have could be two, or in another place among others, on one of them.  WARNING
 * where only another version of the same collation may order some texts otherwise: so it is while operating systems are upgraded one after the other.
 */
extern void check_same_values(PeerConnection *peer, const char *joiner, bool peer_joins);

/*
 * Keys whose collation takes different texts for equal.  What is equal, and how it is hashed, depends on the version of the collation there.  The first one that has
 * another version on the two nodes, or is missing on one, as a sentence for DETAIL; NULL if there is none.  Of the tables that `peer` replicates, or of one here.
 */
extern char *different_key_collation_there(PeerConnection *peer);
extern char *different_key_collation_of(PeerConnection *peer, Oid relid);

#endif							/* QUORUM_SAME_VALUES_H */
