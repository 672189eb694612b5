/*
 * held_peers.h
 *	  One connection to each member, tied to the local transaction.  Locks taken through it are held
 *	  until that member has applied the transaction.  Runs in client backends.
 */
#ifndef QUORUM_HELD_PEERS_H
#define QUORUM_HELD_PEERS_H

#include "base/node/shmem.h"

#include "access/xact.h"
#include "transaction/remote/peer_query.h"

/* A member's part in a request that goes to several at once. */
typedef struct PeerCall
{
	const MemberState *member;
	PeerConnection *peer;		/* NULL if there is no connection */
	char	   *why_not;		/* if the login has failed; it is not tried again for this call */
	PeerResult *answer;			/* to the last request; NULL if there is none */
} PeerCall;

/* Returns a PeerCall for each of the other data nodes, in the order of their IDs. */
extern List *other_data_nodes(void);

/*
 * Opens a transaction on each of these members that has none yet, on all at once.  A member that is
 * known to be lost is not dialed, nor one that has never reported, unless dials_unknown.  A login takes
 * many round trips, so call this before locking tables.
 */
extern void held_peers_open(const List *calls, bool dials_unknown);

/*
 * Runs a query on all members that held_peers_open() has reached, at once and without a time limit.
 * There is no answer if the connection is lost, or if the member's database lacks a function: the
 * node is still creating or copying the database.  Nor is there one if a trial does not get a
 * lock, or no answer within seconds; call held_peers_roll_back() then.  Other errors are raised.
 */
extern void held_peers_ask(const List *calls, bool is_trial, const char *sql, int parameter_count,
						   const char *const *parameters);

/* Replaces the transactions on these members with new ones, without waiting. */
extern void held_peers_roll_back(const List *calls);

/*
 * The same, but each member that was reached must answer: a lost connection is an error too.
 * `receive` is peer_receive() or peer_receive_patiently().
 */
extern void held_peers_query(const List *calls, PeerResult *(*receive) (PeerConnection *peer), const char *sql,
							 int parameter_count, const char *const *parameters);

/* A flag for cluster_locks.c, which is cleared when the transaction on that member is lost or ends. */
extern bool *held_peer_has_schema_lock(const MemberState *member);

/* May this transaction hold locks on another node? */
extern bool held_peers_exist(void);

/* Closes this transaction's connections, which releases the locks taken through them. */
extern void held_peers_release(void);

/* Called by hooks.c at the events of each transaction. */
extern void held_peers_xact(XactEvent event);

#endif							/* QUORUM_HELD_PEERS_H */
