/*
 * active_snapshot.c
 *	  See active_snapshot.h.
 *
 * Invariant: the stack of active snapshots keeps its height, and each element keeps its transaction
 * level.  An abort pops the elements of its own level, so with a wrong level a function's EXCEPTION
 * block would take away the snapshot of its caller.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "tcop/pquery.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "ipc/reads/exact_snapshot.h"
#include "transaction/reads/active_snapshot.h"

/*
 * The snapshot manager does not tell the level of an element.  So this has, for each open level, the
 * snapshot that was active when it began.
 */
static Snapshot *inherited = NULL;
static int	inherited_capacity = 0;

void
active_snapshot_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	int			level = GetCurrentTransactionNestLevel();

	if (event != SUBXACT_EVENT_START_SUB)
		return;
	if (level >= inherited_capacity)
	{
		Size		size = 2 * (Size) level * sizeof(Snapshot);

		inherited = inherited == NULL ? MemoryContextAlloc(TopMemoryContext, size) : repalloc(inherited, size);
		inherited_capacity = 2 * level;
	}
	inherited[level] = ActiveSnapshotSet() ? GetActiveSnapshot() : NULL;
}

/* The old snapshot must be registered, or the pop would reset this backend's xmin. */
static void
replace_active(Snapshot snapshot)
{
	int			current = GetCurrentTransactionNestLevel();
	int			level = current;

	Assert(GetActiveSnapshot()->regd_count > 0);
	Assert(current == 1 || current < inherited_capacity);

	/* Each level that began with this snapshot active has inherited it, so an outer one pushed it. */
	while (level > 1 && inherited[level] == GetActiveSnapshot())
		level--;
	PopActiveSnapshot();
	PushActiveSnapshotWithLevel(snapshot, level);
	while (++level <= current)
		inherited[level] = GetActiveSnapshot();
}

void
renew_portal_snapshot(void)
{
	/* Taken first, because that may raise an error; registered, or the pop would reset this backend's xmin. */
	Snapshot	snapshot = RegisterSnapshot(exact_snapshot_take());

	Assert(portal_snapshot_is_active());
	for (int level = GetCurrentTransactionNestLevel(); level > 1; level--)
		if (inherited[level] == GetActiveSnapshot())
			inherited[level] = snapshot;
	PopActiveSnapshot();
	PushActiveSnapshotWithLevel(snapshot, ActivePortal->createLevel);
	ActivePortal->portalSnapshot = GetActiveSnapshot();
	UnregisterSnapshot(snapshot);
}

void
renew_call_snapshot(void)
{
	Snapshot	old = RegisterSnapshot(GetActiveSnapshot());

	Assert(!IsolationUsesXactSnapshot());
	if (portal_snapshot_is_active())
		renew_portal_snapshot();
	else
		replace_active(exact_snapshot_take());
	GetActiveSnapshot()->curcid = old->curcid;
	UnregisterSnapshot(old);
}

bool
portal_snapshot_is_active(void)
{
	return ActivePortal != NULL && ActivePortal->portalSnapshot != NULL && ActiveSnapshotSet() &&
		ActivePortal->portalSnapshot == GetActiveSnapshot();
}

void
renew_query_snapshot(QueryDesc *query)
{
	Snapshot	old = query->snapshot;
	CommandId	command = old->curcid;

	/* The executor keeps the snapshot that it was started with. */
	Assert(query->estate == NULL && !IsolationUsesXactSnapshot());
	if (portal_snapshot_is_active())
		renew_portal_snapshot();
	else if (ActiveSnapshotSet() && old == GetActiveSnapshot())
		replace_active(exact_snapshot_take());
	query->snapshot = RegisterSnapshot(ActiveSnapshotSet() ? GetActiveSnapshot() : exact_snapshot_take());
	query->snapshot->curcid = command;	/* it sees as much of its own transaction as before */
	UnregisterSnapshot(old);
}

/* The marks are in a field that MVCC snapshots do not use: it is zero in a new snapshot, and copies inherit it. */
#define MARK_USED 0x01
#define MARK_COVERED 0x02

pg_attribute_hot static void
mark(Snapshot snapshot, uint32 bit)
{
	if (snapshot != NULL && snapshot->snapshot_type == SNAPSHOT_MVCC && snapshot->copied)
		snapshot->speculativeToken |= bit;
}

pg_attribute_hot void
snapshot_mark_used(Snapshot snapshot)
{
	mark(snapshot, MARK_USED);
}

pg_attribute_hot void
snapshot_mark_covered(Snapshot snapshot)
{
	mark(snapshot, MARK_COVERED);
}

/* RestoreSnapshot() leaves the field uninitialized, so it means nothing in a parallel worker. */
bool
snapshot_is_covered(Snapshot snapshot)
{
	return !IsParallelWorker() && snapshot->snapshot_type == SNAPSHOT_MVCC &&
		(snapshot->speculativeToken & MARK_COVERED) != 0;
}

bool
snapshot_is_unused(Snapshot snapshot)
{
	return ActiveSnapshotSet() && snapshot == GetActiveSnapshot() && snapshot->snapshot_type == SNAPSHOT_MVCC &&
		snapshot->speculativeToken == 0 && snapshot->active_count == 1 && snapshot->regd_count == 1;
}

/* A portal that stores its results registers the snapshot only to keep their TOAST data. */
pg_attribute_hot bool
call_snapshot_is_unused(void)
{
	Snapshot	snapshot;

	if (!ActiveSnapshotSet() || IsInParallelMode())
		return false;
	snapshot = GetActiveSnapshot();
	return snapshot->snapshot_type == SNAPSHOT_MVCC && snapshot->speculativeToken == 0 && snapshot->active_count == 1 &&
		snapshot->regd_count == (ActivePortal != NULL && ActivePortal->holdSnapshot == snapshot ? 1 : 0);
}

void
push_unused_snapshot(void)
{
	PushCopiedSnapshot(GetActiveSnapshot());
	GetActiveSnapshot()->speculativeToken = 0;
}
