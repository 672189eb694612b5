/*
 * late_settings.h
 *	  Settings that normally need a restart, but get their first value when the server enters a cluster.
 *
 * Until then nothing depends on quorum.database and quorum.read_lease, except that some workers are
 * connected to that database.  The new value is written to postgresql.auto.conf and published in
 * shared memory.  Each process takes it at the reload that follows, just before PostgreSQL would
 * report that a restart is pending.  The postmaster does too, so the value survives a crash.
 */
#ifndef QUORUM_LATE_SETTINGS_H
#define QUORUM_LATE_SETTINGS_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea late_settings_area;

/* Does the setting still have its built-in value, with no other one pending?  Needs a transaction. */
extern bool setting_is_unset(const char *name);

/*
 * Like ALTER SYSTEM, with the caller's privileges.  Only for a server that is in no cluster, if the
 * setting is one of the two above.  The second function reloads, and waits until this process has.
 */
extern void setting_store(const char *name, const char *value);
extern void settings_reload(void);

/* Gives this process the published values, if it does not have them yet. */
extern void late_settings_take(void);

/* quorum.database, even in a process that has not reloaded yet.  The pointer changes with the value. */
extern const char *late_settings_database(void);

#endif							/* QUORUM_LATE_SETTINGS_H */
