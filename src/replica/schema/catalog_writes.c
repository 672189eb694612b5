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
#include "catalog/pg_constraint.h"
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

/* The list of columns ends with InvalidAttrNumber. */
static bool
updates_only(ResultRelInfo *result, EState *state, const AttrNumber *columns)
{
	Bitmapset  *others = bms_copy(ExecGetUpdatedCols(result, state));

	if (bms_is_empty(others))
		return false;
	for (; *columns != InvalidAttrNumber; columns++)
		others = bms_del_member(others, *columns - FirstLowInvalidHeapAttributeNumber);
	return bms_is_empty(others);
}

/* Each node has its own planner statistics, and its own list of databases. */
static bool
changes_definitions(ResultRelInfo *result, EState *state)
{
	static const AttrNumber size_estimates[] = {Anum_pg_class_relpages, Anum_pg_class_reltuples,
												Anum_pg_class_relallvisible, InvalidAttrNumber};
	static const AttrNumber validity[] = {Anum_pg_constraint_convalidated, InvalidAttrNumber};
	Oid			relid = RelationGetRelid(result->ri_RelationDesc);

	if (relid == RelationRelationId)
		return !updates_only(result, state, size_estimates);

	/* Rails checks its fixtures by marking each foreign key as not valid, and validating it again. */
	if (relid == ConstraintRelationId)
		return !updates_only(result, state, validity);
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
