/*
 * exact_expressions.c
 *	  Makes deparsed SQL parse into the trees that it was printed from; see the header.
 *
 * The parser simplifies two forms that the server can nevertheless have stored:
 *
 *	 (ARRAY[a, b])::text[]	from "v IN (a, b)" on a varchar; the cast is moved to the elements
 *	 ((a AND b) AND c)		from "x BETWEEN l AND h AND c"; the two lists are merged, likewise for OR
 *
 * Both happen only if one construct stands directly inside the other.  So something is put between them
 * that changes nothing and leaves no node.  The lists are merged by the grammar, so they get a cast to
 * boolean in the text.  The array's type is not known before analysis, so it gets an empty list of
 * subscripts in the raw parse tree.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "common/keywords.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "nodes/parsenodes.h"
#include "parser/scanner.h"
#include "tcop/tcopprot.h"

#include "schema/common/exact_expressions.h"

/* ---- AND and OR ---- */

/* The text between a pair of parentheses. */
typedef struct Parentheses
{
	bool		is_first;		/* it opens right after another parenthesis */
	const char *connective;		/* " AND " or " OR ", if it has one outside of inner groups */
} Parentheses;

static bool
starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* The server prints keywords in upper case, and quotes names that are not in lower case. */
static const char *
connective_at(const char *token)
{
	return starts_with(token, "AND ") ? " AND " : starts_with(token, "OR ") ? " OR " : NULL;
}

static char *
keep_lists_apart(const char *deparsed)
{
	StringInfoData result;
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(deparsed, &extra, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE		location;
	List	   *groups = NIL;	/* those that are open, the innermost last */
	int			copied = 0;

	initStringInfo(&result);
	for (int token, previous = 0; (token = core_yylex(&value, &location, scanner)) != 0; previous = token)
	{
		const char *place = deparsed + location;
		Parentheses *group = groups != NIL ? llast(groups) : NULL;

		CHECK_FOR_INTERRUPTS();
		if (token == '(')
		{
			group = palloc0(sizeof(Parentheses));
			group->is_first = previous == '(';
			groups = lappend(groups, group);
		}
		else if (group != NULL && token == ')')
		{
			if (group->is_first && group->connective != NULL && starts_with(place + 1, group->connective))
			{
				appendBinaryStringInfo(&result, deparsed + copied, location + 1 - copied);
				appendStringInfoString(&result, "::boolean");
				copied = location + 1;
			}
			groups = list_delete_last(groups);
			pfree(group);
		}
		else if (group != NULL && connective_at(place) != NULL)
			group->connective = connective_at(place);
	}
	scanner_finish(scanner);
	appendStringInfoString(&result, deparsed + copied);
	return result.data;
}

/* ---- casts of arrays ---- */

/* The server's walker knows expressions and queries, but not the statements that contain them. */
static List *
expressions_in(Node *node)
{
	switch (nodeTag(node))
	{
		case T_CreateStmt:
		case T_CreateForeignTableStmt:
			return list_make2(((CreateStmt *) node)->tableElts, ((CreateStmt *) node)->partspec);
		case T_ColumnDef:
			return list_make1(((ColumnDef *) node)->constraints);
		case T_Constraint:
			return list_make3(((Constraint *) node)->raw_expr, ((Constraint *) node)->where_clause,
							  ((Constraint *) node)->exclusions);
		case T_PartitionSpec:
			return list_make1(((PartitionSpec *) node)->partParams);
		case T_PartitionElem:
			return list_make1(((PartitionElem *) node)->expr);
		case T_AlterTableStmt:
			return list_make1(((AlterTableStmt *) node)->cmds);
		case T_AlterTableCmd:
			if (((AlterTableCmd *) node)->subtype != AT_AddConstraint &&
				((AlterTableCmd *) node)->subtype != AT_ColumnDefault)
				return list_make1(NULL);
			return list_make1(((AlterTableCmd *) node)->def);
		case T_IndexStmt:
			return list_make2(((IndexStmt *) node)->indexParams, ((IndexStmt *) node)->whereClause);
		case T_CreateDomainStmt:
			return list_make1(((CreateDomainStmt *) node)->constraints);
		case T_AlterDomainStmt:
			return list_make1(((AlterDomainStmt *) node)->def);
		case T_ViewStmt:
			return list_make1(((ViewStmt *) node)->query);
		case T_CreateTableAsStmt:
			return list_make1(((CreateTableAsStmt *) node)->query);
		case T_CreatePolicyStmt:
			return list_make2(((CreatePolicyStmt *) node)->qual, ((CreatePolicyStmt *) node)->with_check);
		case T_CreateTrigStmt:
			return list_make1(((CreateTrigStmt *) node)->whenClause);
		default:
			return NIL;
	}
}

/* An empty array has its cast only to give it a type. */
static bool
keep_array_casts(Node *node, void *context)
{
	List	   *parts = node != NULL ? expressions_in(node) : NIL;

	if (node == NULL)
		return false;
	if (IsA(node, TypeCast) && IsA(((TypeCast *) node)->arg, A_ArrayExpr) &&
		((A_ArrayExpr *) ((TypeCast *) node)->arg)->elements != NIL)
	{
		A_Indirection *barrier = makeNode(A_Indirection);

		barrier->arg = ((TypeCast *) node)->arg;
		((TypeCast *) node)->arg = (Node *) barrier;
	}
	return raw_expression_tree_walker(parts != NIL ? (Node *) parts : node, keep_array_casts, context);
}

List *
parse_with_exact_expressions(const char **deparsed)
{
	List	   *statements;
	ListCell   *cell;

	*deparsed = keep_lists_apart(*deparsed);
	statements = pg_parse_query(*deparsed);
	foreach(cell, statements)
	{
		RawStmt    *statement = lfirst_node(RawStmt, cell);
		const char *text = *deparsed + statement->stmt_location;
		char	   *own = statement->stmt_len > 0 ? pnstrdup(text, statement->stmt_len) : pstrdup(text);

		/* The walker raises an error for a node that it does not know, so it gets only what needs it. */
		if (strstr(own, "])::") != NULL && expressions_in(statement->stmt) != NIL)
			(void) keep_array_casts(statement->stmt, NULL);
		pfree(own);
	}
	return statements;
}
