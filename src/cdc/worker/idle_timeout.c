/*
 * idle_timeout.c
 *	  Keeps the server from invalidating the anchor and the copies as idle; see the header.
 *
 * No consumer ever acquires the anchor, or the copies on the nodes that it is not connected to.  All
 * cluster slots of a node depend on the one anchor, so they can only time out together.
 *
 * Locks: ReplicationSlotControlLock, then the spinlock of one slot.
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "cdc/worker/idle_timeout.h"
#include "cdc/worker/server_slots.h"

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

void
idle_timeout_restart(const SlotCatalog *catalog)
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
		if (slot->active_pid == 0)
			ReplicationSlotSetInactiveSince(slot, now, false);
		SpinLockRelease(&slot->mutex);
	}
	LWLockRelease(ReplicationSlotControlLock);
#endif
}
