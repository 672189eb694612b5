/*
 * catalog_writes.c
 *	  Lists the ways in which a transaction may write the system catalogs of a replicated database.
 *
 * Rows written in one of these ways are explained (catalog_rows.h), and complete.c refuses to
 * commit any others.  Such a change would stay on one node, and rows that rely on it would stop
 * apply on all others.  It can still be made on purpose, with quorum.ddl = 'local'.
 *
 * Process: client backend.  Locks: none.
 */
#include "postgres.h"

#include "access/sysattr.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_database.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_statistic.h"
#include "catalog/pg_statistic_ext_data.h"
#include "commands/extension.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/rel.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "schema/capture/catalog_updates.h"
#include "schema/capture/catalog_writes.h"
#include "schema/capture/database_updates.h"
#include "schema/common/schema_tables.h"
#include "transaction/capture/checks/complete.h"
#include "transaction/capture/rows/written_tables.h"

/* ---- utility statements ---- */

/*
 * ddl_capture.c replicates DDL, finds it to be local, or refuses it.  The other statements change
 * only files, statistics and temporary objects.  DO and CALL are not listed: each statement in them
 * comes here by itself.
 */
static bool
may_write_catalogs(Node *statement)
{
	return IsA(statement, VacuumStmt) || IsA(statement, ReindexStmt) || IsA(statement, TruncateStmt) ||
		IsA(statement, DiscardStmt) || GetCommandLogLevel(statement) == LOGSTMT_DDL;
}

/* Not inlined, so that other statements do not need the stack for a bracket. */
static pg_noinline void
run_in_bracket(const UtilityCall *call)
{
	CatalogBracket bracket;

	catalog_bracket_open(&bracket);
	utility_goes_on(call);
	catalog_bracket_close(&bracket);
}

/*
 * Also while the database is not replicated, because it may be by the time of COMMIT.  A subcommand
 * is not captured, so it needs the bracket of a statement around it.
 */
void
catalog_writes_utility(UtilityCall *call)
{
	if (!am_apply_worker && call->context != PROCESS_UTILITY_SUBCOMMAND && IsTransactionState() &&
		may_write_catalogs(call->statement->utilityStmt) && in_quorum_database())
		run_in_bracket(call);
	else
		utility_goes_on(call);
}

/* Tablespaces are directories of this machine, and a collation's version is that of its library. */
static bool
concerns_this_machine(Node *statement)
{
	return IsA(statement, AlterCollationStmt) ||
		(IsA(statement, GrantStmt) && ((GrantStmt *) statement)->objtype == OBJECT_TABLESPACE);
}

void
catalog_writes_check_unreplicated(Node *statement, const DdlEffects *effects,
								  const CatalogBracket *bracket)
{
	if (effects->temporary > 0 || effects->local > 0 || concerns_this_machine(statement) ||
		!database_is_replicated() || !catalog_bracket_has_rows(bracket))
		return;
	report_left_behind(psprintf("this %s statement", GetCommandTagName(CreateCommandTag(statement))),
					   "The statement changes an object that is neither replicated nor local, such "
					   "as one in schema pg_catalog, information_schema or quorum.",
					   "Set quorum.ddl to \"local\" and run the statement on each node.");
}

/* ---- the temporary schema ---- */

/*
 * Any query that needs the session's temporary schema sets it up, current_schema() for example.
 * That creates the schema, or drops what a crashed session has left in it.  Only this cleanup of
 * temporary objects skips extensions, and DISCARD, which does it too, has a bracket.
 */
void
catalog_writes_note_access(ObjectAccessType access, Oid class_id, Oid object_id, void *argument)
{
	if (access == OAT_POST_CREATE && class_id == NamespaceRelationId &&
		ddl_schema_is_temporary(object_id))
		catalog_rows_explain(NamespaceRelationId, 1);
	else if (access == OAT_DROP && !catalog_bracket_is_open() &&
			 (((ObjectAccessDrop *) argument)->dropflags & PERFORM_DELETION_SKIP_EXTENSIONS) != 0)
		catalog_rows_permit(InvalidOid);
}

/* ---- INSERT, UPDATE and DELETE ---- */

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

/* Each node has its own planner statistics. */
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
	return relid != StatisticRelationId && relid != StatisticExtDataRelationId;
}

/* An extension's script runs on each node. */
static bool
is_permitted(void)
{
	return quorum_ddl == DDL_LOCAL || creating_extension || am_apply_worker || schema_at_own_work() ||
		!in_quorum_database() || !database_is_replicated();
}

/* The ALTER EXTENSION that has to follow explains the row (ddl_extensions.c). */
static bool
forces_extension_version(ResultRelInfo *result, EState *state)
{
	static const AttrNumber version[] = {Anum_pg_extension_extversion, InvalidAttrNumber};

	return RelationGetRelid(result->ri_RelationDesc) == ExtensionRelationId && !is_permitted() &&
		updates_only(result, state, version) && database_capture_is_complete() &&
		!catalog_bracket_is_open();
}

/*
 * An UPDATE is judged at COMMIT, since the transaction may undo it.  Returns false if the query has
 * written other rows too.  Those would not show inside a bracket.
 */
static bool
leave_to_commit(ResultRelInfo *result, EState *state)
{
	Oid			catalog = RelationGetRelid(result->ri_RelationDesc);

	if (bms_is_empty(ExecGetUpdatedCols(result, state)) || catalog_bracket_is_open())
		return false;
	catalog_rows_explain(catalog, catalog_updates_note(result->ri_RelationDesc, state));
	return !list_member_oid(catalogs_unexplained(), catalog);
}

static void
check_target(ResultRelInfo *result, EState *state)
{
	Relation	catalog = result->ri_RelationDesc;

	if (!IsCatalogRelation(catalog) || forces_extension_version(result, state))
		return;
	if (RelationGetRelid(catalog) == DatabaseRelationId)
	{
		if (!is_permitted())
			database_updates_replicate(result, state);
	}
	else if (changes_definitions(result, state) && !is_permitted() && !leave_to_commit(result, state))
		catalog_updates_report(RelationGetRelid(catalog), NULL);
	catalog_rows_explain_all(RelationGetRelid(catalog));
}

/*
 * COMMIT would refuse the rows as well, but not if the query runs inside a DDL statement.  The check
 * comes last because a statement in WITH may write only now.
 */
void
catalog_writes_finish(QueryCall *call)
{
	EState	   *state = call->query->estate;
	ListCell   *cell;

	query_goes_on(call);
	foreach(cell, state->es_opened_result_relations)
		check_target(lfirst(cell), state);
}
