/*
 * index_check.c
 *	  Evaluates index expressions and predicates as other nodes will.  See index_check.h.
 *
 * Must never change anything: the functions run read-only.  An empty table has no rows to evaluate,
 * so the bodies of SQL functions are validated as well.
 *
 * Locks: ACCESS SHARE on the indexes.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/index.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "executor/executor.h"
#include "nodes/nodeFuncs.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "api/marked_tables/index_check.h"
#include "base/util/as_other_node.h"

typedef struct ComputedIndex
{
	struct ComputedIndex *next;
	Relation	index;
	IndexInfo  *info;
} ComputedIndex;

struct IndexCheck
{
	Relation	relation;
	EState	   *estate;
	ComputedIndex *indexes;
};

/* ---- SQL functions ---- */

static bool
validate_function(Oid function, void *context)
{
	HeapTuple	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	bool		is_sql;

	if (!HeapTupleIsValid(tuple))
		return false;
	is_sql = ((Form_pg_proc) GETSTRUCT(tuple))->prolang == SQLlanguageId &&
		heap_attisnull(tuple, Anum_pg_proc_proconfig, NULL);
	ReleaseSysCache(tuple);
	if (is_sql && function >= FirstNormalObjectId)
		(void) OidFunctionCall1(F_FMGR_SQL_VALIDATOR, ObjectIdGetDatum(function));
	return false;
}

static bool
validate_functions(Node *node, void *context)
{
	if (node == NULL)
		return false;
	(void) check_functions_in_node(node, validate_function, context);
	return expression_tree_walker(node, validate_functions, context);
}

/* ---- the check ---- */

static void
add_index(IndexCheck *check, Relation index)
{
	ComputedIndex *computed = palloc0(sizeof(ComputedIndex));
	AsOtherNode saved;

	as_other_node_begin(&saved, check->relation->rd_rel->relowner, RelationGetRelationName(index));
	computed->index = index;
	computed->info = BuildIndexInfo(index);
	(void) validate_functions((Node *) computed->info->ii_Expressions, NULL);
	(void) validate_functions((Node *) computed->info->ii_Predicate, NULL);
	as_other_node_end(&saved);
	computed->next = check->indexes;
	check->indexes = computed;
}

IndexCheck *
index_check_begin(Relation relation)
{
	IndexCheck *check = palloc0(sizeof(IndexCheck));
	List	   *indexes = RelationGetIndexList(relation);
	ListCell   *cell;

	check->relation = relation;
	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);

		if (index->rd_index->indisvalid && index_calls_functions_of_users(index))
			add_index(check, index);
		else
			index_close(index, AccessShareLock);
	}
	list_free(indexes);
	if (check->indexes == NULL)
		return NULL;
	check->estate = CreateExecutorState();
	return check;
}

void
index_check_row(IndexCheck *check, TupleTableSlot *row)
{
	ExprContext *context;

	if (check == NULL)
		return;
	context = GetPerTupleExprContext(check->estate);
	context->ecxt_scantuple = row;
	for (ComputedIndex *computed = check->indexes; computed != NULL; computed = computed->next)
	{
		Datum		values[INDEX_MAX_KEYS];
		bool		nulls[INDEX_MAX_KEYS];
		AsOtherNode saved;

		as_other_node_begin(&saved, check->relation->rd_rel->relowner, RelationGetRelationName(computed->index));
		if (computed->info->ii_Predicate != NIL && computed->info->ii_PredicateState == NULL)
			computed->info->ii_PredicateState = ExecPrepareQual(computed->info->ii_Predicate, check->estate);
		if (ExecQual(computed->info->ii_PredicateState, context))
			FormIndexDatum(computed->info, row, check->estate, values, nulls);
		as_other_node_end(&saved);
	}
	ResetPerTupleExprContext(check->estate);
}

void
index_check_end(IndexCheck *check)
{
	if (check == NULL)
		return;
	FreeExecutorState(check->estate);
	for (ComputedIndex *computed = check->indexes; computed != NULL; computed = computed->next)
		index_close(computed->index, AccessShareLock);
}
