/*
 * quarantine.c
 *	  Refuses statements that use a table whose copy on this node is known to differ from that of a majority (base/catalog/table_health.h).
 *	  The same goes for all replicated tables while the initial sync is unfinished (base/catalog/unfinished_copy.h),
 *	  and until an outdated extension has been updated (base/catalog/extension_version.h).
 *	  Stale suspended tables are a prefix of the log, so only linearizable reads of those are refused.
 *	  The same hooks ask frozen_rows.h.
 *
 * Process: client backend, parallel workers, any other that runs queries; not the apply worker.  Whatever the read consistency:
 * local reads promise a prefix of the log, and rows that differ are none.  Maintenance goes through (VACUUM, REINDEX), and so do
 * the functions of this extension, which read the heap without a query.
 *
 * Must never let a query through that returns such rows: those of views, functions, triggers and foreign keys are looked at like
 * the client's own.
 *
 * Locks: relies on those that the statement holds on its tables.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/extension.h"
#include "executor/executor.h"
#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/catalog/extension_version.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/catalog_scan.h"
#include "base/util/hook_call.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/reads/frozen_rows.h"
#include "transaction/reads/read_barrier.h"


/* Cheap where all is well, which is nearly always; but after a start it is the table that tells, until the apply worker has read it. */
static bool
may_be_quarantined(void)
{
	return !am_apply_worker && IsTransactionState() && in_quorum_database() &&
		(replicated_tables_quarantined() || stale_tables_exist() || copy_is_unfinished_for_snapshot() ||
		 replicated_tables_await_update());
}

/* A table of a replicated schema exists before it is registered. */
static void
refuse_if_half_copied(Oid relid)
{
	if (!OidIsValid(relid) || !copy_is_unfinished_for_snapshot() ||
		(replicated_table_by_relid(relid) == NULL && !relation_has_replicated_schema(relid)))
		return;
	if (!copy_is_unfinished())
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("cannot use \"%s\" with a snapshot from before the end of this node's initial sync",
						get_rel_name(relid)),
				 errhint("Retry the transaction.")));
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("cannot use \"%s\" before this node's initial sync has ended", get_rel_name(relid)),
			 errdetail("The replicated tables are incomplete."),
			 errhint("Connect to another node. quorum.snapshot_progress shows the progress.")));
}

static void
refuse_if_quarantined(Oid relid)
{
	const ReplicatedTable *table;
	char	   *name;

	if (replicated_tables_await_update() && !creating_extension && replicated_table_by_relid(relid) != NULL)
		refuse_outdated_extension();
	refuse_if_half_copied(relid);

	/* The upgrade needs the table, and so does the comparison before the resumption. */
	if (quorum_read_consistency == READ_LINEARIZABLE && quorum_ddl != DDL_LOCAL && !sql_is_running() &&
		relation_is_stale(relid))
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("suspended table \"%s\" is stale on this node", get_rel_name(relid)),
				 errdetail("The node has missed commits, and gets their rows when the tables are resumed."),
				 errhint("Connect to another node. SET quorum.read_consistency = 'local' reads what this node has.")));
	table = OidIsValid(relid) ? replicated_table_by_relid(relid) : NULL;
	if (table == NULL || table->quarantined_index == 0)
		return;
	name = qualified_name_of(relid);
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("table %s is quarantined on this node: its rows differ from those of a majority of the nodes", name),
			 errdetail("The difference was found by the check at log index %llu.", (unsigned long long) table->quarantined_index),
			 errhint("Connect to another node until an administrator has called quorum.repair('%s') on this one. "
					 "The majority can be wrong, so review quorum.diverging_keys() first.", name)));
}

/*
 * Those of views and inlined functions stand there too.  Not the plan's relationOids, where a regclass constant counts:
 * quorum.repair('t') must go through.
 */
static void
check_tables(List *range_table, void (*check) (Oid relid))
{
	ListCell   *cell;

	foreach(cell, range_table)
	{
		RangeTblEntry *entry = lfirst_node(RangeTblEntry, cell);

		if (entry->rtekind == RTE_RELATION)
			check(entry->relid);
	}
}

pg_attribute_hot void
quarantine_check_plan(const PlannedStmt *plan)
{
	if (plan->rtable != NIL && may_be_quarantined())
		check_tables(plan->rtable, refuse_if_quarantined);
	if (plan->rtable != NIL && frozen_rows_may_exist())
		check_tables(plan->rtable, frozen_rows_check);
}

pg_attribute_hot void
quarantine_start(QueryCall *call)
{
	if ((call->flags & EXEC_FLAG_EXPLAIN_ONLY) == 0)
		quarantine_check_plan(call->query->plannedstmt);
	query_goes_on(call);
}

void
quarantine_utility(UtilityCall *call)
{
	const CopyStmt *copy = (CopyStmt *) call->statement->utilityStmt;
	ListCell   *cell;

	if (IsA(copy, CopyStmt) && copy->relation != NULL && may_be_quarantined())
		foreach(cell, relation_with_partitions(RangeVarGetRelid(copy->relation, AccessShareLock, true)))
			refuse_if_quarantined(lfirst_oid(cell));
	if (IsA(copy, CopyStmt) && copy->relation != NULL && frozen_rows_may_exist())
		foreach(cell, relation_with_partitions(RangeVarGetRelid(copy->relation, AccessShareLock, true)))
			frozen_rows_check(lfirst_oid(cell));
	utility_goes_on(call);
}
