/*
 * whole_row.c
 *	  Finds a row that cannot be looked up by primary key.  See whole_row.h.
 *
 * Two rows match if their values are equal byte for byte.  That needs no equality operator, which
 * some types lack.
 *
 * But one value can be stored in several ways.  A composite keeps the attributes that its type had when it
 * was stored, and an array may keep a null bitmap that it no longer needs.  So if no row has the same bytes,
 * a second search compares the rows in the encoding in which they are replicated.
 *
 * The search uses the indexes on plain columns for all of which the row has values, or else scans
 * the table.  Nothing tells which index is selective for this row, so they take turns.  That costs
 * at most the number of indexes times what the best one would.
 *
 * One statement can change all rows in a single scan on the origin, while either search here may pass
 * most of the table for each row.  So once the searches have cost as much as hashing the table would,
 * a row locator takes over.
 *
 * Locks: the row.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/nbtree.h"
#include "access/relscan.h"
#include "access/sysattr.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_am.h"
#include "miscadmin.h"
#include "nodes/bitmapset.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/compat.h"
#include "log/rows/object_names.h"
#include "log/rows/writeset_row.h"
#include "tables/rows/row_locator.h"
#include "tables/rows/whole_row.h"

/* The cost model: its unit is a row that a search passes. */
#define ROWS_PER_PAGE 64
#define SCANS_PER_LOCATOR 4
#define MIN_LOCATOR_COST 10000
#define LONG_SEARCH_COST 1000

#define ENTRIES_PER_TURN 8		/* of an index scan */

typedef struct Search
{
	Relation	relation;
	TupleTableSlot *wanted;
	Bitmapset  *columns;		/* numbered as in the relcache; NULL for all */
	bool		but_names;
	StringInfo	encoded;		/* `wanted` in the second search, otherwise NULL */
	MemoryContext row_context;	/* for encoding one row */
	RowLocator *locator;		/* if set, nothing else is searched */
	uint64	   *wasted;
} Search;

static SearchEffort greatest_effort = SEARCH_WAS_SHORT;

static bool
counts(const Search *search, int i)
{
	return !TupleDescAttr(RelationGetDescr(search->relation), i)->attisdropped &&
		(search->columns == NULL || bms_is_member(i + 1 - FirstLowInvalidHeapAttributeNumber, search->columns));
}

static bool
is_same_value(const Search *search, int i, Datum stored)
{
	Form_pg_attribute column = TupleDescAttr(RelationGetDescr(search->relation), i);

	if (search->encoded != NULL && column->attlen == -1)
		return true;			/* left to has_same_encoding() */
	return datum_image_eq(stored, search->wanted->tts_values[i], column->attbyval, column->attlen) ||
		(search->but_names && value_names_only_here(column->atttypid, stored));
}

static bool
has_same_encoding(const Search *search, TupleTableSlot *found)
{
	MemoryContext old_context = MemoryContextSwitchTo(search->row_context);
	StringInfoData row;
	bool		is_equal;

	initStringInfo(&row);
	writeset_put_row(&row, search->relation, found);
	is_equal = writeset_rows_are_equal(search->relation, &row, search->encoded);
	MemoryContextSwitchTo(old_context);
	MemoryContextReset(search->row_context);
	return is_equal;
}

static bool
is_same(const Search *search, TupleTableSlot *found)
{
	slot_getallattrs(found);
	for (int i = 0; i < RelationGetDescr(search->relation)->natts; i++)
	{
		if (!counts(search, i))
			continue;
		if (found->tts_isnull[i] != search->wanted->tts_isnull[i] ||
			(!found->tts_isnull[i] && !is_same_value(search, i, found->tts_values[i])))
			return false;
	}
	return search->encoded == NULL || has_same_encoding(search, found);
}

/* ---- by an index ---- */

bool
whole_row_make_keys(Relation index, TupleTableSlot *wanted, ScanKeyData *keys)
{
	Form_pg_index form = index->rd_index;

	if (index->rd_rel->relam != BTREE_AM_OID || !form->indisvalid || !form->indisready ||
		RelationGetIndexPredicate(index) != NIL)
		return false;
	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
	{
		AttrNumber	column = form->indkey.values[i];
		Oid			type = index->rd_opcintype[i];
		Oid			equality = get_opfamily_member(index->rd_opfamily[i], type, type, BTEqualStrategyNumber);

		if (column <= 0 || wanted->tts_isnull[column - 1] || !OidIsValid(equality))
			return false;
		ScanKeyEntryInitialize(&keys[i], 0, i + 1, BTEqualStrategyNumber, type,
							   index->rd_indcollation[i], get_opcode(equality),
							   wanted->tts_values[column - 1]);
	}
	return true;
}

typedef enum Outcome
{
	ROW_FOUND,
	ROW_MISSING,
	ROW_UNDECIDED
} Outcome;

/* Returns NULL if this index cannot find the row. */
static IndexScanDesc
begin_scan(const Search *search, Oid index_oid, Snapshot snapshot)
{
	Relation	index = index_open(index_oid, RowExclusiveLock);
	int			key_count = IndexRelationGetNumberOfKeyAttributes(index);
	ScanKeyData keys[INDEX_MAX_KEYS];
	IndexScanDesc scan;

	if (!whole_row_make_keys(index, search->wanted, keys))
	{
		index_close(index, NoLock);
		return NULL;
	}
	scan = begin_index_scan(search->relation, index, snapshot, key_count);
	index_rescan(scan, keys, key_count, NULL, 0);
	return scan;
}

static void
end_scan(IndexScanDesc scan)
{
	Relation	index = scan->indexRelation;

	index_endscan(scan);
	index_close(index, NoLock);
}

static Outcome
take_turn(const Search *search, IndexScanDesc scan, TupleTableSlot *found)
{
	CHECK_FOR_INTERRUPTS();
	for (int i = 0; i < ENTRIES_PER_TURN; i++)
	{
		if (index_getnext_tid(scan, ForwardScanDirection) == NULL)
			return ROW_MISSING;
		if (index_fetch_heap(scan, found) && is_same(search, found))
		{
			ExecMaterializeSlot(found);
			return ROW_FOUND;
		}

		/* Entries of rows that this transaction has deleted take time too. */
		(*search->wasted)++;
	}
	return ROW_UNDECIDED;
}

/* The outcome is undecided if no index can find the row. */
static Outcome
find_by_indexes(const Search *search, Snapshot snapshot, TupleTableSlot *found)
{
	List	   *indexes = RelationGetIndexList(search->relation);
	int			begun = 0;
	List	   *waiting = NIL;	/* scans, in the order of their next turn */
	IndexScanDesc first = NULL;
	Outcome		outcome = ROW_UNDECIDED;
	ListCell   *cell;

	while (outcome == ROW_UNDECIDED && (begun < list_length(indexes) || waiting != NIL))
	{
		IndexScanDesc scan;

		/* A scan begins only at its first turn, so a selective first index costs nothing extra. */
		if (begun < list_length(indexes))
			scan = begin_scan(search, list_nth_oid(indexes, begun++), snapshot);
		else
		{
			scan = linitial(waiting);
			waiting = list_delete_first(waiting);
		}
		if (scan == NULL)
			continue;
		if (first == NULL)
			first = scan;
		outcome = take_turn(search, scan, found);

		/* A missing row stops apply, so that must not depend on the health of every index. */
		if (outcome == ROW_MISSING && scan != first)
		{
			end_scan(scan);
			outcome = ROW_UNDECIDED;
		}
		else
			waiting = lappend(waiting, scan);
	}
	foreach(cell, waiting)
		end_scan(lfirst(cell));
	list_free(waiting);
	list_free(indexes);
	return outcome;
}

/* ---- by a sequential scan ---- */

static bool
find_by_scan(const Search *search, Snapshot snapshot, TupleTableSlot *found)
{
	TableScanDesc scan = table_beginscan_strat(search->relation, snapshot, 0, NULL, true, false);
	bool		is_found = false;
	uint64		pages;

	while (!is_found && table_scan_getnextslot(scan, ForwardScanDirection, found))
	{
		CHECK_FOR_INTERRUPTS();
		is_found = is_same(search, found);
	}

	/* The scan is not synchronized, so it began at the first page. */
	pages = is_found ? ItemPointerGetBlockNumber(&found->tts_tid) + 1 :
		RelationGetNumberOfBlocks(search->relation);
	*search->wasted += pages * ROWS_PER_PAGE;
	if (is_found)
		ExecMaterializeSlot(found);
	table_endscan(scan);
	return is_found;
}

/* ---- by a row locator ---- */

typedef struct Candidate
{
	const Search *search;
	Snapshot	snapshot;
	TupleTableSlot *row;
} Candidate;

static bool
is_wanted_row(void *context, ItemPointer tid)
{
	const Candidate *candidate = context;

	return table_tuple_fetch_row_version(candidate->search->relation, tid, candidate->snapshot,
										 candidate->row) &&
		is_same(candidate->search, candidate->row);
}

static bool
locator_pays_off(const WholeRowFinder *finder, Relation relation)
{
	uint64		pages;

	if (finder->wasted < MIN_LOCATOR_COST)
		return false;
	pages = RelationGetNumberOfBlocks(relation);

	/* Hashing reads all large values, which a search seldom does. */
	if (OidIsValid(relation->rd_rel->reltoastrelid))
	{
		Relation	toast = table_open(relation->rd_rel->reltoastrelid, AccessShareLock);

		pages += RelationGetNumberOfBlocks(toast);
		table_close(toast, AccessShareLock);
	}
	return finder->wasted >= SCANS_PER_LOCATOR * pages * ROWS_PER_PAGE;
}

void
whole_row_note_stored(WholeRowFinder *finder, TupleTableSlot *row)
{
	if (finder->locator != NULL && !row_locator_add(finder->locator, row))
		whole_row_end(finder);
}

void
whole_row_end(WholeRowFinder *finder)
{
	if (finder->locator != NULL)
		row_locator_free(finder->locator);
	finder->locator = NULL;
	finder->wasted = 0;
}

/* ---- the search ---- */

static bool
find(const Search *search, TupleTableSlot *found)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	bool		is_found;

	if (search->locator != NULL)
		is_found = row_locator_take(search->locator, search->wanted, is_wanted_row,
									&(Candidate) {search, snapshot, found});
	else
	{
		Outcome		outcome = search->but_names ? ROW_UNDECIDED : find_by_indexes(search, snapshot, found);

		is_found = outcome == ROW_UNDECIDED ? find_by_scan(search, snapshot, found) : outcome == ROW_FOUND;
	}
	UnregisterSnapshot(snapshot);
	return is_found;
}

/* A local session may have locked the row.  If it has also updated it, the search is repeated. */
static bool
find_and_lock(const Search *search, TupleTableSlot *found)
{
	while (find(search, found))
	{
		ItemPointerData place = found->tts_tid;
		TM_FailureData failure;
		TM_Result	result;

		PushActiveSnapshot(GetLatestSnapshot());
		result = table_tuple_lock(search->relation, &place, GetActiveSnapshot(), found,
								  GetCurrentCommandId(false), LockTupleNoKeyExclusive, LockWaitBlock,
								  0, &failure);
		PopActiveSnapshot();
		if (result == TM_Ok)
			return true;
		CHECK_FOR_INTERRUPTS();
	}
	return false;
}

static bool
find_by_encoding(Search search, TupleTableSlot *found)
{
	bool		is_found;

	search.encoded = makeStringInfo();
	writeset_put_row(search.encoded, search.relation, search.wanted);
	search.row_context = AllocSetContextCreate(CurrentMemoryContext, "quorum row search", ALLOCSET_SMALL_SIZES);
	is_found = find_and_lock(&search, found);
	MemoryContextDelete(search.row_context);
	pfree(search.encoded->data);
	pfree(search.encoded);
	return is_found;
}

bool
whole_row_find(WholeRowFinder *finder, Relation relation, TupleTableSlot *wanted, TupleTableSlot *found)
{
	Search		search = {.relation = relation, .wanted = wanted, .wasted = &finder->wasted};
	uint64		wasted_before = finder->wasted;
	bool		is_found;

	/* A locator holds TIDs, which a rewrite of the table would change. */
	Assert(CheckRelationLockedByMe(relation, RowExclusiveLock, true));
	if (finder->locator == NULL && locator_pays_off(finder, relation))
	{
		finder->locator = row_locator_build(relation, finder->context);
		greatest_effort = SEARCH_BUILT_LOCATOR;
	}
	if (finder->locator != NULL)
	{
		Search		located = search;

		/*
		 * Rows with the same bytes have the same encoding, so one pass finds both kinds.  But of two
		 * xml values that count as equal, it must be the one with the same bytes.
		 */
		located.locator = finder->locator;
		if ((writeset_has_xml(relation) && find_and_lock(&located, found)) || find_by_encoding(located, found))
			return true;
		located.but_names = true;
		if (row_names_objects(RelationGetDescr(relation)) && find_and_lock(&located, found))
			return true;

		/* The locator lacks rows that other processes have stored since it was built. */
	}
	is_found = find_and_lock(&search, found) || find_by_encoding(search, found);
	if (finder->wasted - wasted_before >= LONG_SEARCH_COST)
		greatest_effort = Max(greatest_effort, SEARCH_WAS_LONG);
	return is_found;
}

SearchEffort
whole_row_take_effort(void)
{
	SearchEffort result = greatest_effort;

	greatest_effort = SEARCH_WAS_SHORT;
	return result;
}

bool
whole_row_find_but_names(Relation relation, TupleTableSlot *wanted, TupleTableSlot *found)
{
	uint64		wasted = 0;
	Search		search = {.relation = relation, .wanted = wanted, .but_names = true, .wasted = &wasted};
	bool		has_names = false;

	search.columns = RelationGetIndexAttrBitmap(relation, INDEX_ATTR_BITMAP_PRIMARY_KEY);
	for (int i = 0; i < RelationGetDescr(relation)->natts; i++)
		has_names |= counts(&search, i) && type_names_objects(TupleDescAttr(RelationGetDescr(relation), i)->atttypid);
	return has_names && find_and_lock(&search, found);
}
