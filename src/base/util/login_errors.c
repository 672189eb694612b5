/*
 * login_errors.c
 *	  Reads why libpq could not log in; see login_errors.h.
 *
 * Process: any.  Locks: none.
 */
#include "postgres.h"

#include "base/util/login_errors.h"

#define SQLSTATE_LENGTH 5

/*
 * Parses "FATAL:  53300: sorry", where the severity may be in any language.  If several addresses
 * were tried, the last one counts.
 */
int
login_refusal(const PGconn *connection)
{
	int			sqlstate = 0;

	for (const char *at = strstr(PQerrorMessage(connection), ":  "); at != NULL; at = strstr(at, ":  "))
	{
		at += strlen(":  ");
		if (strspn(at, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == SQLSTATE_LENGTH && at[SQLSTATE_LENGTH] == ':')
			sqlstate = MAKE_SQLSTATE(at[0], at[1], at[2], at[3], at[4]);
	}
	return sqlstate;
}

/*
 * Recognizes a line like "LOCATION:  InitPostgres, postinit.c:883", in any language.  It is of no
 * use to an administrator.
 */
static bool
is_location(const char *line, size_t length)
{
	size_t		digits = 0;

	while (digits < length && line[length - 1 - digits] >= '0' && line[length - 1 - digits] <= '9')
		digits++;
	return digits > 0 && length >= digits + 3 && strncmp(line + length - digits - 3, ".c:", 3) == 0;
}

void
login_error(const PGconn *connection, char *text, size_t size)
{
	size_t		used = 0;

	text[0] = '\0';
	for (const char *line = PQerrorMessage(connection); *line != '\0';)
	{
		size_t		length = strcspn(line, "\n");

		if (length > 0 && !is_location(line, length))
			used += snprintf(text + used, size - used, "%s%.*s", used > 0 ? "\n" : "", (int) length, line);
		if (used >= size)
			return;
		line += length + (line[length] == '\n' ? 1 : 0);
	}
}
