/*
 * snapshot_send_scan.c
 *	  Reads a table for a copy without keeping DDL waiting.
 *
 * Process: a donor's backend, with pinned catalogs (base/util/pinned_catalog.h).
 *
 * The rows that the snapshot sees stay where they are, with the layout that the pinned catalogs
 * describe, until the file is deleted.  So the table is locked only while a few pages are read, and
 * each time the lock is taken again we check that the files are still there.
 *
 * Invariants
 *	 1. Pages and TOAST values are read only under the locks, and after that check.
 *	 2. We wait for the receiver or for a lock only while we hold no lock and no buffer pin.  A pin
 *		would hold up DROP, TRUNCATE and VACUUM; that is why rows are read from a copy of the page.
 *
 * Locks: ACCESS SHARE on the table, its TOAST table and that table's index.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/relation.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/util/pinned_catalog.h"
#include "replica/resync/snapshot_send_internal.h"

#define LOCK_POLL_MS 10
#define LOCK_HOLD_MS 10			/* then others get their turn, even if no frame was sent */

/* The visible rows of one page. */
typedef struct PageRows
{
	PGAlignedBlock page;
	OffsetNumber offsets[MaxHeapTuplesPerPage];
	int			count;
} PageRows;

/* ---- locks ---- */

static void
unlock_first(const List *relids, int count)
{
	for (int i = 0; i < count; i++)
		UnlockRelationOid(list_nth_oid(relids, i), AccessShareLock);
}

/* All or none.  Fails also if a stronger request is queued, which therefore goes first. */
static bool
try_to_lock(const List *relids)
{
	for (int i = 0; i < list_length(relids); i++)
		if (!ConditionalLockRelationOid(list_nth_oid(relids, i), AccessShareLock))
		{
			unlock_first(relids, i);
			return false;
		}
	return true;
}

void
send_await_locks(FrameStream *stream, const List *relids)
{
	while (!try_to_lock(relids))
	{
		send_progress(stream);
		wait_a_moment(LOCK_POLL_MS, WAIT_TABLE_COPY);
	}
}

void
send_scan_unlock(FrameStream *stream)
{
	if (!stream->is_locked)
		return;
	unlock_first(stream->relids, list_length(stream->relids));
	stream->is_locked = false;
}

/* Invariant 1.  Returns false if a file has gone. */
static bool
lock_files(FrameStream *stream)
{
	ListCell   *cell;

	if (stream->is_locked)
		return true;
	send_await_locks(stream, stream->relids);
	stream->is_locked = true;
	stream->unlock_due = deadline_in_ms(LOCK_HOLD_MS);
	foreach(cell, stream->relids)
		if (!pinned_file_is_readable(lfirst_oid(cell)))
			return false;

	/* Vacuum may have cut off pages, which held no row of the snapshot. */
	stream->page_count = Min(stream->page_count, RelationGetNumberOfBlocks(stream->relation));
	return true;
}

/* The relation stays open, without a lock.  Its cache entry follows the pinned catalogs. */
static Relation
open_unlocked(FrameStream *stream, Oid relid)
{
	Relation	relation;

	send_await_locks(stream, list_make1_oid(relid));
	relation = relation_open(relid, NoLock);
	UnlockRelationOid(relid, AccessShareLock);
	return relation;
}

void
send_scan_begin(FrameStream *stream, Oid relid)
{
	Oid			toast_relid;

	stream->relation = open_unlocked(stream, relid);
	stream->relids = list_make1_oid(relid);
	toast_relid = stream->relation->rd_rel->reltoastrelid;
	if (OidIsValid(toast_relid))
	{
		Relation	toast = open_unlocked(stream, toast_relid);

		stream->relids = list_concat(lappend_oid(stream->relids, toast_relid), RelationGetIndexList(toast));
		relation_close(toast, NoLock);
	}
}

void
send_scan_end(FrameStream *stream)
{
	send_scan_unlock(stream);
	relation_close(stream->relation, NoLock);
	stream->relation = NULL;
}

/* ---- rows ---- */

static void
make_tuple(HeapTuple tuple, Relation relation, Page page, BlockNumber block, OffsetNumber offset)
{
	ItemId		item = PageGetItemId(page, offset);

	tuple->t_data = (HeapTupleHeader) PageGetItem(page, item);
	tuple->t_len = ItemIdGetLength(item);
	tuple->t_tableOid = RelationGetRelid(relation);
	ItemPointerSet(&tuple->t_self, block, offset);
}

static void
read_page(Relation relation, BlockNumber block, BufferAccessStrategy strategy, PageRows *rows)
{
	Buffer		buffer = ReadBufferExtended(relation, MAIN_FORKNUM, block, RBM_NORMAL, strategy);
	Page		page = BufferGetPage(buffer);

	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	rows->count = 0;
	for (Size offset = FirstOffsetNumber; offset <= PageGetMaxOffsetNumber(page); offset++)
	{
		HeapTupleData tuple;

		if (!ItemIdIsNormal(PageGetItemId(page, offset)))
			continue;
		make_tuple(&tuple, relation, page, block, offset);
		if (HeapTupleSatisfiesVisibility(&tuple, pinned_snapshot, buffer))
			rows->offsets[rows->count++] = offset;
		else if (PageIsAllVisible(page))
			table_rows_report_invisible(relation, &tuple.t_self);
	}
	memcpy(rows->page.data, page, BLCKSZ);
	UnlockReleaseBuffer(buffer);
}

static bool
visit_heap(FrameStream *stream, TableSlotVisitor visitor, void *context)
{
	TupleTableSlot *slot = MakeSingleTupleTableSlot(RelationGetDescr(stream->relation), &TTSOpsHeapTuple);
	BufferAccessStrategy strategy = GetAccessStrategy(BAS_BULKREAD);
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "quorum sent rows", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old_context = CurrentMemoryContext;
	PageRows   *rows = palloc(sizeof(PageRows));
	HeapTupleData tuple;
	bool		goes_on = true;

	/* Pages that are added later hold no row of the snapshot. */
	stream->page_count = MaxBlockNumber;
	for (BlockNumber block = 0; goes_on; block++)
	{
		CHECK_FOR_INTERRUPTS();
		send_progress(stream);
		if (deadline_has_passed(stream->unlock_due))
			send_scan_unlock(stream);
		if (block >= stream->page_count || !(goes_on = lock_files(stream)) || block >= stream->page_count)
			break;
		read_page(stream->relation, block, strategy, rows);
		MemoryContextSwitchTo(row_context);
		for (int i = 0; goes_on && i < rows->count; i++)
		{
			/* The visitor gives up the locks whenever it sends a frame. */
			make_tuple(&tuple, stream->relation, rows->page.data, block, rows->offsets[i]);
			goes_on = lock_files(stream) && visitor(context, ExecStoreHeapTuple(&tuple, slot, false));
			MemoryContextReset(row_context);
		}
		MemoryContextSwitchTo(old_context);
	}
	ExecDropSingleTupleTableSlot(slot);
	FreeAccessStrategy(strategy);
	MemoryContextDelete(row_context);
	pfree(rows);
	return goes_on;
}

bool
send_scan_visit(void *argument, TableSlotVisitor visitor, void *context)
{
	FrameStream *stream = argument;
	bool		is_complete;

	if (stream->relation->rd_tableam == GetHeapamTableAmRoutine())
		return visit_heap(stream, visitor, context);

	/* The scan of another access method cannot be suspended, so it keeps the locks. */
	if (!lock_files(stream))
		return false;
	stream->is_locked = false;
	is_complete = table_slots_visit(stream->relation, pinned_snapshot, visitor, context);
	stream->is_locked = true;
	return is_complete;
}
