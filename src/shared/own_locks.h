/*
 * own_locks.h
 *	  The relations that this process has locked, in a time that grows with their number and not with that of all relations.
 */
#ifndef QUORUM_OWN_LOCKS_H
#define QUORUM_OWN_LOCKS_H

#include "postgres.h"

#include "storage/lockdefs.h"

/*
 * Calls `visit` for each relation of this database that the process has locked in exactly that mode, for some more than once.  Also while a transaction aborts.
 * It skips relations for which `counts` is false, without looking up their locks.
 * Both functions may run under a lock of the lock manager: they must be short, and must neither fail nor look at catalogs.
 */
extern void own_locks_visit(LOCKMODE mode, bool (*counts) (Oid relid), void (*visit) (Oid relid));

#endif							/* QUORUM_OWN_LOCKS_H */
