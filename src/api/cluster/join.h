/*
 * join.h
 *	  The parts of a join that quorum.join() and a rejoin use.  Process: client backend.
 */
#ifndef QUORUM_JOIN_H
#define QUORUM_JOIN_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

/* Calls peer_send_ahead() for the caller's first questions, so that they share a round trip with the checks. */
typedef void (*AskAhead) (PeerConnection *peer, const void *argument);

/* ask_ahead may be NULL. */
extern PeerConnection *connect_to_member(const char *via, AskAhead ask_ahead, const void *argument);
extern PeerConnection *connect_to_leader(const char *via, AskAhead ask_ahead, const void *argument);

/* The same, but this waits for an election, also while `via` still names a leader that is lost. */
extern PeerConnection *await_leader(const char *via);

/* Like quorum.join_cluster() without as_voter, after join_check_links().  The caller reports the node's role. */
extern void join_as_learner(const char *node_name, const char *conninfo, const char *via, bool overwrite,
							const List *checked_links);

/* The same for a physical copy, in the place of the member of that name. */
extern void join_as_successor(const char *node_name, const char *conninfo, const char *via, const List *checked_links);

/* For a join that goes on in the background: until this node serves, and has applied that log index. */
extern void join_wait_until_in(uint64 index);

/* Like quorum.join_cluster() with overwrite. */
extern void join_keeping_rows(const char *node_name, const char *conninfo, const char *via, bool as_voter);

#endif							/* QUORUM_JOIN_H */
