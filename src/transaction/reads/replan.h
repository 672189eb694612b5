/*
 * replan.h
 *	  Plans a statement again if definitions changed while it waited at the read barrier.
 *
 * PostgreSQL has no hook before it resolves names, so a statement is analyzed and planned before it
 * can wait for the log.  If the wait brings a migration, that plan may miss a partition or use a
 * table that has lost its name.
 *
 * Process: client backend, outside any other query.
 */
#ifndef QUORUM_REPLAN_H
#define QUORUM_REPLAN_H

#include "postgres.h"

#include "executor/execdesc.h"

#include "base/util/hook_call.h"

/* At every commit and abort. */
extern void replan_at_transaction_end(void);

/* The client's utility statement that starts the queries which follow, or NULL.  Returns the previous one. */
extern const UtilityCall *replan_set_utility(const UtilityCall *call);

/* Before a query waits. */
extern void replan_note_wait(void);

/* After the wait: may a plan that was made before it be out of date? */
extern bool replan_is_needed(void);

/* Is the query a plain SELECT of the client?  Then it holds no locks but those of its own plan. */
extern bool replan_is_plain_select(const QueryDesc *query);

/*
 * Returns the plan to run instead of the query's, which is not changed.  Raises 40001 if the query
 * cannot be planned again, and 0A000 if the result type of a prepared statement has changed.
 */
extern PlannedStmt *replan_query(const QueryDesc *query);

/* The same for a utility statement, whose call is changed. */
extern void replan_utility(UtilityCall *call);

#endif							/* QUORUM_REPLAN_H */
