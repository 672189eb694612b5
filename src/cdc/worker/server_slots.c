/*
 * server_slots.c
 *	  Lists the server's slots, and maintains the copies of cluster slots; see the header.
 *
 * Locks: ReplicationSlotControlLock, then the spinlock of one slot.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "base/catalog/instance.h"
#include "base/util/compat.h"
#include "base/util/compat_replication.h"
#include "cdc/slots/anchor.h"
#include "cdc/worker/server_slots.h"
#include "cdc/worker/slot_state.h"
#include "log/markers/markers.h"

static void
classify(ServerSlot *slot)
{
	const KnownSlot *known = slot_state_find(slot->name);

	/*
	 * A user may have dropped a known slot and created another of its name since the last round.
	 * The position does not tell that: old minor releases let a consumer move it back to a real LSN.
	 */
	if (known != NULL &&
		(slot->creation.id != 0 ? slot->creation.id == known->id :
		 slot->data.persistency == RS_PERSISTENT))
		slot->id = known->id;

	if (strcmp(slot->name, ANCHOR_SLOT_NAME) == 0)
		slot->kind = NODE_SLOT_ANCHOR;
	else if (slot->id != 0 || lsn_is_position(slot->data.confirmed_flush))
		slot->kind = NODE_SLOT_COPY;
	else
		slot->kind = NODE_SLOT_LOCAL;
}

static List *
list_slots(bool are_own)
{
	List	   *slots = NIL;

	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
	{
		ReplicationSlot *shared = &ReplicationSlotCtl->replication_slots[i];
		ServerSlot *slot;

		if (!shared->in_use || !SlotIsLogical(shared) || (shared->data.database == MyDatabaseId) != are_own)
			continue;
		slot = palloc0(sizeof(ServerSlot));
		SpinLockAcquire(&shared->mutex);
		slot->data = shared->data;
		slot->is_active = SLOT_ACTIVE_PID(shared) != 0;
		SpinLockRelease(&shared->mutex);
		slot->name = NameStr(slot->data.name);
		slot->creation = slot_creation_get(shared, slot->name);
		slot->kind = NODE_SLOT_LOCAL;
		if (are_own)
			classify(slot);
		slots = lappend(slots, slot);
	}
	LWLockRelease(ReplicationSlotControlLock);
	return slots;
}

List *
server_slots_list(void)
{
	return list_slots(true);
}

List *
server_slots_of_other_databases(void)
{
	return instance_is_replicated() ? list_slots(false) : NIL;
}

ServerSlot *
server_slots_find(List *slots, const char *name)
{
	ListCell   *cell;

	foreach(cell, slots)
		if (strcmp(((ServerSlot *) lfirst(cell))->name, name) == 0)
			return lfirst(cell);
	return NULL;
}

void
server_slots_forget_missing(void)
{
	List	   *slots = server_slots_list();

	for (int i = list_length(slot_state.known_slots) - 1; i >= 0; i--)
	{
		NameData	name = ((KnownSlot *) list_nth(slot_state.known_slots, i))->name;

		if (server_slots_find(slots, NameStr(name)) == NULL)
			slot_state_forget(NameStr(name));
	}
}

/*
 * Not by pg_copy_logical_replication_slot(), whose result would be a local slot until it is moved,
 * and so for good after a crash.
 */
void
copy_create(const ClusterSlot *row)
{
	NameData	plugin;

	namestrcpy(&plugin, row->plugin);
	create_ephemeral_slot(row->name);
	slot_creation_forget(MyReplicationSlot);
	SpinLockAcquire(&MyReplicationSlot->mutex);
	MyReplicationSlot->data.plugin = plugin;
	MyReplicationSlot->data.confirmed_flush = position_of_index(row->confirmed_index);
	SpinLockRelease(&MyReplicationSlot->mutex);
	if (!XLogRecPtrIsInvalid(anchor_hold()))
	{
		ReplicationSlotPersist();
		slot_state_remember(row->name, row->id);
	}
	ReplicationSlotRelease();	/* drops it, unless it has been persisted */
}

void
copy_drop(const char *name)
{
	slot_state_forget(name);
	slot_drop_by_force(name);
}

/*
 * The slot is not acquired, since a consumer that connected just then would find it in use.  The
 * next checkpoint saves it.  Older values after a crash do no harm: decoding begins at the anchor.
 */
void
copy_move(const ServerSlot *copy, XLogRecPtr position)
{
	ReplicationSlotPersistentData anchor;
	ReplicationSlot *slot;
	bool		is_moved = false;

	if (!anchor_read(&anchor))
	{
		anchor.restart_lsn = GetRedoRecPtr();
		anchor.catalog_xmin = copy->data.catalog_xmin;
	}
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	slot = SearchNamedReplicationSlot(copy->name, false);
	if (slot != NULL && slot_creation_get(slot, copy->name).id == copy->creation.id)
	{
		SpinLockAcquire(&slot->mutex);
		is_moved = SLOT_ACTIVE_PID(slot) == 0 && slot->data.database == MyDatabaseId &&
			!SLOT_IS_INVALIDATED(&slot->data) &&
			(slot->data.confirmed_flush < position || slot->data.restart_lsn != anchor.restart_lsn ||
			 slot->data.catalog_xmin != anchor.catalog_xmin);
		if (is_moved)
		{
			slot->data.confirmed_flush = Max(slot->data.confirmed_flush, position);
			slot->data.restart_lsn = anchor.restart_lsn;
			slot->data.catalog_xmin = slot->effective_catalog_xmin = anchor.catalog_xmin;
			slot->dirty = slot->just_dirtied = true;
		}
		SpinLockRelease(&slot->mutex);
	}
	LWLockRelease(ReplicationSlotControlLock);
	if (!is_moved)
		return;
	ReplicationSlotsComputeRequiredXmin(false);
	ReplicationSlotsComputeRequiredLSN();
}

/* ---- idle_replication_slot_timeout (PostgreSQL 18) ---- */

#if PG_VERSION_NUM >= 180000
static bool
has_consumer(const SlotCatalog *catalog, List *slots)
{
	foreach_ptr(NodeSlot, report, catalog->node_slots)
		if (report->kind == NODE_SLOT_COPY && report->is_active)
			return true;

	/* Without a quorum, this node's own consumers are not reported. */
	foreach_ptr(ServerSlot, slot, slots)
		if (slot->kind == NODE_SLOT_COPY && slot->is_active)
			return true;
	return false;
}
#endif

/*
 * No consumer ever acquires the anchor, or the copies on the nodes that it is not connected to.  All
 * cluster slots of a node depend on the one anchor, so they can only time out together.
 */
void
server_slots_restart_idle_timeout(const SlotCatalog *catalog)
{
#if PG_VERSION_NUM >= 180000
	List	   *slots = server_slots_list();
	TimestampTz now = GetCurrentTimestamp();

	if (catalog->cluster_slots != NIL && !has_consumer(catalog, slots))
		return;
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	foreach_ptr(ServerSlot, listed, slots)
	{
		ReplicationSlot *slot = SearchNamedReplicationSlot(listed->name, false);

		if (slot == NULL || listed->kind == NODE_SLOT_LOCAL)
			continue;
		SpinLockAcquire(&slot->mutex);
		if (SLOT_ACTIVE_PID(slot) == 0)
			ReplicationSlotSetInactiveSince(slot, now, false);
		SpinLockRelease(&slot->mutex);
	}
	LWLockRelease(ReplicationSlotControlLock);
#endif
}
