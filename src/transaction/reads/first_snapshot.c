/*
 * first_snapshot.c
 *	  Replaces the snapshot of a REPEATABLE READ or SERIALIZABLE transaction before anything has
 *	  been read with it.
 *
 * Runs in client backends, at the start of a top-level statement, or of the first statement after a
 * COMMIT in a procedure (read_barrier.c).
 *
 * The snapshot manager takes that snapshot once and keeps its own reference.  AtEOXact_Snapshot()
 * releases it, and resets the manager to its state at the start of a transaction.  So all other
 * references, those of the query and the portal, are dropped first and recreated afterwards.  If a
 * reference remains that we cannot drop (a portal that was bound earlier), the old snapshot stays.
 *
 * Parallel workers and walsenders get their snapshot from elsewhere, and keep it.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lwlock.h"
#include "storage/predicate.h"
#include "storage/predicate_internals.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "utils/portal.h"
#include "utils/snapmgr.h"

#include "base/node/config.h"
#include "base/util/compat.h"
#include "ipc/reads/exact_snapshot.h"
#include "transaction/reads/first_snapshot.h"

static LocalTransactionId settled_transaction = InvalidLocalTransactionId;
static LocalTransactionId transaction_with_gap = InvalidLocalTransactionId;

bool
first_snapshot_is_open(void)
{
	return IsolationUsesXactSnapshot() && settled_transaction != LOCAL_XID(MyProc) &&
		MyBackendType == B_BACKEND && !IsParallelWorker();
}

void
first_snapshot_settle(void)
{
	settled_transaction = LOCAL_XID(MyProc);
}

/* The references to the snapshot at the start of a statement. */
typedef struct References
{
	bool		is_active;
	bool		is_of_portal;	/* PortalRunUtility() has made it active */
	bool		is_held;		/* by the portal, for its results */
} References;

static References
drop_references(QueryDesc *query)
{
	References	references = {.is_active = ActiveSnapshotSet()};

	if (query)
	{
		UnregisterSnapshot(query->snapshot);
		query->snapshot = InvalidSnapshot;
	}
	if (ActivePortal && ActivePortal->holdSnapshot)
	{
		references.is_held = true;
		UnregisterSnapshotFromOwner(ActivePortal->holdSnapshot, ActivePortal->resowner);
		ActivePortal->holdSnapshot = NULL;
	}
	if (references.is_active)
	{
		if (ActivePortal && ActivePortal->portalSnapshot == GetActiveSnapshot())
		{
			references.is_of_portal = true;
			ActivePortal->portalSnapshot = NULL;
		}
		PopActiveSnapshot();
	}
	return references;
}

static void
restore_references(const References *references, QueryDesc *query, Snapshot snapshot)
{
	if (references->is_held)
		ActivePortal->holdSnapshot = RegisterSnapshotOnOwner(snapshot, ActivePortal->resowner);
	if (references->is_of_portal)
	{
		PushActiveSnapshotWithLevel(snapshot, ActivePortal->createLevel);
		ActivePortal->portalSnapshot = GetActiveSnapshot();
	}
	else if (references->is_active)
		PushCopiedSnapshot(snapshot);
	if (query)
		query->snapshot = RegisterSnapshot(ActiveSnapshotSet() ? GetActiveSnapshot() : snapshot);
}

/*
 * Is the snapshot manager's reference the only one left?  Then its node in the heap of registered
 * snapshots has neither a parent nor a child.
 */
static bool
only_the_managers_is_left(void)
{
	const pairingheap_node *node;

	InvalidateCatalogSnapshot();
	if (ActiveSnapshotSet() || !FirstSnapshotSet)
		return false;
	node = &GetTransactionSnapshot()->ph_node;
	return node->prev_or_parent == NULL && node->first_child == NULL;
}

/*
 * predicate.c finds the writer of a row by its transaction ID, which it registers on assignment.
 * An ID that was assigned before the SERIALIZABLEXACT was created must be registered here, or write
 * skew would go undetected. (LOCK TABLE ...  IN ACCESS EXCLUSIVE MODE assigns one.)
 */
static void
register_transaction_id(void)
{
	SERIALIZABLEXACT *own = (SERIALIZABLEXACT *) ShareSerializableXact();
	TransactionId transaction = GetTopTransactionIdIfAny();

	if (own == NULL || !TransactionIdIsValid(transaction))
		return;
	LWLockAcquire(SerializableXactHashLock, LW_EXCLUSIVE);
	own->topXid = InvalidTransactionId;
	LWLockRelease(SerializableXactHashLock);
	RegisterPredicateLockingXid(transaction);
}

static Snapshot
take_new_snapshot(void)
{
	if (IsolationIsSerializable())
		ReleasePredicateLocks(false, false);
	AtEOXact_Snapshot(false, true);
	return GetTransactionSnapshot();
}

/* Call after dropping our references.  Returns false if another reference remains. */
static bool
replace_snapshot(int max_wait_ms)
{
	Assert(first_snapshot_is_open());
	if (!only_the_managers_is_left())
		return false;

	/* A gap is no error yet: only a statement that reads a replicated table is refused for it. */
	if (exact_snapshot_try(take_new_snapshot, max_wait_ms) == NULL)
		transaction_with_gap = LOCAL_XID(MyProc);
	if (IsolationIsSerializable())
		register_transaction_id();
	return true;
}

pg_attribute_hot bool
first_snapshot_has_gap(void)
{
	return transaction_with_gap == LOCAL_XID(MyProc) && transaction_with_gap != InvalidLocalTransactionId;
}

bool
first_snapshot_renew(QueryDesc *query, int max_wait_ms)
{
	References	references = drop_references(query);
	bool		is_replaced = replace_snapshot(max_wait_ms);

	restore_references(&references, query, GetTransactionSnapshot());
	return is_replaced;
}

/*
 * The active stack holds the caller's snapshot, if it has one yet, and above it one for each
 * cursor, function or expression that leads to the query.  All belong to the top transaction, and
 * their users keep no pointers to them, so they can be popped and pushed again.
 */
bool
first_snapshot_renew_in_procedure(QueryDesc *query, Portal caller)
{
	int			others = 0;
	bool		has_callers;
	bool		is_replaced;

	if (IsSubTransaction())
		return false;
	UnregisterSnapshot(query->snapshot);
	for (; ActiveSnapshotSet() && GetActiveSnapshot() != caller->portalSnapshot; others++)
		PopActiveSnapshot();
	has_callers = ActiveSnapshotSet();
	if (has_callers)
	{
		caller->portalSnapshot = NULL;
		PopActiveSnapshot();
	}
	is_replaced = replace_snapshot(quorum_commit_timeout_ms);
	if (has_callers)
	{
		PushActiveSnapshotWithLevel(GetTransactionSnapshot(), caller->createLevel);
		caller->portalSnapshot = GetActiveSnapshot();
	}
	while (others-- > 0)
		PushCopiedSnapshot(GetTransactionSnapshot());
	query->snapshot = RegisterSnapshot(GetActiveSnapshot());
	first_snapshot_settle();
	return is_replaced;
}
