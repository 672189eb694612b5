/*
 * publication_tables.c
 *	  Keeps the extension's own tables out of publications.
 *
 * The server has no hook for what FOR ALL TABLES includes.  But subscribers and the view
 * pg_publication_tables learn it from pg_get_publication_tables(), so calls of that function become
 * calls of quorum.publication_tables(), which filters its result.  The plugin wrapper drops the
 * changes of the same tables.
 *
 * Process: any that plans a query.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "nodes/nodeFuncs.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "base/util/compat_replication.h"
#include "base/util/sql_functions.h"
#include "cdc/decoding/publication_tables.h"
#include "transaction/capture/rows/written_tables.h"

PG_FUNCTION_INFO_V1(quorum_publication_tables);

bool
schema_is_never_published(Oid schema)
{
	return schema == get_namespace_oid("quorum", true);
}

/* The variant with this server's signature.  InvalidOid if the extension is older than 1.2. */
static Oid
find_replacement(void)
{
	Oid			argument = PG_VERSION_NUM >= 160000 ? TEXTARRAYOID : TEXTOID;

	return in_quorum_database() ? own_function_oid("publication_tables", 1, &argument) : InvalidOid;
}

Datum
quorum_publication_tables(PG_FUNCTION_ARGS)
{
	/* The server's function would misread the argument of the other variant. */
	if (fcinfo->flinfo->fn_oid != find_replacement())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("this variant of quorum.publication_tables() cannot be used here"),
				 errdetail("It is for another version of PostgreSQL, or for a replicated database."),
				 errhint("Query pg_publication_tables.")));
	for (;;)
	{
		Datum		row = pg_get_publication_tables_a(fcinfo);
		Datum		relid;
		bool		is_null;

		if (castNode(ReturnSetInfo, fcinfo->resultinfo)->isDone != ExprMultipleResult)
			return row;

		/* Not DatumGetHeapTupleHeader(), which older minor releases do not export. */
		relid = GetAttributeByName((HeapTupleHeader) PG_DETOAST_DATUM(row), "relid", &is_null);
		if (!schema_is_never_published(get_rel_namespace(DatumGetObjectId(relid))))
			return row;
	}
}

static bool
replace_calls(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, replace_calls, context, 0);
	if (IsA(node, FuncExpr) && ((FuncExpr *) node)->funcid == F_PG_GET_PUBLICATION_TABLES__TEXT)
	{
		Oid			replacement = find_replacement();

		if (OidIsValid(replacement))
			((FuncExpr *) node)->funcid = replacement;
	}
	return expression_tree_walker(node, replace_calls, context);
}

/* Spares simple queries the walk.  Views are subqueries by now. */
static bool
may_call_set_returning_function(const Query *query)
{
	ListCell   *cell;

	foreach(cell, query->rtable)
	{
		RTEKind		kind = lfirst_node(RangeTblEntry, cell)->rtekind;

		if (kind == RTE_FUNCTION || kind == RTE_SUBQUERY)
			return true;
	}
	return query->hasTargetSRFs || query->hasSubLinks || query->cteList != NIL;
}

void
publication_tables_note_planned(Query *query)
{
	if (may_call_set_returning_function(query))
		(void) replace_calls((Node *) query, NULL);
}
