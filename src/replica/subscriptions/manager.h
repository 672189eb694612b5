/*
 * manager.h
 *	  The worker that makes this node's pg_subscription agree with the cluster subscriptions.
 */
#ifndef QUORUM_SUBSCRIPTION_MANAGER_H
#define QUORUM_SUBSCRIPTION_MANAGER_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* Has the manager run, no later than after this delay.  Any process; needs no transaction. */
extern void subscriptions_request_manager(int delay_ms);

/* A counter, by which the running workers of a subscription notice that it may have been adopted. */
extern void subscriptions_count_adoption(void);
extern uint32 subscriptions_adoption_count(void);

/*
 * A worker leaves the position up to which its group of transactions was rolled back, for the next
 * worker (commit_groups.c).  `table` is that of a table sync.  The second returns 0 if there is none.
 */
extern void subscriptions_note_failed_group(Oid subscription, Oid table, XLogRecPtr lsn);
extern XLogRecPtr subscriptions_failed_group_lsn(Oid subscription, Oid table);

extern PGDLLEXPORT void quorum_subscriptions_main(Datum argument);

#endif							/* QUORUM_SUBSCRIPTION_MANAGER_H */
