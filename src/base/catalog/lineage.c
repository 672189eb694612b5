/*
 * lineage.c
 *	  The table quorum.lineage; see the header.
 *
 * Locks: ROW EXCLUSIVE on that table.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "base/catalog/lineage.h"
#include "base/catalog/oid_ranges.h"
#include "base/node/shmem.h"
#include "base/util/run_sql.h"

#define STARTS_KEPT 64

bool
lineage_of_node(Lineage *lineage)
{
	NodeIdentity identity;
	const GenerationEntry *last;

	/* Before the journal is open there is no incarnation, and the generation is not known. */
	shmem_get_identity(&identity);
	if (identity.node_id == 0 || identity.incarnation == 0 || identity.is_witness)
		return false;
	last = generation_entry(&identity.generation, identity.generation.number);
	lineage->cluster_id = (int64) identity.cluster_id;
	lineage->branch = last != NULL ? (int64) last->branch : 0;
	lineage->node_id = identity.node_id;
	return true;
}

bool
lineage_of_database(Lineage *lineage)
{
	SqlResult	row = sql_execute("SELECT cluster_id, branch, node_id FROM quorum.lineage WHERE cluster_id IS NOT NULL",
								  (SqlOptions) {.flags = SQL_AS_SUPERUSER});

	if (row.row_count != 1)
		return false;
	lineage->cluster_id = strtoi64(sql_text(&row, 0, 0), NULL, 10);
	lineage->branch = strtoi64(sql_text(&row, 0, 1), NULL, 10);
	lineage->node_id = (uint32) sql_number(&row, 0, 2);
	return true;
}

void
lineage_record(void)
{
	/* The generation changes only with a restart of the consensus worker. */
	static uint64 recorded_incarnation = 0;
	uint64		incarnation = *(volatile uint64 *) &QuorumShmem->identity.incarnation;
	MemoryContext context = CurrentMemoryContext;
	Lineage		lineage;
	char	   *values;

	if (incarnation == recorded_incarnation || incarnation == 0)
		return;
	oid_ranges_start();			/* a copy has its source's OID counter, too */
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	values = !lineage_of_node(&lineage) ? "NULL::bigint, NULL::bigint, NULL::bigint" :
		psprintf("'" INT64_FORMAT "'::bigint, '" INT64_FORMAT "'::bigint, %u::bigint",
				 lineage.cluster_id, lineage.branch, lineage.node_id);
	(void) sql_execute(psprintf("UPDATE quorum.lineage SET (cluster_id, branch, node_id) = (%s)"
								" WHERE (cluster_id, branch, node_id) IS DISTINCT FROM (%s)",
								values, values),
					   (SqlOptions) {.flags = SQL_AS_SUPERUSER});
	PopActiveSnapshot();
	CommitTransactionCommand();
	MemoryContextSwitchTo(context);
	recorded_incarnation = incarnation;
}

void
lineage_note_start(void)
{
	(void) sql_execute(psprintf("UPDATE quorum.lineage SET start_ids = (gen_random_uuid() || start_ids)[:%d],"
								" start_indexes = (" LINEAGE_LAST_INDEX " || start_indexes)[:%d]",
								STARTS_KEPT, STARTS_KEPT),
					   (SqlOptions) {.flags = SQL_AS_SUPERUSER});
}
