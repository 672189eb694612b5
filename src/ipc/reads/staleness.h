/*
 * staleness.h
 *	  Decides which statements may use quorum.max_staleness in place of the read barrier.
 *
 * A transaction may do so until it writes, takes a lock, or uses a table of the coordination
 * services.  Constraints and triggers, deferred or not, therefore never see stale rows.  A transaction
 * with one snapshot could not catch up at that point, so it must be read-only from the start.
 *
 * Process: any with a database connection; only client backends ever read stale rows.
 */
#ifndef QUORUM_STALENESS_H
#define QUORUM_STALENESS_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* Fixes the bound, so that a function's SET clause cannot loosen it for the caller's statement. */
extern void staleness_begin_statement(void);

/* Returns true, with an index that is applied, if the statement can do without a barrier. */
extern bool staleness_is_acceptable(uint64 *read_index);

/*
 * Called before each query and utility statement, at any level.  Returns true if the last barrier
 * was skipped, and the caller must no longer rely on it.
 */
extern bool staleness_ends_at(const PlannedStmt *plan);

#endif							/* QUORUM_STALENESS_H */
