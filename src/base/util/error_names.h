/*
 * error_names.h
 *	  Names for errors that a program must tell apart from others with the same SQLSTATE.
 *
 * Released SQLSTATEs never change, and nothing decides by the words of a message.  So such an error has
 * a name in its constraint field, which reaches clients too.  A name never changes either.
 */
#ifndef QUORUM_ERROR_NAMES_H
#define QUORUM_ERROR_NAMES_H

#include "postgres.h"

#define ERRNAME_NOT_COMMITTED "quorum_not_committed"	/* the message says so */
#define ERRNAME_NOT_CONFIRMED "quorum_not_confirmed"	/* for quorumctl/commands/recover.py */
#define ERRNAME_NEEDS_UPDATE "quorum_needs_update"	/* apply needs a newer library or extension */
#define ERRNAME_NOT_UPGRADED "quorum_not_upgraded"	/* the application, after a suspension */
#define ERRNAME_OTHER_ROWS "quorum_other_rows"
#define ERRNAME_KEYS_REASSIGNED "quorum_keys_reassigned"
#define ERRNAME_KEY_REUSED "quorum_key_reused"	/* orphans would pass to a new row */
#define ERRNAME_NOT_IN_ACTION "quorum_not_in_action"	/* action_guard.h */

/* An argument of ereport(). */
#define errname(name) err_generic_string(PG_DIAG_CONSTRAINT_NAME, name)

/* The server's errors about a user's constraint of the same name also name its schema. */
static inline bool
error_has_name(const ErrorData *error, const char *name)
{
	return error->constraint_name != NULL && error->schema_name == NULL && strcmp(error->constraint_name, name) == 0;
}

#endif							/* QUORUM_ERROR_NAMES_H */
