/*
 * table_diff.h
 *	  Finds the rows in which this node's copy of a table differs from a donor's.
 *
 * Both nodes sum up their rows in buckets by primary key (table_rows.h).  Only the buckets whose
 * sums differ are compared row by row, in passes, so that the hashes of a pass fit into memory.
 *
 * quorum.repair() (table_compare.c) and a resync (resync/snapshot_correct.c) both use this.
 * Each asks its donor in its own released protocol, and decides what to do with a difference.
 */
#ifndef QUORUM_TABLE_DIFF_H
#define QUORUM_TABLE_DIFF_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/catalog/table_checksum.h"
#include "log/rows/rows_here.h"

/* Which buckets differ.  It is much smaller than the sums, which the caller may then free. */
typedef struct TableDiff
{
	uint32		bucket_count;
	uint8	   *differing;		/* bit i % 8 of byte i / 8 is bucket i */
	List	   *pass_ends;		/* for each pass, the bucket after its last one */
	uint64		rows_here;		/* in the differing buckets */
	uint64		donor_rows;		/* the same on the donor */
	TableSum	donor_sum;		/* of the donor's whole table */
} TableDiff;

typedef struct DiffPass
{
	const TableDiff *diff;
	uint32		first;
	uint32		end;
	RowsHere   *rows;
} DiffPass;

/* Fetches the donor's rows of the pass, and gives each to rows_here_match(pass->rows). */
typedef void (*DiffFetcher) (void *context, const DiffPass *pass);

/*
 * A pass ends with the bucket in which it reaches pass_rows rows of this node, or of both nodes
 * with counts_donor_rows.  If "here" is NULL, this node's copy is unreadable: all buckets differ.
 */
extern void table_diff_plan(TableDiff *diff, const TableSum *here, const TableSum *donor,
							uint32 bucket_count, uint64 pass_rows, bool counts_donor_rows);

extern bool diff_pass_has_bucket(const DiffPass *pass, uint32 bucket);

/* Runs the passes.  Calls "extra" for each row here that the donor lacks; returns their number. */
extern uint64 table_diff_run(const TableDiff *diff, Relation relation, Snapshot snapshot,
							 DiffFetcher fetch, void (*extra) (void *context, ItemPointer tid),
							 void *context);

#endif							/* QUORUM_TABLE_DIFF_H */
