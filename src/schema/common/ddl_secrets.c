/*
 * ddl_secrets.c
 *	  Keeps passwords and the options of user mappings out of server logs and views.
 *
 * An apply worker needs a statement's text only to parse it.  Everything afterwards, including the
 * hooks of pg_stat_statements and other libraries, gets a text without the secrets.
 *
 * In a client backend pg_quorum makes statements fail that would succeed on a single server, and
 * the server logs a failed statement.  So a statement that seems to hold a secret is not logged
 * with its error.
 *
 * Locks: none.
 */
#include "postgres.h"

#include <ctype.h>

#include "access/xact.h"
#include "nodes/parsenodes.h"
#include "pgstat.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"

#include "base/util/hook_call.h"
#include "schema/common/ddl_secrets.h"

/* ---- statements of other nodes ---- */

/* The values of the options with this name, or of all options if it is NULL. */
static List *
values_of(const List *options, const char *name)
{
	List	   *values = NIL;
	ListCell   *cell;

	foreach(cell, options)
	{
		const DefElem *option = lfirst_node(DefElem, cell);

		if ((name == NULL || strcmp(option->defname, name) == 0) &&
			option->arg != NULL && IsA(option->arg, String) && strVal(option->arg)[0] != '\0')
			values = lappend(values, pstrdup(strVal(option->arg)));
	}
	return values;
}

/* Statements on subscriptions are not replicated. */
static List *
secrets_of(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_CreateRoleStmt:
			return values_of(((CreateRoleStmt *) statement)->options, "password");
		case T_AlterRoleStmt:
			return values_of(((AlterRoleStmt *) statement)->options, "password");
		case T_CreateUserMappingStmt:
			return values_of(((CreateUserMappingStmt *) statement)->options, NULL);
		case T_AlterUserMappingStmt:
			return values_of(((AlterUserMappingStmt *) statement)->options, NULL);
		default:
			return NIL;
	}
}

char *
ddl_text_without_secrets(const char *text, const List *statements)
{
	char	   *copy = pstrdup(text);
	ListCell   *cell;

	foreach(cell, statements)
	{
		const RawStmt *statement = lfirst_node(RawStmt, cell);
		char	   *start = copy + statement->stmt_location;
		const char *tag;
		size_t		length;

		if (secrets_of(statement->stmt) == NIL)
			continue;
		tag = CreateCommandName(statement->stmt);
		length = statement->stmt_len > 0 ? (size_t) statement->stmt_len : strlen(start);
		memset(start, ' ', length);
		for (size_t i = 0; i < length && tag[i] != '\0'; i++)
			start[i] = tag[i];
	}
	return copy;
}

static void
withhold_if_secret(char **field, const List *secrets)
{
	ListCell   *cell;

	foreach(cell, secrets)
		if (*field != NULL && strstr(*field, lfirst(cell)) != NULL)
		{
			*field = pstrdup("text withheld because it quotes a password or a user mapping option");
			return;
		}
}

void
ddl_guard_secrets(Node *statement, void (*action) (void *argument), void *argument)
{
	MemoryContext context = CurrentMemoryContext;
	List	   *secrets = secrets_of(statement);

	PG_TRY();
	{
		action(argument);
	}
	PG_CATCH();
	{
		ErrorData  *error;

		if (secrets == NIL)
			PG_RE_THROW();

		/* The validator of a foreign-data wrapper may quote the value that it rejects. */
		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
		withhold_if_secret(&error->message, secrets);
		withhold_if_secret(&error->detail, secrets);
		withhold_if_secret(&error->detail_log, secrets);
		withhold_if_secret(&error->hint, secrets);
		withhold_if_secret(&error->context, secrets);
		withhold_if_secret(&error->internalquery, secrets);
		ReThrowError(error);
	}
	PG_END_TRY();
}

/* ---- statements of clients ---- */

static TimestampTz hidden_statement = -1;	/* its start */

void
secrets_hide_statement(void)
{
	hidden_statement = GetCurrentStatementStartTimestamp();
}

/* The text after the first occurrence of the keyword, or NULL. */
static const char *
after_keyword(const char *text, const char *keyword)
{
	size_t		length = strlen(keyword);

	for (const char *c = text; c != NULL && *c != '\0'; c++)
		if (pg_strncasecmp(c, keyword, length) == 0 && c[length] != '_' &&
			!isalnum((unsigned char) c[length]) && (c == text || c[-1] != '\''))
			return c + length;
	return NULL;
}

/* A string constant in any of its forms, a placeholder of format(), or a comment before them. */
static bool
starts_constant(const char *text)
{
	text += strspn(text, " \t\r\n\f");
	return (*text != '\0' && strchr("'$%/-", *text) != NULL) ||
		pg_strncasecmp(text, "E'", 2) == 0 || pg_strncasecmp(text, "U&'", 3) == 0;
}

/* The argument of that name, as in quorum.join(..., password => '...'). */
static bool
starts_argument(const char *text)
{
	text += strspn(text, " \t\r\n\f");
	return strncmp(text, "=>", 2) == 0 || strncmp(text, ":=", 2) == 0;
}

/* Does it seem to call a function that takes the peers' password, with or without quotes around the names? */
static bool
calls_set_up(const char *text)
{
	static const char *const functions[] = {"init", "join", "replace_node", "set_peer_password"};

	while ((text = after_keyword(text, "quorum")) != NULL)
	{
		const char *name = text + strspn(text, "\". ");

		for (int i = 0; i < lengthof(functions); i++)
		{
			size_t		length = strlen(functions[i]);

			if (pg_strncasecmp(name, functions[i], length) == 0 && name[length] != '_' &&
				!isalnum((unsigned char) name[length]))
				return true;
		}
	}
	return false;
}

/*
 * This goes by keywords, not by the parse tree: the error may come from another statement of the
 * same query string, or from the COMMIT after a DO block that built the statement.
 */
static bool
may_hold_secret(const char *text)
{
	const char *rest = text;

	while ((rest = after_keyword(rest, "password")) != NULL)
		if (starts_constant(rest) || starts_argument(rest))
			return true;
	return calls_set_up(text) ||
		after_keyword(after_keyword(after_keyword(text, "user"), "mapping"), "options") != NULL ||
		after_keyword(after_keyword(text, "subscription"), "connection") != NULL;
}

void
secrets_word_message(ErrorData *error)
{
	bool		is_hidden = hidden_statement == GetCurrentStatementStartTimestamp();

	/* log_min_duration_statement and auto_explain put the statement into the message itself. */
	if (is_hidden && error->message_id != NULL && strncmp(error->message_id, "duration: ", strlen("duration: ")) == 0)
		error->output_to_server = false;

	/*
	 * A mistyped call fails before the function can hide it.  The parser's message then quotes the
	 * text at that position, which may be the password, so only the client gets it.
	 */
	if (error->cursorpos > 0 && calls_set_up(debug_query_string))
	{
		error->output_to_server = false;
		pgstat_report_activity(STATE_RUNNING, "<failed call that may contain a password>");
	}

	/* A function may have got the secret as an argument, so a context also hides the statement. */
	if (is_hidden || may_hold_secret(error->context))
		error->hide_ctx = error->hide_stmt = true;
	else if (!error->hide_stmt && may_hold_secret(debug_query_string))
		error->hide_stmt = true;
}

static emit_log_hook_type others_message = NULL;

static void
message_hook(ErrorData *error)
{
	secrets_word_message(error);
	if (others_message != NULL)
		others_message(error);
}

void
secrets_guard_without_preload(void)
{
	static bool is_installed = false;

	if (is_installed)
		return;
	is_installed = true;
	others_message = emit_log_hook;
	emit_log_hook = message_hook;
}
