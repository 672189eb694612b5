/*
 * database_guard.h
 *	  Refuses writes to a database that is between being local and being replicated.
 *
 * Process: client backend.
 */
#ifndef QUORUM_DATABASE_GUARD_H
#define QUORUM_DATABASE_GUARD_H

#include "postgres.h"

#include "access/xact.h"

#include "base/util/hook_call.h"

extern void database_guard_utility(UtilityCall *call);
extern void database_guard_finish(QueryCall *call);
extern void database_guard_xact(XactEvent event);

#endif							/* QUORUM_DATABASE_GUARD_H */
