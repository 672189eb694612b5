/*
 * quick_update.c
 *	  See quick_update.h.
 *
 * This saves three costs of PostgreSQL's own code for replicated rows.  That code locks a row
 * before updating it, which writes an extra WAL record.  It prunes a page on every visit once the
 * page is filled to its fillfactor, freeing one old version each time; here a page is pruned only
 * when space runs short, which frees several.  And it descends the index for every row; here the
 * TID that the index returned last time is tried first.
 *
 * A cached TID is only a hint, since rows are deleted and moved without notice.  The row found
 * there is used if it is live and has the key, because no other row can be both.
 *
 * Locks: the row.  Its page stays pinned until the update, so that its TID is not reused.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/relscan.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "common/hashfn.h"
#include "pgstat.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/datum.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/compat.h"
#include "base/util/table_pages.h"
#include "log/rows/writeset_row.h"
#include "tables/rows/quick_update.h"
#include "tables/rows/whole_row.h"

/* A page that a reader has pinned cannot be pruned, so pruning is tried one update early. */
#define VERSIONS_OF_ROOM 2
#define NO_PRUNING 0			/* as wanted_room */

#define CACHED_TIDS (128 * 1024)	/* 1 MB */

/* The TID that the index returned for a key.  It stays valid as long as the row's updates are HOT. */
typedef struct CachedTid
{
	ItemPointerData tid;		/* invalid: none */
	uint16		tag;			/* more hash bits, so that most other keys skip the page */
} CachedTid;

static CachedTid *tid_cache = NULL;	/* by the hash of table and key */

static Size
room_for(const TupleTableSlot *row)
{
	TupleDesc	descriptor = row->tts_tupleDescriptor;

	return sizeof(ItemIdData) + MAXALIGN(SizeofHeapTupleHeader + BITMAPLEN(descriptor->natts)) +
		MAXALIGN(heap_compute_data_size(descriptor, row->tts_values, row->tts_isnull));
}

static bool
search_chain(Relation relation, Buffer buffer, ItemPointerData tid, HeapTuple tuple, bool *all_are_dead)
{
	bool		is_found;

	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	is_found = heap_hot_search_buffer(&tid, relation, buffer, SnapshotSelf, tuple, all_are_dead, true);
	LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
	return is_found;
}

/* Fetches the live version in the HOT chain at that TID.  Returns false if there is none. */
static bool
fetch_version(Relation relation, ItemPointerData tid, Size wanted_room, TupleTableSlot *found, bool *all_are_dead)
{
	HeapTuple	tuple = &((BufferHeapTupleTableSlot *) found)->base.tupdata;
	Buffer		buffer = ReadBuffer(relation, ItemPointerGetBlockNumber(&tid));
	bool		is_found = search_chain(relation, buffer, tid, tuple, all_are_dead);

	Assert(TTS_IS_BUFFERTUPLE(found));

	/* The new row may lack its unchanged columns so far, so the old one tells how large it is. */
	if (is_found && wanted_room != NO_PRUNING)
		wanted_room = Max(wanted_room, VERSIONS_OF_ROOM * (sizeof(ItemIdData) + MAXALIGN(tuple->t_len)));
	if (PageGetHeapFreeSpace(BufferGetPage(buffer)) < wanted_room)	/* a hint, so without a lock */
	{
		prune_heap_page(relation, buffer);

		/* Pruning moves the tuples within the page. */
		is_found = is_found && search_chain(relation, buffer, tid, tuple, all_are_dead);
	}
	if (!is_found)
	{
		ReleaseBuffer(buffer);
		return false;
	}
	ExecStorePinnedBufferHeapTuple(tuple, found, buffer);
	return true;
}

/* ---- by a cached TID ---- */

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

		if (is_null || key->tts_isnull[column] ||
			!datum_image_eq(stored, key->tts_values[column], type->attbyval, type->attlen))
			return false;
	}
	return true;
}

static bool
find_at(Relation relation, Relation primary_key, TupleTableSlot *key, ItemPointerData tid,
		Size wanted_room, TupleTableSlot *found)
{
	/* The lock keeps VACUUM from truncating the page between the check and the read. */
	Assert(CheckRelationLockedByMe(relation, RowExclusiveLock, true));
	Assert(primary_key->rd_index->indrelid == RelationGetRelid(relation));
	if (ItemPointerIsValid(&tid) && table_has_page(relation, ItemPointerGetBlockNumber(&tid)) &&
		fetch_version(relation, tid, wanted_room, found, NULL) && has_key(primary_key, key, found))
		return true;
	ExecClearTuple(found);
	return false;
}

/* ---- by the index ---- */

/* Sets *tid to the TID in the row's index entry. */
static bool
find_by_index(Relation relation, Relation primary_key, TupleTableSlot *key, ItemPointer tid,
			  Size wanted_room, TupleTableSlot *found)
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
		*tid = scan->xs_heaptid;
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
	CachedTid *known;
	bool		is_found;

	if (relation->rd_tableam != GetHeapamTableAmRoutine())
		return false;
	if (tid_cache == NULL)
		tid_cache = MemoryContextAllocZero(TopMemoryContext, CACHED_TIDS * sizeof(CachedTid));
	hash = hash_of_key(primary_key, key);
	tag = hash >> 16;
	known = &tid_cache[hash % CACHED_TIDS];
	is_found = (known->tag == tag && find_at(relation, primary_key, key, known->tid, wanted_room, found)) ||
		find_by_index(relation, primary_key, key, &known->tid, wanted_room, found);
	known->tag = tag;
	if (is_found)
		writeset_complete_row(row, unchanged, found);
	if (!is_found || !try_update_row_of_table(relation, &found->tts_tid, row, concerned))
	{
		ExecClearTuple(found);
		return false;
	}
	if (*concerned == INDEXES_ALL)
		ItemPointerSetInvalid(&known->tid);	/* so that the next index scan marks the old entry dead */
	return true;
}

/* ---- the deletion ---- */

bool
quick_delete(Relation relation, Relation primary_key, TupleTableSlot *key, ItemPointer next,
			 TupleTableSlot *found)
{
	if (relation->rd_tableam != GetHeapamTableAmRoutine())
		return false;

	/* The index leads to the first row of each page, so the page is offered for pruning then. */
	if (!find_at(relation, primary_key, key, *next, NO_PRUNING, found) &&
		!find_by_index(relation, primary_key, key, next, room_for(key), found))
		return false;
	ItemPointerSetOffsetNumber(next, OffsetNumberNext(ItemPointerGetOffsetNumber(next)));
	if (try_delete_row_of_table(relation, &found->tts_tid))
		return true;
	ExecClearTuple(found);
	return false;
}
