/*
 * whole_row.c
 *	  Finds a row of a table where no primary key leads to it; see the header.
 *
 * Two rows are the same if their values are, byte for byte: that needs no operator, which not all types have.
 *
 * But one value can be stored in several ways.  A composite keeps the attributes that its type had when it
 * was stored, and an array may keep a null bitmap that it no longer needs.  So if no row has the same bytes,
 * a second search compares the rows in the encoding in which they are replicated.
 *
 * An index with plain columns leads there, if the table has one and the row has values for all of its columns; else all rows are looked at.
 *
 * Locks: the row.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/nbtree.h"
#include "access/relscan.h"
#include "access/sysattr.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_am.h"
#include "miscadmin.h"
#include "nodes/bitmapset.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/compat.h"
#include "log/rows/object_names.h"
#include "log/rows/writeset_row.h"
#include "replica/tables/whole_row.h"

typedef struct Search
{
	Relation	relation;
	TupleTableSlot *wanted;
	Bitmapset  *columns;		/* as the relation cache numbers them; NULL: all */
	bool		but_names;
	StringInfo	encoded;		/* `wanted` in the second search, otherwise NULL */
	MemoryContext row_context;	/* for encoding one row */
} Search;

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
	is_equal = row.len == search->encoded->len && memcmp(row.data, search->encoded->data, row.len) == 0;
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
		if (found->tts_isnull[i] != search->wanted->tts_isnull[i] || (!found->tts_isnull[i] && !is_same_value(search, i, found->tts_values[i])))
			return false;
	}
	return search->encoded == NULL || has_same_encoding(search, found);
}

/* ---- by an index ---- */

bool
whole_row_make_keys(Relation index, TupleTableSlot *wanted, ScanKeyData *keys)
{
	Form_pg_index form = index->rd_index;

	if (index->rd_rel->relam != BTREE_AM_OID || !form->indisvalid || !form->indisready || RelationGetIndexPredicate(index) != NIL)
		return false;
	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
	{
		AttrNumber	column = form->indkey.values[i];
		Oid			type = index->rd_opcintype[i];
		Oid			equality = get_opfamily_member(index->rd_opfamily[i], type, type, BTEqualStrategyNumber);

		if (column <= 0 || wanted->tts_isnull[column - 1] || !OidIsValid(equality))
			return false;
		ScanKeyEntryInitialize(&keys[i], 0, i + 1, BTEqualStrategyNumber, type, index->rd_indcollation[i], get_opcode(equality),
							   wanted->tts_values[column - 1]);
	}
	return true;
}

/* NULL: there is none.  The caller closes it. */
static Relation
open_leading_index(Relation relation, TupleTableSlot *wanted, ScanKeyData *keys)
{
	List	   *indexes = RelationGetIndexList(relation);
	Relation	found = NULL;
	ListCell   *cell;

	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), RowExclusiveLock);

		if (whole_row_make_keys(index, wanted, keys))
		{
			found = index;
			break;
		}
		index_close(index, NoLock);
	}
	list_free(indexes);
	return found;
}

static bool
find_by_index(const Search *search, Relation index, ScanKeyData *keys, Snapshot snapshot, TupleTableSlot *found)
{
	int			key_count = IndexRelationGetNumberOfKeyAttributes(index);
	IndexScanDesc scan = begin_index_scan(search->relation, index, snapshot, key_count);
	bool		is_found = false;

	index_rescan(scan, keys, key_count, NULL, 0);
	while (!is_found && index_getnext_slot(scan, ForwardScanDirection, found))
		is_found = is_same(search, found);
	if (is_found)
		ExecMaterializeSlot(found);
	index_endscan(scan);
	return is_found;
}

/* ---- by a look at all ---- */

static bool
find_by_scan(const Search *search, Snapshot snapshot, TupleTableSlot *found)
{
	TableScanDesc scan = table_beginscan(search->relation, snapshot, 0, NULL);
	bool		is_found = false;

	while (!is_found && table_scan_getnextslot(scan, ForwardScanDirection, found))
	{
		CHECK_FOR_INTERRUPTS();
		is_found = is_same(search, found);
	}
	if (is_found)
		ExecMaterializeSlot(found);
	table_endscan(scan);
	return is_found;
}

static bool
find(const Search *search, TupleTableSlot *found)
{
	ScanKeyData keys[INDEX_MAX_KEYS];
	Relation	index = search->but_names ? NULL : open_leading_index(search->relation, search->wanted, keys);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	bool		is_found;

	if (index != NULL)
	{
		is_found = find_by_index(search, index, keys, snapshot, found);
		index_close(index, NoLock);
	}
	else
		is_found = find_by_scan(search, snapshot, found);
	UnregisterSnapshot(snapshot);
	return is_found;
}

/* A local session may hold the row, or have moved it meanwhile: then it is looked for once more. */
static bool
find_and_lock(const Search *search, TupleTableSlot *found)
{
	while (find(search, found))
	{
		ItemPointerData place = found->tts_tid;
		TM_FailureData failure;
		TM_Result	result;

		PushActiveSnapshot(GetLatestSnapshot());
		result = table_tuple_lock(search->relation, &place, GetActiveSnapshot(), found, GetCurrentCommandId(false), LockTupleNoKeyExclusive, LockWaitBlock,
								  0, &failure);
		PopActiveSnapshot();
		if (result == TM_Ok)
			return true;
		CHECK_FOR_INTERRUPTS();
	}
	return false;
}

bool
whole_row_find(Relation relation, TupleTableSlot *wanted, TupleTableSlot *found)
{
	Search		search = {.relation = relation, .wanted = wanted};
	bool		is_found;

	if (find_and_lock(&search, found))
		return true;
	search.encoded = makeStringInfo();
	writeset_put_row(search.encoded, relation, wanted);
	search.row_context = AllocSetContextCreate(CurrentMemoryContext, "quorum row search", ALLOCSET_SMALL_SIZES);
	is_found = find_and_lock(&search, found);
	MemoryContextDelete(search.row_context);
	pfree(search.encoded->data);
	pfree(search.encoded);
	return is_found;
}

bool
whole_row_find_but_names(Relation relation, TupleTableSlot *wanted, TupleTableSlot *found)
{
	Search		search = {.relation = relation, .wanted = wanted, .but_names = true};
	bool		has_names = false;

	search.columns = RelationGetIndexAttrBitmap(relation, INDEX_ATTR_BITMAP_PRIMARY_KEY);
	for (int i = 0; i < RelationGetDescr(relation)->natts; i++)
		has_names |= counts(&search, i) && type_names_objects(TupleDescAttr(RelationGetDescr(relation), i)->atttypid);
	return has_names && find_and_lock(&search, found);
}
