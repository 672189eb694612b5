/*
 * join.h
 *	  The parts of a join that quorum.join() and a rejoin use.  Process: client backend.
 */
#ifndef QUORUM_JOIN_H
#define QUORUM_JOIN_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

extern PeerConnection *connect_to_member(const char *via);
extern PeerConnection *connect_to_leader(const char *via);

/* Like quorum.join_cluster() without as_voter.  The caller reports the node's role. */
extern void join_as_learner(const char *node_name, const char *conninfo, const char *via, bool overwrite);

/* Like quorum.join_cluster() with overwrite. */
extern void join_keeping_rows(const char *node_name, const char *conninfo, const char *via, bool as_voter);

#endif							/* QUORUM_JOIN_H */
