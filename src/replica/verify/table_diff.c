/*
 * table_diff.c
 *	  Finds the rows in which this node's copy of a table differs from a donor's; see table_diff.h.
 *
 * Process: a client backend (repair), or the apply worker (resync).  Locks: the caller's.
 */
#include "postgres.h"

#include "replica/verify/table_diff.h"

void
table_diff_plan(TableDiff *diff, const TableSum *here, const TableSum *donor, uint32 bucket_count,
				uint64 pass_rows, bool counts_donor_rows)
{
	uint64		rows = 0;
	bool		pass_is_open = false;

	*diff = (TableDiff) {.bucket_count = bucket_count};
	diff->differing = palloc0((bucket_count + 7) / 8);
	for (uint32 i = 0; i < bucket_count; i++)
	{
		uint64		rows_here = here != NULL ? here[i].row_count : 0;

		table_sum_add_sum(&diff->donor_sum, &donor[i]);
		if (here != NULL && table_sum_equal(&here[i], &donor[i]))
			continue;
		diff->differing[i / 8] |= 1 << i % 8;
		diff->rows_here += rows_here;
		diff->donor_rows += donor[i].row_count;
		rows += rows_here + (counts_donor_rows ? donor[i].row_count : 0);
		pass_is_open = rows < pass_rows;
		if (!pass_is_open)
		{
			diff->pass_ends = lappend_int(diff->pass_ends, (int) i + 1);
			rows = 0;
		}
	}
	if (pass_is_open)
		diff->pass_ends = lappend_int(diff->pass_ends, (int) bucket_count);
}

bool
diff_pass_has_bucket(const DiffPass *pass, uint32 bucket)
{
	return bucket >= pass->first && bucket < pass->end &&
		(pass->diff->differing[bucket / 8] & (1 << bucket % 8)) != 0;
}

static bool
is_of_pass(void *pass, uint32 bucket)
{
	return diff_pass_has_bucket(pass, bucket);
}

uint64
table_diff_run(const TableDiff *diff, Relation relation, Snapshot snapshot, DiffFetcher fetch,
			   void (*extra) (void *context, ItemPointer tid), void *context)
{
	DiffPass	pass = {.diff = diff};
	uint64		extra_rows = 0;
	ListCell   *cell;

	/* A scan would find nothing to match, or would fail if the copy is unreadable. */
	if (diff->rows_here == 0)
		relation = NULL;
	foreach(cell, diff->pass_ends)
	{
		pass.first = pass.end;
		pass.end = (uint32) lfirst_int(cell);
		pass.rows = rows_here_read(relation, snapshot, diff->bucket_count, is_of_pass, &pass);
		fetch(context, &pass);
		extra_rows += rows_here_visit_rest(pass.rows, extra, context);
		rows_here_free(pass.rows);
	}
	return extra_rows;
}
