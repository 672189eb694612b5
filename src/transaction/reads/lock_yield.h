/*
 * lock_yield.h
 *	  A query that waits at the read barrier for an entry that needs its tables releases their
 *	  locks, and is planned again afterwards.  Runs in client backends.
 */
#ifndef QUORUM_LOCK_YIELD_H
#define QUORUM_LOCK_YIELD_H

#include "postgres.h"

#include "executor/execdesc.h"

/* Call for each client statement except BEGIN and SET.  The transaction then keeps its locks. */
extern void lock_yield_note_statement(void);

/* `query` is about to wait, and has not been started. */
extern void lock_yield_begin(QueryDesc *query);

/* Call on each wakeup.  Releases the query's locks if the apply worker is waiting for one of them. */
extern bool lock_yield_if_needed(void); /* false: end the wait */

/* Call after the wait.  Returns true if the query lost its locks and must be replanned (replan.h). */
extern bool lock_yield_end(void);

/*
 * The planner cannot release its locks, so its wait ends if they block apply, and it estimates from
 * what this node has.  The query then waits at its start, and is planned again.
 */
extern void lock_yield_set_planning(bool planning);
extern bool lock_yield_ended_wait(void);

#endif							/* QUORUM_LOCK_YIELD_H */
