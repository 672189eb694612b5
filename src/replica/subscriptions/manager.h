/*
 * manager.h
 *	  The worker that makes this node's pg_subscription agree with the cluster subscriptions.
 */
#ifndef QUORUM_SUBSCRIPTION_MANAGER_H
#define QUORUM_SUBSCRIPTION_MANAGER_H

#include "postgres.h"

/* Has the manager run, no later than after this delay.  Any process; needs no transaction. */
extern void subscriptions_request_manager(int delay_ms);

/* A counter, by which the running workers of a subscription notice that it may have been adopted. */
extern void subscriptions_count_adoption(void);
extern uint32 subscriptions_adoption_count(void);

extern PGDLLEXPORT void quorum_subscriptions_main(Datum argument);

#endif							/* QUORUM_SUBSCRIPTION_MANAGER_H */
