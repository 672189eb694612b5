/*
 * link_trial.h
 *	  Finds out by a fresh login whether this node could open a link to a member.
 */
#ifndef QUORUM_LINK_TRIAL_H
#define QUORUM_LINK_TRIAL_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

#define LINK_TRIAL_TIMEOUT_MS 5000

typedef struct LinkTrial
{
	LoginResult result;
	char	   *why_not;		/* palloc'd; NULL if it works */
	char	   *password;		/* that it works with; NULL if it does not, or needs none */
} LinkTrial;

/*
 * Works if the conninfo leads to that node, as a member of quorum_peer.  Waits a few seconds.  The
 * empty name stands for a server that is in no cluster.
 */
extern LinkTrial link_try(const char *conninfo, const char *node_name);

/* The same, but tries again for a moment while the server is busy. */
extern LinkTrial link_try_with_retries(const char *conninfo, const char *node_name);

/* The checks of link_try() after a login, in steps for several servers at once.  Returns NULL if they pass. */
extern void link_check_ahead(PeerConnection *peer, const char *node_name);
extern ErrorData *link_check(PeerConnection *peer, const char *target, const char *node_name);

/* Reports LOGIN_BUSY, which says nothing about the connection string. */
extern void link_report_busy(int elevel, const char *node_name, const char *why);

#endif							/* QUORUM_LINK_TRIAL_H */
