/*
 * remote_waits.c
 *	  Follows a process's blockers to see whether it depends on another node; see the header.
 *
 * Locks: each mark is an ACCESS SHARE lock that nobody requests in a conflicting mode.
 */
#include "postgres.h"

#include "catalog/pg_database.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "utils/array.h"
#include "utils/fmgrprotos.h"
#include "utils/resowner.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/lock_blockers.h"
#include "schema/locks/remote_waits.h"

/* Sub-IDs that PostgreSQL itself never locks. */
#define MARK_LOCK 0x5157
#define PATIENCE_LOCK 0x5177

#define WAIT_CLASS_MASK 0xFF000000

static LOCKTAG
mark_tag(uint16 mark)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId, InvalidOid, mark);
	return tag;
}

void
remote_waits_announce(void)
{
	LOCKTAG		tag = mark_tag(MARK_LOCK);
	ResourceOwner saved = CurrentResourceOwner;

	CurrentResourceOwner = TopTransactionResourceOwner;
	(void) LockAcquire(&tag, AccessShareLock, false, false);
	CurrentResourceOwner = saved;
}

static List *
others_with_mark(uint16 mark)
{
	LOCKTAG		tag = mark_tag(mark);
	int			count;
	VirtualTransactionId *marked = GetLockConflicts(&tag, AccessExclusiveLock, &count);
	List	   *pids = NIL;

	for (int i = 0; i < count; i++)
	{
		const PGPROC *process = BackendIdGetProc(VXID_BACKEND_ID(marked[i]));

		if (process != NULL)
			pids = lappend_int(pids, process->pid);
	}
	return pids;
}

List *
remote_waits_announced(void)
{
	return others_with_mark(MARK_LOCK);
}

void
remote_waits_set_patient(bool is_patient)
{
	LOCKTAG		tag = mark_tag(PATIENCE_LOCK);

	if (is_patient)
		(void) LockAcquire(&tag, AccessShareLock, false, false);
	else if (lock_is_held(&tag, AccessShareLock))
		(void) LockRelease(&tag, AccessShareLock, false);
}

bool
remote_waits_is_patient(int pid)
{
	return list_member_int(others_with_mark(PATIENCE_LOCK), pid);
}

/* The apply worker's lock group includes the sessions that hold locks for other nodes. */
static bool
is_in_apply_group(int pid)
{
	const volatile PGPROC *process = BackendPidGetProc(pid);
	const PGPROC *leader = process != NULL ? process->lockGroupLeader : NULL;

	return process != NULL && (leader != NULL ? leader->pid : pid) == QuorumShmem->apply_pid;
}

/* Appends all processes that block those of the list, directly or not. */
static List *
add_blockers(List *pids)
{
	for (int next = 0; next < list_length(pids); next++)
	{
		Datum		waiter = Int32GetDatum(list_nth_int(pids, next));
		ArrayType  *blockers = DatumGetArrayTypeP(DirectFunctionCall1(pg_blocking_pids, waiter));
		Blocker    *direct;
		int			count;

		for (int i = 0; i < ArrayGetNItems(ARR_NDIM(blockers), ARR_DIMS(blockers)); i++)
			pids = list_append_unique_int(pids, ((int32 *) ARR_DATA_PTR(blockers))[i]);

		/* That function shows 0 for a mixed transaction that is committing. */
		direct = find_blockers(list_nth_int(pids, next), &count);
		for (int i = 0; i < count; i++)
			pids = list_append_unique_int(pids, direct[i].pid);
	}
	return pids;
}

bool
may_wait_for_other_node(int pid)
{
	List	   *marked = remote_waits_announced();
	List	   *pids = add_blockers(list_make1_int(pid));
	ListCell   *cell;

	foreach(cell, pids)
		if (list_member_int(marked, lfirst_int(cell)) || is_in_apply_group(lfirst_int(cell)))
			return true;
	return false;
}

bool
may_wait_for_log(int pid)
{
	ListCell   *cell;

	foreach(cell, add_blockers(list_make1_int(pid)))
	{
		const volatile PGPROC *process = BackendPidGetProc(lfirst_int(cell));

		if (process != NULL && (process->wait_event_info & WAIT_CLASS_MASK) == PG_WAIT_EXTENSION)
			return true;
	}
	return false;
}

bool
remote_waits_are_blocked_by_me(void)
{
	return list_member_int(add_blockers(remote_waits_announced()), MyProcPid);
}
