/*
 * link_trial.h
 *	  Finds out by a fresh login whether this node could open a link to a member.
 */
#ifndef QUORUM_LINK_TRIAL_H
#define QUORUM_LINK_TRIAL_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

typedef struct LinkTrial
{
	LoginResult result;
	char	   *why_not;		/* palloc'd; NULL if it works */
} LinkTrial;

/* Works if the conninfo leads to that node, as a member of quorum_peer.  Waits a few seconds. */
extern LinkTrial link_try(const char *conninfo, const char *node_name);

#endif							/* QUORUM_LINK_TRIAL_H */
