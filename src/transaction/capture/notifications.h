/*
 * notifications.h
 *	  What the current transaction says with NOTIFY and pg_notify().  Process: client backend.
 *
 * The server keeps notifications to itself until the commit, and then tells its own listeners.  Where each node takes writes they go into the write set, too, so those
 * of the other nodes hear of them; and whoever performs a transaction that its backend has given up sends them.
 *
 * At the commit there may be no room for them here.  That is after the quorum has agreed, so it is looked at before.
 */
#ifndef QUORUM_NOTIFICATIONS_H
#define QUORUM_NOTIFICATIONS_H

#include "postgres.h"

#include "access/xact.h"

/* Before the commit: puts them into the write set, if they are for others. */
extern void notifications_capture(void);

/* ERROR if the transaction notifies and its notifications may find no room. */
extern void notifications_check_room(void);

/* The function that the planner is to call instead of this one, or InvalidOid. */
extern Oid	notifications_replacement(Oid function);

/* Is it a user's function in SQL whose body has that name, or a call of that function? */
extern bool sql_function_may_call(Oid function, const char *name, Oid called);

/* At the end of each transaction. */
extern void notifications_forget(void);

/* Called by hooks.c at the events of each transaction. */
extern void notifications_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_NOTIFICATIONS_H */
