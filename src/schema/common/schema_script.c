/*
 * schema_script.c
 *	  A pg_dump script split into its entries; see the header.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "common/keywords.h"
#include "lib/stringinfo.h"
#include "parser/scanner.h"
#include "parser/scansup.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"

#include "base/util/fixed_settings.h"
#include "schema/common/schema_script.h"

#define HEADING "-- Name: "
#define HEADING_WITH_OID "-- TOC entry "
#define LAST_HEADING "-- PostgreSQL database dump complete"
#define START_LINE "    START WITH "	/* of a sequence; the next one follows it */
#define INCREMENT_LINE "    INCREMENT BY "

static bool
starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* ---- local indexes ---- */

/* pg_dump cannot exclude an index, so schema_dump() drops the local ones at the end of the script. */
static List *
list_local_indexes(const List *statements)
{
	List	   *indexes = NIL;
	ListCell   *cell;

	foreach(cell, statements)
	{
		DropStmt   *drop = (DropStmt *) lfirst_node(RawStmt, cell)->stmt;

		if (IsA(drop, DropStmt) && drop->removeType == OBJECT_INDEX)
			indexes = lappend(indexes, makeRangeVarFromNameList(linitial(drop->objects)));
	}
	return indexes;
}

static bool
is_listed(const List *indexes, const char *schema_name, const char *name)
{
	ListCell   *cell;

	foreach(cell, indexes)
	{
		const RangeVar *index = lfirst(cell);

		if (schema_name != NULL && strcmp(index->schemaname, schema_name) == 0 &&
			strcmp(index->relname, name) == 0)
			return true;
	}
	return false;
}

static bool
is_of_local_index(Node *statement, const List *indexes)
{
	const RangeVar *index = NULL;

	if (IsA(statement, IndexStmt))
		return is_listed(indexes, ((IndexStmt *) statement)->relation->schemaname,
						 ((IndexStmt *) statement)->idxname);
	if (IsA(statement, AlterTableStmt))
		index = ((AlterTableStmt *) statement)->relation;
	else if (IsA(statement, CommentStmt) && ((CommentStmt *) statement)->objtype == OBJECT_INDEX)
		index = makeRangeVarFromNameList((List *) ((CommentStmt *) statement)->object);
	else if (IsA(statement, DropStmt))
		return ((DropStmt *) statement)->removeType == OBJECT_INDEX;
	return index != NULL && is_listed(indexes, index->schemaname, index->relname);
}

/* ---- statements ---- */

static ScriptRole
role_of(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_VariableSetStmt:
			/* This one names the grantor of the privileges after it. */
			if (strcmp(((VariableSetStmt *) statement)->name, "session_authorization") == 0)
				return SCRIPT_PROPERTY;
			return SCRIPT_SETTING;
		case T_SelectStmt:
			return SCRIPT_SETTING;
		case T_CreateExtensionStmt:
			/* Each node has this extension already, in a schema of its own choice. */
			if (strcmp(((CreateExtensionStmt *) statement)->extname, "pg_quorum") == 0)
				return SCRIPT_SETTING;
			return SCRIPT_DEFINITION;
		case T_GrantStmt:
		case T_CommentStmt:
		case T_SecLabelStmt:
		case T_AlterOwnerStmt:
			return SCRIPT_PROPERTY;
		case T_AlterTableStmt:
			if (linitial_node(AlterTableCmd, ((AlterTableStmt *) statement)->cmds)->subtype == AT_ChangeOwner)
				return SCRIPT_PROPERTY;
			return SCRIPT_DEFINITION;
		default:
			return SCRIPT_DEFINITION;
	}
}

/* An interleaved sequence (log/sequences/interleaving.h) has another start on each node. */
static const char *
without_own_start(const char *text)
{
	const char *start = strstr(text, "\n" START_LINE);
	const char *next = start != NULL ? strchr(start + 1, '\n') : NULL;

	if (next == NULL || !starts_with(next + 1, INCREMENT_LINE) || atoi(next + 1 + strlen(INCREMENT_LINE)) <= 1)
		return text;
	return psprintf("%.*s%s", (int) (start - text), text, next);
}

/* ---- entries ---- */

typedef struct Splitting
{
	SchemaScript *script;
	ScriptEntry *entry;			/* the one being read */
	bool		is_past_dump;	/* schema_dump() has added the rest; each statement is an entry */
	const char *access_method;	/* the statement that last set it */
} Splitting;

static void
begin_entry(Splitting *splitting, ObjectAddress object)
{
	splitting->entry = palloc0(sizeof(ScriptEntry));
	splitting->entry->definition = splitting->entry->properties = "";
	splitting->entry->object = object;
	splitting->script->entries = lappend(splitting->script->entries, splitting->entry);
}

/* Reads the comments before a statement, and returns where the statement begins. */
static const char *
read_headings(Splitting *splitting, const char *text)
{
	ObjectAddress object = {0};

	for (;; text += strcspn(text, "\n"))
	{
		while (scanner_isspace(*text) || *text == ';')
			text++;
		if (!starts_with(text, "--"))
			break;
		if (starts_with(text, HEADING_WITH_OID) &&
			(sscanf(pnstrdup(text, strcspn(text, "\n")), HEADING_WITH_OID "%*d (class %u OID %u)",
					&object.classId, &object.objectId) != 2 || !OidIsValid(object.classId)))
			object = InvalidObjectAddress;
		if (starts_with(text, HEADING))
			begin_entry(splitting, object);
		splitting->is_past_dump |= starts_with(text, LAST_HEADING);
	}
	if (splitting->is_past_dump)
		begin_entry(splitting, InvalidObjectAddress);
	return text;
}

static void
add_statement(Splitting *splitting, RawStmt *parsed, char *text)
{
	ScriptEntry *entry = splitting->entry;
	DumpedStatement *statement = palloc(sizeof(DumpedStatement));
	Node	   *node = parsed->stmt;
	bool		has_storage = IsA(node, CreateTableAsStmt) ||
		(IsA(node, CreateStmt) && ((CreateStmt *) node)->partspec == NULL);

	statement->parsed = parsed;
	statement->text = text;
	statement->role = role_of(node);
	entry->statements = lappend(entry->statements, statement);
	if (statement->role == SCRIPT_PROPERTY)
		entry->properties = psprintf("%s%s;", entry->properties, text);
	else if (statement->role == SCRIPT_DEFINITION)
		entry->definition = psprintf("%s%s%s;", entry->definition, has_storage ? splitting->access_method : "",
									 IsA(node, CreateSeqStmt) || IsA(node, AlterTableStmt) ? without_own_start(text) : text);
	else if (starts_with(text, "SET default_table_access_method"))
		splitting->access_method = text;
}

static bool
is_empty(const ScriptEntry *entry)
{
	return entry->definition[0] == '\0' && entry->properties[0] == '\0';
}

/* For qsort() and bsearch() on list cells. */
static int
compare_entries(const void *left, const void *right)
{
	const ScriptEntry *one = lfirst((const ListCell *) left);
	const ScriptEntry *other = lfirst((const ListCell *) right);
	int			order = strcmp(one->definition, other->definition);

	return order != 0 || one->definition[0] != '\0' ? order : strcmp(one->properties, other->properties);
}

SchemaScript *
schema_script_parse(const char *text)
{
	Splitting	splitting = {.script = palloc0(sizeof(SchemaScript)), .access_method = ""};
	SchemaScript *script = splitting.script;
	int			level = NewGUCNestLevel();
	const char *end = text;
	List	   *local_indexes;
	ListCell   *cell;

	fix_text_settings();
	script->statements = pg_parse_query(text);
	AtEOXact_GUC(true, level);
	local_indexes = list_local_indexes(script->statements);
	begin_entry(&splitting, InvalidObjectAddress);
	foreach(cell, script->statements)
	{
		RawStmt    *parsed = lfirst_node(RawStmt, cell);

		/* Whether stmt_location includes the comments depends on the version of PostgreSQL. */
		const char *start = read_headings(&splitting, end);

		end = parsed->stmt_len > 0 ? text + parsed->stmt_location + parsed->stmt_len : start + strlen(start);
		if (!is_of_local_index(parsed->stmt, local_indexes))
			add_statement(&splitting, parsed, pnstrdup(start, end - start));
	}
	foreach(cell, script->entries)
		if (!is_empty(lfirst(cell)))
			script->sorted = lappend(script->sorted, lfirst(cell));
	if (script->sorted != NIL)
		qsort(list_head(script->sorted), list_length(script->sorted), sizeof(ListCell), compare_entries);
	return script;
}

char *
schema_script_without(const char *text, bool (*is_unwanted) (Node *, const void *), const void *argument)
{
	char	   *copy = pstrdup(text);
	int			level = NewGUCNestLevel();
	ListCell   *cell;

	fix_text_settings();
	foreach(cell, pg_parse_query(text))
	{
		RawStmt    *parsed = lfirst_node(RawStmt, cell);

		/* Each statement of a script ends with a semicolon, so its length is known. */
		if (is_unwanted(parsed->stmt, argument))
			memset(copy + parsed->stmt_location, ' ', parsed->stmt_len + 1);
	}
	AtEOXact_GUC(true, level);
	return copy;
}

/* From the end of a statement up to the next token, pg_dump prints only blanks and comment lines. */
static const char *
find_mark_before_token(const char *text, const char *mark)
{
	for (;; text += strcspn(text, "\n"))
	{
		while (scanner_isspace(*text))
			text++;
		if (!starts_with(text, "--"))
			return NULL;
		if (starts_with(text, mark))
			return text;
	}
}

/* With the scanner alone, because the parser may reject a script of another major version. */
const char *
schema_script_find_mark(const char *text, const char *mark)
{
	const char *found = find_mark_before_token(text, mark);
	int			level = NewGUCNestLevel();
	core_yy_extra_type extra;
	core_yyscan_t scanner;
	core_YYSTYPE value;
	YYLTYPE		location;
	int			token;

	fix_text_settings();
	scanner = scanner_init(text, &extra, &ScanKeywords, ScanKeywordTokens);
	while (found == NULL && (token = core_yylex(&value, &location, scanner)) != 0)
		if (token == ';')
			found = find_mark_before_token(text + location + 1, mark);
	scanner_finish(scanner);
	AtEOXact_GUC(true, level);
	return found;
}

ScriptEntry *
schema_script_find(const SchemaScript *script, const ScriptEntry *entry)
{
	ListCell	wanted = {.ptr_value = unconstify(ScriptEntry *, entry)};
	ListCell   *found = NULL;

	if (script->sorted != NIL)
		found = bsearch(&wanted, list_head(script->sorted), list_length(script->sorted), sizeof(ListCell),
						compare_entries);
	return found != NULL ? lfirst(found) : NULL;
}

bool
schema_script_is_same(const SchemaScript *one, const SchemaScript *other)
{
	ListCell   *left;
	ListCell   *right;

	if (list_length(one->sorted) != list_length(other->sorted))
		return false;
	forboth(left, one->sorted, right, other->sorted)
		if (compare_entries(left, right) != 0 ||
			strcmp(((ScriptEntry *) lfirst(left))->properties, ((ScriptEntry *) lfirst(right))->properties) != 0)
			return false;
	return true;
}

List *
selected_strings(Node *statement)
{
	List	   *strings = NIL;
	ListCell   *cell;

	if (!IsA(statement, SelectStmt))
		return NIL;
	foreach(cell, ((SelectStmt *) statement)->targetList)
	{
		A_Const    *constant = (A_Const *) lfirst_node(ResTarget, cell)->val;

		if (!IsA(constant, A_Const) || constant->isnull || !IsA(&constant->val, String))
			return NIL;
		strings = lappend(strings, strVal(&constant->val));
	}
	return strings;
}
