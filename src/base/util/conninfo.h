/*
 * conninfo.h
 *	  Connection strings of members, as far as they may be shown.  Any process; pure but for palloc.
 */
#ifndef QUORUM_CONNINFO_H
#define QUORUM_CONNINFO_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * The connection string without its secrets (every option that libpq itself hides: password, sslpassword), in keyword form and
 * palloc'd.  A string that libpq cannot parse gives "(malformed)": nothing of it can be told from a password.
 */
extern char *conninfo_for_display(const char *conninfo);

/* Do they set the same options, in any order or form? */
extern bool conninfo_equals(const char *one, const char *other);

/* One entry of a host list.  What the connection string leaves out is empty. */
typedef struct ConninfoAddress
{
	char	   *host;
	char	   *hostaddr;
	char	   *port;
	char	   *name;			/* the host, or else the hostaddr */
} ConninfoAddress;

/* Never NIL, also if the string is malformed or names no host. */
extern List *conninfo_addresses(const char *conninfo);
extern bool conninfo_address_equals(const ConninfoAddress *one, const ConninfoAddress *other);

/* The name and the port, as they would stand in a connection string of keywords.  palloc'd. */
extern void conninfo_address_as_values(const ConninfoAddress *address, char **host, char **port);

/* NULL if it does not set that option.  palloc'd. */
extern char *conninfo_get_option(const char *conninfo, const char *keyword);

/* A valid connection string in keyword form, with that option added if it lacks it.  palloc'd. */
extern char *conninfo_with_default(const char *conninfo, const char *keyword, const char *value);

/* The same, but the value replaces one that it has. */
extern char *conninfo_with_option(const char *conninfo, const char *keyword, const char *value);

/* Like conninfo_with_default(), for each option by which the model demands TLS, verifies the server or identifies the client. */
extern const char *conninfo_with_security_of(const char *conninfo, const char *model);

/* The role that it names; NULL: it names none.  palloc'd. */
extern char *conninfo_get_user(const char *conninfo);

/* Can libpq parse it, and is it a connection string at all?  (Its own complaint may quote the password, so it is not handed on.) */
extern bool conninfo_is_valid(const char *conninfo);

#endif							/* QUORUM_CONNINFO_H */
