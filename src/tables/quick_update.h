/*
 * quick_update.h
 *	  Updates a row in the usual case: its primary key leads to it, and no local transaction changes it meanwhile.  Process: apply worker.
 */
#ifndef QUORUM_QUICK_UPDATE_H
#define QUORUM_QUICK_UPDATE_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "base/util/compat.h"

/*
 * Replaces the row that has `key` by `row`, and leaves the old version in `found`.  The caller makes the index entries.  False: nothing was changed, as this is not the
 * usual case.  Waits for local transactions that hold the row.  The `unchanged` columns of `row` are taken from the old version.
 */
extern bool quick_update(Relation relation, Relation primary_key, TupleTableSlot *key, TupleTableSlot *row,
						 const Bitmapset *unchanged, TupleTableSlot *found, ConcernedIndexes *concerned);

#endif							/* QUORUM_QUICK_UPDATE_H */
