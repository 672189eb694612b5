/*
 * state_guard.h
 *	  Keeps clients from changing the tables of schema quorum, and from committing if those are
 *	  damaged (base/catalog/state_damage.h).
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_STATE_GUARD_H
#define QUORUM_STATE_GUARD_H

#include "postgres.h"

#include "access/xact.h"
#include "utils/relcache.h"

#include "base/util/hook_call.h"

/* Steps of hooks.c, for queries that write, COPY and TRUNCATE. */
extern void state_guard_finish(QueryCall *call);
extern void state_guard_utility(UtilityCall *call);
extern void state_guard_check_write(Oid relid);

/* Around each function that is SECURITY DEFINER or has a SET clause. */
extern void state_guard_enter_function(Oid function);
extern void state_guard_leave_function(void);

extern void state_guard_xact(XactEvent event);

/* A change of a table that is not listed as replicated has reached capture. */
extern void state_guard_check_unlisted(Relation relation);

#endif							/* QUORUM_STATE_GUARD_H */
