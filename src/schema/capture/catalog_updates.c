/*
 * catalog_updates.c
 *	  Follows each catalog value that a transaction sets with UPDATE; see the header.
 *
 * The other nodes never see the temporary value, so it must not affect what they get.  If a
 * transaction swapped two enum labels, inserted a row and swapped them back, they would store the
 * other label.  Hence nothing may be added to the write set while a value is changed.  The exception
 * is a *switch*, which only decides whether this node runs a trigger or maintains an index.
 *
 * Locks: none; the queries have locked the catalogs and the rows.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "catalog/pg_trigger.h"
#include "storage/bufmgr.h"
#include "utils/datum.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "schema/capture/catalog_updates.h"
#include "schema/common/schema_tables.h"
#include "transaction/capture/checks/complete.h"
#include "transaction/capture/rows/change_store.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/commit/confirm.h"

/* One column of one row, as one query has changed it. */
typedef struct Change
{
	Oid			catalog;
	AttrNumber	column;
	int			number;			/* in the order of the changes */
	HeapTuple	before;
	HeapTuple	after;
	uint64		captured;		/* length of the write set at that time */
	Oid			index_file;		/* for pg_index: the index's relfilenode at that time */

	/* Set at COMMIT. */
	ItemPointerData row;		/* the newest version, which identifies the row */
} Change;

static List *changes = NIL;		/* in TopTransactionContext */

void
catalog_updates_report(Oid catalog, const char *detail)
{
	report_left_behind(psprintf("a direct change of system catalog \"%s\"", get_rel_name(catalog)),
					   detail,
					   "Use a DDL statement, or set quorum.ddl to \"local\" and make the change "
					   "on each node.");
}

static bool
values_are_equal(Relation catalog, AttrNumber column, HeapTuple left, HeapTuple right)
{
	Form_pg_attribute attribute = TupleDescAttr(RelationGetDescr(catalog), column - 1);
	bool		left_is_null;
	bool		right_is_null;
	Datum		left_value = column_of_row(left, column, RelationGetDescr(catalog), &left_is_null);
	Datum		right_value = column_of_row(right, column, RelationGetDescr(catalog), &right_is_null);

	if (left_is_null || right_is_null)
		return left_is_null == right_is_null;
	return datum_image_eq(left_value, right_value, attribute->attbyval, attribute->attlen);
}

/* InvalidOid if the index has been dropped. */
static Oid
file_of_index(HeapTuple index_row)
{
	return relation_file_number(((Form_pg_index) GETSTRUCT(index_row))->indexrelid);
}

/* ---- after a query ---- */

static void
note_row(Relation catalog, HeapTuple before, HeapTuple after)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);
	Change		change = {
		.catalog = RelationGetRelid(catalog),
		.before = heap_copytuple(before),
		.after = heap_copytuple(after),
		.captured = change_store_length()
	};

	if (change.catalog == IndexRelationId)
	{
		change.index_file = file_of_index(before);

		/* The server invalidates only the index, but capture caches a table's keys by table. */
		CacheInvalidateRelcacheByRelid(((Form_pg_index) GETSTRUCT(before))->indrelid);
	}
	for (change.column = 1; change.column <= RelationGetNumberOfAttributes(catalog); change.column++)
	{
		if (values_are_equal(catalog, change.column, before, after))
			continue;
		change.number = list_length(changes);
		changes = lappend(changes, memcpy(palloc(sizeof(Change)), &change, sizeof(Change)));
	}
	MemoryContextSwitchTo(old_context);
}

/* Has this transaction replaced the row version?  If so, *next is the place of the next one. */
static bool
is_updated_here(HeapTuple tuple, Buffer buffer, ItemPointer next)
{
	bool		is_updated;

	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	*next = tuple->t_data->t_ctid;
	is_updated = !ItemPointerEquals(next, &tuple->t_self) &&
		!HeapTupleHeaderIsOnlyLocked(tuple->t_data) &&
		TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetUpdateXid(tuple->t_data));
	LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
	return is_updated;
}

/* The query's snapshot still sees the versions that the query has replaced. */
int64
catalog_updates_note(Relation catalog, const EState *query)
{
	TableScanDesc scan = begin_table_scan(catalog, query->es_snapshot);
	HeapTuple	before;
	int64		count = 0;

	while ((before = heap_getnext(scan, ForwardScanDirection)) != NULL)
	{
		HeapTupleData after;
		Buffer		buffer;

		if (!is_updated_here(before, ((HeapScanDesc) scan)->rs_cbuf, &after.t_self) ||
			!heap_fetch(catalog, SnapshotAny, &after, &buffer, false))
			continue;

		/* A statement in a function that the query has called is noted by itself. */
		if (HeapTupleHeaderGetCmin(after.t_data) == query->es_output_cid)
		{
			note_row(catalog, before, &after);
			count++;
		}
		ReleaseBuffer(buffer);
	}
	table_endscan(scan);
	return count;
}

/* ---- at COMMIT ---- */

/*
 * The value that `first` replaced is back, and the write set had that length by then.  Returns why
 * that does not suffice, or NULL.
 */
static const char *
judge_interval(const Change *first, uint64 captured)
{
	Oid			table;

	if (captured == first->captured ||
		(first->catalog == TriggerRelationId && first->column == Anum_pg_trigger_tgenabled))
		return NULL;
	if (first->catalog != IndexRelationId || first->column != Anum_pg_index_indisready)
		return "Replicated data or definitions were changed before the catalog row was restored.";

	/*
	 * The other nodes maintain the index throughout, so they need no REINDEX.  But they fail on a
	 * duplicate key that existed here only for a while, so one of them has to try the changes first.
	 */
	confirm_require();
	table = ((Form_pg_index) GETSTRUCT(first->before))->indrelid;
	if (file_of_index(first->before) == first->index_file &&
		!row_counts_are_zero(written_rows_of(table)))
		return psprintf("Table \"%s\" was changed while an index of it was not ready, and no REINDEX "
						"followed.", get_rel_name(table));
	return NULL;
}

/* `history` has the changes of one value, in order.  Returns why they cannot commit, or NULL. */
static const char *
judge_value(Relation catalog, const List *history)
{
	static const char not_restored[] = "The transaction has not restored the catalog row, and the "
		"other nodes would not get the change.";
	const Change *first = NULL; /* of the changes that are not undone yet */
	const Change *last = NULL;
	const char *reason = NULL;
	HeapTupleData now;
	Buffer		buffer;
	ListCell   *cell;

	foreach(cell, history)
	{
		const Change *change = lfirst(cell);

		/* A statement such as REINDEX may have written the value between two updates. */
		if (first != NULL && !values_are_equal(catalog, change->column, change->before, last->after))
		{
			if (!values_are_equal(catalog, change->column, change->before, first->before))
				return not_restored;
			reason = judge_interval(first, change->captured);
			first = NULL;
		}
		last = change;
		if (first == NULL)
			first = change;
		else if (values_are_equal(catalog, change->column, change->after, first->before))
		{
			reason = judge_interval(first, change->captured);
			first = NULL;
		}
		if (reason != NULL)
			return reason;
	}
	if (first == NULL)
		return NULL;

	/* Such a statement may also have restored the value in the end, or DDL has dropped the object. */
	now.t_self = first->row;
	if (heap_fetch(catalog, SnapshotSelf, &now, &buffer, false))
	{
		bool		is_restored = values_are_equal(catalog, first->column, &now, first->before);

		ReleaseBuffer(buffer);
		if (!is_restored)
			return not_restored;
	}
	return judge_interval(first, change_store_length());
}

static int
compare_values(const Change *left, const Change *right)
{
	if (left->catalog != right->catalog)
		return left->catalog < right->catalog ? -1 : 1;
	if (left->column != right->column)
		return left->column - right->column;
	return ItemPointerCompare(unconstify(ItemPointerData *, &left->row),
							  unconstify(ItemPointerData *, &right->row));
}

static int
compare_changes(const ListCell *left_cell, const ListCell *right_cell)
{
	const Change *left = lfirst(left_cell);
	const Change *right = lfirst(right_cell);
	int			order = compare_values(left, right);

	return order != 0 ? order : left->number - right->number;
}

/* Leaves out what was rolled back to a savepoint, and puts the changes of each value side by side. */
static List *
sort_by_value(void)
{
	List	   *sorted = NIL;
	ListCell   *cell;

	foreach(cell, changes)
	{
		Change	   *change = lfirst(cell);
		Relation	catalog;
		TableScanDesc scan;

		if (!TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(change->after->t_data)))
			continue;
		catalog = table_open(change->catalog, NoLock);
		scan = table_beginscan_tid(catalog, SnapshotSelf);
		change->row = change->after->t_self;
		table_tuple_get_latest_tid(scan, &change->row);
		table_endscan(scan);
		table_close(catalog, NoLock);
		sorted = lappend(sorted, change);
	}
	list_sort(sorted, compare_changes);
	return sorted;
}

static void
check_changes(void)
{
	List	   *sorted = sort_by_value();
	List	   *history = NIL;
	ListCell   *cell;

	foreach(cell, sorted)
	{
		const Change *change = lfirst(cell);
		Relation	catalog;
		const char *reason;

		history = lappend(history, lfirst(cell));
		if (lnext(sorted, cell) != NULL && compare_values(change, lfirst(lnext(sorted, cell))) == 0)
			continue;
		catalog = table_open(change->catalog, NoLock);
		reason = judge_value(catalog, history);
		table_close(catalog, NoLock);
		if (reason != NULL)
		{
			catalog_updates_report(change->catalog, reason);
			return;				/* one warning is enough */
		}
		history = NIL;
	}
}

pg_attribute_hot void
catalog_updates_xact(XactEvent event)
{
	if (changes != NIL && (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE))
	{
		/* The last statement's rows must be visible, and long values need a snapshot. */
		CommandCounterIncrement();
		PushActiveSnapshot(GetTransactionSnapshot());
		check_changes();
		PopActiveSnapshot();
	}
	changes = NIL;
}
