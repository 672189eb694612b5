/*
 * catalog_difference.h
 *	  Do the catalogs of two nodes say the same of something that replicated tables rest on?  Process: client backends.
 */
#ifndef QUORUM_CATALOG_DIFFERENCE_H
#define QUORUM_CATALOG_DIFFERENCE_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

/*
 * Both return the first difference as a sentence for DETAIL, or NULL.  `difference_query` has what the other node says, a text, as $1, and finds the sentence.
 *
 * catalog_difference_there: `facts_query` tells it of all tables that `peer` replicates.  catalog_difference_of: of one table of this node, $1.
 */
extern char *catalog_difference_there(PeerConnection *peer, const char *facts_query, const char *difference_query);
extern char *catalog_difference_of(PeerConnection *peer, const char *facts_query, Oid relid, const char *difference_query);

/* What is in the schema $1, or if that is empty in any schema of users, and would be in the way of a replicated one, as a text; NULL: nothing. */
extern const char schema_contents_query[];

/* Which extensions of a list this server has no files of.  NULL: it has all of them. */
extern const char missing_packages_query[];

#endif							/* QUORUM_CATALOG_DIFFERENCE_H */
