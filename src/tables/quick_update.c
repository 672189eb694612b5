/*
 * quick_update.c
 *	  See quick_update.h.
 *
 * It spares three things that the server's own way for replicated rows does.  That locks a row before it changes it, which is one more record in the WAL.  And it prunes a
 * page at each visit once the page is filled up to its fillfactor, to free one old version.  Here a page is pruned when room gets short, which frees several.
 * And it goes down the index for each row.  Here the place where the index led last time is tried first.
 *
 * A remembered place is only a hint: rows are deleted and moved without a word to this file.  What is found there counts if it is alive and has the key, for no other
 * row can.
 *
 * Locks: the row.  Its page stays pinned until the row is changed, so the row's place is given to no other.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/relscan.h"
#include "access/tableam.h"
#include "common/hashfn.h"
#include "pgstat.h"
#include "storage/bufmgr.h"
#include "utils/datum.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/table_pages.h"
#include "log/rows/writeset_row.h"
#include "tables/quick_update.h"
#include "tables/whole_row.h"

/* A page that a reader has pinned can't be pruned, so that is tried one update before it is needed. */
#define VERSIONS_OF_ROOM 2

#define KNOWN_PLACES (128 * 1024)	/* 1 MB */

/* Where the index led for a key.  That stays right while the row's versions follow each other on its page (HOT). */
typedef struct KnownPlace
{
	ItemPointerData place;		/* invalid: none */
	uint16		tag;			/* more of the key's hash: spares most other keys a look at that page */
} KnownPlace;

static KnownPlace *known_places = NULL;	/* by the hash of table and key */

static Size
room_for(const TupleTableSlot *row)
{
	TupleDesc	descriptor = row->tts_tupleDescriptor;

	return sizeof(ItemIdData) + MAXALIGN(SizeofHeapTupleHeader + BITMAPLEN(descriptor->natts)) +
		MAXALIGN(heap_compute_data_size(descriptor, row->tts_values, row->tts_isnull));
}

static bool
search_chain(Relation relation, Buffer buffer, ItemPointerData place, HeapTuple tuple, bool *all_are_dead)
{
	bool		is_found;

	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	is_found = heap_hot_search_buffer(&place, relation, buffer, SnapshotSelf, tuple, all_are_dead, true);
	LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
	return is_found;
}

/* The newest version that an index entry with this place leads to.  False: none is left. */
static bool
fetch_version(Relation relation, ItemPointerData place, Size wanted_room, TupleTableSlot *found, bool *all_are_dead)
{
	HeapTuple	tuple = &((BufferHeapTupleTableSlot *) found)->base.tupdata;
	Buffer		buffer = ReadBuffer(relation, ItemPointerGetBlockNumber(&place));
	bool		is_found = search_chain(relation, buffer, place, tuple, all_are_dead);

	/* The new row may lack its unchanged columns so far, so the old one tells how large it is. */
	if (is_found)
		wanted_room = Max(wanted_room, VERSIONS_OF_ROOM * (sizeof(ItemIdData) + MAXALIGN(tuple->t_len)));
	if (PageGetHeapFreeSpace(BufferGetPage(buffer)) < wanted_room)	/* a hint, so without a lock */
	{
		heap_page_prune_opt(relation, buffer);

		/* Pruning moves the tuples within the page. */
		is_found = is_found && search_chain(relation, buffer, place, tuple, all_are_dead);
	}
	if (!is_found)
	{
		ReleaseBuffer(buffer);
		return false;
	}
	ExecStorePinnedBufferHeapTuple(tuple, found, buffer);
	return true;
}

/* ---- by a known place ---- */

static uint32
hash_of_key(Relation primary_key, const TupleTableSlot *key)
{
	uint32		hash = RelationGetRelid(primary_key);

	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(primary_key); i++)
	{
		int			column = primary_key->rd_index->indkey.values[i] - 1;
		Form_pg_attribute type = TupleDescAttr(key->tts_tupleDescriptor, column);

		if (!key->tts_isnull[column])
			hash = hash_combine(hash, datum_image_hash(key->tts_values[column], type->attbyval, type->attlen));
	}
	return hash;
}

/* Values with the same bytes are equal for any index. */
static bool
has_key(Relation primary_key, const TupleTableSlot *key, TupleTableSlot *found)
{
	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(primary_key); i++)
	{
		int			column = primary_key->rd_index->indkey.values[i] - 1;
		Form_pg_attribute type = TupleDescAttr(key->tts_tupleDescriptor, column);
		bool		is_null;
		Datum		stored = slot_getattr(found, column + 1, &is_null);

		if (is_null || key->tts_isnull[column] || !datum_image_eq(stored, key->tts_values[column], type->attbyval, type->attlen))
			return false;
	}
	return true;
}

static bool
find_at(Relation relation, Relation primary_key, TupleTableSlot *key, ItemPointerData place, Size wanted_room, TupleTableSlot *found)
{
	if (ItemPointerIsValid(&place) && table_has_page(relation, ItemPointerGetBlockNumber(&place)) &&
		fetch_version(relation, place, wanted_room, found, NULL) && has_key(primary_key, key, found))
		return true;
	ExecClearTuple(found);
	return false;
}

/* ---- by the index ---- */

/* *place: what the index has for the row. */
static bool
find_by_index(Relation relation, Relation primary_key, TupleTableSlot *key, ItemPointer place, Size wanted_room, TupleTableSlot *found)
{
	ScanKeyData keys[INDEX_MAX_KEYS];
	int			key_count = IndexRelationGetNumberOfKeyAttributes(primary_key);
	IndexScanDesc scan;
	bool		is_found = false;

	if (!whole_row_make_keys(primary_key, key, keys))
		return false;
	scan = begin_index_scan(relation, primary_key, SnapshotSelf, key_count);
	index_rescan(scan, keys, key_count, NULL, 0);
	while (!is_found && index_getnext_tid(scan, ForwardScanDirection) != NULL)
		is_found = fetch_version(relation, scan->xs_heaptid, wanted_room, found, &scan->kill_prior_tuple);
	if (is_found)
	{
		*place = scan->xs_heaptid;
		pgstat_count_heap_fetch(primary_key);
	}
	index_endscan(scan);
	return is_found;
}

/* ---- the update ---- */

bool
quick_update(Relation relation, Relation primary_key, TupleTableSlot *key, TupleTableSlot *row,
			 const Bitmapset *unchanged, TupleTableSlot *found, ConcernedIndexes *concerned)
{
	Size		wanted_room = VERSIONS_OF_ROOM * room_for(row);
	uint32		hash;
	uint16		tag;
	KnownPlace *known;
	bool		is_found;

	if (relation->rd_tableam != GetHeapamTableAmRoutine())
		return false;
	if (known_places == NULL)
		known_places = MemoryContextAllocZero(TopMemoryContext, KNOWN_PLACES * sizeof(KnownPlace));
	hash = hash_of_key(primary_key, key);
	tag = hash >> 16;
	known = &known_places[hash % KNOWN_PLACES];
	is_found = (known->tag == tag && find_at(relation, primary_key, key, known->place, wanted_room, found)) ||
		find_by_index(relation, primary_key, key, &known->place, wanted_room, found);
	known->tag = tag;
	if (is_found)
		writeset_complete_row(row, unchanged, found);
	if (!is_found || !try_update_row_of_table(relation, &found->tts_tid, row, concerned))
	{
		ExecClearTuple(found);
		return false;
	}
	if (*concerned == INDEXES_ALL)
		ItemPointerSetInvalid(&known->place);	/* the next look into the index marks the old entry as dead */
	return true;
}
