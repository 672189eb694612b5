/*
 * ddl_text.c
 *	  The text of a statement as the other nodes are to run it; see the header.
 *
 * Replicas never run the query of CREATE TABLE AS.  Its text lacks the values of parameters and of
 * PL/pgSQL variables, and its result could differ.
 *
 * Locks: ACCESS SHARE on the new table.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "lib/stringinfo.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "schema/common/ddl_text.h"
#include "transaction/prepared/local_writes.h"

char *
ddl_text(const PlannedStmt *statement, const char *query, int *location)
{
	int			length = statement->stmt_len;
	const char *text;

	*location = statement->stmt_location;
	text = CleanQuerytext(query, location, &length);
	*location = (int) (text - query);
	return pnstrdup(text, length);
}

/* ---- new tables ---- */

static bool
is_executed(const ExplainStmt *explain)
{
	bool		is_analyze = false;
	ListCell   *cell;

	foreach(cell, explain->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "analyze") == 0)
			is_analyze = defGetBoolean(lfirst_node(DefElem, cell));
	return is_analyze;
}

CreateTableAsStmt *
ddl_made_by_query(Node *statement)
{
	if (IsA(statement, ExplainStmt) && is_executed((ExplainStmt *) statement))
	{
		Query	   *query = castNode(Query, ((ExplainStmt *) statement)->query);

		if (query->commandType != CMD_UTILITY)
			return NULL;
		statement = query->utilityStmt;
	}
	return IsA(statement, CreateTableAsStmt) ? (CreateTableAsStmt *) statement : NULL;
}

CreateTableAsStmt *
ddl_table_by_query(Node *statement)
{
	CreateTableAsStmt *made = ddl_made_by_query(statement);

	return made != NULL && made->objtype == OBJECT_TABLE ? made : NULL;
}

/* Is it just CREATE TABLE name (LIKE t), where the other nodes lack t? */
static bool
copies_local_table(Node *node)
{
	const CreateStmt *statement = (CreateStmt *) node;
	const TableLikeClause *like;
	Oid			model;

	if (!IsA(node, CreateStmt) || list_length(statement->tableElts) != 1 ||
		!IsA(linitial(statement->tableElts), TableLikeClause) || statement->inhRelations != NIL ||
		statement->partspec != NULL || statement->partbound != NULL || statement->options != NIL)
		return false;
	like = linitial_node(TableLikeClause, statement->tableElts);
	model = RangeVarGetRelid(like->relation, NoLock, true);

	/* With INCLUDING options the table has more than the columns that text_of_table() prints. */
	return like->options == 0 && OidIsValid(model) && model >= FirstNormalObjectId &&
		!relation_has_replicated_schema(model);
}

static char *
collation_name(Oid collation)
{
	HeapTuple	tuple = SearchSysCache1(COLLOID, ObjectIdGetDatum(collation));
	Form_pg_collation form;
	char	   *name;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for collation %u", collation);
	form = (Form_pg_collation) GETSTRUCT(tuple);
	name = quote_qualified_identifier(get_namespace_name(form->collnamespace), NameStr(form->collname));
	ReleaseSysCache(tuple);
	return name;
}

static void
append_column(StringInfo text, Form_pg_attribute column)
{
	if (column->attisdropped)
		return;
	appendStringInfo(text, "%s%s %s", text->data[text->len - 1] == '(' ? "" : ", ",
					 quote_identifier(NameStr(column->attname)),
					 format_type_extended(column->atttypid, column->atttypmod,
										  FORMAT_TYPE_TYPEMOD_GIVEN | FORMAT_TYPE_FORCE_QUALIFY));
	if (OidIsValid(column->attcollation) && column->attcollation != get_typcollation(column->atttypid))
		appendStringInfo(text, " COLLATE %s", collation_name(column->attcollation));
	if (!column->attnotnull)
		return;
#if PG_VERSION_NUM >= 180000
	{
		/* LIKE has copied the constraint with its name, which later statements may use. */
		HeapTuple	constraint = findNotNullConstraintAttnum(column->attrelid, column->attnum);

		if (constraint != NULL)
			appendStringInfo(text, " CONSTRAINT %s",
							 quote_identifier(NameStr(((Form_pg_constraint) GETSTRUCT(constraint))->conname)));
	}
#endif
	appendStringInfoString(text, " NOT NULL");
}

static void
append_options(StringInfo text, const List *options)
{
	ListCell   *cell;

	foreach(cell, options)
	{
		DefElem    *option = lfirst_node(DefElem, cell);

		appendStringInfoString(text, foreach_current_index(cell) == 0 ? " WITH (" : ", ");
		if (option->defnamespace != NULL)
			appendStringInfo(text, "%s.", quote_identifier(option->defnamespace));
		appendStringInfoString(text, quote_identifier(option->defname));
		if (option->arg != NULL)
			appendStringInfo(text, " = %s", quote_literal_cstr(defGetString(option)));
	}
	if (options != NIL)
		appendStringInfoChar(text, ')');
}

/* `into` has the options, if any. */
static char *
text_of_table(Oid relid, const IntoClause *into)
{
	Relation	relation = table_open(relid, AccessShareLock);
	TupleDesc	descriptor = RelationGetDescr(relation);
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfo(&text, "CREATE %sTABLE %s (",
					 relation->rd_rel->relpersistence == RELPERSISTENCE_UNLOGGED ? "UNLOGGED " : "",
					 quote_qualified_identifier(get_namespace_name(RelationGetNamespace(relation)),
												RelationGetRelationName(relation)));
	for (int i = 0; i < descriptor->natts; i++)
		append_column(&text, TupleDescAttr(descriptor, i));
	appendStringInfoChar(&text, ')');
	if (OidIsValid(relation->rd_rel->relam))
		appendStringInfo(&text, " USING %s", quote_identifier(get_am_name(relation->rd_rel->relam)));
	if (into != NULL)
		append_options(&text, into->options);
	if (into != NULL && into->tableSpaceName != NULL)
		appendStringInfo(&text, " TABLESPACE %s", quote_identifier(into->tableSpaceName));
	table_close(relation, NoLock);
	return text.data;
}

static Oid
new_table_among(const List *objects)
{
	ListCell   *cell;

	foreach(cell, objects)
	{
		const ObjectAddress *object = lfirst(cell);

		if (object->classId == RelationRelationId && get_rel_relkind(object->objectId) == RELKIND_RELATION)
			return object->objectId;
	}
	elog(ERROR, "the statement has made no table");
}

void
ddl_text_of_new_table(DdlStatement *statement)
{
	const CreateTableAsStmt *by_query = ddl_table_by_query(statement->node);

	/* Later actions describe the original statement, which is then not sent. */
	statement->stop = by_query != NULL || copies_local_table(statement->node);
	if (statement->stop)
		statement->record.statement = text_of_table(new_table_among(statement->effects.touched),
													by_query != NULL ? by_query->into : NULL);
}

/* ---- DROP ---- */

static const char *
kind_of_relation(ObjectType type)
{
	switch (type)
	{
		case OBJECT_TABLE:
			return "TABLE";
		case OBJECT_VIEW:
			return "VIEW";
		case OBJECT_SEQUENCE:
			return "SEQUENCE";
		case OBJECT_INDEX:
			return "INDEX";
		case OBJECT_MATVIEW:
			return "MATERIALIZED VIEW";
		case OBJECT_FOREIGN_TABLE:
			return "FOREIGN TABLE";
		default:
			return NULL;
	}
}

bool
ddl_is_relation(ObjectType type)
{
	return kind_of_relation(type) != NULL;
}

void
ddl_text_of_drop(DdlStatement *statement)
{
	const DropStmt *drop = castNode(DropStmt, statement->node);
	const char *kind = kind_of_relation(drop->removeType);
	bool		has_others = false;
	bool		has_permanent_others = false;
	StringInfoData names;
	ListCell   *cell;

	if (kind == NULL)
		return;
	initStringInfo(&names);
	foreach(cell, drop->objects)
	{
		Oid			relid = RangeVarGetRelid(makeRangeVarFromNameList(lfirst_node(List, cell)), NoLock, true);
		char	   *name = get_rel_name(relid);
		char	   *schema = get_namespace_name(get_rel_namespace(relid));

		/* The relation is not locked, so a concurrent drop can make any lookup fail. */
		if (name == NULL || schema == NULL)
			continue;
		if (!relation_has_replicated_schema(relid))
		{
			has_others = true;
			has_permanent_others |= !ddl_schema_is_temporary(get_rel_namespace(relid));
		}
		else
			appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "", quote_qualified_identifier(schema, name));
	}

	/* Only a mixed list needs new text, because replicas lack the other relations. */
	if (has_others && names.len > 0)
		statement->record.statement = psprintf("DROP %s %s%s", kind, names.data,
											   drop->behavior == DROP_CASCADE ? " CASCADE" : "");
	if (has_permanent_others && names.len > 0)
		local_writes_note_ddl();
}

/* ---- extensions ---- */

/*
 * A schema that the control file prescribes is left out unless the user named one: it may not exist yet,
 * and CASCADE would put the required extensions there, too.
 */
static const char create_extension_query[] =
	"SELECT format('CREATE EXTENSION IF NOT EXISTS %I%s VERSION %L CASCADE', extname,"
	" ' SCHEMA ' || coalesce(quote_ident(nullif($2, '')), (SELECT extnamespace::regnamespace::text WHERE NOT EXISTS ("
	"  SELECT FROM pg_available_extension_versions WHERE name = extname AND schema IS NOT NULL))), extversion)"
	" FROM pg_extension WHERE extname = $1";

static const char update_extension_query[] =
	"SELECT format('ALTER EXTENSION %I UPDATE TO %L', extname, extversion) FROM pg_extension WHERE extname = $1";

static const char *
schema_option(const CreateExtensionStmt *statement)
{
	ListCell   *cell;

	foreach(cell, statement->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "schema") == 0)
			return defGetString(lfirst_node(DefElem, cell));
	return "";
}

char *
ddl_text_of_extension(const char *name, Node *statement)
{
	bool		is_new = IsA(statement, CreateExtensionStmt);
	Oid			types[2] = {TEXTOID, TEXTOID};
	Datum		values[2];
	char	   *text;

	values[0] = CStringGetTextDatum(name);
	values[1] = CStringGetTextDatum(is_new ? schema_option((CreateExtensionStmt *) statement) : "");
	text = internal_query_value(is_new ? create_extension_query : update_extension_query, 2, types, values);
	if (text == NULL)
		elog(ERROR, "extension \"%s\" is not there", name);
	return text;
}
