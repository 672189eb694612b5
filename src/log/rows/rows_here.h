/*
 * rows_here.h
 *	  The rows that a table has here, in some of its buckets (table_rows.h), to be matched with those of another node's copy: what differs is left over on either side.
 *
 * Two rows are the same only if all of their bytes are, as they travel, but for what names objects (writeset_row.h).  A damaged table may have a row twice: each of them stands for
 * one of the other node's.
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

/* What one row takes in memory until the end. */
#define ROWS_HERE_BYTES 24

/* Allocated in the current context.  Relation NULL: there are none. */
extern RowsHere *rows_here_read(Relation relation, Snapshot snapshot, uint32 bucket_count, bool (*is_wanted) (void *context, uint32 bucket), void *context);

/* Is this row of the other node here, too? */
extern bool rows_here_match(RowsHere *rows, const char *row, uint32 length);

/* Those that were not matched, in the order of their places; returns their number. */
extern uint64 rows_here_visit_rest(RowsHere *rows, void (*visitor) (void *context, ItemPointer tid), void *context);

extern void rows_here_free(RowsHere *rows);

#endif							/* QUORUM_ROWS_HERE_H */
