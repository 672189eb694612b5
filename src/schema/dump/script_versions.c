/*
 * script_versions.c
 *	  Adapts a script from another major version; see the header.
 *
 * This server's parser may reject the script, so it is edited as a sequence of tokens.  pg_dump
 * prints keywords in upper case and quotes every name that is not in lower case, so a keyword can
 * be recognized by its text, even one that this server does not know.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "common/keywords.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "nodes/pg_list.h"
#include "nodes/value.h"
#include "parser/scanner.h"

#include "schema/common/schema_script.h"
#include "schema/dump/script_versions.h"

#define VERSION_MARK "-- Dumped by pg_dump version "

/* The first versions with these features. */
#define MEMBERSHIP_OPTIONS 16
#define PRIVILEGE_MAINTAIN 17
#define NOT_NULL_CONSTRAINTS 18

typedef struct Script
{
	int			version;		/* of its pg_dump */
	char	   *text;			/* a copy, in which tokens are overwritten with blanks */
	List	   *tokens;			/* offsets of those of the current statement; the last is ";" */
	List	   *not_inheriting; /* String: the NOINHERIT roles so far */
	StringInfoData additions;	/* statements to follow the current one */
} Script;

/* ---- tokens ---- */

static int
last_token(const Script *script)
{
	return list_length(script->tokens) - 1;
}

/* From the first token up to the second, which is not included. */
static char *
text_between(const Script *script, int first, int end)
{
	int			from = list_nth_int(script->tokens, first);
	int			to = list_nth_int(script->tokens, end);

	while (to > from && (script->text[to - 1] == ' ' || script->text[to - 1] == '\n'))
		to--;
	return pnstrdup(script->text + from, to - from);
}

static void
erase(Script *script, int first, int end)
{
	int			from = list_nth_int(script->tokens, first);

	memset(script->text + from, ' ', list_nth_int(script->tokens, end) - from);
}

/* Do these words, or this punctuation, begin at the token? */
static bool
is_at(const Script *script, int token, const char *words)
{
	return token >= 0 && token <= last_token(script) &&
		strncmp(script->text + list_nth_int(script->tokens, token), words, strlen(words)) == 0;
}

/* Returns -1 if they begin at no token. */
static int
find(const Script *script, const char *words)
{
	for (int token = 0; token < last_token(script); token++)
		if (is_at(script, token, words))
			return token;
	return -1;
}

/* ---- statements ---- */

/*
 * GRANT group TO member [WITH options] [GRANTED BY grantor].  Before version 16, the member's
 * attribute INHERIT holds for all of its memberships, and each of them allows SET ROLE.
 */
static void
remove_membership_options(Script *script)
{
	bool		inherits = !list_member(script->not_inheriting, makeString(text_between(script, 3, 4)));
	int			option = find(script, inherits ? "INHERIT TRUE" : "INHERIT FALSE");

	/* CREATE ROLE grants this to the creator, who needs no such grant in an older version. */
	if (is_at(script, 4, "WITH ADMIN OPTION, INHERIT FALSE, SET FALSE"))
		erase(script, 0, last_token(script));
	else if (option >= 0 && find(script, "SET FALSE") < 0)
		erase(script, option - 1, option + 2);	/* with the WITH or the comma before it */
}

/* From version 16 on, a grantor must have the ADMIN option.  pg_upgrade drops the grantor too. */
static void
remove_grantor(Script *script)
{
	int			grantor = find(script, "GRANTED BY ");

	if (grantor >= 0)
		erase(script, grantor, last_token(script));
}

/* Without that privilege, only the owner can run maintenance commands. */
static void
remove_maintain(Script *script)
{
	int			privilege = find(script, "MAINTAIN");

	if (privilege < 0)
		return;
	if (is_at(script, privilege + 1, ","))
		erase(script, privilege, privilege + 2);
	else if (is_at(script, privilege - 1, ","))
		erase(script, privilege - 1, privilege + 1);
	else
		erase(script, 0, last_token(script));
}

/* Returns the comma or parenthesis after the element of CREATE TABLE that begins at the token. */
static int
end_of_element(const Script *script, int token)
{
	int			depth = 0;

	for (; token < last_token(script); token++)
	{
		if (depth == 0 && (is_at(script, token, ",") || is_at(script, token, ")")))
			break;
		depth += is_at(script, token, "(") - is_at(script, token, ")");
	}
	return token;
}

/* "[CONSTRAINT name] NOT NULL column" is printed for a column that the table inherits. */
static void
move_not_null_constraints(Script *script, int name)
{
	bool		has_element = false;
	int			separator = name + 3;	/* schema, dot, table */

	for (bool is_last = !is_at(script, separator, "("); !is_last;)
	{
		int			first = separator + 1;
		int			end = end_of_element(script, first);
		int			words = is_at(script, first, "CONSTRAINT ") ? first + 2 : first;

		is_last = !is_at(script, end, ",");
		if (is_at(script, words, "NOT NULL ") && words + 3 == end)
		{
			appendStringInfo(&script->additions, "\nALTER TABLE ONLY %s ALTER COLUMN %s SET NOT NULL;",
							 text_between(script, name, name + 3), text_between(script, words + 2, end));
			erase(script, has_element ? separator : first, has_element || is_last ? end : end + 1);
		}
		else
			has_element = true;
		separator = end;
	}
}

static bool
is_only_there(const Script *script, int first_version)
{
	return script->version >= first_version && first_version > PG_MAJORVERSION_NUM;
}

static void
adapt_statement(Script *script)
{
	if (is_at(script, 0, "ALTER ROLE ") && is_at(script, 3, "WITH ") && find(script, "NOINHERIT") >= 0)
		script->not_inheriting = lappend(script->not_inheriting, makeString(text_between(script, 2, 3)));
	else if (is_at(script, 0, "GRANT ") && is_at(script, 2, "TO ") && last_token(script) > 4)
	{
		if (is_only_there(script, MEMBERSHIP_OPTIONS))
			remove_membership_options(script);
		else if (script->version < MEMBERSHIP_OPTIONS)
			remove_grantor(script);
	}
	else if (is_at(script, 0, "GRANT ") || is_at(script, 0, "REVOKE ") ||
			 is_at(script, 0, "ALTER DEFAULT PRIVILEGES "))
	{
		if (is_only_there(script, PRIVILEGE_MAINTAIN))
			remove_maintain(script);
	}
	else if (is_only_there(script, NOT_NULL_CONSTRAINTS))
	{
		if (is_at(script, 0, "CREATE TABLE "))
			move_not_null_constraints(script, 2);
		else if (is_at(script, 0, "CREATE UNLOGGED TABLE ") || is_at(script, 0, "CREATE FOREIGN TABLE "))
			move_not_null_constraints(script, 3);
	}
}

/* The length of the name at this place if a version after 15 has made it a keyword, or else 0. */
static int
new_keyword_length(const char *place)
{
	static const char *const keywords[] = {
		"json", "json_array", "json_arrayagg", "json_exists", "json_object", "json_objectagg",
		"json_query", "json_scalar", "json_serialize", "json_table", "json_value", "merge_action",
		"system_user"
	};
	size_t		length = strspn(place, "abcdefghijklmnopqrstuvwxyz0123456789_");

	for (int i = 0; i < lengthof(keywords); i++)
		if (strlen(keywords[i]) == length && strncmp(place, keywords[i], length) == 0)
			return (int) length;
	return 0;
}

/* Appends the text from the offset to the end of the statement, and returns that end. */
static int
copy_statement(const Script *script, int from, StringInfo result)
{
	int			end = llast_int(script->tokens) + 1;
	ListCell   *cell;

	/* An older pg_dump does not know that it must quote these names. */
	foreach(cell, script->tokens)
	{
		const char *token = script->text + lfirst_int(cell);
		int			length = script->version < PG_MAJORVERSION_NUM ? new_keyword_length(token) : 0;

		if (length == 0)
			continue;
		appendBinaryStringInfo(result, script->text + from, lfirst_int(cell) - from);
		appendStringInfo(result, "\"%.*s\"", length, token);
		from = lfirst_int(cell) + length;
	}
	appendBinaryStringInfo(result, script->text + from, end - from);
	appendStringInfoString(result, script->additions.data);
	return end;
}

char *
script_for_this_version(char *original)
{
	const char *mark = schema_script_find_mark(original, VERSION_MARK);
	Script		script = {mark != NULL ? atoi(mark + strlen(VERSION_MARK)) : PG_MAJORVERSION_NUM};
	StringInfoData result;
	core_yy_extra_type extra;
	core_yyscan_t scanner;
	core_YYSTYPE value;
	YYLTYPE		location;
	int			copied = 0;
	int			token;

	if (script.version == PG_MAJORVERSION_NUM)
		return original;
	script.text = pstrdup(original);
	initStringInfo(&script.additions);
	initStringInfo(&result);
	scanner = scanner_init(original, &extra, &ScanKeywords, ScanKeywordTokens);
	while ((token = core_yylex(&value, &location, scanner)) != 0)
	{
		script.tokens = lappend_int(script.tokens, location);
		if (token != ';')
			continue;
		CHECK_FOR_INTERRUPTS();
		adapt_statement(&script);
		copied = copy_statement(&script, copied, &result);
		resetStringInfo(&script.additions);
		script.tokens = list_truncate(script.tokens, 0);
	}
	scanner_finish(scanner);
	appendStringInfoString(&result, script.text + copied);
	return result.data;
}
