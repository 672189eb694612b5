/*
 * same_values.h
 *	  Checks that the databases of two nodes agree on equality and sort order.  Runs in client
 *	  backends.
 */
#ifndef QUORUM_SAME_VALUES_H
#define QUORUM_SAME_VALUES_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

/*
 * Compares this database with that of `peer`. `joiner` names the joining node in messages ("this
 * node", "the joining node \"n4\""); it is the peer if `peer_joins`.  Raises SQLSTATE 55000 if
 * values could compare or sort differently.  Only warns if just the version of the collation
 * differs, which is normal during a rolling upgrade of the operating system.
 */
extern void check_same_values(PeerConnection *peer, const char *joiner, bool peer_joins);
extern void check_same_values_ahead(PeerConnection *peer);	/* see peer_send_ahead() */

/*
 * For keys with a nondeterministic collation, equality and hashing depend on the collation's
 * version.  These functions return the first collation that differs between the two nodes or is
 * missing on one, as a sentence for DETAIL, or NULL.  The first checks all tables that `peer`
 * replicates, and the second some local ones.  The first is for a joining node, which will receive
 * the collations in replicated schemas: for those it compares only the version of ICU.
 */
extern char *different_key_collation_there(PeerConnection *peer);
extern void different_key_collation_ahead(PeerConnection *peer);
extern List *different_key_collations_of(const List *calls, const List *relids);	/* see catalog_differences_of() */

/* The two halves of the last function, for a description that is sent through the log. */
extern char *key_collations_of(Oid relid);
extern char *different_key_collation_here(const char *collations);

#endif							/* QUORUM_SAME_VALUES_H */
