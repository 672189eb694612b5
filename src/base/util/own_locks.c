/*
 * own_locks.c
 *	  See own_locks.h.
 *
 * The server does not show a process's table of its own locks.  But each of them is in a fast-path slot, or in one of the process's lists of the shared table.  Those are
 * the candidates, and the own table says which are held.
 *
 * Another process may move a lock from its slot to a list meanwhile.  It leaves the relation's number in the slot, which this process alone writes: so none is missed.
 *
 * Locks: a partition of the lock manager, shared, while its list is read.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"

#include "base/util/compat.h"
#include "base/util/own_locks.h"

static void
visit_if_held(Oid relid, LOCKMODE mode, void (*visit) (Oid relid))
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	for (LOCKMODE held = Max(mode, AccessShareLock); held <= (mode == NoLock ? MaxLockMode : mode); held++)
		if (lock_is_held(&tag, held))
		{
			visit(relid);
			return;
		}
}

static void
visit_partition(int partition, LOCKMODE mode, void (*visit) (Oid relid))
{
	LWLockAcquire(LockHashPartitionLockByIndex(partition), LW_SHARED);
	for (PROCLOCK *own = next_own_lock(partition, NULL); own != NULL; own = next_own_lock(partition, own))
		if (own->tag.myLock->tag.locktag_type == LOCKTAG_RELATION)
			visit_if_held(own->tag.myLock->tag.locktag_field2, mode, visit);
	LWLockRelease(LockHashPartitionLockByIndex(partition));
}

void
own_locks_visit(LOCKMODE mode, void (*visit) (Oid relid))
{
	for (int slot = 0; slot < FAST_PATH_SLOTS; slot++)
		if (OidIsValid(MyProc->fpRelId[slot]))
			visit_if_held(MyProc->fpRelId[slot], mode, visit);
	for (int partition = 0; partition < NUM_LOCK_PARTITIONS; partition++)
		if (next_own_lock(partition, NULL) != NULL)	/* what comes into an empty list now was in a slot */
			visit_partition(partition, mode, visit);
}

static List *listed;			/* while the locks are visited */

static void
add_to_list(Oid relid)
{
	listed = lappend_oid(listed, relid);
}

List *
own_locks_list(LOCKMODE mode)
{
	listed = NIL;
	own_locks_visit(mode, add_to_list);
	list_sort(listed, list_oid_cmp);
	list_deduplicate_oid(listed);
	return listed;
}
