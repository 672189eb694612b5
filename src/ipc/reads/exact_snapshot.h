/*
 * exact_snapshot.h
 *	  Snapshots that are a prefix of the log, although this node's transactions commit concurrently.
 *
 * A snapshot may see an entry and miss an earlier one that commits a moment later.  A snapshot with
 * such a gap is discarded, and another is taken once the gap is closed.
 *
 * Process: client backend.
 */
#ifndef QUORUM_EXACT_SNAPSHOT_H
#define QUORUM_EXACT_SNAPSHOT_H

#include "postgres.h"

#include "utils/snapshot.h"

#include "base/util/compat.h"

/*
 * Calls `take`, three times at most, until it returns a snapshot without a gap.  Returns NULL if this
 * node has stopped applying the log, or made no progress for max_wait_ms (0: no limit).
 */
extern Snapshot exact_snapshot_try(Snapshot (*take) (void), int max_wait_ms);

/* Raises the error for a NULL result of exact_snapshot_try(). */
pg_noreturn extern void exact_snapshot_report_gap(void);

/* READ COMMITTED: GetTransactionSnapshot() without a gap, or that error. */
extern Snapshot exact_snapshot_take(void);

/* Would exact_snapshot_take() return an equal snapshot?  May return false although it would. */
extern bool exact_snapshot_is_newest(Snapshot snapshot);

#endif							/* QUORUM_EXACT_SNAPSHOT_H */
