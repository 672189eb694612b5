/*
 * rows_here.h
 *	  Matches the local rows in some buckets of a table (table_rows.h) against another node's copy.
 *	  The rows left over on either side are the differences.
 *
 * Two rows match only if their encoded bytes are equal, apart from columns that name objects
 * (writeset_row.h).  A damaged table may have a row twice; each copy then matches one row of the
 * other node.
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_ROWS_HERE_H
#define QUORUM_ROWS_HERE_H

#include "postgres.h"

#include "storage/itemptr.h"
#include "utils/relcache.h"
#include "utils/snapshot.h"

typedef struct RowsHere RowsHere;

/* Memory that each row takes until rows_here_free(). */
#define ROWS_HERE_BYTES 24

/* Allocates the result in the current context.  It is empty if relation is NULL. */
extern RowsHere *rows_here_read(Relation relation, Snapshot snapshot, uint32 bucket_count,
								bool (*is_wanted) (void *context, uint32 bucket), void *context);

/* Matches a row of the other node with an unmatched local row.  Returns false if there is none. */
extern bool rows_here_match(RowsHere *rows, const char *row, uint32 length);

/* Visits the unmatched rows in TID order, and returns their number. */
extern uint64 rows_here_visit_rest(RowsHere *rows, void (*visitor) (void *context, ItemPointer tid), void *context);

extern void rows_here_free(RowsHere *rows);

#endif							/* QUORUM_ROWS_HERE_H */
