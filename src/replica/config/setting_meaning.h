/*
 * setting_meaning.h
 *	  What the value of a setting means, apart from its spelling, and who may see it.
 *
 * Process: the check worker, inside a transaction.
 */
#ifndef QUORUM_SETTING_MEANING_H
#define QUORUM_SETTING_MEANING_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* A checksum that is equal for all spellings of one value.  It is sent to other nodes, so must stay. */
extern uint32 setting_meaning(const char *name, const char *value);

/* The built-in default, or NULL if no loaded library defines the setting. */
extern const char *setting_default(const char *name);

/* The value in quotes, for a problem's detail.  NULL if it is long, may be a secret, or needs a privilege. */
extern const char *setting_for_display(const char *name, const char *value);

/* ConfigItems for the options that the server was started with.  Of several for one name, the last counts. */
extern List *command_line_settings(void);

#endif							/* QUORUM_SETTING_MEANING_H */
