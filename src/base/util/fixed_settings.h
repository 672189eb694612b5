/*
 * fixed_settings.h
 *	  Settings under which values and definitions are written as text, and read, on all nodes alike: whatever the session, the role, the database or
 *	  postgresql.conf say.  Any process with a database connection.
 *
 *	  Also the settings that are neutralized in the extension's own sessions: workers, links, other
 *	  connections to peers, and pg_dump.
 */
#ifndef QUORUM_FIXED_SETTINGS_H
#define QUORUM_FIXED_SETTINGS_H

/* Within a nest level of the caller (NewGUCNestLevel), whose end brings the session's own ones back. */
extern void fix_text_settings(void);

/* How the application_name of each connection that the extension opens begins. */
#define INTERNAL_APPLICATION_PREFIX "pg_quorum "
#define DUMP_APPLICATION_NAME INTERNAL_APPLICATION_PREFIX "dump"

/* Values of libpq's parameter "options": for a connection to a peer, and for pg_dump. */
extern const char *fixed_settings_of_connection(void);
extern const char *fixed_settings_of_dump(void);

/* At the end of each login: completes the above, if the client is the extension itself. */
extern void fix_settings_at_login(void);

/* For the life of a background worker, whatever a reload brings. */
extern void fix_worker_settings(void);

#endif							/* QUORUM_FIXED_SETTINGS_H */
