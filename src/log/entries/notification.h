/*
 * notification.h
 *	  Replicates NOTIFY and pg_notify() to the listeners on other nodes.
 *
 * Process: client backends encode notifications and the apply workers apply them, inside a
 * transaction.
 */
#ifndef QUORUM_NOTIFICATION_H
#define QUORUM_NOTIFICATION_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "log/entries/writeset.h"

/* Is the NOTIFY queue too full for a transaction whose commit must not fail? */
extern bool notification_queue_is_full(void);

/* The origin's listeners have it already.  Other nodes ignore the flag, so it needs no log format. */
#define NOTIFICATION_SENT_AT_ORIGIN 1

/* Appends a WRITESET_NOTIFICATION operation, with the flags in place of a table ID. */
extern void notification_put(StringInfo buffer, uint64 flags, const char *channel, const char *payload);

/* Applies the body of that operation.  This node's listeners are notified at commit. */
extern void notification_apply(WriteSetReader *reader, bool was_sent_here);

#endif							/* QUORUM_NOTIFICATION_H */
