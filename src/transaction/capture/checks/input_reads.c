/*
 * input_reads.c
 *	  Refuses or certifies the queries of an input function; see the header.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "catalog/catalog.h"
#include "catalog/pg_class.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_tables.h"
#include "ipc/positions/position.h"
#include "log/rows/writeset_row.h"
#include "transaction/capture/checks/input_reads.h"
#include "transaction/capture/keys/certified_keys.h"

static void
note_table(Oid type, Oid relid, Snapshot snapshot)
{
	const ReplicatedTable *table = replicated_table_by_relid(relid);
	uint64		table_id;

	if (table == NULL || table->state != REPLICATED_TABLE_ACTIVE)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot replicate a value of type %s", format_type_be(type)),
				 errdetail("The type's input function reads table \"%s\", which is not replicated.",
						   get_rel_name(relid)),
				 errhint("Replicate that table first, or store the value as text.")));
	table_id = table->table_id; /* the entry does not outlast a catalog lookup */
	certified_keys_add_input_read(table_id, relid, position_under_snapshot(snapshot));
}

pg_attribute_hot void
input_reads_start(QueryCall *call)
{
	Oid			type = writeset_note_query();
	ListCell   *cell;

	/* The later steps may give the query a newer snapshot.  An older base only rejects more. */
	foreach(cell, OidIsValid(type) ? call->query->plannedstmt->rtable : NIL)
	{
		const RangeTblEntry *entry = lfirst(cell);

		if (entry->rtekind == RTE_RELATION && !IsCatalogRelationOid(entry->relid) &&
			entry->relkind != RELKIND_VIEW && entry->relkind != RELKIND_PARTITIONED_TABLE)
			note_table(type, entry->relid, call->query->snapshot);
	}
	query_goes_on(call);
}
