/*
 * commits_in_doubt.h
 *	  Ends this server's transactions in doubt before its membership changes.
 *
 * They hold locks on replicated tables, and their verdicts are in a log that the server is about to lose
 * or has never had.  The caller finds the verdicts, and the apply worker ends the transactions
 * (replica/apply/in_doubt/README).  Each function returns once none is left, or raises 55000.
 *
 * Process: client backend, outside recovery.
 */
#ifndef QUORUM_COMMITS_IN_DOUBT_H
#define QUORUM_COMMITS_IN_DOUBT_H

#include "postgres.h"

#include "base/node/shmem.h"

/* Asks the leader of the cluster that this connection string leads to. */
extern void commits_in_doubt_settle_via(const char *via);

/* Gives this node's own log a moment, and then asks the members of that status. */
extern void commits_in_doubt_settle_with_members(const NodeStatus *status);

/* For a server whose tables are the only copy from now on: what it has not committed never happened. */
extern void commits_in_doubt_roll_back(void);

/* After the node has stopped proposing: waits until no backend has a prepared transaction. */
extern void commits_in_doubt_await_backends(void);

#endif							/* QUORUM_COMMITS_IN_DOUBT_H */
