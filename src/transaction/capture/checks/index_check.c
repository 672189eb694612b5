/*
 * index_check.c
 *	  Evaluates index expressions and predicates as other nodes will.  See index_check.h.
 *
 * Must never change anything: the functions run read-only.  An empty table has no rows to evaluate,
 * so the bodies of SQL functions are validated as well.
 *
 * Locks: ACCESS SHARE on the tables.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/index.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "executor/executor.h"
#include "nodes/nodeFuncs.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/workers.h"
#include "base/util/as_other_node.h"
#include "base/util/catalog_scan.h"
#include "base/util/internal_query.h"
#include "base/util/relation_cache.h"
#include "log/rows/table_rows.h"
#include "transaction/capture/checks/index_check.h"

#define SAMPLE_ROWS 1000

typedef struct ComputedIndex
{
	char	   *name;
	List	   *expressions;	/* of ExprState */
	ExprState  *predicate;
} ComputedIndex;

struct IndexCheck
{
	Oid			owner;
	EState	   *estate;
	List	   *indexes;		/* of ComputedIndex */
	uint64		rows_left;		/* of a scan */
};

/* What index_check_new_row() keeps of a table. */
typedef struct WrittenTable
{
	CachedRelation cached;
	bool		calls_users;	/* in some index */
	uint64		generation;		/* in which `check` was built */
	IndexCheck *check;			/* in TopTransactionContext */
} WrittenTable;

static RelationCache written_tables = {"pg_quorum index checks", sizeof(WrittenTable)};
static uint64 generation = 1;	/* ends with the transaction, or when a function changes */

/* OIDs, in TopTransactionContext. */
static List *new_relations = NIL;
static List *changed_functions = NIL;

/* The index that this session's CREATE INDEX CONCURRENTLY has committed, but not finished. */
static Oid	unfinished_index = InvalidOid;

/* ---- the functions of an index ---- */

typedef struct Search
{
	bool		validates;		/* the bodies of SQL functions */
	bool		skips_c;		/* which hardly ever resolves a name */
	bool		found;			/* a function that may depend on the search path */
} Search;

static bool
visit_function(Oid function, void *argument)
{
	Search	   *search = argument;
	HeapTuple	tuple;
	Oid			language;
	bool		has_settings;

	if (function < FirstNormalObjectId ||
		!HeapTupleIsValid(tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function))))
		return false;
	language = ((Form_pg_proc) GETSTRUCT(tuple))->prolang;
	has_settings = !heap_attisnull(tuple, Anum_pg_proc_proconfig, NULL);
	ReleaseSysCache(tuple);
	search->found |= language != INTERNALlanguageId && !(language == ClanguageId && search->skips_c);
	if (search->validates && language == SQLlanguageId && !has_settings)
		(void) OidFunctionCall1(F_FMGR_SQL_VALIDATOR, ObjectIdGetDatum(function));
	return false;
}

static bool
visit_functions(Node *node, void *search)
{
	if (node == NULL)
		return false;
	(void) check_functions_in_node(node, visit_function, search);
	return expression_tree_walker(node, visit_functions, search);
}

/* Not from the relcache, which has inlined SQL functions under the session's search path. */
static Node *
stored_expression(Relation index, AttrNumber column)
{
	bool		is_null;
	Datum		stored = SysCacheGetAttr(INDEXRELID, index->rd_indextuple, column, &is_null);

	return is_null ? NULL : stringToNode(TextDatumGetCString(stored));
}

/* ---- the check ---- */

static void
add_index(IndexCheck *check, Relation index, bool is_for_writes)
{
	Node	   *expressions = stored_expression(index, Anum_pg_index_indexprs);
	Node	   *predicate = stored_expression(index, Anum_pg_index_indpred);
	Node	   *both = (Node *) list_make2(expressions, predicate);
	Search		search = {.skips_c = is_for_writes};	/* each row would pay for it */
	ComputedIndex *computed;
	AsOtherNode saved;

	(void) visit_functions(both, &search);
	if (!search.found)
		return;
	computed = palloc0(sizeof(ComputedIndex));
	computed->name = pstrdup(RelationGetRelationName(index));
	if (check->estate == NULL)
		check->estate = CreateExecutorState();
	as_other_node_begin(&saved, check->owner, computed->name);
	if (!is_for_writes)
	{
		/* A restore turns this off. */
		(void) set_config_option("check_function_bodies", "on", PGC_USERSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
		search.validates = true;
		(void) visit_functions(both, &search);
	}
	computed->expressions = ExecPrepareExprList((List *) expressions, check->estate);
	if (predicate != NULL)
		computed->predicate = ExecPrepareQual(list_make1(predicate), check->estate);
	as_other_node_end(&saved);
	check->indexes = lappend(check->indexes, computed);
}

/* The valid ones that call functions which are not built in. */
static List *
doubtful_indexes(Relation relation)
{
	List	   *indexes = RelationGetIndexList(relation);
	ListCell   *cell;

	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);

		if (!index->rd_index->indisvalid || !index_calls_functions_of_users(index))
			indexes = foreach_delete_current(indexes, cell);
		index_close(index, AccessShareLock);
	}
	return indexes;
}

static IndexCheck *
begin_check(Relation relation, const List *indexes, bool is_for_writes)
{
	IndexCheck *check = palloc0(sizeof(IndexCheck));
	ListCell   *cell;

	check->owner = relation->rd_rel->relowner;
	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);

		if (index_calls_functions_of_users(index))
			add_index(check, index, is_for_writes);
		index_close(index, AccessShareLock);
	}
	return check->indexes != NIL ? check : NULL;
}

IndexCheck *
index_check_begin(Relation relation)
{
	return begin_check(relation, doubtful_indexes(relation), false);
}

void
index_check_row(IndexCheck *check, TupleTableSlot *row)
{
	ExprContext *context;
	ListCell   *index_cell;
	ListCell   *cell;

	if (check == NULL)
		return;
	context = GetPerTupleExprContext(check->estate);
	context->ecxt_scantuple = row;
	foreach(index_cell, check->indexes)
	{
		const ComputedIndex *computed = lfirst(index_cell);
		AsOtherNode saved;
		bool		is_null;

		as_other_node_begin(&saved, check->owner, computed->name);
		if (ExecQual(computed->predicate, context))
			foreach(cell, computed->expressions)
				(void) ExecEvalExprSwitchContext(lfirst(cell), context, &is_null);
		as_other_node_end(&saved);
	}
	ResetPerTupleExprContext(check->estate);
}

void
index_check_end(IndexCheck *check)
{
	if (check != NULL)
		FreeExecutorState(check->estate);
}

static bool
try_row(void *context, TupleTableSlot *row)
{
	IndexCheck *check = context;

	slot_getallattrs(row);
	index_check_row(check, row);
	return --check->rows_left > 0;
}

static void
check_rows(Relation relation, const List *indexes, uint64 most_rows)
{
	IndexCheck *check = begin_check(relation, indexes, false);

	if (check == NULL)
		return;
	check->rows_left = most_rows;
	if (most_rows > 0)
		(void) table_slots_visit(relation, InvalidSnapshot, try_row, check);
	index_check_end(check);
}

void
index_check_sample(Relation relation)
{
	check_rows(relation, doubtful_indexes(relation), SAMPLE_ROWS);
}

/* ---- written rows ---- */

void
index_check_new_row(Relation relation, TupleTableSlot *row)
{
	WrittenTable *table = relation_cache_entry(&written_tables, RelationGetRelid(relation));
	bool		is_built = table->cached.valid && table->generation == generation;

	if (table->cached.valid && !table->calls_users)
		return;

	/* After an error, the check is missing or its functions are interrupted.  It is built again then. */
	table->generation = 0;
	if (!is_built)
	{
		MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);
		List	   *indexes;

		table->cached.valid = table->calls_users = true;
		indexes = doubtful_indexes(relation);
		table->check = begin_check(relation, indexes, true);
		table->calls_users = indexes != NIL;
		MemoryContextSwitchTo(old_context);
	}
	index_check_row(table->check, row);
	table->generation = generation;
}

/* ---- new indexes and changed functions ---- */

void
index_check_note_access(ObjectAccessType access, Oid class_id, Oid object_id, void *argument)
{
	bool		is_function = class_id == ProcedureRelationId &&
		(access == OAT_POST_CREATE || access == OAT_POST_ALTER);
	MemoryContext old_context;

	/* An index that is only rebuilt counts as internal. */
	if (!is_function && (class_id != RelationRelationId || access != OAT_POST_CREATE ||
						 argument == NULL || ((ObjectAccessPostCreate *) argument)->is_internal))
		return;
	if (am_apply_worker || !in_quorum_database())
		return;
	old_context = MemoryContextSwitchTo(TopTransactionContext);
	if (is_function)
	{
		changed_functions = lappend_oid(changed_functions, object_id);
		generation++;
	}
	else
		new_relations = lappend_oid(new_relations, object_id);
	MemoryContextSwitchTo(old_context);
}

static List *
add_dependent_relations(List *relids, Oid function)
{
	ListCell   *cell;

	foreach(cell, catalog_scan_dependents(ProcedureRelationId, function))
	{
		Form_pg_depend dependent = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(cell));

		if (dependent->classid == RelationRelationId)
			relids = list_append_unique_oid(relids, dependent->objid);
	}
	return relids;
}

/* A function of index $1 without a search path, and a name outside of pg_catalog that its body calls without a schema. */
static const char unqualified_call_query[] =
	"SELECT format('Function %s calls %s() without a schema.', f.oid::regprocedure, call[1]) FROM pg_depend"
	" JOIN pg_proc AS f ON (f.tableoid, f.oid) = (refclassid, refobjid),"
	" regexp_matches(lower(prosrc), '--[^\n]*|''[^'']*''|[.\"][[:alnum:]_]+|([[:alnum:]_]+)[[:space:]]*[(]', 'g') AS call"
	" WHERE (classid, objid) = ('pg_class'::regclass, $1) AND coalesce(proconfig::text, '') !~ 'search_path='"
	" AND (SELECT bool_and(pronamespace <> 'pg_catalog'::regnamespace) FROM pg_proc WHERE proname = call[1]::name)";

/* A node that lacks a marked table's index writes rows without trying it, and there may be none to try yet. */
static void
refuse_unqualified_call(Oid index)
{
	char	   *call = internal_query_value(unqualified_call_query, OID_PARAMETER(index));

	if (call != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_FUNCTION),
				 errmsg("index \"%s\" would fail on the rows of other nodes, where only pg_catalog is searched",
						get_rel_name(index)),
				 errdetail_internal("%s", call),
				 errhint("Qualify the name, or use ALTER FUNCTION ... SET search_path.")));
}

/* Does nothing unless the relation is an index of a replicated table. */
static void
check_index(Oid index, bool is_new)
{
	Oid			relid = IndexGetRelation(index, true);
	const ReplicatedTable *table = OidIsValid(relid) ? replicated_table_by_relid(relid) : NULL;
	uint64		most_rows = SAMPLE_ROWS;
	Relation	relation;

	if (table == NULL || table->state != REPLICATED_TABLE_ACTIVE ||
		(relation = try_table_open(relid, AccessShareLock)) == NULL)
		return;

	if (list_member_oid(RelationGetIndexList(relation), index) && (is_new || get_index_isvalid(index)))
	{
		/* The other servers may lack a marked table's index, and cannot check the rows that they update. */
		if (is_new && relation_is_marked(relid))
			most_rows = PG_UINT64_MAX;

		/* The first commit of a concurrent build holds locks on all nodes.  The rows can wait for the last. */
		if (!get_index_isvalid(index))
		{
			most_rows = 0;
			unfinished_index = index;
		}
		PushActiveSnapshot(GetTransactionSnapshot());
		check_rows(relation, list_make1_oid(index), most_rows);
		if (is_new && relation_is_marked(relid))
			refuse_unqualified_call(index);
		PopActiveSnapshot();
	}
	table_close(relation, AccessShareLock);
}

static void
check_if_finished(void)
{
	Oid			index = unfinished_index;

	CommandCounterIncrement();
	if (!OidIsValid(IndexGetRelation(index, true)) || !get_index_isvalid(index))
		return;
	unfinished_index = InvalidOid;
	check_index(index, true);
}

/* The check waits for the commit, because a later statement may give a function its search path. */
pg_attribute_hot void
index_check_xact(XactEvent event)
{
	List	   *dependents = NIL;
	ListCell   *cell;

	if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE)
	{
		if (OidIsValid(unfinished_index))
			check_if_finished();
		foreach(cell, new_relations)
			check_index(lfirst_oid(cell), true);
		foreach(cell, changed_functions)
			dependents = add_dependent_relations(dependents, lfirst_oid(cell));
		foreach(cell, dependents)
			check_index(lfirst_oid(cell), false);
	}
	if (event == XACT_EVENT_ABORT)
		unfinished_index = InvalidOid;
	new_relations = changed_functions = NIL;
	generation++;
}
