/*
 * remote_waits.c
 *	  Follows a process's blockers to see whether it depends on another node; see the header.
 *
 * Locks: the mark is an ACCESS SHARE lock that nobody requests in a conflicting mode.
 */
#include "postgres.h"

#include "catalog/pg_database.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "utils/array.h"
#include "utils/fmgrprotos.h"
#include "utils/resowner.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "schema/locks/remote_waits.h"

#define MARK_LOCK 0x5157		/* a sub-ID that PostgreSQL itself never locks */

static LOCKTAG
mark_tag(void)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId, InvalidOid, MARK_LOCK);
	return tag;
}

void
remote_waits_announce(void)
{
	LOCKTAG		tag = mark_tag();
	ResourceOwner saved = CurrentResourceOwner;

	CurrentResourceOwner = TopTransactionResourceOwner;
	(void) LockAcquire(&tag, AccessShareLock, false, false);
	CurrentResourceOwner = saved;
}

List *
remote_waits_announced(void)
{
	LOCKTAG		tag = mark_tag();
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

		for (int i = 0; i < ArrayGetNItems(ARR_NDIM(blockers), ARR_DIMS(blockers)); i++)
			pids = list_append_unique_int(pids, ((int32 *) ARR_DATA_PTR(blockers))[i]);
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
remote_waits_are_blocked_by_me(void)
{
	return list_member_int(add_blockers(remote_waits_announced()), MyProcPid);
}
