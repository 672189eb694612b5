/*
 * lock_holders.c
 *	  Waits for the holders of a table's lock, unless that could deadlock across nodes; see the header.
 *
 * Locks: on the holders' virtual transaction IDs, so that pg_blocking_pids() shows the wait.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "base/node/shmem.h"
#include "base/util/attempt.h"
#include "base/util/internal_query.h"
#include "base/util/wait.h"
#include "replica/schema/lock_holders.h"

#define CHECK_INTERVAL_MS 500

/*
 * Follows the blockers of transaction $1.  The object lock is that of replicated_schemas_take_turn().
 * $2, the apply worker, also stands for the sessions of other nodes, which are in its lock group.
 */
static const char blockers_query[] =
	"WITH RECURSIVE locks AS (SELECT * FROM pg_locks),"
	" chain AS (SELECT pid FROM locks WHERE virtualtransaction = $1"
	"  UNION SELECT unnest(pg_blocking_pids(pid)) FROM chain)"
	" SELECT pid FROM chain WHERE pid = $2 OR pid IN (SELECT pid FROM locks WHERE locktype = 'object'"
	"  AND database = $3 AND classid = 'pg_class'::regclass AND objid = 'quorum.replicated_schema'::regclass)";

static bool
may_wait_for_other_node(VirtualTransactionId holder)
{
	Oid			types[] = {TEXTOID, INT4OID, OIDOID};
	Datum		values[] = {0, Int32GetDatum(QuorumShmem->apply_pid), ObjectIdGetDatum(MyDatabaseId)};
	LOCKTAG		tag;

	SET_LOCKTAG_VIRTUALTRANSACTION(tag, holder);
	values[0] = CStringGetTextDatum(psprintf("%d/%u", (int) tag.locktag_field1, tag.locktag_field2));
	return internal_query_value(blockers_query, lengthof(types), types, values) != NULL;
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
			if (may_wait_for_other_node(holders[i]))
				break;
	}
}
