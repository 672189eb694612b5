/*
 * slots_view.c
 *	  quorum.slots: the logical slots of all nodes, from this node's copy of their reports.
 *
 * Process: client backends.  Waits neither for the quorum nor for a lock.
 */
#include "postgres.h"

#include <sys/statvfs.h>

#include "access/xlog_internal.h"
#include "fmgr.h"
#include "funcapi.h"
#include "utils/tuplestore.h"

#include "api/views/view_row.h"
#include "base/node/shmem.h"
#include "cdc/slots/slot_catalog.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "log/markers/markers.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_node_slots);
PG_FUNCTION_INFO_V1(quorum_wal_free_bytes);

/* Why no consumer can be served there, whatever its slot is; NULL if one can. */
static const char *
node_problem(const KnownNode *nodes, int node_count, uint32 node_id)
{
	for (int i = 0; i < node_count; i++)
	{
		const NodeReport *report = &nodes[i].report;

		if (report->node_id != node_id || !known_node_is_fresh(&nodes[i]))
			continue;
		if (report->copy_state == COPY_RUNNING)
			return "the node is copying the tables";
		if (report->trouble == TROUBLE_STOPPED || report->trouble == TROUBLE_NOT_APPLYING)
			return "the node does not apply the log";
		return NULL;
	}
	return "the node is unreachable";
}

static const char *
copy_problem(const ClusterSlot *slot, const NodeSlot *copy, const NodeSlot *anchor)
{
	if (anchor == NULL)
		return "the node retains no WAL for cluster slots; is quorum.cluster_slots on there?";
	if (copy == NULL)
		return "the node has no copy of the slot yet";
	if (copy->problem != NULL)
		return copy->problem;
	if (slot->confirmed_index < anchor->first_index)
		return psprintf("the node can serve the slot only from log index " UINT64_FORMAT " on",
						anchor->first_index);
	return NULL;
}

/* Either `slot` or `report` may be NULL. */
static void
put_row(ReturnSetInfo *result, const MemberState *member, const ClusterSlot *slot,
		const NodeSlot *report, const char *problem)
{
	RowBuilder	row = {0};
	bool		is_anchor = slot == NULL && report->kind == NODE_SLOT_ANCHOR;
	uint64		chosen_index = turn_chosen_index();

	put_text(&row, slot != NULL ? slot->name : report->name);
	put_text(&row, slot != NULL ? "cluster" : is_anchor ? "anchor" : "local");
	put_foreign_text(&row, member->node_name);
	put_text(&row, slot != NULL ? slot->plugin : report->plugin);
	put(&row, BoolGetDatum(report != NULL && report->is_active));
	if (slot != NULL && !slot->is_lost)
	{
		put_uint64(&row, slot->confirmed_index);
		put_uint64(&row, chosen_index - Min(slot->confirmed_index, chosen_index));
	}
	else
	{
		put_null(&row);
		put_null(&row);
	}
	put_time(&row, slot != NULL ? slot->confirmed_at : 0);
	if (report != NULL)
		put_uint64(&row, report->retained_bytes);
	else
		put_null(&row);
	put(&row, BoolGetDatum(problem == NULL));
	put_text(&row, problem);
	put_time(&row, report != NULL ? report->reported_at : 0);
	tuplestore_putvalues(result->setResult, result->setDesc, row.values, row.nulls);
}

static void
put_member(ReturnSetInfo *result, const SlotCatalog *catalog, const MemberState *member,
		   const char *trouble)
{
	const NodeSlot *anchor = slot_catalog_find_report(catalog, member->node_id, ANCHOR_SLOT_NAME,
													  NODE_SLOT_ANCHOR);
	ListCell   *cell;

	foreach(cell, catalog->cluster_slots)
	{
		const ClusterSlot *slot = lfirst(cell);
		const NodeSlot *copy = slot_catalog_find_report(catalog, member->node_id, slot->name,
														NODE_SLOT_COPY);

		put_row(result, member, slot, copy,
				slot->is_lost ? "the slot is from before a restore or force_new_cluster(); drop it" :
				trouble != NULL ? trouble : copy_problem(slot, copy, anchor));
	}
	foreach(cell, catalog->node_slots)
	{
		const NodeSlot *report = lfirst(cell);

		if (report->node_id == member->node_id && report->kind != NODE_SLOT_COPY)
			put_row(result, member, NULL, report,
					trouble != NULL ? trouble :
					report->kind == NODE_SLOT_LOCAL &&
					slot_catalog_find_local(catalog, report->name, member->node_id) != 0 ?
					"another node has a local slot of the same name" : report->problem);
	}
}

Datum
quorum_node_slots(PG_FUNCTION_ARGS)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	KnownNode  *nodes = palloc(QUORUM_MAX_MEMBERS * sizeof(KnownNode));
	int			node_count;
	SlotCatalog catalog;

	require_shared_state();
	InitMaterializedSRF(fcinfo, 0);
	if (slot_catalog_lineage() == 0 || !slot_catalog_try_read(&catalog))
		return (Datum) 0;
	shmem_get_status(status);
	node_count = known_nodes_get(nodes);
	for (int i = 0; i < status->member_count; i++)
		if (!status->members[i].is_witness)
			put_member((ReturnSetInfo *) fcinfo->resultinfo, &catalog, &status->members[i],
					   node_problem(nodes, node_count, status->members[i].node_id));
	return (Datum) 0;
}

Datum
quorum_wal_free_bytes(PG_FUNCTION_ARGS)
{
	struct statvfs disk;

	if (statvfs(XLOGDIR, &disk) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not get the free space of directory \"%s\": %m", XLOGDIR)));
	PG_RETURN_INT64((int64) (disk.f_bavail * disk.f_frsize));
}
