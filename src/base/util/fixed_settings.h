/*
 * fixed_settings.h
 *	  Fixed settings under which all nodes write and read values and definitions as text, regardless
 *	  of the session, role, database or postgresql.conf.
 *
 * Also the settings that are overridden in the extension's own sessions: workers, links, other
 * connections to peers, and pg_dump.
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_FIXED_SETTINGS_H
#define QUORUM_FIXED_SETTINGS_H

/* Call within a nest level (NewGUCNestLevel), whose end restores the session's settings. */
extern void fix_text_settings(void);

/* The start of the application_name of every connection that the extension opens. */
#define INTERNAL_APPLICATION_PREFIX "pg_quorum "
#define DUMP_APPLICATION_NAME INTERNAL_APPLICATION_PREFIX "dump"
#define SCHEMA_CHECK_APPLICATION_NAME INTERNAL_APPLICATION_PREFIX "schema check"

/* Values of libpq's parameter "options": for a connection to a peer, and for pg_dump. */
extern const char *fixed_settings_of_connection(void);
extern const char *fixed_settings_of_dump(void);

/* Completes the above, at the end of the login of such a connection. */
extern void fix_settings_at_login(void);

/*
 * Call the first before a process connects to a database, and the second afterwards.  That takes back
 * whatever the database's owner can set with ALTER DATABASE, except what only its own functions use.
 * A setting that acts during the login itself must be overridden before.
 */
extern void database_settings_expect(void);
extern void database_settings_undo(void);

/* Fixes the settings for the life of a background worker, even across reloads. */
extern void fix_worker_settings(void);

#endif							/* QUORUM_FIXED_SETTINGS_H */
