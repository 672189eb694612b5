/*
 * whole_row.h
 *	  Finds a row of a table where no primary key leads to it: the one that is the same in all columns.  Process: apply worker.
 */
#ifndef QUORUM_WHOLE_ROW_H
#define QUORUM_WHOLE_ROW_H

#include "postgres.h"

#include "access/skey.h"
#include "executor/tuptable.h"
#include "utils/relcache.h"

/*
 * Locks the row and leaves it in `found`; false: there is none.  Of several that are the same it does not matter which.  `wanted` has values for all columns.
 */
extern bool whole_row_find(Relation relation, TupleTableSlot *wanted, TupleTableSlot *found);

/*
 * The same where the row was not found, neither so nor by its primary key: a value in it may name an object that one of the nodes does not have any more (log/rows/object_names.h).  It
 * counts for any other then.  Of a table with a primary key `wanted` has values for its columns only.
 */
extern bool whole_row_find_but_names(Relation relation, TupleTableSlot *wanted, TupleTableSlot *found);

/* For a scan of the index that finds the row.  False: this index can't lead to it. */
extern bool whole_row_make_keys(Relation index, TupleTableSlot *wanted, ScanKeyData *keys);

#endif							/* QUORUM_WHOLE_ROW_H */
