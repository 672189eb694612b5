/*
 * own_locks.h
 *	  Lists the relations that this process has locked, in time proportional to their number rather
 *	  than to that of all relations.
 */
#ifndef QUORUM_OWN_LOCKS_H
#define QUORUM_OWN_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lockdefs.h"

/*
 * Calls `visit`, possibly more than once, for each relation of this database that the process has
 * locked in exactly that mode, or in any mode for NoLock.  Works during abort too.  `visit` may run
 * under a lock manager LWLock, so it must be short and must not read catalogs.
 */
extern void own_locks_visit(LOCKMODE mode, void (*visit) (Oid relid));

/* The same relations as a sorted list without duplicates. */
extern List *own_locks_list(LOCKMODE mode);

/* The same without those that `is_ruled_out`, which is cheaper than a lookup and restricted like `visit`. */
extern List *own_locks_list_except(LOCKMODE mode, bool (*is_ruled_out) (Oid relid));

/* The tags (LOCKTAG) of the advisory locks that this process holds. */
extern List *own_locks_list_advisory(void);

/* Does this process hold that lock on the relation, or a stronger one? */
extern bool own_locks_include(Oid relid, LOCKMODE mode);

#endif							/* QUORUM_OWN_LOCKS_H */
