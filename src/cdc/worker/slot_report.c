/*
 * slot_report.c
 *	  Builds and sends this node's report on its slots; see the header.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/json.h"

#include "base/catalog/instance.h"
#include "base/util/compat.h"
#include "base/util/compat_replication.h"
#include "base/util/libraries.h"
#include "base/util/run_sql.h"
#include "cdc/decoding/diversion.h"
#include "cdc/slots/anchor.h"
#include "cdc/worker/retention.h"
#include "cdc/worker/server_slots.h"
#include "cdc/worker/slot_report.h"
#include "cdc/worker/slot_state.h"
#include "log/markers/markers.h"
#include "transaction/remote/leader_request.h"

#define RECORD_SQL "SELECT quorum.record_slots($1::jsonb)"

static NodeSlot *
add_node_slot(SlotReport *report, const char *name, NodeSlotKind kind, const char *plugin)
{
	NodeSlot   *slot = palloc0(sizeof(NodeSlot));

	slot->name = pstrdup(name);
	slot->kind = kind;
	slot->plugin = pstrdup(plugin);
	report->node_slots = lappend(report->node_slots, slot);
	return slot;
}

void
slot_report_add_problem(SlotReport *report, const ClusterSlot *row, const char *problem)
{
	add_node_slot(report, row->name, NODE_SLOT_COPY, row->plugin)->problem = pstrdup(problem);
}

/* All copies hold the anchor's WAL.  To show which is to blame, count only what each one needs. */
static XLogRecPtr
needed_lsn(const ServerSlot *slot, const ClusterSlot *row)
{
	ReplicationSlotPersistentData anchor;
	XLogRecPtr	lsn;

	if (slot->kind != NODE_SLOT_COPY)
		return slot->data.restart_lsn;
	if (row == NULL || row->is_lost || !retention_has_anchor() || !anchor_read(&anchor))
		return InvalidXLogRecPtr;
	lsn = retention_needed_lsn(row->confirmed_index);
	return XLogRecPtrIsInvalid(lsn) ? anchor.restart_lsn : lsn;
}

void
slot_report_add_slots(SlotReport *report, const SlotCatalog *catalog)
{
	List	   *slots = server_slots_list();
	ListCell   *cell;

	foreach(cell, server_slots_of_other_databases())
		if (tagged_database_by_oid(((ServerSlot *) lfirst(cell))->data.database) != NULL)
			slots = lappend(slots, lfirst(cell));
	foreach(cell, slots)
	{
		const ServerSlot *slot = lfirst(cell);
		XLogRecPtr	lsn = needed_lsn(slot, slot_catalog_find(catalog, slot->name));
		NodeSlot   *row;

		if (slot->data.persistency != RS_PERSISTENT ||
			(slot->kind == NODE_SLOT_ANCHOR && !retention_has_anchor()))
			continue;
		row = add_node_slot(report, slot->name, slot->kind, NameStr(slot->data.plugin));
		row->is_active = slot->is_active;
		if (SLOT_IS_INVALIDATED(&slot->data))
			row->problem = pstrdup("the server has invalidated the slot");
		else if (slot->kind == NODE_SLOT_COPY && !cluster_slots_are_supported())
			row->problem = pstrdup("cluster slots are not supported on PostgreSQL " PG_MAJORVERSION);
		else if (slot->kind == NODE_SLOT_LOCAL && slot->data.confirmed_flush < slot_state.resync_lsn)
			row->problem = pstrdup("the node has been resynchronized since; drop the slot");
		else if (slot->kind == NODE_SLOT_COPY)
			row->problem = output_plugin_problem(row->plugin);
		if (!SLOT_IS_INVALIDATED(&slot->data) && !XLogRecPtrIsInvalid(lsn))
			row->retained_bytes = GetXLogInsertRecPtr() - lsn;
		if (slot->kind == NODE_SLOT_ANCHOR)
			row->first_index = retention_first_index();
	}
}

bool
slot_report_has_news(const SlotReport *report, const SlotCatalog *catalog)
{
	uint32		node_id = QuorumShmem->identity.node_id;
	int			recorded = 0;
	ListCell   *cell;

	foreach(cell, report->node_slots)
	{
		const NodeSlot *slot = lfirst(cell);
		const NodeSlot *row = slot_catalog_find_report(catalog, node_id, slot->name, slot->kind);

		/* A backend holds a local slot for each SQL call, which is not worth an entry. */
		if (row == NULL || (slot->kind == NODE_SLOT_COPY && row->is_active != slot->is_active) ||
			row->first_index != slot->first_index || (row->problem == NULL) != (slot->problem == NULL))
			return true;
	}
	foreach(cell, catalog->node_slots)
		if (((NodeSlot *) lfirst(cell))->node_id == node_id)
			recorded++;
	return report->created != NIL || report->dropped != NIL ||
		recorded != list_length(report->node_slots);
}

/* ---- as JSON ---- */

static void
begin_object(StringInfo json, bool is_first, const char *name, const char *plugin)
{
	appendStringInfoString(json, is_first ? "{\"slot_name\":" : ",{\"slot_name\":");
	escape_json(json, name);
	appendStringInfoString(json, ",\"plugin\":");
	escape_json(json, plugin);
}

static void
append_positions(StringInfo json, const char *key, List *slots)
{
	ListCell   *cell;

	appendStringInfo(json, ",\"%s\":[", key);
	foreach(cell, slots)
	{
		const ServerSlot *slot = lfirst(cell);

		begin_object(json, cell == list_head(slots), slot->name, NameStr(slot->data.plugin));
		appendStringInfo(json, ",\"slot_id\":" INT64_FORMAT ",\"confirmed_index\":" UINT64_FORMAT "}",
						 slot->id, slot_confirmed_index(&slot->data));
	}
	appendStringInfoChar(json, ']');
}

static char *
report_to_json(const SlotReport *report)
{
	StringInfoData json;
	ListCell   *cell;

	initStringInfo(&json);
	appendStringInfo(&json, "{\"node_id\":%u,\"lineage\":" INT64_FORMAT,
					 QuorumShmem->identity.node_id, slot_catalog_lineage());
	append_positions(&json, "created", report->created);
	append_positions(&json, "advanced", report->advanced);
	appendStringInfoString(&json, ",\"dropped\":[");
	foreach(cell, report->dropped)
		appendStringInfo(&json, "%s" INT64_FORMAT, cell == list_head(report->dropped) ? "" : ",",
						 ((ClusterSlot *) lfirst(cell))->id);
	appendStringInfoString(&json, "],\"node_slots\":[");
	foreach(cell, report->node_slots)
	{
		const NodeSlot *slot = lfirst(cell);

		begin_object(&json, cell == list_head(report->node_slots), slot->name, slot->plugin);
		appendStringInfo(&json, ",\"kind\":\"%c\",\"active\":%s,\"first_index\":" UINT64_FORMAT
						 ",\"retained_bytes\":" UINT64_FORMAT, slot->kind,
						 slot->is_active ? "true" : "false", slot->first_index, slot->retained_bytes);
		if (slot->problem != NULL)
		{
			appendStringInfoString(&json, ",\"problem\":");
			escape_json(&json, slot->problem);
		}
		appendStringInfoChar(&json, '}');
	}
	appendStringInfoString(&json, "]}");
	return json.data;
}

static void
record_here(const void *json)
{
	Oid			type = TEXTOID;
	Datum		value = CStringGetTextDatum(json);

	(void) sql_execute(RECORD_SQL, (SqlOptions) {.parameters = {1, &type, &value}});
}

void
slot_report_send(const SlotReport *report)
{
	char	   *json = report_to_json(report);
	LeaderRequest request = {record_here, json, RECORD_SQL, json};
	ErrorData  *why_not;

	if (!leader_try_request(&request, &why_not))
		ReThrowError(why_not);
}
