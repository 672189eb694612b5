/*
 * reconcile.c
 *	  Compares this node's slots with the table quorum.slot; see the header and the README.
 */
#include "postgres.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/compat_replication.h"
#include "cdc/slots/anchor.h"
#include "cdc/worker/reconcile.h"
#include "cdc/worker/retention.h"
#include "cdc/worker/server_slots.h"
#include "cdc/worker/slot_state.h"
#include "ipc/status/known_nodes.h"
#include "log/markers/markers.h"

/* NULL: the slot has no row, although a later one of its name may have. */
static const ClusterSlot *
find_row(const SlotCatalog *catalog, const char *name, int64 id)
{
	const ClusterSlot *row = slot_catalog_find(catalog, name);

	return row != NULL && row->id == id ? row : NULL;
}

/* A slot stays known until its row is gone, so that the drop is reported until it succeeds. */
static void
notice_drops(const SlotCatalog *catalog, List *slots, SlotReport *report)
{
	bool		has_anchor = server_slots_find(slots, ANCHOR_SLOT_NAME) != NULL;

	for (int i = list_length(slot_state.known_slots) - 1; i >= 0; i--)
	{
		KnownSlot	known = *(KnownSlot *) list_nth(slot_state.known_slots, i);
		const ServerSlot *slot = server_slots_find(slots, NameStr(known.name));
		const ClusterSlot *row = find_row(catalog, NameStr(known.name), known.id);

		if (slot != NULL && slot->id == known.id)
			continue;
		if (row != NULL && has_anchor)
			report->dropped = lappend(report->dropped, (ClusterSlot *) row);
		else
			slot_state_forget(NameStr(known.name));
	}
}

static void
record_new_slot(const SlotCatalog *catalog, ServerSlot *slot, SlotReport *report)
{
	const ClusterSlot *row = slot_catalog_find(catalog, slot->name);
	uint32		node_id = QuorumShmem->identity.node_id;

	if (row != NULL && list_member_ptr(report->dropped, row))
		return;					/* its predecessor's row goes first */
	if (row != NULL && row->id == slot->creation.id)
		slot_creation_answer(row->id, CREATION_RECORDED);
	else if (row != NULL || slot_catalog_find_local(catalog, slot->name, node_id) != 0)
		slot_creation_answer(slot->creation.id, CREATION_NAME_TAKEN);
	else if (known_nodes_without_cluster_slots() == NULL)
	{
		/* Remembered first: if the creation fails from now on, the row is deleted again. */
		if (slot->id == 0)
			slot_state_remember(slot->name, slot->creation.id);
		slot->id = slot->creation.id;
		report->created = lappend(report->created, slot);
	}
}

static void
maintain_copy(const SlotCatalog *catalog, ServerSlot *copy, SlotReport *report)
{
	const ClusterSlot *row = find_row(catalog, copy->name, copy->id);

	if (row == NULL)
	{
		ereport(LOG,
				(errmsg("dropping replication slot \"%s\", which is not a slot of the cluster any more",
						copy->name)));
		copy_drop(copy->name);
	}
	else if (SLOT_IS_INVALIDATED(&copy->data) && retention_has_anchor())
		copy_drop(copy->name);	/* a new copy has the anchor's WAL */
	else if (!row->is_lost && lsn_is_position(copy->data.confirmed_flush) &&
			 slot_confirmed_index(&copy->data) > row->confirmed_index)
		report->advanced = lappend(report->advanced, copy);
	else
		copy_move(copy, position_of_index(row->confirmed_index));
}

static bool
has_free_slot(void)
{
	for (int i = 0; i < max_replication_slots; i++)
		if (!ReplicationSlotCtl->replication_slots[i].in_use)
			return true;
	return false;
}

/* An obstacle that lasts is reported, and must not keep the other slots from being served. */
static void
create_missing_copy(const ClusterSlot *row, SlotReport *report)
{
	const char *problem = NULL;

	if (list_member_ptr(report->dropped, row) || slot_state_find(row->name) != NULL)
		return;
	if (SearchNamedReplicationSlot(row->name, true) != NULL)
		problem = "another slot on this node has the same name";
	else if (!has_free_slot())
		problem = "all replication slots of this node are in use; raise max_replication_slots";
	else
		copy_create(row);
	if (problem != NULL)
		slot_report_add_problem(report, row, problem);
}

void
reconcile_slots(const SlotCatalog *catalog, SlotReport *report)
{
	List	   *slots = server_slots_list();
	ListCell   *cell;

	notice_drops(catalog, slots, report);
	foreach(cell, slots)
	{
		ServerSlot *slot = lfirst(cell);

		if (slot->kind != NODE_SLOT_COPY)
			continue;
		if (slot->data.persistency == RS_PERSISTENT)
			maintain_copy(catalog, slot, report);
		else if (slot->data.persistency == RS_EPHEMERAL && slot->creation.state == CREATION_WAITING &&
				 lsn_is_position(slot->data.confirmed_flush))
			record_new_slot(catalog, slot, report);
	}
	if (!retention_has_anchor())
		return;
	foreach(cell, catalog->cluster_slots)
		create_missing_copy(lfirst(cell), report);
}

uint64
reconcile_lowest_index(const SlotCatalog *catalog)
{
	uint64		lowest = PG_UINT64_MAX;
	ListCell   *cell;

	foreach(cell, catalog->cluster_slots)
	{
		const ClusterSlot *row = lfirst(cell);

		if (!row->is_lost)
			lowest = Min(lowest, row->confirmed_index);
	}

	/* Temporary slots, and those being created, have no row. */
	foreach(cell, server_slots_list())
	{
		const ServerSlot *slot = lfirst(cell);

		if (slot->data.persistency == RS_PERSISTENT)
			continue;
		if (lsn_is_position(slot->data.confirmed_flush))
			lowest = Min(lowest, slot_confirmed_index(&slot->data));
		else if (slot->data.persistency == RS_EPHEMERAL)
			return 0;			/* its position is not known yet */
	}
	return lowest;
}

void
reconcile_drop_all(void)
{
	ListCell   *cell;

	/* The anchor goes first: without it, a missing copy is never taken for a user's drop. */
	slot_state_load();
	anchor_drop();
	foreach(cell, server_slots_list())
	{
		const ServerSlot *slot = lfirst(cell);

		if (slot->kind == NODE_SLOT_COPY)
			copy_drop(slot->name);
	}
	server_slots_forget_missing();
}
