/*
 * cluster_locks.h
 *	  In multi-primary mode, DDL locks the tables that it changes on all nodes.
 *
 * Writers on other nodes wait in the server's ordinary lock queue, and continue with the new
 * definition. A node releases the locks when it has applied the transaction, when the transaction
 * aborts, or when the origin's session, server or connection is lost.
 *
 * The locks only keep DDL and writers from failing with conflicts. Consistency rests on
 * certification alone, so an unreachable node does no harm.
 *
 * Process: client backend.
 */
#ifndef QUORUM_CLUSTER_LOCKS_H
#define QUORUM_CLUSTER_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Waits until no other node is changing the schema, these tables (TableLock, ddl_locks.h) are
 * locked on the other nodes, and this node has applied all earlier writes to them. Interruptible;
 * each lock wait is bounded by lock_timeout. In single-primary mode it only takes this node's
 * schema change lock.
 */
extern void cluster_locks_take(const List *tables);

/*
 * Takes no lock, but waits for the transactions on other nodes that hold conflicting locks. Works
 * in both write modes. Interruptible, and bounded by
 * lock_timeout. remote_waits.h explains the exceptions. with_dependents includes the local relations
 * that depend on a marked table.
 */
extern void cluster_locks_await_holders(const List *tables, bool with_dependents);

/* Both, so that no user queues for long behind a lock that is not granted yet. In single-primary mode it only waits. */
extern void cluster_locks_take_after_holders(const List *tables, bool with_dependents);

/* Has this transaction already taken cluster locks in multi-primary mode? */
extern bool cluster_locks_are_held(void);

#endif							/* QUORUM_CLUSTER_LOCKS_H */
