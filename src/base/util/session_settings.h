/*
 * session_settings.h
 *	  Gives users' triggers in a worker the settings that a session would have.
 *
 * This takes back what fixed_settings.h has fixed for texts, such as the time zone and the search path.
 * The worker's timeouts and limits stay.
 *
 * Process: workers, inside a transaction.  Call these within a GUC nest level, whose end undoes them.
 */
#ifndef QUORUM_SESSION_SETTINGS_H
#define QUORUM_SESSION_SETTINGS_H

#include "postgres.h"

/* The server's values, with those of ALTER DATABASE and ALTER ROLE ALL. */
extern void session_settings_assume_database(void);

/* After the above: adds those of ALTER ROLE. */
extern void session_settings_assume_role(Oid role);

/* A worker calls this for each setting for texts, before it fixes the value. */
extern void session_settings_remember(const char *name);

#endif							/* QUORUM_SESSION_SETTINGS_H */
