/*
 * short_locks.c
 *	  Lock requests that give up early and are retried; see the header.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/guc.h"

#include "base/util/attempt.h"
#include "base/util/short_locks.h"

#define ATTEMPT_WAIT_MS 200		/* for all locks of an attempt together */
#define DEADLOCK_CHECK_MS 50
#define FIRST_PAUSE_MS 50
#define MOST_DOUBLINGS 6
#define MOST_DEADLOCKS 10

static Backoff *current = NULL; /* NULL outside an attempt */
static int64 waited_us = 0;

/* ---- one attempt ---- */

static int64
begin_wait(const LOCKTAG *tag, LOCKMODE mode)
{
	if (current != NULL)
	{
		current->tag = *tag;
		current->mode = mode;
	}
	return monotonic_us();
}

static void
end_wait(int64 began_us)
{
	if (current == NULL)
		return;
	current->mode = NoLock;
	waited_us += monotonic_us() - began_us;
	LockTimeout = (int) Max(ATTEMPT_WAIT_MS - waited_us / 1000, 1);
}

static void
lock_relation(Oid relid, LOCKMODE mode)
{
	LOCKTAG		tag;
	int64		began_us;

	if (ConditionalLockRelationOid(relid, mode))
		return;
	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	began_us = begin_wait(&tag, mode);
	LockRelationOid(relid, mode);
	end_wait(began_us);
}

void
short_lock_relations(List *relids, LOCKMODE mode)
{
	ListCell   *cell;

	/* Starting with the tables that were busy approaches the order in which the writers lock. */
	foreach(cell, current != NULL ? current->busy_relations : NIL)
		if (list_member_oid(relids, lfirst_oid(cell)))
			lock_relation(lfirst_oid(cell), mode);
	foreach(cell, relids)
		lock_relation(lfirst_oid(cell), mode);
}

void
short_lock_object(Oid class_id, Oid object_id, uint16 sub_id, LOCKMODE mode)
{
	LOCKTAG		tag;
	int64		began_us;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, class_id, object_id, sub_id);
	began_us = begin_wait(&tag, mode);
	LockDatabaseObject(class_id, object_id, sub_id, mode);
	end_wait(began_us);
}

void
short_lock_shared_object(Oid class_id, Oid object_id, uint16 sub_id, LOCKMODE mode)
{
	LOCKTAG		tag;
	int64		began_us;

	SET_LOCKTAG_OBJECT(tag, InvalidOid, class_id, object_id, sub_id);
	began_us = begin_wait(&tag, mode);
	LockSharedObject(class_id, object_id, sub_id, mode);
	end_wait(began_us);
}

static bool
deserves_retry(Backoff *backoff, const ErrorData *error)
{
	if (error->sqlerrcode == ERRCODE_T_R_DEADLOCK_DETECTED)
		return ++backoff->deadlocks < MOST_DEADLOCKS;
	return error->sqlerrcode == ERRCODE_LOCK_NOT_AVAILABLE &&
		(LockTimeout == 0 || ms_since(backoff->began_us) < LockTimeout);
}

bool
short_locks_try(Backoff *backoff, void (*action) (void *argument), void *argument)
{
	int			lock_timeout = LockTimeout;
	int			deadlock_timeout = DeadlockTimeout;
	ErrorData  *volatile error = NULL;

	if (backoff->failures == 0)
		backoff->began_us = monotonic_us();
	backoff->mode = NoLock;
	current = backoff;
	waited_us = 0;
	LockTimeout = ATTEMPT_WAIT_MS;

	/* The deadlock check also cancels an autovacuum that is in the way, so it must come in time. */
	DeadlockTimeout = Min(DeadlockTimeout, DEADLOCK_CHECK_MS);
	PG_TRY();
	{
		error = attempt_try(action, argument, true);
	}
	PG_FINALLY();
	{
		current = NULL;
		LockTimeout = lock_timeout;
		DeadlockTimeout = deadlock_timeout;
	}
	PG_END_TRY();
	if (error == NULL)
		return true;
	if (!deserves_retry(backoff, error))
		ReThrowError(error);
	FreeErrorData(error);
	return false;
}

bool
short_locks_probe(void (*action) (void *argument), void *argument, long wait_ms, Deadline deadline)
{
	long		left_ms = ms_until(deadline);
	Attempt		attempt;

	attempt_begin(&attempt);
	PG_TRY();
	{
		(void) set_config_option("lock_timeout", psprintf("%ld", Max(Min(left_ms, wait_ms), 1)),
								 PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0, false);
		action(argument);
		CHECK_FOR_INTERRUPTS(); /* the timeout may have fired as a lock was granted */
	}
	PG_CATCH();
	{
		ErrorData  *error = attempt_failed(&attempt);

		if (error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE || deadline_has_passed(deadline))
			ReThrowError(error);
		FreeErrorData(error);
		return false;
	}
	PG_END_TRY();
	attempt_take_back(&attempt);
	return true;
}

/* ---- between attempts ---- */

void
short_locks_back_off(Backoff *backoff)
{
	Deadline	pause = deadline_in_ms(FIRST_PAUSE_MS << Min(backoff->failures, MOST_DOUBLINGS));

	if (backoff->failures++ == 0 && !backoff->is_quiet)
		ereport(NOTICE,
				(errmsg("waiting for other transactions to end"),
				 errhint("pg_blocking_pids(%d) names their sessions.", MyProcPid)));

	/* Let the writers catch up that the attempt has delayed. */
	while (wait_until(pause, ms_until(pause), WAIT_TURN))
		;
	if (backoff->mode == NoLock)
		return;
	if (backoff->tag.locktag_type == LOCKTAG_RELATION)
	{
		Oid			relid = backoff->tag.locktag_field2;

		backoff->busy_relations = lcons_oid(relid, list_delete_oid(backoff->busy_relations, relid));
	}
	WaitForLockers(backoff->tag, backoff->mode, false);
}
