/*
 * read_scope.c
 *	  Which statements read replicated tables, and so need a read barrier.  Process: client backend, inside a transaction.
 *
 * Must err on the side of the barrier: one too many costs a round, one too few is a stale read.  Not for the functions of this extension and
 * of the server itself, which read no replicated table: quorum.status has to answer when nothing else does, and the stream between the
 * nodes, a CALL, must not wait for the quorum that it makes.
 *
 * Where the barrier is deferred, functions and triggers do not count unless the statement names a replicated table; late_barrier.c checks their queries.
 *
 * What is looked at are plans: views, inlined functions and policies are expanded there, and functions that are called stand in their
 * list of dependencies.
 *
 * Locks: relies on those that the statement holds on its tables.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "commands/extension.h"
#include "commands/prepare.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "nodes/plannodes.h"
#include "optimizer/optimizer.h"
#include "parser/analyze.h"
#include "rewrite/rewriteHandler.h"
#include "storage/lock.h"
#include "tcop/utility.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/reltrigger.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/attempt.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat_query.h"
#include "base/util/own_locks.h"
#include "transaction/reads/plan_calls.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/sessions/writer.h"

pg_attribute_hot bool
replicated_data_exists(void)
{
	return shared_tables_exist() || database_capture_is_complete();
}

/* A replicated schema has functions and definitions that the log may change, so no code there is known to be local. */
pg_attribute_hot bool
barrier_is_deferred(void)
{
	return !replicated_schemas_exist() && !database_capture_is_complete() && shared_tables_exist();
}

/* ---- functions ---- */

/* Plans know the functions that they call by the hash value in the system cache alone. */
static List *trusted_hashes = NIL;
static uint64 function_changes = 1;
static uint64 trusted_as_of = 0;

static void
note_function_change(Datum argument, int cache_id, uint32 hash)
{
	function_changes++;
}

static List *
add_hash(List *hashes, Oid function)
{
	return lappend_oid(hashes, GetSysCacheHashValue1(PROCOID, ObjectIdGetDatum(function)));
}

/* Those of this extension, and of the information schema, which are not pinned like other built-in ones. */
static void
load_trusted_functions(void)
{
	static bool is_registered = false;
	uint64		changes = function_changes;
	List	   *hashes = NIL;
	ScanKeyData keys[2];
	ListCell   *cell;
	MemoryContext context;

	if (!is_registered)
		CacheRegisterSyscacheCallback(PROCOID, note_function_change, (Datum) 0);
	is_registered = true;
	foreach(cell, catalog_scan_dependents(ExtensionRelationId, get_extension_oid("pg_quorum", true)))
	{
		Form_pg_depend member = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(cell));

		if (member->classid == ProcedureRelationId && member->deptype == DEPENDENCY_EXTENSION)
			hashes = add_hash(hashes, member->objid);
	}
	ScanKeyInit(&keys[0], Anum_pg_proc_oid, BTGreaterEqualStrategyNumber, F_OIDGE, ObjectIdGetDatum(FirstUnpinnedObjectId));
	ScanKeyInit(&keys[1], Anum_pg_proc_oid, BTLessStrategyNumber, F_OIDLT, ObjectIdGetDatum(FirstNormalObjectId));
	foreach(cell, catalog_scan(ProcedureRelationId, ProcedureOidIndexId, NULL, 2, keys))
		hashes = add_hash(hashes, ((Form_pg_proc) GETSTRUCT((HeapTuple) lfirst(cell)))->oid);

	context = MemoryContextSwitchTo(CacheMemoryContext);
	hashes = list_copy(hashes);
	MemoryContextSwitchTo(context);
	list_free(trusted_hashes);
	trusted_hashes = hashes;
	trusted_as_of = changes;
}

/* Also one that was inlined, since the log may change its definition. */
static bool
calls_user_function(const PlannedStmt *plan)
{
	ListCell   *cell;

	foreach(cell, plan->invalItems)
	{
		PlanInvalItem *item = lfirst_node(PlanInvalItem, cell);

		if (item->cacheId != PROCOID)
			continue;
		if (trusted_as_of != function_changes)
			load_trusted_functions();
		if (!list_member_oid(trusted_hashes, item->hashValue))
			return true;
	}
	return plan_calls(plan, CALL_SERVICE);
}

/* In parallel mode, not even a VOLATILE function can have its snapshot replaced. */
pg_attribute_hot bool
plan_shares_snapshot(const PlannedStmt *plan)
{
	return plan_calls(plan, CALL_SHARES_SNAPSHOT | (plan->parallelModeNeeded ? CALL_RUNS_SQL : 0));
}

bool
plan_may_run_code(const PlannedStmt *plan)
{
	return RESULT_RELATION_COUNT(plan) > 0 || plan_calls(plan, CALL_RUNS_SQL) || calls_user_function(plan);
}

/* Functions that take a descriptor need no barrier: lo_open() has waited. */
pg_attribute_hot static bool
plan_uses_replicated_large_objects(const PlannedStmt *plan)
{
	return (plan_calls(plan, CALL_LARGE_OBJECT) || list_member_oid(plan->relationOids, LargeObjectRelationId) ||
			list_member_oid(plan->relationOids, LargeObjectMetadataRelationId)) && database_capture_is_complete();
}

/* ---- tables ---- */

static bool
has_replicated_rows(Oid relid)
{
	return relation_is_shared(relid) ||
		(get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE && relation_has_replicated_schema(relid));
}

pg_attribute_hot bool
plan_inserts_replicated_rows(const PlannedStmt *plan)
{
	if (plan->commandType != CMD_INSERT)
		return false;
	foreach_result_relation(index, plan)
		if (has_replicated_rows(list_nth_node(RangeTblEntry, plan->rtable, index - 1)->relid))
			return true;
	return false;
}

/* INSERT … VALUES or SELECT, without ON CONFLICT: its target is written and not read. */
static bool
is_plain_insert(const PlannedStmt *plan)
{
	return plan->commandType == CMD_INSERT && !plan->hasModifyingCTE && IsA(plan->planTree, ModifyTable) &&
		((ModifyTable *) plan->planTree)->onConflictAction == ONCONFLICT_NONE;
}

/*
 * The plan names no replicated table, but a migration can change its result all the same: it has a
 * partitioned table whose partitions were all pruned, a materialized view, or nothing but views.  A
 * view over anything else, such as quorum.status, must answer without a quorum.
 */
static bool
depends_on_replicated_definition(const PlannedStmt *plan)
{
	bool		has_only_views = plan->relationOids != NIL;
	ListCell   *cell;

	if (!replicated_schemas_exist())
		return false;
	foreach(cell, plan->relationOids)
	{
		Oid			relid = lfirst_oid(cell);
		char		kind = get_rel_relkind(relid);
		bool		is_defined = (kind == RELKIND_PARTITIONED_TABLE || kind == RELKIND_MATVIEW || kind == RELKIND_VIEW) &&
			relation_has_replicated_schema(relid);

		if (is_defined && kind != RELKIND_VIEW)
			return true;
		has_only_views &= is_defined;
	}
	return has_only_views;
}

pg_attribute_hot bool
plan_names_replicated_table(const PlannedStmt *plan)
{
	ListCell   *cell;

	foreach(cell, plan->relationOids)
		if (relation_is_shared(lfirst_oid(cell)))
			return true;
	return false;
}

pg_attribute_hot bool
plan_reads_replicated_table(const PlannedStmt *plan)
{
	bool		reads_target = !is_plain_insert(plan);
	ListCell   *cell;
	int			index = 0;

	foreach(cell, plan->rtable)
	{
		RangeTblEntry *entry = lfirst_node(RangeTblEntry, cell);

		index++;
		if (entry->rtekind == RTE_RELATION && (reads_target || !IS_RESULT_RELATION(plan, index)) &&
			relation_is_shared(entry->relid))
			return true;
	}
	return false;
}

bool
plan_blocks_apply(const PlannedStmt *plan)
{
	ListCell   *cell;

	foreach(cell, plan->relationOids)
		if (relation_is_shared(lfirst_oid(cell)) && own_locks_include(lfirst_oid(cell), ShareLock))
			return true;
	return false;
}

/* ---- triggers ---- */

/* A foreign key's trigger reads the other table; a user's may read any. */
static bool
trigger_may_read(const Trigger *trigger)
{
	if (trigger->tgenabled == TRIGGER_DISABLED ||
		strcmp(trigger->tgname, CAPTURE_TRIGGER_NAME) == 0 || strcmp(trigger->tgname, TRUNCATE_TRIGGER_NAME) == 0)
		return false;
	if (RI_FKey_trigger_type(trigger->tgfoid) != RI_TRIGGER_NONE)
		return OidIsValid(trigger->tgconstrrelid) && relation_is_shared(trigger->tgconstrrelid);
	return true;
}

static bool
fires_reading_trigger(Oid relid, CmdType command)
{
	Relation	relation = table_open(relid, NoLock);
	bool		found = false;

	/* Any catalog lookup can rebuild the relation's cache entry, which frees its trigdesc. */
	for (int i = 0; relation->trigdesc != NULL && i < relation->trigdesc->numtriggers && !found; i++)
	{
		const Trigger *trigger = &relation->trigdesc->triggers[i];

		found = (command != CMD_INSERT || TRIGGER_FOR_INSERT(trigger->tgtype)) && trigger_may_read(trigger);
	}
	table_close(relation, NoLock);
	return found;
}

static bool
plan_fires_reading_trigger(const PlannedStmt *plan)
{
	CmdType		command = is_plain_insert(plan) ? CMD_INSERT : CMD_UNKNOWN;

	foreach_result_relation(index, plan)
	{
		RangeTblEntry *entry = list_nth_node(RangeTblEntry, plan->rtable, index - 1);

		if (fires_reading_trigger(entry->relid, command))
			return true;
	}
	return false;
}

/* ---- statements ---- */

pg_attribute_hot ReadScope
query_read_scope(const QueryDesc *query)
{
	const PlannedStmt *plan = query->plannedstmt;

	if ((plan->relationOids == NIL && plan->invalItems == NIL) || !replicated_data_exists())
		return READS_NOTHING;
	if (barrier_is_deferred() && !plan_names_replicated_table(plan))
		return plan_calls(plan, CALL_SERVICE) ? READS_TABLES : READS_NOTHING;
	if (calls_user_function(plan) || plan_fires_reading_trigger(plan) ||
		plan_uses_replicated_large_objects(plan))
		return READS_TABLES;
	if (!(is_plain_insert(plan) ? plan_reads_replicated_table(plan) : plan_names_replicated_table(plan)))
		return !is_plain_insert(plan) && depends_on_replicated_definition(plan) ? READS_TABLES : READS_NOTHING;
	return point_write_has_shape(plan) ? READS_WRITTEN_ROW : READS_TABLES;
}

bool
nested_plan_needs_barrier(const PlannedStmt *plan)
{
	return plan_reads_replicated_table(plan) || plan_calls(plan, CALL_SERVICE) ||
		plan_uses_replicated_large_objects(plan);
}

pg_attribute_hot bool
plan_is_local(const PlannedStmt *plan)
{
	return !plan_names_replicated_table(plan) && !plan_calls(plan, CALL_SERVICE);
}

/* EXPLAIN and CREATE TABLE AS may wrap an EXECUTE, and each other. */
static const ExecuteStmt *
wrapped_execute(const Node *statement)
{
	if (statement == NULL || IsA(statement, ExecuteStmt))
		return (const ExecuteStmt *) statement;
	if (IsA(statement, ExplainStmt))
		return wrapped_execute(((const ExplainStmt *) statement)->query);
	if (IsA(statement, CreateTableAsStmt))
		return wrapped_execute(((const CreateTableAsStmt *) statement)->query);
	return IsA(statement, Query) ? wrapped_execute(((const Query *) statement)->utilityStmt) : NULL;
}

typedef struct UtilityScope
{
	const UtilityCall *call;
	bool		is_local;
} UtilityScope;

static void
find_utility_scope(void *argument)
{
	UtilityScope *scope = argument;
	Node	   *statement = scope->call->statement->utilityStmt;
	const ExecuteStmt *execute = wrapped_execute(statement);
	Query	   *query = UtilityContainsQuery(statement);
	PlannedStmt plan = {.type = T_PlannedStmt};
	bool		has_policies;

	if (IsA(statement, CopyStmt) && ((CopyStmt *) statement)->query != NULL)
	{
		RawStmt		source = {.type = T_RawStmt, .stmt = copyObject(((CopyStmt *) statement)->query)};

		query = parse_analyze_fixedparams(&source, scope->call->query, NULL, 0, NULL);
	}
	if (execute != NULL)
		plan.relationOids = list_copy(FetchPreparedStatement(execute->name, true)->plansource->relationOids);
	else if (query != NULL)
		extract_query_dependencies((Node *) QueryRewrite(copyObject(query)), &plan.relationOids, &plan.invalItems,
								   &has_policies);
	scope->is_local = plan_is_local(&plan) && !utility_needs_read_barrier(statement);
}

bool
utility_is_local(const UtilityCall *call)
{
	UtilityScope scope = {call, false};

	/* The rollback releases the locks of the analysis.  They could block the entries that the caller waits for. */
	ErrorData  *error = attempt_try(find_utility_scope, &scope, false);

	if (error != NULL)
		ReThrowError(error);
	return scope.is_local;
}

static bool
copy_needs_read_barrier(const CopyStmt *statement)
{
	Oid			relid;

	if (statement->relation == NULL)
		return false;			/* a query: seen when the executor starts it */

	/* COPY TO takes no lock here, which would block the migration that it may have to wait for. */
	relid = RangeVarGetRelid(statement->relation, statement->is_from ? RowExclusiveLock : NoLock, true);
	if (!OidIsValid(relid))
		return replicated_schemas_exist();	/* the wait may bring the table */
	if (barrier_is_deferred() && !relation_is_shared(relid))
		return false;

	/* Unique indexes are read too, and another node may have deleted a key. */
	if (statement->is_from)
		return fires_reading_trigger(relid, CMD_INSERT) || (writer_is_multi_primary() && has_replicated_rows(relid));

	/* From PostgreSQL 19 on, COPY TO also reads the partitions of a table. */
	return has_replicated_rows(relid);
}

/* A new key of a local table is checked under a lock that blocks apply, so the wait must come before that lock. */
static bool
validates_local_key(const AlterTableStmt *statement)
{
	ListCell   *cell;

	foreach(cell, statement->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);
		const Constraint *key = command->subtype == AT_AddConstraint ? (Constraint *) command->def : NULL;
		Oid			referenced;

		if (key == NULL || key->contype != CONSTR_FOREIGN || key->skip_validation)
			continue;
		referenced = RangeVarGetRelid(key->pktable, NoLock, true);
		if (relation_is_shared(referenced) && !own_locks_include(referenced, ShareLock))
			return !relation_is_shared(RangeVarGetRelid(statement->relation, NoLock, true));
	}
	return false;
}

/* TRUNCATE conflicts with every write to its tables that this node has yet to apply. */
static bool
truncate_needs_read_barrier(const TruncateStmt *statement)
{
	ListCell   *cell;

	foreach(cell, writer_is_multi_primary() ? statement->relations : NIL)
		if (has_replicated_rows(RangeVarGetRelid(lfirst_node(RangeVar, cell), NoLock, true)))
			return true;
	return false;
}

bool
utility_needs_read_barrier(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_CopyStmt:
			return shared_tables_exist() && copy_needs_read_barrier((CopyStmt *) statement);
		case T_TruncateStmt:
			return shared_tables_exist() && truncate_needs_read_barrier((TruncateStmt *) statement);
		case T_CallStmt:
			return replicated_data_exists() && !barrier_is_deferred() &&
				get_func_namespace(((CallStmt *) statement)->funcexpr->funcid) != get_namespace_oid("quorum", true);
		case T_DoStmt:
			return replicated_data_exists() && !barrier_is_deferred();
		case T_AlterTableStmt:
			return barrier_is_deferred() && validates_local_key((AlterTableStmt *) statement);
		default:
			return false;
	}
}

bool
utility_merely_starts_query(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_ExplainStmt:
		case T_CreateTableAsStmt:
		case T_RefreshMatViewStmt:
		case T_ExecuteStmt:
		case T_DeclareCursorStmt:
			return true;
		case T_CopyStmt:
			return !((CopyStmt *) statement)->is_from;
		default:
			return false;
	}
}
