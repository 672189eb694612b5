/*
 * quick_update.c
 *	  See quick_update.h.
 *
 * It spares two things that the server's own way for replicated rows does.  That locks a row before it changes it, which is one more record in the WAL.  And it prunes a
 * page at each visit once the page is filled up to its fillfactor, to free one old version.  Here a page is pruned when room gets short, which frees several.
 *
 * Locks: the row.  Its page stays pinned until the row is changed, so the row's place is given to no other.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/relscan.h"
#include "access/tableam.h"
#include "pgstat.h"
#include "storage/bufmgr.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "apply/quick_update.h"
#include "apply/whole_row.h"

/* A page that a reader has pinned can't be pruned, so that is tried one update before it is needed. */
#define VERSIONS_OF_ROOM 2

static Size
room_for(const TupleTableSlot *row)
{
	TupleDesc	descriptor = row->tts_tupleDescriptor;

	return sizeof(ItemIdData) + MAXALIGN(SizeofHeapTupleHeader + BITMAPLEN(descriptor->natts)) +
		MAXALIGN(heap_compute_data_size(descriptor, row->tts_values, row->tts_isnull));
}

/* The newest version that the scan's entry leads to.  False: none is left. */
static bool
fetch_version(IndexScanDesc scan, Size wanted_room, TupleTableSlot *found)
{
	HeapTuple	tuple = &((BufferHeapTupleTableSlot *) found)->base.tupdata;
	ItemPointerData place = scan->xs_heaptid;
	Buffer		buffer = ReadBuffer(scan->heapRelation, ItemPointerGetBlockNumber(&place));
	bool		is_found;

	if (PageGetHeapFreeSpace(BufferGetPage(buffer)) < wanted_room)	/* a hint, so without a lock */
		heap_page_prune_opt(scan->heapRelation, buffer);
	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	is_found = heap_hot_search_buffer(&place, scan->heapRelation, buffer, SnapshotSelf, tuple, &scan->kill_prior_tuple, true);
	LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
	if (!is_found)
	{
		ReleaseBuffer(buffer);
		return false;
	}
	pgstat_count_heap_fetch(scan->indexRelation);
	ExecStorePinnedBufferHeapTuple(tuple, found, buffer);
	return true;
}

bool
quick_update(Relation relation, Relation primary_key, TupleTableSlot *key, TupleTableSlot *row, TupleTableSlot *found, ConcernedIndexes *concerned)
{
	ScanKeyData keys[INDEX_MAX_KEYS];
	int			key_count = IndexRelationGetNumberOfKeyAttributes(primary_key);
	IndexScanDesc scan;
	bool		is_found = false;

	if (relation->rd_tableam != GetHeapamTableAmRoutine() || !whole_row_make_keys(primary_key, key, keys))
		return false;
	scan = begin_index_scan(relation, primary_key, SnapshotSelf, key_count);
	index_rescan(scan, keys, key_count, NULL, 0);
	while (!is_found && index_getnext_tid(scan, ForwardScanDirection) != NULL)
		is_found = fetch_version(scan, VERSIONS_OF_ROOM * room_for(row), found);
	index_endscan(scan);
	if (is_found && try_update_row_of_table(relation, &found->tts_tid, row, concerned))
		return true;
	ExecClearTuple(found);
	return false;
}
