/*
 * rows_here.c
 *	  The hashes and TIDs of local rows, sorted by hash; see rows_here.h.
 *
 * Must never match two rows whose hashes differ.  Locks: the caller's lock on the table.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/memutils.h"

#include "log/rows/rows_here.h"
#include "log/rows/table_rows.h"
#include "log/rows/writeset_row.h"

typedef struct RowHere
{
	RowHash		hash;
	ItemPointerData tid;
	bool		is_matched;
} RowHere;

StaticAssertDecl(sizeof(RowHere) <= ROWS_HERE_BYTES, "a row takes more memory than callers are told");

struct RowsHere
{
	Relation	relation;		/* NULL if there are no rows */
	MemoryContext context;
	RowHere    *rows;
	uint64		count;
	uint64		capacity;
	bool		(*is_wanted) (void *context, uint32 bucket);
	void	   *is_wanted_context;
};

static bool
note_row(void *context, const TableRow *row)
{
	RowsHere   *here = context;
	RowHere    *noted;

	if (!here->is_wanted(here->is_wanted_context, row->bucket))
		return true;
	if (here->count == here->capacity)
	{
		here->capacity *= 2;
		here->rows = repalloc_huge(here->rows, here->capacity * sizeof(RowHere));
	}
	noted = &here->rows[here->count++];
	noted->hash = row->hash;
	noted->tid = row->slot->tts_tid;
	noted->is_matched = false;
	return true;
}

static int
compare_hashes(const RowHash *one, const RowHash *other)
{
	if (one->high != other->high)
		return one->high < other->high ? -1 : 1;
	if (one->low != other->low)
		return one->low < other->low ? -1 : 1;
	return 0;
}

static int
by_hash(const void *one, const void *other)
{
	return compare_hashes(&((const RowHere *) one)->hash, &((const RowHere *) other)->hash);
}

static int
by_tid(const void *one, const void *other)
{
	return ItemPointerCompare(unconstify(ItemPointerData *, &((const RowHere *) one)->tid),
							  unconstify(ItemPointerData *, &((const RowHere *) other)->tid));
}

RowsHere *
rows_here_read(Relation relation, Snapshot snapshot, uint32 bucket_count,
			   bool (*is_wanted) (void *context, uint32 bucket), void *context)
{
	RowsHere   *here = palloc0(sizeof(RowsHere));

	here->relation = relation;
	here->is_wanted = is_wanted;
	here->is_wanted_context = context;
	here->capacity = 1024;
	here->rows = MemoryContextAllocHuge(CurrentMemoryContext, here->capacity * sizeof(RowHere));
	if (relation != NULL)
		(void) table_rows_visit(relation, snapshot, bucket_count, note_row, here);
	qsort(here->rows, here->count, sizeof(RowHere), by_hash);
	return here;
}

bool
rows_here_match(RowsHere *here, const char *row, uint32 length)
{
	RowHash		hash;
	uint64		low = 0;
	uint64		high = here->count;

	if (high == 0)
		return false;
	hash = writeset_hash_row(here->relation, row, length);
	while (low < high)
	{
		uint64		middle = low + (high - low) / 2;

		if (compare_hashes(&here->rows[middle].hash, &hash) < 0)
			low = middle + 1;
		else
			high = middle;
	}

	/* Equal rows are adjacent, and each can be matched only once. */
	for (; low < here->count && compare_hashes(&here->rows[low].hash, &hash) == 0; low++)
		if (!here->rows[low].is_matched)
		{
			here->rows[low].is_matched = true;
			return true;
		}
	return false;
}

uint64
rows_here_visit_rest(RowsHere *here, void (*visitor) (void *context, ItemPointer tid), void *context)
{
	uint64		rest = 0;

	for (uint64 i = 0; i < here->count; i++)
		if (!here->rows[i].is_matched)
			here->rows[rest++] = here->rows[i];
	qsort(here->rows, rest, sizeof(RowHere), by_tid);
	for (uint64 i = 0; i < rest; i++)
	{
		CHECK_FOR_INTERRUPTS();
		visitor(context, &here->rows[i].tid);
	}
	here->count = 0;
	return rest;
}

void
rows_here_free(RowsHere *here)
{
	pfree(here->rows);
	pfree(here);
}
