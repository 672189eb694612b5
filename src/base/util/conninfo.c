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
conninfo_equals(const char *one, const char *other)
{
	return strcmp(conninfo_for_display(one), conninfo_for_display(other)) == 0;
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

/* Like libpq, this keeps empty items and spaces.  An option that is not set has one empty item. */
static List *
list_option(const char *conninfo, const char *keyword)
{
	char	   *rest = conninfo_get_option(conninfo, keyword);
	List	   *items = NIL;

	if (rest == NULL)
		rest = "";
	for (char *comma; (comma = strchr(rest, ',')) != NULL; rest = comma + 1)
		items = lappend(items, pnstrdup(rest, comma - rest));
	return lappend(items, rest);
}

static char *
item_or_empty(const List *items, int number)
{
	return number < list_length(items) ? list_nth(items, number) : "";
}

List *
conninfo_addresses(const char *conninfo)
{
	List	   *hosts = list_option(conninfo, "host");
	List	   *hostaddrs = list_option(conninfo, "hostaddr");
	List	   *ports = list_option(conninfo, "port");
	List	   *addresses = NIL;

	for (int i = 0; i < Max(list_length(hosts), list_length(hostaddrs)); i++)
	{
		ConninfoAddress *address = palloc(sizeof(ConninfoAddress));

		address->host = item_or_empty(hosts, i);
		address->hostaddr = item_or_empty(hostaddrs, i);
		address->port = item_or_empty(ports, list_length(ports) == 1 ? 0 : i);	/* one serves all hosts */
		address->name = address->host[0] != '\0' ? address->host : address->hostaddr;
		addresses = lappend(addresses, address);
	}
	return addresses;
}

static const char *
port_of(const ConninfoAddress *address)
{
	return address->port[0] != '\0' ? address->port : DEF_PGPORT_STR;
}

bool
conninfo_address_equals(const ConninfoAddress *one, const ConninfoAddress *other)
{
	return strcmp(one->host, other->host) == 0 && strcmp(one->hostaddr, other->hostaddr) == 0 &&
		strcmp(port_of(one), port_of(other)) == 0;
}

static char *
as_value(const char *value)
{
	StringInfoData quoted;

	initStringInfo(&quoted);
	if (value[0] != '\0')
		append_value(&quoted, value);
	return quoted.data;
}

void
conninfo_address_as_values(const ConninfoAddress *address, char **host, char **port)
{
	*host = as_value(address->name);
	*port = as_value(port_of(address));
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

	return conninfo_with_option(conninfo, keyword, present != NULL && present[0] != '\0' ? present : value);
}

char *
conninfo_with_option(const char *conninfo, const char *keyword, const char *value)
{
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfo(&text, "%s %s=", conninfo_for_display(conninfo), keyword);
	append_value(&text, value);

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
