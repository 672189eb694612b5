/*
 * whole_row.h
 *	  Finds a row by the values of all its columns, where no primary key identifies it.  Runs in the
 *	  apply worker.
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
	uint64		wasted;			/* rough number of other rows scanned */
	struct RowLocator *locator; /* NULL until it pays off */
} WholeRowFinder;

/* Call for each row version that is stored in the table, and before the table is closed. */
extern void whole_row_note_stored(WholeRowFinder *finder, TupleTableSlot *row);
extern void whole_row_end(WholeRowFinder *finder);

/*
 * Locks the row and stores it in `found`, or returns false if there is none.  Any one of several
 * identical rows will do. `wanted` has values for all columns.
 */
extern bool whole_row_find(WholeRowFinder *finder, Relation relation, TupleTableSlot *wanted,
						   TupleTableSlot *found);

typedef enum SearchEffort
{
	SEARCH_WAS_SHORT,
	SEARCH_WAS_LONG,			/* a few more, and a locator will take over */
	SEARCH_BUILT_LOCATOR
} SearchEffort;

/* Returns the greatest effort of the searches since the last call. */
extern SearchEffort whole_row_take_effort(void);

/*
 * A fallback for a row that was found neither this way nor by its primary key.  One of its values
 * may name an object that no longer exists on one of the nodes (log/rows/object_names.h); such a
 * value matches any other.  If the table has a primary key, `wanted` has values for the key columns
 * only.
 */
extern bool whole_row_find_but_names(Relation relation, TupleTableSlot *wanted, TupleTableSlot *found);

/* Builds scan keys for finding the row.  Returns false if this index cannot be used for that. */
extern bool whole_row_make_keys(Relation index, TupleTableSlot *wanted, ScanKeyData *keys);

#endif							/* QUORUM_WHOLE_ROW_H */
