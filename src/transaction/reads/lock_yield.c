/*
 * lock_yield.c
 *	  Keeps a waiting reader from blocking a schema change.  See lock_yield.h.
 *
 * PostgreSQL locks a query's tables during parse analysis, before any hook is called.  The query
 * then waits at the read barrier for earlier commits, which may include an ALTER TABLE that needs
 * an exclusive lock on one of those tables.  On a single server, the query would wait for the ALTER
 * TABLE without holding a lock, and then see the new columns.  This file gives the same behavior.
 *
 * It applies only to a top-level SELECT that is the first statement of its transaction.  Other
 * statements may rely on the locks already held, and are aborted after the grace period instead.
 *
 * Locks: releases all relation locks.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "tcop/pquery.h"
#include "utils/portal.h"
#include "utils/resowner.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "ipc/apply/database_tasks.h"
#include "transaction/reads/lock_yield.h"
#include "transaction/reads/replan.h"

static LocalTransactionId transaction_with_statements = InvalidLocalTransactionId;
static QueryDesc *waiting_query = NULL; /* set if it may be planned again */
static LocalTransactionId waiting_transaction = InvalidLocalTransactionId;
static bool has_yielded = false;
static bool is_planning = false;
static bool planner_has_yielded = false;

pg_attribute_hot void
lock_yield_note_statement(void)
{
	transaction_with_statements = LOCAL_XID(MyProc);
}

/* ---- locks ---- */

/*
 * Is the apply worker waiting for a relation that we have locked?  Its waitLock can change at any
 * time, but always points into the lock table; at worst the answer is about another lock.
 */
static bool
blocks_apply(void)
{
	int			pid = applier_pid();
	PGPROC	   *apply = pid != 0 ? BackendPidGetProc(pid) : NULL;
	LOCK	   *lock = apply != NULL ? *(LOCK *volatile *) &apply->waitLock : NULL;
	LOCKTAG		tag;

	if (lock == NULL)
		return false;
	tag = lock->tag;
	return tag.locktag_type == LOCKTAG_RELATION && lock_is_held(&tag, AccessShareLock);
}

static void
release_all_of(const LockInstanceData *lock)
{
	for (LOCKMODE mode = AccessShareLock; mode <= AccessExclusiveLock; mode++)
		while ((lock->holdMask & LOCKBIT_ON(mode)) != 0 && lock_is_held(&lock->locktag, mode) &&
			   LockRelease(&lock->locktag, mode, false))
			;
}

static void
release_relations(void)
{
	LockData   *locks = GetLockStatusData();
	ResourceOwner saved = CurrentResourceOwner;

	/* The executor has opened no table yet, and no savepoint owns a lock. */
	Assert(waiting_query->estate == NULL && !IsSubTransaction());
	CurrentResourceOwner = CurTransactionResourceOwner; /* the owner during parse analysis */
	for (int i = 0; i < locks->nelements; i++)
		if (locks->locks[i].pid == MyProcPid && locks->locks[i].locktag.locktag_type == LOCKTAG_RELATION)
			release_all_of(&locks->locks[i]);
	CurrentResourceOwner = saved;
}

/* ---- around the wait ---- */

pg_attribute_hot void
lock_yield_begin(QueryDesc *query)
{
	has_yielded = false;
	waiting_transaction = LOCAL_XID(MyProc);
	waiting_query = query->operation == CMD_SELECT && query->instrument_options == 0 &&
		ActivePortal != NULL && MyBackendType == B_BACKEND &&
		!IsSubTransaction() && transaction_with_statements != LOCAL_XID(MyProc) ? query : NULL;
}

pg_attribute_hot void
lock_yield_set_planning(bool planning)
{
	is_planning = planning;
	planner_has_yielded = false;
}

bool
lock_yield_ended_wait(void)
{
	return planner_has_yielded;
}

bool
lock_yield_if_needed(void)
{
	if (is_planning && blocks_apply())
	{
		planner_has_yielded = true;
		return false;
	}

	/* An error in the wait leaves waiting_query behind, but it also ends the transaction. */
	if (waiting_query == NULL || waiting_transaction != LOCAL_XID(MyProc) || !blocks_apply())
		return true;
	if (replan_is_plain_select(waiting_query))
	{
		release_relations();
		has_yielded = true;
	}
	waiting_query = NULL;
	return true;
}

pg_attribute_hot bool
lock_yield_end(void)
{
	waiting_query = NULL;
	return has_yielded;
}
