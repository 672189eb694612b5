/*
 * lock_holders.c
 *	  Waits for the holders of a table's lock, unless that could deadlock across nodes; see the header.
 *
 * Locks: on the holders' virtual transaction IDs, so that pg_blocking_pids() shows the wait.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "base/util/attempt.h"
#include "base/util/compat.h"
#include "base/util/wait.h"
#include "schema/locks/lock_holders.h"
#include "schema/locks/remote_waits.h"

#define CHECK_INTERVAL_MS 500

static bool
could_deadlock(VirtualTransactionId holder)
{
	const PGPROC *process = BackendIdGetProc(VXID_BACKEND_ID(holder));	/* NULL if it is prepared */
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum lock holder", ALLOCSET_SMALL_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	bool		result = process != NULL && may_wait_for_other_node(process->pid);

	MemoryContextSwitchTo(old_context);
	MemoryContextDelete(context);
	return result;
}

/* Returns whether the transaction has ended.  At the deadline the lock timeout is an error. */
static bool
wait_briefly(VirtualTransactionId holder, Deadline deadline)
{
	long		timeout_ms = ms_until(deadline);
	volatile bool has_ended = true;
	Attempt		attempt;

	attempt_begin(&attempt);
	(void) set_config_option("lock_timeout", psprintf("%ld", Max(Min(timeout_ms, CHECK_INTERVAL_MS), 1)),
							 PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0, false);
	PG_TRY();
	{
		(void) VirtualXactLock(holder, true);
		CHECK_FOR_INTERRUPTS(); /* the timeout may have fired as the lock was granted */
		attempt_take_back(&attempt);
	}
	PG_CATCH();
	{
		ErrorData  *error = attempt_failed(&attempt);

		if (error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE || deadline_has_passed(deadline))
			ReThrowError(error);
		FreeErrorData(error);
		has_ended = false;
	}
	PG_END_TRY();
	return has_ended;
}

void
lock_holders_await(Oid relid, LOCKMODE mode)
{
	VirtualTransactionId *holders;
	LOCKTAG		tag;
	int			count;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	holders = GetLockConflicts(&tag, mode, &count);
	for (int i = 0; i < count; i++)
	{
		Deadline	deadline = LockTimeout > 0 ? deadline_in_ms(LockTimeout) : NO_DEADLINE;

		while (!wait_briefly(holders[i], deadline))
			if (could_deadlock(holders[i]))
				break;
	}
}
