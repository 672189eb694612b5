/*
 * database_commands.h
 *	  CREATE, DROP and ALTER DATABASE ... RENAME in a replicated instance.  Process: client backend.
 */
#ifndef QUORUM_DATABASE_COMMANDS_H
#define QUORUM_DATABASE_COMMANDS_H

#include "postgres.h"

#include "base/util/hook_call.h"

extern void database_commands_utility(UtilityCall *call);

#endif							/* QUORUM_DATABASE_COMMANDS_H */
