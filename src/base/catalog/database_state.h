/*
 * database_state.h
 *	  Tells sessions in other databases whether quorum.database is replicated as a whole.
 *
 * They cannot read quorum.replicated_schema, so shared memory has a copy of the answer.
 */
#ifndef QUORUM_DATABASE_STATE_H
#define QUORUM_DATABASE_STATE_H

#include "postgres.h"

#include "access/xact.h"
#include "storage/lockdefs.h"

#include "base/util/shared_area.h"

typedef enum DatabaseState
{
	DATABASE_UNKNOWN,			/* the server has started, and the apply worker has not looked yet */
	DATABASE_NOT_REPLICATED,
	DATABASE_INCOMPLETE,		/* replicated, but not database_capture_is_complete() */
	DATABASE_COMPLETE
} DatabaseState;

extern DatabaseState database_state(void);

/*
 * Has this server data and a configuration of its own, so that no clone can replace it (P23)?  That holds
 * unless its database is known to be replicated as a whole.  Takes QuorumShmem->lock.
 */
extern bool server_is_independent(void);

/*
 * quorum.replicate_database() holds ShareLock from before it reads the roles.  A transaction of
 * another database that has changed one takes RowExclusiveLock before it relies on the state.
 */
extern void database_state_lock(LOCKMODE mode);

/*
 * The apply worker holds ShareLock from before it labels the roles that the cluster lacks.  Such a
 * transaction takes RowExclusiveLock at COMMIT, and reads the state again.  Apply cannot use the
 * lock above, which a prepared transaction may hold for any time.
 */
extern void database_state_lock_commits(LOCKMODE mode);

/* Apply worker, in a transaction, when it starts. */
extern void database_state_initialize(void);

/* The current transaction may have changed the state. */
extern void database_state_publish_at_commit(void);

/* Will this transaction publish another state? */
extern bool database_state_is_changing(void);

extern const SharedArea database_state_area;

/* Called by hooks.c at the events of each transaction. */
extern void database_state_xact(XactEvent event);

#endif							/* QUORUM_DATABASE_STATE_H */
