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

/* What the searches in one table share while it is open.  Zeroed at first, except for the context. */
typedef struct WholeRowFinder
{
	MemoryContext context;
	uint64		entry_index;
	uint64		wasted;			/* rows that searches for that entry have passed in vain, roughly */
	struct RowLocator *locator; /* NULL until it pays off */
} WholeRowFinder;

/* Call for each row version that is stored in the table, and before the table is closed. */
extern void whole_row_note_stored(WholeRowFinder *finder, TupleTableSlot *row);
extern void whole_row_end(WholeRowFinder *finder);

/*
 * Locks the row and leaves it in `found`; false: there is none.  Of several that are the same it does not matter which.  `wanted` has values for all columns.
 */
extern bool whole_row_find(WholeRowFinder *finder, Relation relation, TupleTableSlot *wanted,
						   TupleTableSlot *found);

/*
 * The same where the row was not found, neither so nor by its primary key: a value in it may name an object that one of the nodes does not have any more (log/rows/object_names.h).  It
 * counts for any other then.  Of a table with a primary key `wanted` has values for its columns only.
 */
extern bool whole_row_find_but_names(Relation relation, TupleTableSlot *wanted, TupleTableSlot *found);

/* For a scan of the index that finds the row.  False: this index can't lead to it. */
extern bool whole_row_make_keys(Relation index, TupleTableSlot *wanted, ScanKeyData *keys);

#endif							/* QUORUM_WHOLE_ROW_H */
