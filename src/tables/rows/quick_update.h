/*
 * quick_update.h
 *	  The fast path for applying an update or a deletion: the primary key finds the row, and no local
 *	  transaction changes it concurrently.  Runs in the apply worker.
 */
#ifndef QUORUM_QUICK_UPDATE_H
#define QUORUM_QUICK_UPDATE_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "base/util/compat.h"

/*
 * Replaces the row that has `key` with `row`, and leaves the old version in `found`.  The caller
 * inserts the index entries.  Returns false, having changed nothing, if the fast path does not
 * apply.  Waits for local transactions that have locked the row.  The `unchanged` columns of `row`
 * are taken from the old version.
 */
extern bool quick_update(Relation relation, Relation primary_key, TupleTableSlot *key, TupleTableSlot *row,
						 const Bitmapset *unchanged, TupleTableSlot *found, ConcernedIndexes *concerned);

/*
 * Deletes the row in the same way.  *next is the TID to try before the index, or invalid.  It is
 * set to the one after this row's, since a statement mostly deletes in the order of the table.
 */
extern bool quick_delete(Relation relation, Relation primary_key, TupleTableSlot *key,
						 ItemPointer next, TupleTableSlot *found);

#endif							/* QUORUM_QUICK_UPDATE_H */
