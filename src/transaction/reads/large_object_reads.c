/*
 * large_object_reads.c
 *	  Finds the plans that use large objects; see the header.
 *
 * A plan lists the functions that it depends on, but not the built-in ones.  So a plan that calls an
 * lo_ function gets an item in that list which no invalidation matches.  It is marked whether or not
 * large objects are replicated yet, because it may be cached.
 *
 * Functions that take a descriptor need no barrier: lo_open() has waited.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "nodes/nodeFuncs.h"

#include "base/catalog/replicated_schemas.h"
#include "transaction/capture/rows/large_objects.h"
#include "transaction/reads/large_object_reads.h"

#define NO_CACHE (-1)

pg_attribute_hot static bool
calls_function(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, calls_function, context, 0);
	if (IsA(node, FuncExpr) && large_objects_function_looks_up(((FuncExpr *) node)->funcid))
		return true;
	return expression_tree_walker(node, calls_function, context);
}

pg_attribute_hot bool
query_calls_large_object_function(Query *query)
{
	return calls_function((Node *) query, NULL);
}

void
plan_mark_large_objects(PlannedStmt *plan)
{
	PlanInvalItem *mark = makeNode(PlanInvalItem);

	mark->cacheId = NO_CACHE;
	mark->hashValue = LargeObjectRelationId;
	plan->invalItems = lappend(plan->invalItems, mark);
}

pg_attribute_hot bool
plan_uses_replicated_large_objects(const PlannedStmt *plan)
{
	bool		uses = false;
	ListCell   *cell;

	foreach(cell, plan->invalItems)
		uses |= lfirst_node(PlanInvalItem, cell)->cacheId == NO_CACHE &&
			lfirst_node(PlanInvalItem, cell)->hashValue == LargeObjectRelationId;
	foreach(cell, plan->relationOids)
		uses |= lfirst_oid(cell) == LargeObjectRelationId || lfirst_oid(cell) == LargeObjectMetadataRelationId;
	return uses && database_capture_is_complete();
}
