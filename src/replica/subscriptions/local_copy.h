/*
 * local_copy.h
 *	  Creates and removes this node's copies of cluster subscriptions in pg_subscription.
 *
 * Nothing here contacts a publisher.  Process: the manager and client backends, inside a
 * transaction with an active snapshot, with the extension at 1.2.
 */
#ifndef QUORUM_SUBSCRIPTION_LOCAL_COPY_H
#define QUORUM_SUBSCRIPTION_LOCAL_COPY_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* Removes the copies that are not to run here or have an outdated name, and all duplicates. */
extern void local_copies_remove_unwanted(void);

/*
 * Makes this node's copy of a subscription that is to run here valid for the current term, and
 * returns its OID.  InvalidOid: the subscription has been dropped or moved meanwhile.
 */
extern Oid	local_copy_take_over(const char *id);

/* Sets the origin of a subscription, or of its sync of one table.  No worker may be using it. */
extern void local_copy_set_origin(Oid subid, Oid relid, XLogRecPtr lsn);

extern XLogRecPtr lsn_of_text(const char *text);

#endif							/* QUORUM_SUBSCRIPTION_LOCAL_COPY_H */
