/*
 * row_locator.h
 *	  A temporary hash index over all columns of a table without a primary key.
 *
 * The apply worker builds one when a transaction changes many rows of such a table, so that it need
 * not search the table for each of them.  It only suggests where a row is: the caller checks.
 */
#ifndef QUORUM_ROW_LOCATOR_H
#define QUORUM_ROW_LOCATOR_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

typedef struct RowLocator RowLocator;

/* Reads the whole table.  The caller keeps it open, and frees the locator before it commits. */
extern RowLocator *row_locator_build(Relation relation, MemoryContext parent);
extern void row_locator_free(RowLocator *locator);

/* Adds a row that was stored since.  Returns false if a new locator would be much faster. */
extern bool row_locator_add(RowLocator *locator, TupleTableSlot *row);

/*
 * Offers the rows that may equal `wanted`, apart from columns that name objects, until one is
 * accepted.  That one is removed from the locator.  Returns false if none was accepted.
 */
extern bool row_locator_take(RowLocator *locator, TupleTableSlot *wanted,
							 bool (*accept) (void *context, ItemPointer tid), void *context);

#endif							/* QUORUM_ROW_LOCATOR_H */
