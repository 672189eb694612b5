/*
 * position_versions.h
 *	  Finds the versions of the position rows that a snapshot sees, without scanning their tables.
 *
 * While any session holds an old snapshot, quorum.position and quorum.position_ring grow by a
 * version with each commit.  The work here grows only with the commits since the given snapshot,
 * which must be an MVCC snapshot that is registered or active.  No predicate lock is taken.
 *
 * row_count is 1 for quorum.position, and COMMIT_WINDOW for quorum.position_ring.
 */
#ifndef QUORUM_POSITION_VERSIONS_H
#define QUORUM_POSITION_VERSIONS_H

#include "postgres.h"

#include "utils/snapshot.h"

/* Stores the log index of each row.  Returns false if a row is not visible; its index is 0 then. */
extern bool position_versions_read(Oid relid, int row_count, Snapshot snapshot, uint64 *indexes);

/*
 * A lower bound of the log indexes above `prefix` in the versions that are too new for the
 * snapshot, or PG_UINT64_MAX if there is no such version.
 */
extern uint64 position_versions_first_unseen(Oid relid, int row_count, Snapshot snapshot,
											 uint64 prefix);

#endif							/* QUORUM_POSITION_VERSIONS_H */
