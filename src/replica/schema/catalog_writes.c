/*
 * catalog_writes.c
 *	  Refuses INSERT, UPDATE and DELETE on the system catalogs of a replicated database.
 *
 * Such a change stays on one node, and rows that rely on it would stop apply on all others.  A
 * superuser can still make it on purpose, with quorum.ddl = 'local' or allow_system_table_mods.
 *
 * Process: client backend.  Locks: none.
 */
#include "postgres.h"

#include "access/sysattr.h"
#include "catalog/catalog.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "catalog/pg_statistic.h"
#include "catalog/pg_statistic_ext_data.h"
#include "commands/extension.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/rel.h"

#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "replica/schema/schema_tables.h"
#include "transaction/capture/written_tables.h"

static bool
updates_only_size_estimates(ResultRelInfo *result, EState *state)
{
	const Bitmapset *columns = ExecGetUpdatedCols(result, state);
	int			member = -1;

	while ((member = bms_next_member(columns, member)) >= 0)
	{
		AttrNumber	column = (AttrNumber) (member + FirstLowInvalidHeapAttributeNumber);

		if (column != Anum_pg_class_relpages && column != Anum_pg_class_reltuples &&
			column != Anum_pg_class_relallvisible)
			return false;
	}
	return !bms_is_empty(columns);
}

/* Each node has its own planner statistics, and its own list of databases. */
static bool
changes_definitions(ResultRelInfo *result, EState *state)
{
	Oid			relid = RelationGetRelid(result->ri_RelationDesc);

	if (relid == RelationRelationId)
		return !updates_only_size_estimates(result, state);
	return IsCatalogRelationOid(relid) && relid != StatisticRelationId &&
		relid != StatisticExtDataRelationId && relid != DatabaseRelationId;
}

/* An extension's script runs on each node. */
static bool
is_permitted(void)
{
	return quorum_ddl == DDL_LOCAL || allowSystemTableMods || creating_extension || am_apply_worker ||
		schema_at_own_work() || !in_quorum_database() || !database_is_replicated();
}

void
catalog_writes_finish(QueryCall *call)
{
	EState	   *state = call->query->estate;
	ListCell   *cell;

	foreach(cell, state->es_opened_result_relations)
	{
		ResultRelInfo *result = lfirst(cell);

		if (changes_definitions(result, state) && !is_permitted())
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot change system catalog \"%s\" directly in a replicated database",
							RelationGetRelationName(result->ri_RelationDesc)),
					 errdetail("The other nodes would not get the change."),
					 errhint("Use a DDL statement, or set quorum.ddl to \"local\" and make the change on each node.")));
	}
	query_goes_on(call);
}
