/*
 * advisory_locks.c
 *	  Makes advisory locks exclude across nodes in multi-primary mode.  Process: client backend.
 *
 * A lock is still granted by its own node alone, so taking it needs no quorum, and work on local
 * tables is not affected.  As with row locks, the log decides afterwards.
 *
 * Rules
 * -----
 *	 1. A transaction that writes users' replicated tables lists each advisory lock that its session
 *		holds at COMMIT.  The key is the lock's own, so unrelated locks do not conflict.  An
 *		exclusive lock conflicts with any other, and a shared one only with an exclusive one.
 *	 2. The key's base is the log index of the first snapshot under which the transaction used a
 *		replicated table, from the statement that took a lock on.  In REPEATABLE READ that snapshot
 *		may be older than the lock.
 *	 3. A session-level lock often spans a read and a write in separate transactions.  So it keeps the
 *		base of the first read under it.  A commit that has listed the lock raises that base to its
 *		own index, because certification has found no conflict up to there.
 *	 4. After such a commit has failed, the next read replaces the base.  A retry that reads again can
 *		succeed without releasing the lock, and one that only repeats the write cannot.
 *
 * Let two transactions on different nodes commit with conflicting locks, at indexes i < j.  The first
 * wrote the key at i, so the base of the second is at least i.  By rule 2, every snapshot that the
 * second took under the lock then shows the first.
 *
 * Transactions of one node wait for each other, often within a statement whose snapshot is older than
 * the grant.  The keys have the modes of tables, in which certification spares a node's own entries
 * (log/entries/table_uses.h).  It must not spare one that was abandoned, and so has lost its lock before
 * it took effect (write_set_vouch_for_locks()).
 *
 * Any release certifies such keys, but a member that runs 1.5 lists none.
 *
 * Must never prevent a lock from being taken.  Locks: none.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "common/hashfn.h"
#include "storage/proc.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"

#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "base/util/own_locks.h"
#include "ipc/positions/position.h"
#include "ipc/proposals/turn.h"
#include "transaction/capture/keys/advisory_locks.h"
#include "transaction/capture/keys/certified_keys.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/sessions/writer.h"

#define ADVISORY_KEYS UINT64CONST(0x6164766973303031)
#define NO_BASE PG_UINT64_MAX

/* The last field of the tag, for the two forms of key in SQL.  Our own locks have other values. */
#define ONE_BIGINT 1
#define TWO_INTEGERS 2

typedef struct HeldLock
{
	LOCKTAG		tag;
	LOCKMODE	mode;
	uint64		base;			/* from earlier transactions (rule 3), or NO_BASE */
	bool		awaits_retry;	/* rule 4 */
} HeldLock;

/* What one transaction has done under its locks. */
typedef struct LockUse
{
	LocalTransactionId transaction;
	uint64		base;			/* rule 2, or NO_BASE */
	bool		has_read;
	bool		has_listed;
	uint64		committed_before;	/* position_last_committed() when it listed the locks */
} LockUse;

/*
 * No hook reports that a lock is granted or released.  So these show the locks as they were when the
 * lock table was last searched, and the last transaction that has come here.
 */
static bool may_hold = false;
static List *held = NIL;		/* HeldLock, in TopMemoryContext */
static LockUse use = {.base = NO_BASE};

/* ---- the session's locks ---- */

static void
forget_released(void)
{
	ListCell   *cell;

	foreach(cell, held)
	{
		HeldLock   *lock = lfirst(cell);

		if (lock_is_held(&lock->tag, lock->mode))
			continue;
		held = foreach_delete_current(held, cell);
		pfree(lock);
	}
}

static void
add_if_new(const LOCKTAG *tag, LOCKMODE mode, int known_count)
{
	MemoryContext old_context;
	HeldLock   *lock;

	if (!lock_is_held(tag, mode))
		return;
	for (int i = 0; i < known_count; i++)
	{
		lock = list_nth(held, i);
		if (lock->mode == mode && memcmp(&lock->tag, tag, sizeof(LOCKTAG)) == 0)
			return;
	}
	old_context = MemoryContextSwitchTo(TopMemoryContext);
	lock = palloc(sizeof(HeldLock));
	*lock = (HeldLock) {*tag, mode, NO_BASE};
	held = lappend(held, lock);
	MemoryContextSwitchTo(old_context);
}

static void
find_held(void)
{
	List	   *tags = own_locks_list_advisory();
	int			known_count;
	ListCell   *cell;

	forget_released();
	known_count = list_length(held);
	foreach(cell, tags)
	{
		const LOCKTAG *tag = lfirst(cell);

		if (tag->locktag_field4 != ONE_BIGINT && tag->locktag_field4 != TWO_INTEGERS)
			continue;
		add_if_new(tag, ExclusiveLock, known_count);
		add_if_new(tag, ShareLock, known_count);
	}
	list_free_deep(tags);
}

/* ---- bases ---- */

static uint64
base_of(const HeldLock *lock)
{
	return lock->awaits_retry && use.has_read ? use.base : Min(lock->base, use.base);
}

/*
 * Carries the previous transaction over to the locks that have outlived it.  Its own callbacks would
 * be too early, because they still see its transaction-level locks.
 */
static void
enter_transaction(void)
{
	ListCell   *cell;

	if (use.transaction == LOCAL_XID(MyProc))
		return;
	find_held();
	foreach(cell, held)
	{
		HeldLock   *lock = lfirst(cell);

		if (use.has_read)
		{
			lock->base = base_of(lock);
			lock->awaits_retry = false;
		}
		if (use.has_listed && lock->base != NO_BASE)
		{
			lock->awaits_retry = position_last_committed() == use.committed_before;
			if (!lock->awaits_retry)
				lock->base = position_last_committed();
		}
	}
	may_hold = held != NIL;
	use = (LockUse) {LOCAL_XID(MyProc), NO_BASE};
}

static bool
takes_advisory_lock(Oid function)
{
	switch (function)
	{
		case F_PG_ADVISORY_LOCK_INT8:
		case F_PG_ADVISORY_LOCK_SHARED_INT8:
		case F_PG_TRY_ADVISORY_LOCK_INT8:
		case F_PG_TRY_ADVISORY_LOCK_SHARED_INT8:
		case F_PG_ADVISORY_LOCK_INT4_INT4:
		case F_PG_ADVISORY_LOCK_SHARED_INT4_INT4:
		case F_PG_TRY_ADVISORY_LOCK_INT4_INT4:
		case F_PG_TRY_ADVISORY_LOCK_SHARED_INT4_INT4:
		case F_PG_ADVISORY_XACT_LOCK_INT8:
		case F_PG_ADVISORY_XACT_LOCK_SHARED_INT8:
		case F_PG_TRY_ADVISORY_XACT_LOCK_INT8:
		case F_PG_TRY_ADVISORY_XACT_LOCK_SHARED_INT8:
		case F_PG_ADVISORY_XACT_LOCK_INT4_INT4:
		case F_PG_ADVISORY_XACT_LOCK_SHARED_INT4_INT4:
		case F_PG_TRY_ADVISORY_XACT_LOCK_INT4_INT4:
		case F_PG_TRY_ADVISORY_XACT_LOCK_SHARED_INT4_INT4:
			return true;
	}
	return false;
}

/* Called whenever an expression that uses the function is initialized, so before the lock is taken. */
pg_attribute_hot void
advisory_locks_note_function(Oid function)
{
	if (!takes_advisory_lock(function) || am_apply_worker || !in_quorum_database() || RecoveryInProgress())
		return;
	enter_transaction();
	forget_released();			/* a lock that is taken again must not inherit a base */
	may_hold = true;
}

pg_attribute_hot bool
advisory_locks_may_be_held(void)
{
	if (!may_hold)
		return false;
	enter_transaction();
	return may_hold && writer_is_multi_primary();
}

void
advisory_locks_note_use(Snapshot snapshot, bool reads)
{
	Assert(may_hold && use.transaction == LOCAL_XID(MyProc));

	/* The position may need the log, which a node that reads stale rows need not have. */
	if (use.base == NO_BASE)
		use.base = node_has_started() && !shmem_node_is_out() ? position_under_snapshot(snapshot) : 0;
	use.has_read |= reads;
}

/* ---- keys ---- */

/* Without the database's OID, which differs between the nodes. */
static uint64
hash_of(const LOCKTAG *tag)
{
	uint64		hash = ADVISORY_KEYS + tag->locktag_field4;

	hash = hash_bytes_uint32_extended(tag->locktag_field2, hash);
	return hash_bytes_uint32_extended(tag->locktag_field3, hash);
}

int
advisory_locks_most_keys(void)
{
	List	   *tags = advisory_locks_may_be_held() ? own_locks_list_advisory() : NIL;
	int			count = 2 * list_length(tags);	/* one for each mode */

	list_free_deep(tags);
	return count;
}

void
advisory_locks_add_keys(void)
{
	ListCell   *cell;

	Assert(may_hold && use.transaction == LOCAL_XID(MyProc));
	find_held();
	foreach(cell, held)
	{
		const HeldLock *lock = lfirst(cell);
		uint64		base = base_of(lock);

		/* Without a base, no query has used replicated tables under the lock, and none is outdated. */
		certified_keys_add_epoch(hash_of(&lock->tag),
								 lock->mode == ExclusiveLock ? CERTIFIER_TABLE_EXCLUSIVE : CERTIFIER_TABLE_ROW_SHARE,
								 base != NO_BASE ? base : turn_applied_index());
	}
	use.has_listed = true;
	use.committed_before = position_last_committed();
}

bool
advisory_locks_precede(uint64 index)
{
	ListCell   *cell;

	foreach(cell, use.transaction == LOCAL_XID(MyProc) && use.has_listed ? held : NIL)
		if (base_of(lfirst(cell)) < index)
			return true;
	return false;
}

static char *
describe(const LOCKTAG *tag)
{
	if (tag->locktag_field4 == TWO_INTEGERS)
		return psprintf("(%d, %d)", (int32) tag->locktag_field2, (int32) tag->locktag_field3);
	return psprintf(INT64_FORMAT, (int64) ((uint64) tag->locktag_field2 << 32 | tag->locktag_field3));
}

void
advisory_locks_report(uint64 hash, uint64 winner_index)
{
	ListCell   *cell;

	foreach(cell, held)
	{
		const HeldLock *lock = lfirst(cell);

		if (hash_of(&lock->tag) == hash)
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("could not commit: another transaction has written under advisory lock %s",
							describe(&lock->tag)),
					 errdetail("The other transaction is at log index " UINT64_FORMAT ", which this session had "
							   "not seen when it began to use replicated tables under the lock.", winner_index),
					 errhint("Retry the work under the lock, beginning with its reads.")));
	}
}
