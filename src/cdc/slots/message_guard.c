/*
 * message_guard.c
 *	  Refuses logical messages that the consumers of cluster slots would miss.
 *
 * With quorum.cluster_slots off, pg_logical_emit_message() writes only to this node's WAL.  The other
 * nodes may have the setting on and serve cluster slots, for example during a major upgrade.
 *
 * Process: client backends.
 */
#include "postgres.h"

#include "access/xlog.h"

#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "cdc/slots/message_guard.h"
#include "cdc/slots/slot_catalog.h"
#include "transaction/capture/effects/local_effects.h"
#include "transaction/reads/read_barrier.h"

static bool
lists_anchor(const SlotCatalog *catalog)
{
	ListCell   *cell;

	foreach(cell, catalog->node_slots)
		if (((NodeSlot *) lfirst(cell))->kind == NODE_SLOT_ANCHOR)
			return true;
	return false;
}

/* NULL: there is no cluster slot that a consumer could read. */
static const ClusterSlot *
find_live_slot(void)
{
	SlotCatalog catalog;
	uint64		read_index;
	ListCell   *cell;

	/* A node with an anchor may have created or dropped a slot that this node has yet to apply. */
	slot_catalog_read(&catalog);
	if (lists_anchor(&catalog))
	{
		if (!read_wait_for_quorum(READ_ACKNOWLEDGED, &read_index))
			report_no_linearizable_read();
		slot_catalog_read(&catalog);
	}
	foreach(cell, catalog.cluster_slots)
		if (!((ClusterSlot *) lfirst(cell))->is_lost)
			return lfirst(cell);
	return NULL;
}

pg_attribute_hot void
message_guard_note_function(Oid function)
{
	const ClusterSlot *slot;

	if ((function != EMIT_TEXT_MESSAGE && function != EMIT_BINARY_MESSAGE) || quorum_cluster_slots ||
		am_apply_worker || !in_home_database() || RecoveryInProgress())
		return;
	slot = find_live_slot();
	if (slot != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot emit a logical message while quorum.cluster_slots is off on this node"),
				 errdetail("The consumer of cluster slot \"%s\" would not receive the message.", slot->name),
				 errhint("Turn the setting on, write on another node, or drop the cluster slots.")));
}
