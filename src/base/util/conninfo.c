/*
 * conninfo.c
 *	  Connection strings of members, as far as they may be shown.
 *
 * Runs in any process: client backends that answer the views, and the consensus worker for its messages.  It must never let a byte of a
 * password out, so it builds what it returns from the options that are known to be harmless, never from the original text.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "libpq-fe.h"

#include "base/util/conninfo.h"

/* Quotes as libpq reads it: in single quotes if there is anything to protect, with backslashes before quotes and backslashes. */
static void
append_value(StringInfo text, const char *value)
{
	if (value[0] != '\0' && strpbrk(value, " \t\n\r\f\v'\\") == NULL)
	{
		appendStringInfoString(text, value);
		return;
	}
	appendStringInfoChar(text, '\'');
	for (const char *c = value; *c != '\0'; c++)
	{
		if (*c == '\'' || *c == '\\')
			appendStringInfoChar(text, '\\');
		appendStringInfoChar(text, *c);
	}
	appendStringInfoChar(text, '\'');
}

/* libpq marks an option that is to be hidden in a dialog with '*'; asking it covers the secrets of later versions too. */
static bool
is_secret(const PQconninfoOption *option)
{
	return option->dispchar[0] == '*';
}

char *
conninfo_for_display(const char *conninfo)
{
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
	StringInfoData text;

	if (options == NULL)
		return pstrdup("(malformed)");

	initStringInfo(&text);
	for (PQconninfoOption *option = options; option->keyword != NULL; option++)
	{
		if (option->val == NULL || is_secret(option))
			continue;
		if (text.len > 0)
			appendStringInfoChar(&text, ' ');
		appendStringInfo(&text, "%s=", option->keyword);
		append_value(&text, option->val);
	}
	PQconninfoFree(options);
	return text.data;
}

bool
conninfo_is_valid(const char *conninfo)
{
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
	bool		has_option = false;

	if (options == NULL)
		return false;
	for (PQconninfoOption *option = options; option->keyword != NULL; option++)
		has_option |= option->val != NULL;
	PQconninfoFree(options);
	return has_option;
}

void
conninfo_get_address(const char *conninfo, char **host, char **port)
{
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
	StringInfoData quoted;

	*host = pstrdup("");
	*port = pstrdup("5432");
	for (PQconninfoOption *option = options; option != NULL && option->keyword != NULL; option++)
	{
		if (option->val == NULL || (strcmp(option->keyword, "host") != 0 && strcmp(option->keyword, "port") != 0))
			continue;
		initStringInfo(&quoted);
		append_value(&quoted, option->val);
		*(option->keyword[0] == 'h' ? host : port) = quoted.data;
	}
	PQconninfoFree(options);
}

char *
conninfo_get_option(const char *conninfo, const char *keyword)
{
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
	char	   *value = NULL;

	for (PQconninfoOption *option = options; option != NULL && option->keyword != NULL; option++)
		if (option->val != NULL && strcmp(option->keyword, keyword) == 0)
			value = pstrdup(option->val);
	PQconninfoFree(options);
	return value;
}

char *
conninfo_with_default(const char *conninfo, const char *keyword, const char *value)
{
	const char *present = conninfo_get_option(conninfo, keyword);
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfo(&text, "%s %s=", conninfo_for_display(conninfo), keyword);
	append_value(&text, present != NULL && present[0] != '\0' ? present : value);

	/* libpq's order makes equal options give equal strings, but would drop a password. */
	return strcmp(keyword, "password") == 0 ? text.data : conninfo_for_display(text.data);
}

static bool
secures_connection(const PQconninfoOption *option)
{
	if (strcmp(option->keyword, "sslmode") == 0)
		return strcmp(option->val, "require") == 0 || strncmp(option->val, "verify-", strlen("verify-")) == 0;
	return strncmp(option->keyword, "ssl", strlen("ssl")) == 0 ||
		strcmp(option->keyword, "channel_binding") == 0 || strcmp(option->keyword, "require_auth") == 0;
}

const char *
conninfo_with_security_of(const char *conninfo, const char *model)
{
	PQconninfoOption *options = PQconninfoParse(model, NULL);

	for (PQconninfoOption *option = options; option != NULL && option->keyword != NULL; option++)
		if (option->val != NULL && option->val[0] != '\0' && secures_connection(option))
			conninfo = conninfo_with_default(conninfo, option->keyword, option->val);
	PQconninfoFree(options);
	return conninfo;
}

char *
conninfo_get_user(const char *conninfo)
{
	return conninfo_get_option(conninfo, "user");
}
