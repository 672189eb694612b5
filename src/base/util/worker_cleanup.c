/*
 * worker_cleanup.c
 *	  Gives back what a background worker holds; see the header.
 *
 * Locks: releases all heavyweight locks of the process.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "storage/lock.h"

#include "base/util/worker_cleanup.h"

#define MOST_RELEASES 8

static void (*releases[MOST_RELEASES]) (void);
static int	release_count = 0;
static Oid	kept_relation = InvalidOid;

void
worker_on_cleanup(void (*release) (void))
{
	for (int i = 0; i < release_count; i++)
		if (releases[i] == release)
			return;
	if (release_count == MOST_RELEASES)
		elog(FATAL, "too many cleanup functions");
	releases[release_count++] = release;
}

void
worker_clean_up(void)
{
	HOLD_INTERRUPTS();
	AbortOutOfAnyTransaction();

	/*
	 * The server releases session locks only if it had a transaction to abort, and never the advisory
	 * ones that a user's function may have taken.
	 */
	LockReleaseAll(DEFAULT_LOCKMETHOD, true);
	LockReleaseAll(USER_LOCKMETHOD, true);
	kept_relation = InvalidOid;
	if (MyReplicationSlot != NULL)
		ReplicationSlotRelease();
	for (int i = release_count - 1; i >= 0; i--)
		releases[i] ();
	RESUME_INTERRUPTS();
}

void
worker_keeps_locks_on(Oid relid)
{
	kept_relation = relid;
}

#ifdef USE_ASSERT_CHECKING
void
worker_assert_holds_nothing(void)
{
	HASH_SEQ_STATUS scan;
	LOCALLOCK  *lock;
	bool		has_kept_locks = false;

	Assert(!IsTransactionOrTransactionBlock());
	Assert(InterruptHoldoffCount == 0); /* so it holds no LWLock either */
	Assert(MyReplicationSlot == NULL);
	hash_seq_init(&scan, GetLockMethodLocalHash());
	while ((lock = hash_seq_search(&scan)) != NULL)
	{
		const LOCKTAG *tag = &lock->tag.lock;

		/* A user's function must not be able to fail an assertion. */
		if (lock->nLocks == 0 || tag->locktag_type == LOCKTAG_ADVISORY)
			continue;
		Assert(tag->locktag_type == LOCKTAG_RELATION && tag->locktag_field2 == kept_relation);
		has_kept_locks = true;
	}
	Assert(has_kept_locks == OidIsValid(kept_relation));
}
#endif
