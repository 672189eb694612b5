/*
 * leftovers.h
 *	  Checks that a copy leaves nothing in the shared catalogs that its donor lacks.
 *
 * This covers roles, memberships, settings of roles and databases, privileges on parameters, and the
 * list of replicated databases.  What belongs to the node's own roles may stay (local_roles.h).
 *
 * Process: the apply worker.
 */
#ifndef QUORUM_LEFTOVERS_H
#define QUORUM_LEFTOVERS_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

/* In the donor's transaction.  Returns NULL if the peer role may not read those catalogs. */
extern char *leftovers_ask(PeerConnection *donor);

/* Raises an error if this node has something that is not in the donor's answer. */
extern void leftovers_check(const char *answer);

#endif							/* QUORUM_LEFTOVERS_H */
