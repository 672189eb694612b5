/*
 * public_error.c
 *	  Removes possible row values from an error's text, and adds a remedy.  See public_error.h.
 *
 * Runs in the apply worker, after an error.  Must never disclose a value.  The full error is in the
 * server log, whose readers are more privileged.
 *
 * Values can appear in the detail of a constraint violation, in the message of a type's input
 * function, and anywhere in an error raised by a user-defined function.
 */
#include "postgres.h"

#include "common/string.h"
#include "lib/stringinfo.h"

#include "base/util/owner_privileges.h"
#include "replica/apply/errors/public_error.h"

/* ---- remedies ---- */

typedef struct Remedy
{
	int			sqlerrcode;
	const char *text;
} Remedy;

static const Remedy remedies[] = {
	{ERRCODE_DISK_FULL, "Free some disk space."},
	{ERRCODE_INVALID_TEXT_REPRESENTATION,
	 "Make the column's type match the other nodes, for example with ALTER TYPE ... ADD VALUE."},
	{ERRCODE_DATATYPE_MISMATCH, "Make the types of the columns the same as on the other nodes."},
	{ERRCODE_CHECK_VIOLATION, "Make the domain that the column uses the same as on the other nodes."},
	{ERRCODE_UNDEFINED_OBJECT, "Create the object on this node as it is on the other nodes."},
	{ERRCODE_UNDEFINED_FUNCTION, "Create the object on this node as it is on the other nodes."},
	{ERRCODE_UNDEFINED_TABLE, "Create the object on this node as it is on the other nodes."},
	{ERRCODE_UNDEFINED_FILE, "Install the package that provides the missing file."},
	{ERRCODE_LOCK_NOT_AVAILABLE, "See pg_locks for the process that holds the lock."}
};

/* Compares the untranslated message, since PostgreSQL has one SQLSTATE for all missing objects. */
static bool
lacks(const ErrorData *error, const char *kind)
{
	return error->message_id != NULL && strcmp(error->message_id, psprintf("%s \"%%s\" does not exist", kind)) == 0;
}

static bool
names_relation_file(const char *message)
{
	return strstr(message, "\"base/") != NULL || strstr(message, "\"pg_tblspc/") != NULL;
}

const char *
public_error_remedy(const ErrorData *error)
{
	if (error->hint != NULL)
		return error->hint;
	if (lacks(error, "tablespace"))
		return "Run CREATE TABLESPACE. Tablespaces are not replicated, so each node needs one of this name.";
	if (lacks(error, "role"))
		return "Run CREATE ROLE. Roles are replicated only with the whole database, and only if "
			   "they are created there.";
	if (error->sqlerrcode == ERRCODE_UNDEFINED_FILE && names_relation_file(error->message))
		return NULL;			/* a donor has replaced it since its snapshot */
	for (int i = 0; i < lengthof(remedies); i++)
		if (remedies[i].sqlerrcode == error->sqlerrcode)
			return remedies[i].text;
	return NULL;
}

/* ---- the message ---- */

/*
 * Extracts only the function's name from a context such as "PL/pgSQL function public.key(text) line
 * 3 at RAISE" or "SQL function "key" during inlining".
 */
static char *
failed_function(const ErrorData *error)
{
	static const char before[] = "function ";
	const char *name = error->context != NULL ? strstr(error->context, before) : NULL;
	size_t		length = 0;
	int			parentheses = 0;

	if (name == NULL)
		return pstrdup("a function of this database");
	name += strlen(before);
	for (; name[length] != '\0' && name[length] != '\n' && (name[length] != ' ' || parentheses > 0); length++)
		parentheses += name[length] == '(' ? 1 : name[length] == ')' ? -1 : 0;
	return psprintf("function %.*s", (int) length, name);
}

static bool
is_cancelled_function(const ErrorData *error)
{
	return error->sqlerrcode == ERRCODE_QUERY_CANCELED && OidIsValid(owner_privileges_failed_function());
}

/* Masks the quoted parts of a message such as: invalid input value for enum mood: "glad". */
static char *
without_value(const char *message)
{
	StringInfoData text;
	bool		in_quotes = false;

	initStringInfo(&text);
	for (const char *c = message; *c != '\0'; c++)
	{
		if (*c == '"')
		{
			in_quotes = !in_quotes;
			appendStringInfoString(&text, in_quotes ? "\"..." : "\"");
		}
		else if (!in_quotes)
			appendStringInfoChar(&text, *c);
	}
	return text.data;
}

/* Details about definitions or the host contain no row values. */
static bool
detail_is_public(int sqlerrcode)
{
	switch (ERRCODE_TO_CATEGORY(sqlerrcode))
	{
		case ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION:
		case ERRCODE_DEPENDENT_PRIVILEGE_DESCRIPTORS_STILL_EXIST:
		case ERRCODE_INSUFFICIENT_RESOURCES:
		case ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE:
		case ERRCODE_SYSTEM_ERROR:
		case ERRCODE_CONNECTION_EXCEPTION:
			return true;
		default:
			return false;
	}
}

char *
public_error_message(const ErrorData *error)
{
	if (is_cancelled_function(error))
		return psprintf("%s ran for too long", failed_function(error));
	if (OidIsValid(owner_privileges_failed_function()))
		return psprintf("%s failed with SQLSTATE %s; the server log says more",
						failed_function(error), unpack_sql_state(error->sqlerrcode));
	if (ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_DATA_EXCEPTION)
		return without_value(error->message);
	if (error->detail != NULL && detail_is_public(error->sqlerrcode))
		return psprintf("%s: %s", error->message, error->detail);
	return pstrdup(error->message);
}

char *
public_error_text(const ErrorData *error)
{
	const char *remedy = public_error_remedy(error);
	char	   *message = public_error_message(error);

	/* The message may be such a text of a database worker. */
	if (remedy == NULL || pg_str_endswith(message, remedy))
		return message;
	return psprintf("%s%s %s", message, pg_str_endswith(message, ".") ? "" : ".", remedy);
}

void
public_error_log(const ErrorData *error, uint64 failed_index)
{
	static uint64 last_index = 0;
	static int	last_code = 0;

	if (failed_index == 0 || last_index != failed_index || last_code != error->sqlerrcode)
		EmitErrorReport();
	last_index = failed_index;
	last_code = error->sqlerrcode;
}

const char *
public_error_blocker(const ErrorData *error)
{
	if (OidIsValid(owner_privileges_failed_function()))
		return NULL;
	if (error->sqlerrcode == ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST)
		return error->detail != NULL ? error->detail : error->message;

	/* Apply checks no foreign key but a local one.  The detail would show a row. */
	return error->sqlerrcode == ERRCODE_DUPLICATE_TABLE || error->sqlerrcode == ERRCODE_DUPLICATE_OBJECT ||
		error->sqlerrcode == ERRCODE_FOREIGN_KEY_VIOLATION ? error->message : NULL;
}
