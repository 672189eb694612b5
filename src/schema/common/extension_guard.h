/*
 * extension_guard.h
 *	  Keeps statements on other objects from dropping the extension.  Its hooks are in hook_call.h.
 */
#ifndef QUORUM_EXTENSION_GUARD_H
#define QUORUM_EXTENSION_GUARD_H

#include "postgres.h"

/* Is this one of the roles that CREATE EXTENSION creates, and the library finds by name? */
extern bool is_extension_role(const char *name);

/* Is the session running the output of pg_dump or pg_restore? */
extern bool session_restores_dump(void);

#endif							/* QUORUM_EXTENSION_GUARD_H */
