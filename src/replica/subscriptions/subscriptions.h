/*
 * subscriptions.h
 *	  Subscriptions that follow the leader: what the rest of the extension calls.  See the README.
 */
#ifndef QUORUM_SUBSCRIPTIONS_H
#define QUORUM_SUBSCRIPTIONS_H

#include "postgres.h"

#include "access/xact.h"
#include "utils/relcache.h"

#include "base/util/hook_call.h"
#include "base/util/shared_area.h"

extern const SharedArea subscriptions_area;

/* Steps of hooks.c. */
extern void subscriptions_utility(UtilityCall *call);
extern void subscriptions_note_function(Oid function);
extern void subscriptions_filter_message(ErrorData *error);

/* Apply worker, between transactions: starts the manager if that is due.  Never waits. */
extern void subscriptions_follow(void);

/* Shortens the apply worker's timeout (-1: none) to when the call above is due. */
extern long subscriptions_timeout_ms(long timeout_ms);

/* Is it one of the replicated tables that hold cluster subscriptions? */
extern bool is_subscription_table(Relation relation);

/* Call after tables have become local.  Raises 0A000 if a cluster subscription writes a local table. */
extern void subscriptions_require_replicated_tables(void);

typedef enum Departure
{
	DEPARTURE_OTHERS_GO_ON,		/* the subscriptions stay with the cluster */
	DEPARTURE_OF_LAST_MEMBER,	/* they become this server's own */
	DEPARTURE_IN_DOUBT			/* likewise, but disabled and without their slots */
} Departure;

/*
 * For quorum.leave_cluster().  The first comes before it locks the tables, which a worker may wait for
 * while it holds its subscription's lock.  The second comes after they have become ordinary tables.
 */
extern void subscriptions_stop(void);
extern void subscriptions_leave_cluster(Departure departure);

/* Called by hooks.c at the events of each transaction. */
extern void subscription_workers_xact(XactEvent event);

extern void subscription_statements_xact(XactEvent event);

#endif							/* QUORUM_SUBSCRIPTIONS_H */
