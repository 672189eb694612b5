/*
 * state_check.h
 *	  Compares two things that are the same on all nodes, but that the lines of definitions.h leave out:
 *	  the validity of indexes, and the memberships of roles.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_STATE_CHECK_H
#define QUORUM_STATE_CHECK_H

#include "postgres.h"

#include "schema/definitions/definition_compare.h"

/* Returns DefinitionDifference, for the objects that both nodes describe.  `there` is the peer's. */
extern List *state_check_compare(PeerConnection *peer, const NodeDefinitions *here,
								 const NodeDefinitions *there);

#endif							/* QUORUM_STATE_CHECK_H */
