/*
 * remote_waits.h
 *	  Tells whether a process may be waiting for another node.
 *
 * No server detects a deadlock that spans nodes.  Usually quorum.lock_grace_period ends it, but DDL
 * has two waits without that limit: for a table's users (held_tables.c), and for maintenance
 * (replica/apply/locks/lock_watcher.c).  Neither may wait for such a process.
 *
 * A cycle can leave a node only through apply, or through DDL that takes cluster locks.  Cycles of
 * waits for the schema change lock are ended in cluster_locks.c.
 */
#ifndef QUORUM_REMOTE_WAITS_H
#define QUORUM_REMOTE_WAITS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Marks the current transaction, until it ends, as one that waits for other nodes. */
extern void remote_waits_announce(void);

/* The PIDs of the other processes with that mark. */
extern List *remote_waits_announced(void);

/* Also true if it is blocked by such a process, directly or not.  Needs no database connection. */
extern bool may_wait_for_other_node(int pid);

/* Does this process block a marked one, directly or not? */
extern bool remote_waits_are_blocked_by_me(void);

#endif							/* QUORUM_REMOTE_WAITS_H */
