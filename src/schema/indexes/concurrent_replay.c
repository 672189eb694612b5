/*
 * concurrent_replay.c
 *	  Applies the steps of a CONCURRENTLY statement; see the header.
 *
 * Locks: SHARE UPDATE EXCLUSIVE on the table; SHARE to define an index or to build it at once, and in
 * multi-primary mode on the tables that a detach concerns; ACCESS EXCLUSIVE on a detached partition.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "nodes/makefuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parse_utilcmd.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/partcache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/invalid_indexes.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/workers.h"
#include "base/util/attempt.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "base/util/internal_query.h"
#include "base/util/owner_privileges.h"
#include "schema/common/ddl_session.h"
#include "schema/indexes/concurrent_replay.h"
#include "schema/indexes/concurrently.h"
#include "schema/indexes/referenced_indexes.h"
#include "tables/apply_internal.h"
#include "tables/definitions/table_definition.h"
#include "tables/indexes/stand_in_indexes.h"
#include "transaction/sessions/writer.h"

/*
 * From PostgreSQL 19 on, a concurrent detach adds no CHECK constraint, so a replica does as the origin
 * did.  A script has already created the constraint with the table.
 */
static bool origin_added_constraint = false;

#define LARGE_TABLE_BLOCKS 1024 /* 8 MB: an index of it is built in some 100 ms */

/* ---- dropping an index ---- */

static char *
leftover_name(Oid index, const char *suffix)
{
	return ChooseRelationName(get_rel_name(index), NULL, suffix, get_rel_namespace(index), false);
}

/* The origin accepts duplicates from now on. */
static void
stop_enforcing(Oid index)
{
	Relation	catalog = table_open(IndexRelationId, RowExclusiveLock);
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for index %u", index);
	((Form_pg_index) GETSTRUCT(tuple))->indisunique = false;
	((Form_pg_index) GETSTRUCT(tuple))->indnullsnotdistinct = false;
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

static void
drop_index(Oid index)
{
	ObjectAddress address;

	ObjectAddressSet(address, RelationRelationId, index);
	performDeletion(&address, DROP_CASCADE, PERFORM_DELETION_QUIETLY);
	CommandCounterIncrement();
}

static List *retired = NIL;		/* OIDs, in TopTransactionContext */

/* Not earlier, because a transaction that waits for its verdict would keep the table's readers out. */
pg_attribute_hot void
concurrent_replay_xact(XactEvent event)
{
	List	   *indexes = retired;
	ListCell   *cell;

	origin_added_constraint = false;
	retired = NIL;
	if (event != XACT_EVENT_PRE_COMMIT)
		return;
	foreach(cell, indexes)
	{
		const char *name = get_rel_name(lfirst_oid(cell));

		if (name == NULL || !is_leftover_name(name))
			continue;			/* it was dropped, or the step was rolled back */
		PushActiveSnapshot(GetTransactionSnapshot());
		if (ConditionalLockRelationOid(IndexGetRelation(lfirst_oid(cell), false), AccessExclusiveLock))
			drop_index(lfirst_oid(cell));
		else
			index_builder_want();
		PopActiveSnapshot();
	}
}

/*
 * Apply cannot wait for the table's users, so the index only gives up its name.  It is dropped at the commit
 * if there are none, and otherwise by the index builder.
 */
static void
retire_index(Oid index)
{
	MemoryContext old_context;

	referenced_indexes_release(index);
	if (get_index_ref_constraints(index) != NIL)
	{
		drop_index(index);		/* with the local foreign keys that need it */
		return;
	}
	index_leave_invalid(index, true);
	stop_enforcing(index);
	if (!is_leftover_name(get_rel_name(index)))
		RenameRelationInternal(index, leftover_name(index, "ccold"), true, true);
	CommandCounterIncrement();
	old_context = MemoryContextSwitchTo(TopTransactionContext);
	retired = lappend_oid(retired, index);
	MemoryContextSwitchTo(old_context);
}

/* ---- making an index valid ---- */

/* REINDEX would lock the index itself, which every query on the table opens, valid or not. */
static void
replace_by_copy(void *argument)
{
	Oid			index = *(Oid *) argument;
	Relation	table = table_open(IndexGetRelation(index, false), ShareLock);
	OwnerPrivileges saved;
	Oid			copy;

	owner_privileges_assume(&saved, table->rd_rel->relowner);
	copy = create_unbuilt_index_copy(table, index, leftover_name(index, "ccnew"));
	owner_privileges_restore(&saved);
	CommandCounterIncrement();
	rebuild_index(copy);
	CommandCounterIncrement();
	index_concurrently_swap(copy, index, leftover_name(index, "ccold"));
	CacheInvalidateRelcache(table);
	CommandCounterIncrement();
	retire_index(index);
	table_close(table, NoLock);
}

static void
build_watched(void *index)
{
	owner_privileges_look_into_functions(replace_by_copy, index);
}

/* As for any new index: if a user's function fails on this node alone, apply goes on without the index. */
static void
build_now(Oid index)
{
	ErrorData  *error = attempt_try(build_watched, &index, true);

	if (error == NULL)
		return;
	if (apply_is_tentative || error_is_transient(error->sqlerrcode) || !own_indexes_invalidate_new(index, error->message))
		ReThrowError(error);
	owner_privileges_forget_failed_function();
}

static void
make_valid(Oid index, Oid table, bool is_unique)
{
	bool		should_wait;

	if (get_index_isvalid(index) || index_state(index) == INDEX_UNBUILT)
		return;
	should_wait = ddl_index_is_for_builder(table, is_unique) ||
		(!is_unique && !ConditionalLockRelationOid(table, ShareLock));
	if (!should_wait || !own_indexes_leave_to_builder(index))
		build_now(index);
}

/* ---- steps ---- */

/* Locks the table first, because the index builder may be about to give that name to another index. */
static Oid
find_index(const char *schema_name, const char *name, Oid *table)
{
	Oid			schema = schema_name != NULL ? get_namespace_oid(schema_name, true) : InvalidOid;
	Oid			index = get_relname_relid(name, schema);

	while (!OidIsValid(*table = IndexGetRelation(index, true)))
	{
		Oid			replaced = index;

		AcceptInvalidationMessages();
		index = get_relname_relid(name, schema);
		if (index == replaced)
			return InvalidOid;
	}
	LockRelationOid(*table, ShareUpdateExclusiveLock);
	index = get_relname_relid(name, schema);
	return relation_has_replicated_schema(index) ? index : InvalidOid;
}

static void
apply_drop_step(const DropStmt *statement, DdlStep step)
{
	RangeVar   *name = makeRangeVarFromNameList(linitial_node(List, statement->objects));
	Oid			table;
	Oid			index = find_index(name->schemaname, name->relname, &table);

	/* It is missing if it was left by a failure under pg_quorum 1.1. */
	if (!OidIsValid(index))
		return;
	if (step != DDL_STEP_FIRST)
		retire_index(index);
	else if (!stand_in_keep(index))
		index_leave_invalid(index, true);
}

/* Returns false if the index is missing, for the same reason.  Then the statement creates it. */
static bool
apply_valid_step(const IndexStmt *statement)
{
	Oid			table;
	Oid			index;

	if (statement->idxname == NULL)
		writeset_malformed("an index without a name is made valid");
	index = find_index(statement->relation->schemaname, statement->idxname, &table);
	if (OidIsValid(index))
		make_valid(index, table, statement->unique);
	return OidIsValid(index);
}

void
concurrent_replay_step(DdlStatement *statement)
{
	Node	   *node = statement->node;
	DdlStep		step = statement->record.step;

	origin_added_constraint = step == DDL_STEP_FIRST && statement->record.effects != NULL &&
		strchr(statement->record.effects, '+') != NULL;
	if (step == DDL_STEP_WHOLE)
		return;
	PushActiveSnapshot(GetTransactionSnapshot());
	if (IsA(node, DropStmt))
	{
		apply_drop_step((DropStmt *) node, step);
		statement->stop = true;
	}
	else if (IsA(node, IndexStmt) && step == DDL_STEP_LAST)
	{
		int			level = NewGUCNestLevel();

		ddl_session_assume_memory(&statement->record);
		statement->stop = apply_valid_step((IndexStmt *) node);
		AtEOXact_GUC(true, level);
	}
	else if (IsA(node, AlterTableStmt) && step == DDL_STEP_LAST)
		linitial_node(AlterTableCmd, ((AlterTableStmt *) node)->cmds)->subtype = AT_DetachPartitionFinalize;
	PopActiveSnapshot();
}

/* ---- statements that the utility hook takes over ---- */

static void
define_invalid_index(IndexStmt *statement, const char *text)
{
	Oid			table = RangeVarGetRelid(statement->relation, ShareLock, false);
	Oid			index;

	statement->concurrent = false;
	index = define_unbuilt_index(table, transformIndexStmt(table, statement, text));
	CommandCounterIncrement();
	if (OidIsValid(index))
		index_leave_invalid(index, false);
}

/* Runs one command of ALTER TABLE under the lock that DETACH CONCURRENTLY takes, instead of its own. */
static void
alter_concurrently(const UtilityCall *call, Oid relid, AlterTableType subtype, Node *definition)
{
	AlterTableUtilityContext context = {.pstmt = call->statement, .queryString = call->query, .relid = relid};
	AlterTableStmt *statement = makeNode(AlterTableStmt);
	AlterTableCmd *command = makeNode(AlterTableCmd);

	command->subtype = subtype;
	command->def = definition;
	statement->relation = makeRangeVar(get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid), -1);
	statement->cmds = list_make1(command);
	statement->objtype = OBJECT_TABLE;
	AlterTable(statement, ShareUpdateExclusiveLock, &context);
	CommandCounterIncrement();
}

/* The CHECK constraint that PostgreSQL puts in place of the partition bound, or NULL if it adds none. */
static Constraint *
constraint_for_bound(Oid parent_id, Oid partition_id)
{
	Relation	parent = table_open(parent_id, NoLock);
	Relation	partition = table_open(partition_id, NoLock);
	List	   *bound = (List *) eval_const_expressions(NULL, (Node *) RelationGetPartitionQual(partition));
	Constraint *constraint = NULL;

	if (RelationGetPartitionKey(parent)->strategy != PARTITION_STRATEGY_HASH &&
		!PartConstraintImpliedByRelConstraint(partition, bound))
	{
		constraint = makeNode(Constraint);
		constraint->contype = CONSTR_CHECK;
		constraint->cooked_expr = nodeToString(make_ands_explicit(bound));
		constraint->initially_valid = constraint->skip_validation = true;
		constraint->location = -1;
#if PG_VERSION_NUM >= 180000
		constraint->is_enforced = true;
#endif
	}
	table_close(partition, NoLock);
	table_close(parent, NoLock);
	return constraint;
}

static void
set_detach_pending(Oid parent, Oid partition, bool is_pending)
{
	Relation	catalog = table_open(InheritsRelationId, RowExclusiveLock);
	List	   *rows = catalog_scan_by_oid(InheritsRelationId, InheritsRelidSeqnoIndexId, NULL,
										   Anum_pg_inherits_inhrelid, partition);
	HeapTuple	tuple = rows != NIL ? linitial(rows) : NULL;

	if (!HeapTupleIsValid(tuple) || ((Form_pg_inherits) GETSTRUCT(tuple))->inhparent != parent)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("relation \"%s\" is not a partition of relation \"%s\"",
						get_rel_name(partition), get_rel_name(parent))));
	((Form_pg_inherits) GETSTRUCT(tuple))->inhdetachpending = is_pending;
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	table_close(catalog, RowExclusiveLock);
	CacheInvalidateRelcacheByRelid(parent);
	CommandCounterIncrement();
}

static void
begin_detach(const UtilityCall *call, Oid parent, Oid partition)
{
	Constraint *constraint = origin_added_constraint ? constraint_for_bound(parent, partition) : NULL;
	ListCell   *cell;

	/* These are among the entry's certified keys, which protect only what apply locks. */
	if (writer_is_multi_primary())
		foreach(cell, tables_concerned_by_detach(parent, partition))
			LockRelationOid(lfirst_oid(cell), ShareLock);
	if (constraint != NULL)
		alter_concurrently(call, partition, AT_AddConstraint, (Node *) constraint);
	set_detach_pending(parent, partition, true);
}

/* FINALIZE itself would wait for every older snapshot on this node, whichever tables it reads. */
static void
finish_detach(const UtilityCall *call, Oid parent, Oid partition, PartitionCmd *command)
{
	set_detach_pending(parent, partition, false);
	command->concurrent = false;
	alter_concurrently(call, parent, AT_DetachPartition, (Node *) command);
}

/* Returns false if the statement is no step of a concurrent detach. */
static bool
run_detach_step(const UtilityCall *call, const AlterTableStmt *statement)
{
	const AlterTableCmd *command = statement->cmds != NIL ? linitial(statement->cmds) : NULL;
	PartitionCmd *detach;
	Oid			parent;
	Oid			partition;

	if (command == NULL || (command->subtype != AT_DetachPartitionFinalize &&
							!(command->subtype == AT_DetachPartition && ((PartitionCmd *) command->def)->concurrent)))
		return false;
	detach = copyObject(castNode(PartitionCmd, command->def));
	parent = RangeVarGetRelid(statement->relation, ShareUpdateExclusiveLock, false);
	partition = RangeVarGetRelid(detach->name, ShareUpdateExclusiveLock, false);
	if (command->subtype == AT_DetachPartitionFinalize)
		finish_detach(call, parent, partition, detach);
	else
		begin_detach(call, parent, partition);
	return true;
}

void
concurrent_replay_utility(UtilityCall *call)
{
	Node	   *node = call->statement->utilityStmt;

	if (am_apply_worker && IsA(node, IndexStmt) && ((IndexStmt *) node)->concurrent)
		define_invalid_index(copyObject((IndexStmt *) node), call->query);
	else if (!am_apply_worker || !IsA(node, AlterTableStmt) || !run_detach_step(call, (AlterTableStmt *) node))
		utility_goes_on(call);
}

/* ---- scripts ---- */

#define IN_DUMP(relid) \
	" JOIN pg_class AS c ON c.oid = " relid " JOIN pg_namespace AS n ON n.oid = c.relnamespace" \
	" WHERE n.nspname !~ '^pg_' AND (n.nspname = $1 OR ($1 = '' AND n.nspname <> 'quorum'))"

/* The OID, the definition, and a statement that attaches it to a partitioned index, if it is. */
static const char invalid_indexes_query[] =
	"SELECT c.oid, pg_get_indexdef(c.oid), coalesce((SELECT format('ALTER INDEX %s ATTACH PARTITION %s;',"
	"  inhparent::regclass, inhrelid::regclass) FROM pg_inherits WHERE inhrelid = c.oid), '')"
	" FROM pg_index AS i" IN_DUMP("i.indexrelid")
	" AND NOT i.indisvalid AND c.relkind = 'i' AND c.relname !~ '_cc(new|old)[0-9]*$'"
	" AND NOT EXISTS (SELECT FROM pg_seclabel AS l WHERE l.classoid = 'pg_class'::regclass"
	"  AND l.objoid IN (c.oid, i.indrelid) AND l.provider = '" LOCAL_OBJECT_PROVIDER "')"
	" ORDER BY c.relname, n.nspname";

static const char pending_detaches_query[] =
	"SELECT format('ALTER TABLE %s DETACH PARTITION %s CONCURRENTLY;', inhparent::regclass, inhrelid::regclass)"
	" FROM pg_inherits" IN_DUMP("inhrelid")
	" AND inhdetachpending AND NOT EXISTS (SELECT FROM pg_seclabel AS l WHERE l.classoid = 'pg_class'::regclass"
	"  AND l.objoid IN (c.oid, inhparent) AND l.provider = '" LOCAL_OBJECT_PROVIDER "') ORDER BY 1";

char *
concurrent_replay_script(const char *schema_name)
{
	List	   *rows = internal_query_texts(invalid_indexes_query, TEXT_PARAMETER(schema_name));
	StringInfoData script;
	ListCell   *cell;

	initStringInfo(&script);
	for (int i = 0; i < list_length(rows); i += 3)
	{
		const char *definition = list_nth(rows, i + 1);
		const char *name = strstr(definition, "INDEX ") + strlen("INDEX ");
		bool		is_left_invalid = index_state(atooid(list_nth(rows, i))) == INDEX_LEFT_INVALID;

		/* The others are valid in the cluster, and only this node has not built them. */
		appendStringInfo(&script, "%.*s%s%s;%s\n", (int) (name - definition), definition,
						 is_left_invalid ? "CONCURRENTLY " : "", name, (char *) list_nth(rows, i + 2));
	}
	foreach(cell, internal_query_texts(pending_detaches_query, TEXT_PARAMETER(schema_name)))
		appendStringInfo(&script, "%s\n", (char *) lfirst(cell));
	return script.data;
}

/*
 * Building an index of a large table would stop apply for long.  A unique index cannot wait, though,
 * if this node accepts writes too, or if apply may need it to find rows for lack of a primary key.
 */
bool
ddl_index_is_for_builder(Oid relid, bool is_unique)
{
	uint64		blocks = 0;
	ListCell   *cell;

	if (is_unique && writer_is_multi_primary())
		return false;
	foreach(cell, find_all_inheritors(relid, NoLock, NULL))
	{
		Relation	relation = table_open(lfirst_oid(cell), AccessShareLock);
		bool		is_fit = !is_unique || relation->rd_rel->relkind != RELKIND_RELATION || OidIsValid(primary_key_index(relation));

		if (relation->rd_rel->relkind == RELKIND_RELATION)
			blocks += RelationGetNumberOfBlocks(relation);
		table_close(relation, NoLock);
		if (!is_fit)
			return false;
	}
	return blocks > LARGE_TABLE_BLOCKS;
}
