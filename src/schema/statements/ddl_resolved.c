/*
 * ddl_resolved.c
 *	  Writes into a statement's text what the origin computed or looked up; see the header.
 *
 * Process: the client backend that ran the statement.  Three parts of a statement are replaced:
 *	- a partition bound with an expression, by the stored bound;
 *	- table.column%TYPE of a table that other nodes lack, by the type;
 *	- the name of a foreign table, by its qualified name.  IMPORT FOREIGN SCHEMA is replicated as the
 *	  statements that the wrapper returned, and their text does not name the target schema.
 *
 * The parser records where each part begins.  PostgreSQL's scanner finds where it ends.
 *
 * Locks: the statement's.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "lib/stringinfo.h"
#include "nodes/parsenodes.h"
#include "parser/scanner.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/util/compat_query.h"
#include "schema/statements/ddl_resolved.h"

/* The parts of a statement are replaced from left to right. */
typedef struct Rewrite
{
	const char *text;
	int			location;
	const List *made;
	StringInfoData result;
	int			copied;			/* bytes of `text` that the result accounts for */
	List	   *tokens;			/* int: where each begins in `text`, and at last where that ends */
} Rewrite;

/* ---- tokens ---- */

static List *
scan_tokens(const char *text)
{
	core_yy_extra_type extra;
	core_YYSTYPE value;
	YYLTYPE		start;
	core_yyscan_t scanner = scanner_init(text, &extra, &ScanKeywords, ScanKeywordTokens);
	List	   *tokens = NIL;

	SILENCE_ESCAPE_WARNINGS(&extra);	/* the user has seen it */
	while (core_yylex(&value, &start, scanner) != 0)
		tokens = lappend_int(tokens, start);
	scanner_finish(scanner);
	return lappend_int(tokens, (int) strlen(text));
}

/* The number of the token at a location that the parser recorded. */
static int
token_at(Rewrite *rewrite, int location)
{
	ListCell   *cell;

	if (rewrite->tokens == NIL)
		rewrite->tokens = scan_tokens(rewrite->text);
	foreach(cell, rewrite->tokens)
		if (lfirst_int(cell) == location - rewrite->location && lfirst_int(cell) >= rewrite->copied)
			return foreach_current_index(cell);
	elog(ERROR, "no token begins at position %d of the statement", location);
}

/* Its first character, which is enough to recognize punctuation. */
static char
token_start(const Rewrite *rewrite, int token)
{
	if (token >= list_length(rewrite->tokens))
		elog(ERROR, "unexpected end of the statement");
	return rewrite->text[list_nth_int(rewrite->tokens, token)];
}

/* The token after the next parenthesis and all that it encloses. */
static int
skip_parentheses(const Rewrite *rewrite, int token)
{
	for (int depth = 0;; token++)
	{
		if (token_start(rewrite, token) == '(')
			depth++;
		else if (token_start(rewrite, token) == ')' && --depth == 0)
			return token + 1;
	}
}

/* The token after a name that may be qualified. */
static int
skip_name(const Rewrite *rewrite, int token)
{
	while (token_start(rewrite, token + 1) == '.')
		token += 2;
	return token + 1;
}

static void
replace_tokens(Rewrite *rewrite, int first, int next, const char *replacement)
{
	int			start = list_nth_int(rewrite->tokens, first);

	appendBinaryStringInfo(&rewrite->result, rewrite->text + rewrite->copied, start - rewrite->copied);
	appendStringInfo(&rewrite->result, " %s ", replacement);
	rewrite->copied = list_nth_int(rewrite->tokens, next);
}

/* ---- new relations ---- */

/* Not by the search path, on which another relation may come first. */
static Oid
find_new_relation(const Rewrite *rewrite, const RangeVar *name)
{
	ListCell   *cell;

	foreach(cell, rewrite->made)
	{
		const ObjectAddress *object = lfirst(cell);
		char	   *found = object->classId == RelationRelationId ? get_rel_name(object->objectId) : NULL;

		if (found != NULL && strcmp(found, name->relname) == 0)
			return object->objectId;
	}
	return InvalidOid;
}

static void
qualify_name(Rewrite *rewrite, const RangeVar *name)
{
	int			first;

	if (name->schemaname == NULL)
		return;
	first = token_at(rewrite, name->location);
	replace_tokens(rewrite, first, skip_name(rewrite, first),
				   quote_qualified_identifier(name->schemaname, name->relname));
}

/* ---- partition bounds ---- */

/* A column reference can only be MINVALUE or MAXVALUE.  For 'now', see ddl_session.c. */
static bool
has_expression(const List *values)
{
	ListCell   *cell;

	foreach(cell, values)
		if (!IsA(lfirst(cell), A_Const) && !IsA(lfirst(cell), ColumnRef))
			return true;
	return false;
}

/* The other nodes read the bound with this session's settings; two of them could make it inexact. */
static char *
stored_bound(Oid partition, const RangeVar *name)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(partition));
	bool		is_null = true;
	Datum		bound = 0;
	int			level;

	if (HeapTupleIsValid(tuple))
		bound = SysCacheGetAttr(RELOID, tuple, Anum_pg_class_relpartbound, &is_null);
	if (is_null)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot replicate the bound of partition \"%s\"", name->relname),
				 errdetail("An event trigger has renamed, detached or dropped the partition."),
				 errhint("Write the bound with constants.")));
	level = NewGUCNestLevel();
	(void) set_config_option("datestyle", "ISO", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	(void) set_config_option("extra_float_digits", "3", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	bound = DirectFunctionCall2(pg_get_expr, bound, ObjectIdGetDatum(InvalidOid));
	AtEOXact_GUC(true, level);
	ReleaseSysCache(tuple);
	return TextDatumGetCString(bound);
}

static void
resolve_bound(Rewrite *rewrite, const PartitionBoundSpec *bound, Oid partition, const RangeVar *name)
{
	int			first;
	int			next;

	if (bound == NULL ||
		!(has_expression(bound->listdatums) || has_expression(bound->lowerdatums) || has_expression(bound->upperdatums)))
		return;

	/* The location is that of IN (...) or of FROM (...) TO (...), after the words FOR VALUES. */
	first = token_at(rewrite, bound->location);
	next = skip_parentheses(rewrite, first);
	if (bound->strategy == PARTITION_STRATEGY_RANGE)
		next = skip_parentheses(rewrite, next);
	replace_tokens(rewrite, first - 2, next, stored_bound(partition, name));
}

static void
resolve_new_table(Rewrite *rewrite, const CreateStmt *table)
{
	if (table->partbound != NULL)
		resolve_bound(rewrite, table->partbound, find_new_relation(rewrite, table->relation), table->relation);
}

static void
resolve_command(Rewrite *rewrite, const AlterTableCmd *command)
{
	const PartitionCmd *attach = (PartitionCmd *) command->def;

	if (command->subtype == AT_AttachPartition)
		resolve_bound(rewrite, attach->bound, RangeVarGetRelid(attach->name, NoLock, true), attach->name);
}

/* ---- %TYPE ---- */

static void
resolve_type(Rewrite *rewrite, const TypeName *type)
{
	List	   *table_name;
	Oid			relid;
	int			first;

	if (type == NULL || !type->pct_type)
		return;
	table_name = list_truncate(list_copy(type->names), list_length(type->names) - 1);
	relid = RangeVarGetRelid(makeRangeVarFromNameList(table_name), NoLock, false);
	if (relation_has_replicated_schema(relid))
		return;
	first = token_at(rewrite, type->location);
	replace_tokens(rewrite, first, skip_name(rewrite, first) + 2,
				   format_type_be_qualified(get_atttype(relid, get_attnum(relid, strVal(llast(type->names))))));
}

static void
resolve_function(Rewrite *rewrite, const CreateFunctionStmt *function)
{
	bool		returns_table = false;
	ListCell   *cell;

	foreach(cell, function->parameters)
	{
		resolve_type(rewrite, lfirst_node(FunctionParameter, cell)->argType);
		returns_table |= lfirst_node(FunctionParameter, cell)->mode == FUNC_PARAM_TABLE;
	}

	/* With RETURNS TABLE the parser derives the result type, which is not in the text. */
	if (!returns_table)
		resolve_type(rewrite, function->returnType);
}

/* ---- statements ---- */

void
ddl_resolve_text(DdlStatement *statement)
{
	Rewrite		rewrite = {.text = statement->record.statement, .location = statement->location,
	.made = statement->effects.made};
	Node	   *node = statement->node;
	ListCell   *cell;

	initStringInfo(&rewrite.result);
	if (IsA(node, CreateForeignTableStmt))
		qualify_name(&rewrite, ((CreateStmt *) node)->relation);
	if (IsA(node, CreateStmt) || IsA(node, CreateForeignTableStmt))
		resolve_new_table(&rewrite, (CreateStmt *) node);
	else if (IsA(node, CreateFunctionStmt))
		resolve_function(&rewrite, (CreateFunctionStmt *) node);
	else if (IsA(node, AlterTableStmt))
		foreach(cell, ((AlterTableStmt *) node)->cmds)
			resolve_command(&rewrite, lfirst_node(AlterTableCmd, cell));
	else
		foreach(cell, castNode(CreateSchemaStmt, node)->schemaElts)
			if (IsA(lfirst(cell), CreateStmt))
				resolve_new_table(&rewrite, lfirst(cell));
	appendStringInfoString(&rewrite.result, rewrite.text + rewrite.copied);
	statement->record.statement = rewrite.result.data;
}
