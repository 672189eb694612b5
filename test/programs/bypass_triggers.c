/*
 * bypass_triggers.c
 *	  A module whose SQL functions write as an extension in C can: without triggers, and without a
 *	  statement that a hook would see.
 *
 * The functions on rows expect a table of two integers, and maintain its indexes.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/indexing.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "commands/comment.h"
#include "commands/tablecmds.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "pgstat.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

PG_MODULE_MAGIC;

PG_FUNCTION_INFO_V1(bypass_insert);
PG_FUNCTION_INFO_V1(bypass_delete);
PG_FUNCTION_INFO_V1(bypass_truncate);
PG_FUNCTION_INFO_V1(bypass_comment);
PG_FUNCTION_INFO_V1(bypass_create_table);
PG_FUNCTION_INFO_V1(bypass_create_schema);

/* (table, id) */
Datum
bypass_insert(PG_FUNCTION_ARGS)
{
	Relation	table = table_open(PG_GETARG_OID(0), RowExclusiveLock);
	Datum		values[2] = {PG_GETARG_DATUM(1), Int32GetDatum(0)};
	bool		nulls[2] = {false, false};

	CatalogTupleInsert(table, heap_form_tuple(RelationGetDescr(table), values, nulls));
	table_close(table, NoLock);
	PG_RETURN_VOID();
}

/* (table, id) */
Datum
bypass_delete(PG_FUNCTION_ARGS)
{
	Relation	table = table_open(PG_GETARG_OID(0), RowExclusiveLock);
	TableScanDesc scan = table_beginscan_strat(table, GetActiveSnapshot(), 0, NULL, true, true);
	HeapTuple	tuple;
	bool		is_null;

	while ((tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
		if (heap_getattr(tuple, 1, RelationGetDescr(table), &is_null) == PG_GETARG_DATUM(1))
			simple_heap_delete(table, &tuple->t_self);
	table_endscan(scan);
	table_close(table, NoLock);
	PG_RETURN_VOID();
}

/* (table); it cannot be rolled back, so the table should be empty. */
Datum
bypass_truncate(PG_FUNCTION_ARGS)
{
	Relation	table = table_open(PG_GETARG_OID(0), AccessExclusiveLock);

	table_relation_nontransactional_truncate(table);
	pgstat_count_truncate(table);
	table_close(table, NoLock);
	PG_RETURN_VOID();
}

/* (table, comment) */
Datum
bypass_comment(PG_FUNCTION_ARGS)
{
	CreateComments(PG_GETARG_OID(0), RelationRelationId, 0, text_to_cstring(PG_GETARG_TEXT_PP(1)));
	PG_RETURN_VOID();
}

/* (name), in schema public and without columns */
Datum
bypass_create_table(PG_FUNCTION_ARGS)
{
	CreateStmt *statement = makeNode(CreateStmt);

	statement->relation = makeRangeVar("public", text_to_cstring(PG_GETARG_TEXT_PP(0)), -1);
	(void) DefineRelation(statement, RELKIND_RELATION, InvalidOid, NULL, NULL);
	PG_RETURN_VOID();
}

/* (name) */
Datum
bypass_create_schema(PG_FUNCTION_ARGS)
{
	(void) NamespaceCreate(text_to_cstring(PG_GETARG_TEXT_PP(0)), GetUserId(), false);
	PG_RETURN_VOID();
}
