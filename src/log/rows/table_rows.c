/*
 * table_rows.c
 *	  All rows of a table under a snapshot, each with the bytes in which it travels and their hash.
 *
 * Process: check worker, client backends, apply worker.  Must never use an index: what an index does not lead to is what is looked for.
 *
 * Locks: the caller's on the table.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/tableam.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/attempt.h"
#include "base/util/compat.h"
#include "log/entries/writeset.h"
#include "log/rows/table_rows.h"
#include "log/rows/writeset_row.h"

typedef struct RowScan
{
	Relation	relation;
	Snapshot	snapshot;
	uint32		bucket_count;
	TableRowVisitor visitor;
	void	   *context;
	StringInfoData row;
	StringInfoData key;
} RowScan;

bool
table_slots_visit(Relation relation, Snapshot snapshot, TableSlotVisitor visitor, void *context)
{
	Snapshot	latest = snapshot == InvalidSnapshot ? RegisterSnapshot(GetLatestSnapshot()) : NULL;
	TupleTableSlot *slot = table_slot_create(relation, NULL);
	TableScanDesc scan = begin_table_scan(relation, latest != NULL ? latest : snapshot);
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "quorum table rows",
													  ALLOCSET_DEFAULT_SIZES);
	bool		goes_on = true;

	while (goes_on && table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		MemoryContext old_context = MemoryContextSwitchTo(row_context);

		CHECK_FOR_INTERRUPTS();
		goes_on = visitor(context, slot);
		MemoryContextSwitchTo(old_context);
		MemoryContextReset(row_context);
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	MemoryContextDelete(row_context);
	if (latest != NULL)
		UnregisterSnapshot(latest);
	return goes_on;
}

static bool
stop_at_row(void *context, TupleTableSlot *slot)
{
	return false;
}

bool
table_has_rows(Relation relation)
{
	return !table_slots_visit(relation, InvalidSnapshot, stop_at_row, NULL);
}

void
table_rows_report_invisible(Relation relation, ItemPointer tid)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("table \"%s\" contains an invisible tuple on a page marked all-visible", RelationGetRelationName(relation)),
			 errdetail("The tuple is at (%u,%u).", ItemPointerGetBlockNumber(tid), ItemPointerGetOffsetNumber(tid))));
}

/*
 * A scan believes the page that says that everybody sees all its rows; whoever comes by an index looks at the row itself.  Where these differ the copy is
 * damaged: the sum of what a scan shows would hide rows that are lost for others, and what does not exist could not be deleted.
 */
static void
check_visibility(Relation relation, TupleTableSlot *slot, Snapshot snapshot)
{
	BufferHeapTupleTableSlot *stored = (BufferHeapTupleTableSlot *) slot;
	bool		visible;

	if (!TTS_IS_BUFFERTUPLE(slot) || !PageIsAllVisible(BufferGetPage(stored->buffer)))
		return;
	LockBuffer(stored->buffer, BUFFER_LOCK_SHARE);
	visible = HeapTupleSatisfiesVisibility(stored->base.tuple, snapshot, stored->buffer);
	LockBuffer(stored->buffer, BUFFER_LOCK_UNLOCK);
	if (!visible)
		table_rows_report_invisible(relation, &slot->tts_tid);
}

static bool
visit_row(void *context, TupleTableSlot *slot)
{
	RowScan    *scan = context;
	TableRow	row = {.slot = slot};

	check_visibility(scan->relation, slot, scan->snapshot);
	resetStringInfo(&scan->row);
	writeset_put_row(&scan->row, scan->relation, slot);
	row.bytes = scan->row.data;
	row.length = scan->row.len;
	row.hash = writeset_hash_row(scan->relation, row.bytes, row.length);
	if (scan->bucket_count > 0)
	{
		resetStringInfo(&scan->key);
		writeset_put_key(&scan->key, scan->relation, slot);
		row.bucket = writeset_bucket(scan->relation, scan->key.data, scan->key.len,
									 scan->bucket_count);
	}
	return scan->visitor(scan->context, &row);
}

bool
table_rows_visit_by(TableScanner scanner, void *own_scan, Relation relation, Snapshot snapshot,
					uint32 bucket_count, TableRowVisitor visitor, void *context)
{
	RowScan		scan = {relation, snapshot, bucket_count, visitor, context};
	bool		is_complete;

	initStringInfo(&scan.row);
	initStringInfo(&scan.key);
	is_complete = scanner != NULL ? scanner(own_scan, visit_row, &scan) :
		table_slots_visit(relation, snapshot, visit_row, &scan);
	pfree(scan.row.data);
	pfree(scan.key.data);
	return is_complete;
}

bool
table_rows_visit(Relation relation, Snapshot snapshot, uint32 bucket_count, TableRowVisitor visitor, void *context)
{
	return table_rows_visit_by(NULL, NULL, relation, snapshot, bucket_count, visitor, context);
}

static bool
add_to_bucket(void *context, const TableRow *row)
{
	table_sum_add(&((TableSum *) context)[row->bucket], row->hash);
	return true;
}

TableSum *
bucket_sums(Relation relation, Snapshot snapshot, uint32 bucket_count)
{
	TableSum   *sums = palloc0(bucket_count * sizeof(TableSum));

	(void) table_rows_visit(relation, snapshot, bucket_count, add_to_bucket, sums);
	return sums;
}

bool
check_says_damaged(int sqlerrcode)
{
	return ERRCODE_TO_CATEGORY(sqlerrcode) == ERRCODE_INTERNAL_ERROR || ERRCODE_TO_CATEGORY(sqlerrcode) == ERRCODE_DATA_EXCEPTION;
}

TableSum *
try_bucket_sums(Relation relation, Snapshot snapshot, uint32 bucket_count, char **damage)
{
	Attempt		attempt;
	TableSum   *volatile sums = NULL;

	attempt_begin(&attempt);
	PG_TRY();
	{
		sums = bucket_sums(relation, snapshot, bucket_count);
		attempt_keep(&attempt);
	}
	PG_CATCH();
	{
		ErrorData  *error = attempt_failed(&attempt);

		if (!check_says_damaged(error->sqlerrcode))
			ReThrowError(error);
		*damage = error->message;
	}
	PG_END_TRY();
	return sums;
}

void
bucket_sums_put(StringInfo buffer, const TableSum *sums, uint32 bucket_count)
{
	for (uint32 i = 0; i < bucket_count; i++)
	{
		pq_sendint64(buffer, sums[i].row_count);
		pq_sendint64(buffer, sums[i].hash.high);
		pq_sendint64(buffer, sums[i].hash.low);
	}
}

TableSum *
bucket_sums_get(StringInfo buffer, uint32 bucket_count)
{
	TableSum   *sums = palloc(bucket_count * sizeof(TableSum));

	for (uint32 i = 0; i < bucket_count; i++)
	{
		sums[i].row_count = pq_getmsgint64(buffer);
		sums[i].hash.high = pq_getmsgint64(buffer);
		sums[i].hash.low = pq_getmsgint64(buffer);
	}
	return sums;
}
