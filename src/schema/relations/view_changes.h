/*
 * view_changes.h
 *	  Lets REFRESH MATERIALIZED VIEW CONCURRENTLY replicate only the rows that it has changed.
 *
 * Changes are valid only for a copy that equals the origin's old rows.  So they begin with the
 * checksum of those rows (three u64: count, high half, low half), followed by a u32 count and the hash
 * (two u64) of each removed row.  The added rows follow as in any refresh (view_rows.h).
 */
#ifndef QUORUM_VIEW_CHANGES_H
#define QUORUM_VIEW_CHANGES_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/relcache.h"

#include "base/util/shared_area.h"
#include "log/entries/writeset.h"
#include "log/rows/table_rows.h"

/*
 * On the origin: visits the rows that have to be sent.  If those are only the added ones, it has
 * first written the checksum and the removed rows to `removals`; otherwise that stays empty.
 */
extern void view_changes_capture(Relation view, bool is_concurrent, StringInfo removals,
								 TableSlotVisitor visitor, void *context);

/* On the other nodes: reads that and removes the rows.  False: the added rows must be skipped. */
extern bool view_changes_remove_rows(WriteSetReader *reader, Oid relid);

/* After views have been copied from a donor: their rows may be as new as that log index. */
extern void view_changes_note_copy(uint64 index);

extern const SharedArea view_changes_area;

#endif							/* QUORUM_VIEW_CHANGES_H */
