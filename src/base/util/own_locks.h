/*
 * own_locks.h
 *	  The relations that this process has locked, in a time that grows with their number and not with that of all relations.
 */
#ifndef QUORUM_OWN_LOCKS_H
#define QUORUM_OWN_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lockdefs.h"

/*
 * Calls `visit` for each relation of this database that the process has locked in exactly that mode, for some more than once.  Also while a transaction aborts.
 * NoLock stands for any mode.  `visit` may run under a lock of the lock manager: it must be short, and must not look at catalogs.
 */
extern void own_locks_visit(LOCKMODE mode, void (*visit) (Oid relid));

/* The same relations as a sorted list without duplicates. */
extern List *own_locks_list(LOCKMODE mode);

#endif							/* QUORUM_OWN_LOCKS_H */
