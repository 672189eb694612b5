/*
 * conninfo.h
 *	  Connection strings of members, as far as they may be shown.  Any process; pure but for palloc.
 */
#ifndef QUORUM_CONNINFO_H
#define QUORUM_CONNINFO_H

#include "postgres.h"

/*
 * The connection string without its secrets (every option that libpq itself hides: password, sslpassword), in keyword form and
 * palloc'd.  A string that libpq cannot parse gives "(malformed)": nothing of it can be told from a password.
 */
extern char *conninfo_for_display(const char *conninfo);

/* Host and port, as they would stand in a connection string of keywords; "" and "5432" if it does not say them.  palloc'd. */
extern void conninfo_get_address(const char *conninfo, char **host, char **port);

/* NULL if it does not set that option.  palloc'd. */
extern char *conninfo_get_option(const char *conninfo, const char *keyword);

/* A valid connection string in keyword form, with that option added if it lacks it.  palloc'd. */
extern char *conninfo_with_default(const char *conninfo, const char *keyword, const char *value);

/* The same for each option by which the model demands TLS, verifies the server or identifies the client. */
extern const char *conninfo_with_security_of(const char *conninfo, const char *model);

/* The role that it names; NULL: it names none.  palloc'd. */
extern char *conninfo_get_user(const char *conninfo);

/* Can libpq parse it, and is it a connection string at all?  (Its own complaint may quote the password, so it is not handed on.) */
extern bool conninfo_is_valid(const char *conninfo);

#endif							/* QUORUM_CONNINFO_H */
