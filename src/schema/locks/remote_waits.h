/*
 * remote_waits.h
 *	  Tells whether a process may be waiting for another node.
 *
 * No server detects a deadlock that spans nodes.  Usually quorum.lock_grace_period ends it, but DDL
 * has waits without that limit: for a table's users (held_tables.c), for maintenance
 * (replica/apply/locks/lock_watcher.c), and for the locks of marked tables.  None may wait for such a process.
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

/* Is the process, or one that blocks it, in any wait of an extension, such as the read barrier? */
extern bool may_wait_for_log(int pid);

/*
 * A patient process works for uncommitted DDL on marked tables.  The lock watcher aborts no user's
 * transaction for it, except to end a deadlock.  The rollback after an error also ends this state.
 */
extern void remote_waits_set_patient(bool is_patient);
extern bool remote_waits_is_patient(int pid);

#endif							/* QUORUM_REMOTE_WAITS_H */
