/*
 * recovery_functions.h
 *	  With quorum.report_recovery, pg_is_in_recovery() agrees with in_hot_standby (writer.h), so that
 *	  tools that call it to find the primary pass a follower over (P20).
 *
 * The functions that such tools call next answer as on a standby with this node's lag.
 * Backup tools and pg_quorum's own clients get the server's true state.
 */
#ifndef QUORUM_RECOVERY_FUNCTIONS_H
#define QUORUM_RECOVERY_FUNCTIONS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* Call in _PG_init(). */
extern void recovery_functions_init(void);

/* Returns the query to plan: this one, or a copy in which the calls are replaced. */
extern Query *recovery_functions_before_planning(Query *query);

/* For needs_fmgr_hook.  Keeps the planner from inlining a SQL function, which would hide its calls. */
extern bool recovery_functions_claims(Oid function);

#endif							/* QUORUM_RECOVERY_FUNCTIONS_H */
