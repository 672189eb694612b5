/*
 * removed_settings.h
 *	  Deletes what earlier releases have stored for the settings that this one lacks (base/node/config.h).
 *
 * PostgreSQL reports an unknown "quorum." name in a file as an error at each reload, and ALTER SYSTEM
 * cannot reset it.  From version 17 on it also refuses a GRANT on such a name, which a dump would have.
 */
#ifndef QUORUM_REMOVED_SETTINGS_H
#define QUORUM_REMOVED_SETTINGS_H

/* The postmaster, before it starts any process: the lines of postgresql.auto.conf.  Raises no error. */
extern void removed_settings_clean_file(void);

/* The check worker, outside a transaction: the rows of quorum.config_item, and the privileges. */
extern void removed_settings_clean_catalogs(void);

#endif							/* QUORUM_REMOVED_SETTINGS_H */
