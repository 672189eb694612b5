/*
 * column_order.c
 *	  Gives a table that a pg_dump script creates the column order of the dumped table; see the header.
 *
 * Locks: ACCESS SHARE on the relations that are checked.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "nodes/makefuncs.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/local_objects.h"
#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "schema/common/schema_script.h"
#include "schema/dump/column_order.h"
#include "schema/replay/ddl_run.h"

#define MARK "column order"

typedef struct ColumnOrder
{
	char	   *schema_name;
	char	   *relation_name;
	List	   *columns;		/* char * */
} ColumnOrder;

/* ---- on the node that is dumped ---- */

#define DUMPED_RELATIONS \
	" FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace" \
	" WHERE c.relkind IN ('r', 'p', 'f', 'c') AND n.nspname !~ '^pg_'" \
	" AND (n.nspname = $1::text OR ($1 = '' AND n.nspname NOT IN ('quorum', 'information_schema')))" \
	" AND NOT EXISTS (SELECT FROM pg_depend WHERE deptype = 'e' AND classid = 'pg_type'::regclass" \
	"  AND objid = c.reltype)" \
	" AND NOT EXISTS (SELECT FROM pg_depend WHERE deptype = 'e' AND classid = c.tableoid AND objid = c.oid)" \
	" AND NOT EXISTS (SELECT FROM pg_seclabel WHERE provider = '" LOCAL_OBJECT_PROVIDER "'" \
	"  AND (classoid, objoid) IN ((c.tableoid, c.oid), (n.tableoid, n.oid)))"

#define OWN_COLUMNS " FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped"

const char	column_order_query[] =
	"SELECT coalesce(string_agg(format(E'SELECT ''" MARK "'', %L, %L%s;\\n', n.nspname, c.relname,"
	" (SELECT string_agg(format(', %L', attname), '' ORDER BY attnum)" OWN_COLUMNS ")), ''), '')"
	DUMPED_RELATIONS;

char *
column_order_statements(const char *schema_name)
{
	return internal_query_value(column_order_query, TEXT_PARAMETER(schema_name));
}

/* ---- reading and checking ---- */

List *
column_orders_in(const List *statements)
{
	List	   *orders = NIL;
	ListCell   *cell;

	foreach(cell, statements)
	{
		List	   *strings = selected_strings(lfirst_node(RawStmt, cell)->stmt);
		ColumnOrder *order;

		if (list_length(strings) < 3 || strcmp(linitial(strings), MARK) != 0)
			continue;
		order = palloc(sizeof(ColumnOrder));
		order->schema_name = lsecond(strings);
		order->relation_name = lthird(strings);
		order->columns = list_copy_tail(strings, 3);
		orders = lappend(orders, order);
	}
	return orders;
}

static Oid
find_relation(const ColumnOrder *order)
{
	return relation_in_schema(order->schema_name, order->relation_name);
}

static bool
has_order(Oid relid, const ColumnOrder *order)
{
	Relation	relation = relation_open(relid, AccessShareLock);
	int			position = 0;
	bool		is_same = true;

	for (int i = 0; i < RelationGetNumberOfAttributes(relation) && is_same; i++)
	{
		Form_pg_attribute column = TupleDescAttr(RelationGetDescr(relation), i);

		if (!column->attisdropped)
			is_same = position < list_length(order->columns) &&
				strcmp(NameStr(column->attname), list_nth(order->columns, position++)) == 0;
	}
	relation_close(relation, AccessShareLock);
	return is_same && position == list_length(order->columns);
}

List *
column_order_differences(const List *orders)
{
	List	   *relids = NIL;
	ListCell   *cell;

	foreach(cell, orders)
	{
		Oid			relid = find_relation(lfirst(cell));

		if (OidIsValid(relid) && !has_order(relid, lfirst(cell)))
			relids = lappend_oid(relids, relid);
	}
	return relids;
}

void
column_order_check(const List *orders)
{
	List	   *relids = column_order_differences(orders);

	if (relids != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_DATATYPE_MISMATCH),
				 errmsg("the columns of \"%s\" are not those of the node that it is copied from",
						get_rel_name(linitial_oid(relids))),
				 errdetail("Rows are replicated by column position, so values would be stored in the wrong columns."),
				 errhint("Check that both nodes have the same versions of their extensions.")));
}

/* ---- creating a child ---- */

/* A column that CREATE TABLE can merge with the one of that name in the child and in its parents. */
static ColumnDef *
make_template_column(Oid child, const List *parents, const char *name)
{
	HeapTuple	tuple = NULL;
	Form_pg_attribute form;
	ColumnDef  *column;
	bool		is_inherited;

	for (int i = 0; i < list_length(parents) && tuple == NULL; i++)
		tuple = SearchSysCacheAttName(RangeVarGetRelid(list_nth(parents, i), NoLock, false), name);
	is_inherited = tuple != NULL;
	if (!is_inherited)
		tuple = SearchSysCacheAttName(child, name);
	if (tuple == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_COLUMN),
				 errmsg("the script of another node creates table \"%s\" without its column \"%s\"",
						get_rel_name(child), name)));
	form = (Form_pg_attribute) GETSTRUCT(tuple);
	column = makeColumnDef(name, form->atttypid, form->atttypmod, form->attcollation);
	column->storage = form->attstorage;

	/*
	 * All parents must agree on whether a column is generated.  For a generated column of the child
	 * itself, PostgreSQL 15 demands that no parent's is generated, and later versions that all are.
	 */
	if (is_inherited || PG_VERSION_NUM >= 160000)
		column->generated = form->attgenerated;
	ReleaseSysCache(tuple);
	return column;
}

/* An empty table with the child's columns in the wanted order, and no defaults or constraints. */
static RangeVar *
create_template(Oid child, const CreateStmt *statement, const ColumnOrder *order)
{
	CreateStmt *create = makeNode(CreateStmt);
	char	   *name = ChooseRelationName("quorum", NULL, "column_order", get_rel_namespace(child), false);
	ListCell   *cell;

	create->relation = makeRangeVar(order->schema_name, name, -1);
	foreach(cell, order->columns)
		create->tableElts = lappend(create->tableElts,
									make_template_column(child, statement->inhRelations, lfirst(cell)));
	(void) DefineRelation(create, RELKIND_RELATION, InvalidOid, NULL, NULL);
	CommandCounterIncrement();
	return makeRangeVar(order->schema_name, name, -1);
}

static void
drop_relation(Oid relid)
{
	ObjectAddress object = {RelationRelationId, relid, 0};

	performDeletion(&object, DROP_RESTRICT, 0);
	CommandCounterIncrement();
}

static const ColumnOrder *
find_order(const List *orders, const RangeVar *relation)
{
	ListCell   *cell;

	foreach(cell, orders)
	{
		const ColumnOrder *order = lfirst(cell);

		if (strcmp(order->relation_name, relation->relname) == 0 && relation->schemaname != NULL &&
			strcmp(order->schema_name, relation->schemaname) == 0)
			return order;
	}
	return NULL;
}

bool
column_order_create_child(RawStmt *statement, const char *script, const List *orders)
{
	CreateStmt *create = (CreateStmt *) statement->stmt;
	const ColumnOrder *order;
	RangeVar   *template;

	if ((!IsA(create, CreateStmt) && !IsA(create, CreateForeignTableStmt)) ||
		create->inhRelations == NIL || create->partbound != NULL)
		return false;
	order = find_order(orders, create->relation);
	ddl_run_parsed(copyObject(statement), script);
	if (order == NULL || has_order(find_relation(order), order))
		return true;

	/*
	 * A child's columns are in the order of its first parent.  So create it again, with a template as
	 * an additional first parent.  NO INHERIT then leaves each column local or inherited exactly as the
	 * original statement would have.
	 */
	template = create_template(find_relation(order), create, order);
	drop_relation(find_relation(order));
	create->inhRelations = lcons(copyObject(template), create->inhRelations);
	ddl_run_parsed(statement, script);
	internal_query_run(psprintf("ALTER TABLE %s NO INHERIT %s",
								quote_qualified_identifier(order->schema_name, order->relation_name),
								quote_qualified_identifier(template->schemaname, template->relname)));
	drop_relation(RangeVarGetRelid(template, NoLock, false));
	return true;
}
