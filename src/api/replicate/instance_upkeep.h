/*
 * instance_upkeep.h
 *	  What quorum.replicate_instance() shares with the worker "quorum databases".
 */
#ifndef QUORUM_INSTANCE_UPKEEP_H
#define QUORUM_INSTANCE_UPKEEP_H

#include "postgres.h"

/*
 * quorum.replicate_instance() holds this lock while it runs.  Without a holder, an adoption that is
 * still open has been interrupted.  Returns false only if told not to wait.
 */
extern bool instance_lock_adoptions(bool waits);

/*
 * For a worker in quorum.database, outside a transaction.  The first, on the leader, cancels the
 * adoption of a database if it is open.  The second then removes the tag.
 */
extern void instance_cancel_adoption(Oid database);
extern void instance_untag_released(Oid database);

extern PGDLLEXPORT void quorum_instance_upkeep_main(Datum argument);

#endif							/* QUORUM_INSTANCE_UPKEEP_H */
