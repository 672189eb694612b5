/*
 * cluster_locks.h
 *	  Where each node takes writes: whoever changes the schema locks the tables that he changes on all nodes, as on one server.
 *
 * Process: client backend.  Writers elsewhere wait in the server's own queue for a lock, and go on with the new definition.  All is given back when the transaction ends, when the others
 * have applied it, or when the session, its server or its link is gone.
 *
 * It is there for the changes to succeed, and for the writers.  That the nodes stay the same rests on certification alone, so a node that can't be reached does no harm.
 */
#ifndef QUORUM_CLUSTER_LOCKS_H
#define QUORUM_CLUSTER_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Waits until no other node changes the schema, until these tables (TableLock, ddl_locks.h) are locked on all nodes, and until this one has applied what was written to them.  Interruptible,
 * and bounded by lock_timeout.  Where one node takes writes it only keeps its place for later.
 */
extern void cluster_locks_take(const List *tables);

/*
 * Takes no lock, but waits until the transactions on other nodes have ended that hold one which conflicts with these.  In both write modes; does
 * nothing before log format 4.  Interruptible, and bounded by lock_timeout.  lock_holders.h has the exceptions.
 */
extern void cluster_locks_await_holders(const List *tables);

/* Has this transaction taken them before? */
extern bool cluster_locks_are_held(void);

#endif							/* QUORUM_CLUSTER_LOCKS_H */
