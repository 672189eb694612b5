/*
 * first_snapshot.h
 *	  The one snapshot of a REPEATABLE READ or SERIALIZABLE transaction, taken anew after its first statement has waited.
 *
 * PostgreSQL takes that snapshot before any hook is called, when the first statement is analysed.  Until a statement has read under it, it can still be
 * replaced.  So BEGIN need not wait, and the first statement sees what was acknowledged before it.
 *
 * Process: client backend, inside a transaction.
 */
#ifndef QUORUM_FIRST_SNAPSHOT_H
#define QUORUM_FIRST_SNAPSHOT_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "utils/portal.h"

/* May the snapshot of the current transaction still be replaced?  Only at the start of a client's own statement. */
extern bool first_snapshot_is_open(void);

/* From now on it stays: a statement reads under it. */
extern void first_snapshot_settle(void);

/*
 * Takes it again, and settles it.  `query` is about to start; NULL: a utility statement or a function call.  False: something else holds the old snapshot
 * (an exported one, a cursor), and the transaction goes on with it.  patience_ms: as for exact_snapshot_try().
 */
extern bool first_snapshot_renew(QueryDesc *query, int patience_ms);

/* That patience ran out: the transaction goes on, but must not read replicated tables. */
extern bool first_snapshot_has_gap(void);

/* The same for the first query behind a COMMIT in a procedure or a DO block, which `caller` runs. */
extern bool first_snapshot_renew_in_procedure(QueryDesc *query, Portal caller);

#endif							/* QUORUM_FIRST_SNAPSHOT_H */
