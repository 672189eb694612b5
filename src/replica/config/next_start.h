/*
 * next_start.h
 *	  The settings that this server would have after a restart, and whether it would start with them.
 *
 * Settings are Lists of ConfigItems.  Of several for one name the last counts, as in a file.
 *
 * Process: client backends and the check worker, inside a transaction.
 */
#ifndef QUORUM_NEXT_START_H
#define QUORUM_NEXT_START_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

/* From the files and the command line, after these ConfigItems have changed postgresql.auto.conf. */
extern List *next_start_settings(List *changes);

/* The value among these settings, or else the default.  NULL if there is neither. */
extern const char *next_start_value(List *settings, const char *name);

/* The same for an integer, in its base unit, or for a Boolean.  0 if this version lacks the setting. */
extern int	next_start_number(List *settings, const char *name);

/*
 * Why the server would not start with these settings, or NULL.  The text may quote a value.  This
 * runs the initialization of the libraries that the settings name, in a separate process.
 */
extern char *next_start_try(List *settings);

/* Appends a line of a configuration file. */
extern void append_setting_line(StringInfo text, const char *name, const char *value);

#endif							/* QUORUM_NEXT_START_H */
