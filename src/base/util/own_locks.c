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

typedef struct LockSearch
{
	LOCKMODE	mode;
	bool		(*is_ruled_out) (Oid relid);	/* optional */
	void		(*visit) (Oid relid);
} LockSearch;

static void
visit_if_held(Oid relid, const LockSearch *search)
{
	LOCKMODE	mode = search->mode;
	LOCKTAG		tag;

	if (search->is_ruled_out != NULL && search->is_ruled_out(relid))
		return;
	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	for (LOCKMODE held = Max(mode, AccessShareLock); held <= (mode == NoLock ? MaxLockMode : mode); held++)
		if (lock_is_held(&tag, held))
		{
			search->visit(relid);
			return;
		}
}

static void
visit_partition(int partition, const LockSearch *search)
{
	LWLockAcquire(LockHashPartitionLockByIndex(partition), LW_SHARED);
	for (PROCLOCK *own = next_own_lock(partition, NULL); own != NULL; own = next_own_lock(partition, own))
		if (own->tag.myLock->tag.locktag_type == LOCKTAG_RELATION)
			visit_if_held(own->tag.myLock->tag.locktag_field2, search);
	LWLockRelease(LockHashPartitionLockByIndex(partition));
}

static void
visit_all(const LockSearch *search)
{
	for (int slot = 0; slot < FAST_PATH_SLOTS; slot++)
		if (OidIsValid(MyProc->fpRelId[slot]))
			visit_if_held(MyProc->fpRelId[slot], search);
	for (int partition = 0; partition < NUM_LOCK_PARTITIONS; partition++)
		if (next_own_lock(partition, NULL) != NULL)	/* a lock added now came from a slot */
			visit_partition(partition, search);
}

void
own_locks_visit(LOCKMODE mode, void (*visit) (Oid relid))
{
	visit_all(&(LockSearch) {mode, NULL, visit});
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
	return own_locks_list_except(mode, NULL);
}

List *
own_locks_list_except(LOCKMODE mode, bool (*is_ruled_out) (Oid relid))
{
	listed = NIL;
	visit_all(&(LockSearch) {mode, is_ruled_out, add_to_list});
	list_sort(listed, list_oid_cmp);
	list_deduplicate_oid(listed);
	return listed;
}

/* Advisory locks never take the fast path. */
List *
own_locks_list_advisory(void)
{
	List	   *tags = NIL;

	for (int partition = 0; partition < NUM_LOCK_PARTITIONS; partition++)
	{
		if (next_own_lock(partition, NULL) == NULL)
			continue;
		LWLockAcquire(LockHashPartitionLockByIndex(partition), LW_SHARED);
		for (PROCLOCK *own = next_own_lock(partition, NULL); own != NULL; own = next_own_lock(partition, own))
			if (own->tag.myLock->tag.locktag_type == LOCKTAG_ADVISORY)
				tags = lappend(tags, memcpy(palloc(sizeof(LOCKTAG)), &own->tag.myLock->tag, sizeof(LOCKTAG)));
		LWLockRelease(LockHashPartitionLockByIndex(partition));
	}
	return tags;
}

bool
own_locks_include(Oid relid, LOCKMODE mode)
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	for (LOCKMODE held = mode; held <= AccessExclusiveLock; held++)
		if (lock_is_held(&tag, held))
			return true;
	return false;
}
