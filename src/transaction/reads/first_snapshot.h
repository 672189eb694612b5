/*
 * first_snapshot.h
 *	  Takes the snapshot of a REPEATABLE READ or SERIALIZABLE transaction again after its first
 *	  statement has waited at the read barrier.
 *
 * PostgreSQL takes that snapshot during parse analysis of the first statement, before any hook is
 * called.  It can be replaced until a statement has read with it.  So BEGIN need not wait, and the
 * first statement sees every commit acknowledged before it.
 *
 * Process: client backend, inside a transaction.
 */
#ifndef QUORUM_FIRST_SNAPSHOT_H
#define QUORUM_FIRST_SNAPSHOT_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "utils/portal.h"

/*
 * Can the transaction's snapshot still be replaced?  Call only at the start of a top-level
 * statement.
 */
extern bool first_snapshot_is_open(void);

/* Makes the snapshot final, because a statement is about to read with it. */
extern void first_snapshot_settle(void);

/*
 * Takes the snapshot again.  `query` is about to start; it is NULL for a utility
 * statement or a function call.  Returns false if something else holds the old snapshot (an export
 * or a cursor), which the transaction then keeps.  For max_wait_ms, see exact_snapshot_try().
 */
extern bool first_snapshot_renew(QueryDesc *query, int max_wait_ms);

/* Did that wait time out?  The transaction then continues, but must not read replicated tables. */
extern bool first_snapshot_has_gap(void);

/*
 * Like first_snapshot_renew(), for the first query after a COMMIT in a procedure or DO block that
 * `caller` runs.  Also makes the snapshot final.
 */
extern bool first_snapshot_renew_in_procedure(QueryDesc *query, Portal caller);

#endif							/* QUORUM_FIRST_SNAPSHOT_H */
