/*
 * pending_notifications.h
 *	  A copy of the notifications that the current transaction will send to this server's listeners.
 *
 * PostgreSQL refuses to prepare a transaction that notifies, and keeps its own list private.  So a
 * mixed transaction withdraws them, and the transaction that commits it sends them again
 * (transaction/prepared/README).
 */
#ifndef QUORUM_PENDING_NOTIFICATIONS_H
#define QUORUM_PENDING_NOTIFICATIONS_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/pg_list.h"

typedef struct PendingNotification
{
	char	   *channel;		/* NULL: unknown */
	char	   *payload;
	bool		is_for_others;	/* other nodes' listeners may get it too */
	int			nest_level;		/* of the (sub)transaction that owns it */
	uint64		hash;
} PendingNotification;

/* Call along with Async_Notify().  Like that, it ignores duplicates. */
extern void pending_notifications_add(const char *channel, const char *payload, bool is_for_others);

/* The server has something pending that cannot be repeated, such as LISTEN.  It will refuse a PREPARE. */
extern void pending_notifications_add_unknown(void);

/* A new list, in the order in which they were added. */
extern List *pending_notifications_for_others(void);

extern void pending_notifications_withdraw(void);
extern void pending_notifications_send(void);

extern void pending_notifications_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_PENDING_NOTIFICATIONS_H */
