/*
 * catalog_difference.h
 *	  Compares two nodes' catalog entries for objects that replicated tables depend on.  Runs in
 *	  client backends.
 */
#ifndef QUORUM_CATALOG_DIFFERENCE_H
#define QUORUM_CATALOG_DIFFERENCE_H

#include "postgres.h"

#include "transaction/remote/held_peers.h"

/*
 * Returns the first difference as a sentence for DETAIL, or NULL.  `facts_query` describes all tables
 * that `peer` replicates.  `difference_query` receives that text in $1, and produces the sentence.
 */
extern char *catalog_difference_there(PeerConnection *peer, const char *facts_query, const char *difference_query);

/*
 * The reverse, for several members at once: `facts_query` describes the tables of this node in the array $1.
 * Returns the calls (PeerCall) of those that differ.  The sentence is the only value of their answer.
 */
extern List *catalog_differences_of(const List *calls, const char *facts_query, const List *relids,
									const char *difference_query);

/*
 * A subquery for `peer` that yields the OIDs of its replicated schemas.  A joining node receives
 * their objects from the log or the initial sync, so what it has of them now does not matter.
 */
extern const char replicated_schemas_subquery[];

/*
 * Lists, as text, the objects in schema $1 (any user schema if $1 is empty) that would conflict
 * with a replicated schema.  Yields NULL if there are none.
 */
extern const char schema_contents_query[];

/* Lists the extensions in $1 whose files are not installed here.  Yields NULL if all are. */
extern const char missing_packages_query[];

#endif							/* QUORUM_CATALOG_DIFFERENCE_H */
