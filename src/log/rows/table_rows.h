/*
 * table_rows.h
 *	  All rows of a table under a snapshot, each with the bytes in which it travels and their hash.  Process: any with a database
 *	  connection.
 */
#ifndef QUORUM_TABLE_ROWS_H
#define QUORUM_TABLE_ROWS_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "lib/stringinfo.h"
#include "utils/relcache.h"
#include "utils/snapshot.h"

#include "base/catalog/table_checksum.h"

typedef struct TableRow
{
	TupleTableSlot *slot;
	const char *bytes;			/* as writeset_put_row() makes them; valid during the call */
	int			length;
	RowHash		hash;			/* as writeset_hash_row() makes it */
	uint32		bucket;			/* by primary key; 0 if none were asked for */
} TableRow;

#define TABLE_ROWS_MAX_BUCKETS 65536

/*
 * Calls the visitor for each row that the snapshot sees, in a memory context that is reset after
 * the row, until it returns false.  Returns false in that case.  The caller has the relation open
 * and locked.  With InvalidSnapshot the scan takes the latest snapshot, so it sees all rows that
 * were committed before the lock was granted, whatever the isolation level.
 */
typedef bool (*TableSlotVisitor) (void *context, TupleTableSlot *slot);
extern bool table_slots_visit(Relation relation, Snapshot snapshot, TableSlotVisitor visitor,
							  void *context);

/* Under the latest snapshot, whatever the user's privileges and the table's policies are. */
extern bool table_has_rows(Relation relation);

/* False: enough.  Called in a memory context that is reset after each row. */
typedef bool (*TableRowVisitor) (void *context, const TableRow *row);

/*
 * The caller has the relation open and locked; bucket_count 0: none are wanted.  Straight from the heap: whoever calls it may see
 * all rows.  Returns false if the visitor did. Interruptible.
 */
extern bool table_rows_visit(Relation relation, Snapshot snapshot, uint32 bucket_count, TableRowVisitor visitor, void *context);

/* The same for a caller with its own scan, which calls the visitor as table_slots_visit() does. */
typedef bool (*TableScanner) (void *scan, TableSlotVisitor visitor, void *context);
extern bool table_rows_visit_by(TableScanner scanner, void *scan, Relation relation, Snapshot snapshot,
								uint32 bucket_count, TableRowVisitor visitor, void *context);

/* For such a scan, when it finds an invisible tuple on a page that is marked all-visible. */
extern void table_rows_report_invisible(Relation relation, ItemPointer tid);

/* Rows and sum of each bucket; palloc'd. */
extern TableSum *bucket_sums(Relation relation, Snapshot snapshot, uint32 bucket_count);

/* The same; but NULL with a reason if the table is damaged so much that it cannot be read.  Any other error is raised. */
extern TableSum *try_bucket_sums(Relation relation, Snapshot snapshot, uint32 bucket_count, char **damage);

/* As they travel between nodes.  The bytes of another node may be too few: that is an error. */
extern void bucket_sums_put(StringInfo buffer, const TableSum *sums, uint32 bucket_count);
extern TableSum *bucket_sums_get(StringInfo buffer, uint32 bucket_count);

/* Does an error that reading a table raised say that what is stored is damaged?  All others pass, and say nothing about the table. */
extern bool check_says_damaged(int sqlerrcode);

#endif							/* QUORUM_TABLE_ROWS_H */
