/*
 * notification.h
 *	  What NOTIFY and pg_notify() say, on its way to the listeners of other nodes.  From log format 3 on.
 *
 * Process: client backends put it, the apply worker and its like apply it; inside a transaction.
 */
#ifndef QUORUM_NOTIFICATION_H
#define QUORUM_NOTIFICATION_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "log/entries/writeset.h"

/* Above this the queue of notifications takes no more of a transaction whose commit must not fail. */
extern bool notification_queue_is_full(void);

/* One operation WRITESET_NOTIFICATION. */
extern void notification_put(StringInfo buffer, const char *channel, const char *payload);

/* The body of such an operation: the listeners of this node hear of it when the transaction commits. */
extern void notification_apply(WriteSetReader *reader);

#endif							/* QUORUM_NOTIFICATION_H */
