/*
 * commit_groups.h
 *	  Applies the publisher's waiting transactions in one local transaction; see the README.
 */
#ifndef QUORUM_SUBSCRIPTION_COMMIT_GROUPS_H
#define QUORUM_SUBSCRIPTION_COMMIT_GROUPS_H

#include "postgres.h"

#include "replication/walreceiver.h"

/* Once, before the worker connects.  `functions` are the server's own, and must stay valid. */
extern void commit_groups_start(const WalReceiverFunctionsType *functions);

/*
 * These take the place of walrcv_receive and walrcv_send.  records_progress: even a transaction that
 * changes no replicated table makes a log entry.
 */
extern int	commit_groups_receive(WalReceiverConn *connection, char **buffer, pgsocket *wait_socket,
								  bool records_progress);
extern void commit_groups_send(WalReceiverConn *connection, const char *buffer, int length);

/* At the end of each of the worker's transactions. */
extern void commit_groups_end(bool has_committed);

/* For each message that the worker logs. */
extern void commit_groups_filter_message(ErrorData *error);

#endif							/* QUORUM_SUBSCRIPTION_COMMIT_GROUPS_H */
