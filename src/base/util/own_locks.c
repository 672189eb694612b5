/*
 * own_locks.c
 *	  See own_locks.h.
 *
 * PostgreSQL does not expose a process's local lock table.  But each lock is either in a fast-path
 * slot or in one of the process's lists in the shared lock table.  Those give the candidates, and a
 * lookup in the local table shows which are held.
 *
 * Another process may move a lock from its slot to a list meanwhile.  No lock is missed, because
 * the relation's OID stays in the slot, and only this process overwrites it.
 *
 * Locks: a lock manager partition, in shared mode, while its list is read.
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
		if (next_own_lock(partition, NULL) != NULL)	/* a lock added now came from a slot */
			visit_partition(partition, mode, visit);
}

static List *listed;			/* the result of own_locks_list() */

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
