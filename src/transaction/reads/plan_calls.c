/*
 * plan_calls.c
 *	  See plan_calls.h.
 *
 * A plan's list of dependencies lacks built-in functions, and those that run on behalf of
 * aggregates, constraints and triggers.  So the kinds are collected while the query is planned,
 * after inlining, and stored in that list as an item that no invalidation matches.  That happens
 * whether or not anything is replicated yet, because the plan may be cached.
 *
 * Locks: relies on those that the statement holds on its tables.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/pg_aggregate.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "commands/trigger.h"
#include "nodes/nodeFuncs.h"
#include "parser/parsetree.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "transaction/capture/rows/large_objects.h"
#include "transaction/reads/plan_calls.h"

#define NO_CACHE (-1)

pg_attribute_hot static uint32
built_in_kinds(Oid function)
{
	switch (function)
	{
		case F_DATABASE_TO_XML:
		case F_DATABASE_TO_XML_AND_XMLSCHEMA:
		case F_PG_EXPORT_SNAPSHOT:
		case F_QUERY_TO_XML:
		case F_QUERY_TO_XML_AND_XMLSCHEMA:
		case F_QUERY_TO_XMLSCHEMA:
		case F_SCHEMA_TO_XML:
		case F_SCHEMA_TO_XML_AND_XMLSCHEMA:
		case F_TABLE_TO_XML:
		case F_TABLE_TO_XML_AND_XMLSCHEMA:
		case F_TS_REWRITE_TSQUERY_TEXT:
		case F_TS_STAT_TEXT:
		case F_TS_STAT_TEXT_TEXT:
			return CALL_SHARES_SNAPSHOT;
		default:
			return large_objects_function_looks_up(function) ? CALL_LARGE_OBJECT : 0;
	}
}

static uint32
aggregate_kinds(Oid aggregate)
{
	HeapTuple	tuple = SearchSysCache1(AGGFNOID, ObjectIdGetDatum(aggregate));
	Form_pg_aggregate form;
	uint32		kinds;

	if (!HeapTupleIsValid(tuple))
		return 0;
	form = (Form_pg_aggregate) GETSTRUCT(tuple);
	kinds = function_call_kinds(form->aggtransfn) | function_call_kinds(form->aggfinalfn) |
		function_call_kinds(form->aggcombinefn) | function_call_kinds(form->aggmtransfn) |
		function_call_kinds(form->aggminvtransfn) | function_call_kinds(form->aggmfinalfn);
	ReleaseSysCache(tuple);
	return kinds;
}

/* Every dump calls these, so like a user's they need a quorum only if they reach a replicated table. */
static bool
serves_dumps(Form_pg_proc own_function)
{
	return strcmp(NameStr(own_function->proname), "dump_services") == 0 ||
		strcmp(NameStr(own_function->proname), "check_dump_access") == 0;
}

pg_attribute_hot uint32
function_call_kinds(Oid function)
{
	HeapTuple	tuple;
	Form_pg_proc form;
	bool		is_compiled;
	uint32		kinds;

	if (function < FirstNormalObjectId)
		return built_in_kinds(function);
	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	if (!HeapTupleIsValid(tuple))
		return 0;
	form = (Form_pg_proc) GETSTRUCT(tuple);
	is_compiled = form->prolang == ClanguageId || form->prolang == INTERNALlanguageId;
	kinds = is_compiled ? 0 : CALL_RUNS_SQL;

	/* Functions in C count only if they return rows, like crosstab() and connectby(). */
	if (form->provolatile == PROVOLATILE_STABLE && (!is_compiled || form->proretset))
		kinds |= CALL_SHARES_SNAPSHOT;

	/* Our own must answer on a lagging node, except for the services in PL/pgSQL. */
	if (kinds != 0 && form->pronamespace == get_namespace_oid("quorum", true) && !serves_dumps(form))
		kinds = is_compiled || form->prolang == SQLlanguageId ? 0 : kinds | CALL_SERVICE;
	if (form->prokind == PROKIND_AGGREGATE)
		kinds = aggregate_kinds(function);
	ReleaseSysCache(tuple);
	return kinds;
}

pg_attribute_hot static bool
add_function(Oid function, void *kinds)
{
	*(uint32 *) kinds |= function_call_kinds(function);
	return false;
}

/* Does not descend into subqueries, which are planned as levels of their own. */
pg_attribute_hot static bool
add_expression(Node *node, void *kinds)
{
	if (node == NULL)
		return false;
	(void) check_functions_in_node(node, add_function, kinds);
	if (IsA(node, CoerceToDomain))
	{
		DomainConstraintRef *domain = palloc(sizeof(DomainConstraintRef));
		ListCell   *cell;

		InitDomainConstraintRef(((CoerceToDomain *) node)->resulttype, domain, CurrentMemoryContext, false);
		foreach(cell, domain->constraints)
			(void) add_expression((Node *) lfirst_node(DomainConstraintState, cell)->check_expr, kinds);
	}
	return expression_tree_walker(node, add_expression, kinds);
}

/* Any catalog lookup can rebuild the relcache entry, so the loops keep no pointers into it. */
static void
add_written_table(Oid relid, uint32 *kinds)
{
	Relation	table = table_open(relid, NoLock);

	for (int i = 0; table->trigdesc != NULL && i < table->trigdesc->numtriggers; i++)
		if (table->trigdesc->triggers[i].tgenabled != TRIGGER_DISABLED)
			(void) add_function(table->trigdesc->triggers[i].tgfoid, kinds);
	for (int i = 0; table->rd_att->constr != NULL && i < table->rd_att->constr->num_check; i++)
		(void) add_expression(stringToNode(table->rd_att->constr->check[i].ccbin), kinds);
	table_close(table, NoLock);
}

pg_attribute_hot void
plan_calls_record(PlannerInfo *root)
{
	Query	   *query = root->parse;
	uint32		kinds = 0;
	PlanInvalItem *item;

	(void) query_tree_walker(query, add_expression, &kinds, 0);

	/* The columns of a flattened UNION ALL have moved there. */
	(void) add_expression((Node *) root->append_rel_list, &kinds);
	if (query->resultRelation != 0)
		add_written_table(rt_fetch(query->resultRelation, query->rtable)->relid, &kinds);
	if (kinds == 0)
		return;
	item = makeNode(PlanInvalItem);
	item->cacheId = NO_CACHE;
	item->hashValue = kinds;
	root->glob->invalItems = lappend(root->glob->invalItems, item);
}

pg_attribute_hot bool
plan_calls(const PlannedStmt *plan, uint32 kinds)
{
	ListCell   *cell;

	foreach(cell, plan->invalItems)
	{
		const PlanInvalItem *item = lfirst_node(PlanInvalItem, cell);

		if (item->cacheId == NO_CACHE && (item->hashValue & kinds) != 0)
			return true;
	}
	return false;
}
