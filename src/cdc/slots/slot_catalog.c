/*
 * slot_catalog.c
 *	  Reads quorum.slot and quorum.node_slot; see the header.
 *
 * Locks: ACCESS SHARE on each table while it is read.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/timestamp.h"

#include "base/catalog/lineage.h"
#include "base/catalog/service_tables.h"
#include "base/node/shmem.h"
#include "cdc/slots/slot_catalog.h"

/* The columns, counted from 0. */
enum
{
	SLOT_NAME, SLOT_PLUGIN, SLOT_ID, SLOT_LINEAGE, SLOT_CONFIRMED_INDEX, SLOT_CONFIRMED_AT
};
enum
{
	REPORT_NODE_ID, REPORT_NAME, REPORT_LINEAGE, REPORT_KIND, REPORT_PLUGIN, REPORT_ACTIVE,
	REPORT_FIRST_INDEX, REPORT_RETAINED_BYTES, REPORT_PROBLEM, REPORT_REPORTED_AT
};

typedef struct CatalogReader
{
	SlotCatalog *catalog;
	int64		lineage;
	NodeStatus	status;
} CatalogReader;

typedef void (*RowReader) (CatalogReader *reader, const Datum *values, const bool *nulls);

int64
slot_catalog_lineage(void)
{
	Lineage		lineage;

	return lineage_of_node(&lineage) ? (lineage.cluster_id ^ lineage.branch) | 1 : 0;
}

static void
read_cluster_slot(CatalogReader *reader, const Datum *values, const bool *nulls)
{
	ClusterSlot *slot = palloc(sizeof(ClusterSlot));

	slot->name = TextDatumGetCString(values[SLOT_NAME]);
	slot->plugin = TextDatumGetCString(values[SLOT_PLUGIN]);
	slot->id = DatumGetInt64(values[SLOT_ID]);
	slot->confirmed_index = DatumGetInt64(values[SLOT_CONFIRMED_INDEX]);
	slot->confirmed_at = DatumGetTimestampTz(values[SLOT_CONFIRMED_AT]);
	slot->is_lost = DatumGetInt64(values[SLOT_LINEAGE]) != reader->lineage;
	reader->catalog->cluster_slots = lappend(reader->catalog->cluster_slots, slot);
}

static void
read_node_slot(CatalogReader *reader, const Datum *values, const bool *nulls)
{
	uint32		node_id = DatumGetInt32(values[REPORT_NODE_ID]);
	bool		is_member = false;
	NodeSlot   *slot;

	for (int i = 0; i < reader->status.member_count; i++)
		is_member |= reader->status.members[i].node_id == node_id;

	/* After a restore, the same number may stand for another node. */
	if (!is_member || DatumGetInt64(values[REPORT_LINEAGE]) != reader->lineage)
		return;
	slot = palloc(sizeof(NodeSlot));
	slot->node_id = node_id;
	slot->name = TextDatumGetCString(values[REPORT_NAME]);
	slot->kind = (NodeSlotKind) DatumGetChar(values[REPORT_KIND]);
	slot->plugin = TextDatumGetCString(values[REPORT_PLUGIN]);
	slot->is_active = DatumGetBool(values[REPORT_ACTIVE]);
	slot->first_index = DatumGetInt64(values[REPORT_FIRST_INDEX]);
	slot->retained_bytes = DatumGetInt64(values[REPORT_RETAINED_BYTES]);
	slot->problem = nulls[REPORT_PROBLEM] ? NULL : TextDatumGetCString(values[REPORT_PROBLEM]);
	slot->reported_at = DatumGetTimestampTz(values[REPORT_REPORTED_AT]);
	reader->catalog->node_slots = lappend(reader->catalog->node_slots, slot);
}

static bool
read_table(CatalogReader *reader, ServiceTable table, RowReader read_row, bool waits)
{
	Oid			relid = service_table_relid(table);
	Relation	relation;
	Datum	   *values;
	bool	   *nulls;
	SysScanDesc scan;
	HeapTuple	row;

	if (!service_table_is_replicated(table))
		return true;
	if (waits)
		LockRelationOid(relid, AccessShareLock);
	else if (!ConditionalLockRelationOid(relid, AccessShareLock))
		return false;
	relation = table_open(relid, NoLock);
	values = palloc(RelationGetNumberOfAttributes(relation) * sizeof(Datum));
	nulls = palloc(RelationGetNumberOfAttributes(relation) * sizeof(bool));
	scan = systable_beginscan(relation, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
	{
		heap_deform_tuple(row, RelationGetDescr(relation), values, nulls);
		read_row(reader, values, nulls);
	}
	systable_endscan(scan);
	table_close(relation, AccessShareLock);
	return true;
}

static bool
read_catalog(SlotCatalog *catalog, bool waits)
{
	CatalogReader reader = {.catalog = catalog, .lineage = slot_catalog_lineage()};

	shmem_get_status(&reader.status);
	catalog->cluster_slots = catalog->node_slots = NIL;
	return read_table(&reader, SERVICE_SLOT, read_cluster_slot, waits) &&
		read_table(&reader, SERVICE_NODE_SLOT, read_node_slot, waits);
}

void
slot_catalog_read(SlotCatalog *catalog)
{
	(void) read_catalog(catalog, true);
}

bool
slot_catalog_try_read(SlotCatalog *catalog)
{
	return read_catalog(catalog, false);
}

ClusterSlot *
slot_catalog_find(const SlotCatalog *catalog, const char *name)
{
	ListCell   *cell;

	foreach(cell, catalog->cluster_slots)
		if (strcmp(((ClusterSlot *) lfirst(cell))->name, name) == 0)
			return lfirst(cell);
	return NULL;
}

NodeSlot *
slot_catalog_find_report(const SlotCatalog *catalog, uint32 node_id, const char *name,
						 NodeSlotKind kind)
{
	ListCell   *cell;

	foreach(cell, catalog->node_slots)
	{
		NodeSlot   *slot = lfirst(cell);

		if (slot->node_id == node_id && slot->kind == kind && strcmp(slot->name, name) == 0)
			return slot;
	}
	return NULL;
}

uint32
slot_catalog_find_local(const SlotCatalog *catalog, const char *name, uint32 node_id)
{
	ListCell   *cell;

	foreach(cell, catalog->node_slots)
	{
		NodeSlot   *slot = lfirst(cell);

		if (slot->kind == NODE_SLOT_LOCAL && slot->node_id != node_id && strcmp(slot->name, name) == 0)
			return slot->node_id;
	}
	return 0;
}

SlotListing
slot_lookup(const char *name)
{
	SlotListing listing = {0};
	SlotCatalog catalog;
	const ClusterSlot *slot;
	uint32		other_id;
	bool		is_member = slot_catalog_lineage() != 0;

	slot_catalog_read(&catalog);
	slot = slot_catalog_find(&catalog, name);
	if (slot != NULL && !is_member)
		ereport(ERROR,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("cannot use cluster slot \"%s\" on a server that is not a running member of "
						"the cluster", name),
				 errhint("Retry, or connect to another node.")));
	if (slot != NULL)
	{
		listing.is_cluster_slot = true;
		listing.is_lost = slot->is_lost;
		listing.confirmed_index = slot->confirmed_index;
	}
	other_id = slot_catalog_find_local(&catalog, name, shmem_node_id());
	if (other_id != 0)
		shmem_member_name(other_id, listing.other_node, sizeof(listing.other_node));
	return listing;
}

void
slot_report_lost(const char *name)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cluster slot \"%s\" was created before the cluster was restored from a backup or "
					"forced to continue", name),
			 errdetail("The consumer may have received transactions that the cluster no longer has."),
			 errhint("Drop the slot, create it again, and take a new initial copy.")));
}
