/*
 * give_way.c
 *	  Readers and changes of the schema; see the header.
 *
 * The server locks a query's tables when it analyses it, before any hook is called.  Then the query waits at the read barrier for what was acknowledged before: perhaps
 * for an ALTER TABLE that needs such a table for itself.  On one server the query would wait for the ALTER TABLE without a lock, and see the new columns.  So it does here.
 *
 * Only a SELECT of the client that is the first statement of its transaction: others may rely on the locks that they hold.  They are aborted after the grace period.
 *
 * Locks: gives back all locks on relations.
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
#include "transaction/reads/give_way.h"
#include "transaction/reads/replan.h"

static LocalTransactionId transaction_with_statements = InvalidLocalTransactionId;
static QueryDesc *waiting_query = NULL; /* that may be planned again */
static LocalTransactionId waiting_transaction = InvalidLocalTransactionId;
static bool has_given_way = false;

pg_attribute_hot void
give_way_note_statement(void)
{
	transaction_with_statements = LOCAL_XID(MyProc);
}

/* ---- locks ---- */

/* What it points to stays in the lock table's memory: at worst the answer is about another lock. */
static bool
is_in_the_way(void)
{
	PGPROC	   *apply = QuorumShmem->apply_pid != 0 ? BackendPidGetProc(QuorumShmem->apply_pid) : NULL;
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
		while ((lock->holdMask & LOCKBIT_ON(mode)) != 0 && lock_is_held(&lock->locktag, mode) && LockRelease(&lock->locktag, mode, false))
			;
}

static void
release_relations(void)
{
	LockData   *locks = GetLockStatusData();
	ResourceOwner saved = CurrentResourceOwner;

	CurrentResourceOwner = CurTransactionResourceOwner; /* which the analysis has taken them for */
	for (int i = 0; i < locks->nelements; i++)
		if (locks->locks[i].pid == MyProcPid && locks->locks[i].locktag.locktag_type == LOCKTAG_RELATION)
			release_all_of(&locks->locks[i]);
	CurrentResourceOwner = saved;
}

/* ---- around the wait ---- */

pg_attribute_hot void
give_way_begin(QueryDesc *query)
{
	has_given_way = false;
	waiting_transaction = LOCAL_XID(MyProc);
	waiting_query = query->operation == CMD_SELECT && query->instrument_options == 0 && ActivePortal != NULL && MyBackendType == B_BACKEND &&
		!IsSubTransaction() && transaction_with_statements != LOCAL_XID(MyProc) ? query : NULL;
}

void
give_way_if_needed(void)
{
	/* An error in the wait leaves waiting_query behind, but it also ends the transaction. */
	if (waiting_query == NULL || waiting_transaction != LOCAL_XID(MyProc) || !is_in_the_way())
		return;
	if (replan_is_plain_select(waiting_query))
	{
		release_relations();
		has_given_way = true;
	}
	waiting_query = NULL;
}

pg_attribute_hot bool
give_way_end(void)
{
	waiting_query = NULL;
	return has_given_way;
}
