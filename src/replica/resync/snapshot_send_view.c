/*
 * snapshot_send_view.c
 *	  CALL quorum.send_view(): the donor's rows of one materialized view, as frames R and E.
 *
 * Runs in the backend and the transaction of quorum.send_tables().
 *
 * REFRESH replaces the view's file.  If the old one was not kept (base/util/kept_files.h), that is no
 * error as it is for a table: the current rows are sent instead.
 * If those are newer than the snapshot, the log after the snapshot has the REFRESH or DROP,
 * which replaces them on the receiver before that has caught up.  The rows go through a temporary
 * file, so that we can start over, and never wait for the receiver with a lock.
 *
 * Locks: those of snapshot_send_scan.c; for the current rows ACCESS SHARE while they are read.
 */
#include "postgres.h"

#include "access/heaptoast.h"
#include "access/relation.h"
#include "catalog/pg_class.h"
#include "fmgr.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/util/pinned_catalog.h"
#include "replica/resync/snapshot_send_internal.h"

PG_FUNCTION_INFO_V1(quorum_send_view);

typedef struct CurrentRows
{
	FrameStream *stream;
	Tuplestorestate *store;
} CurrentRows;

static bool
store_row(void *context, TupleTableSlot *slot)
{
	CurrentRows *rows = context;

	tuplestore_puttuple(rows->store,
						toast_flatten_tuple(ExecCopySlotHeapTuple(slot), slot->tts_tupleDescriptor));
	send_progress(rows->stream);
	return true;
}

static uint64
spool_current_rows(FrameStream *stream, Oid relid)
{
	CurrentRows rows = {stream, tuplestore_begin_heap(false, false, work_mem)};
	uint64		row_count;
	Relation	view;

	catalog_unpin();
	send_await_locks(stream, list_make1_oid(relid));
	view = try_relation_open(relid, NoLock);
	if (view != NULL)
	{
		(void) table_slots_visit(view, InvalidSnapshot, store_row, &rows);
		relation_close(view, NoLock);
	}
	UnlockRelationOid(relid, AccessShareLock);

	/*
	 * Encode with the snapshot's types, which the receiver has.  An enum label may have been renamed
	 * since, and after VACUUM FULL no REFRESH follows that would correct the rows.
	 */
	catalog_pin();
	row_count = send_stored_rows(stream, relid, rows.store);
	tuplestore_end(rows.store);
	return row_count;
}

Datum
quorum_send_view(PG_FUNCTION_ARGS)
{
	NodeIdentity identity;
	FrameStream stream;
	StringInfoData frame;
	uint64		row_count;
	Oid			relid;

	if (PG_ARGISNULL(0))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("the argument of quorum.send_view() must not be null")));
	send_check_request(&identity, "quorum.send_view()");
	relid = PG_GETARG_OID(0);
	if (get_rel_relkind(relid) != RELKIND_MATVIEW || !relation_has_replicated_schema(relid))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("relation with OID %u is not a replicated materialized view", relid)));
	send_stream_begin(&stream);
	stream.spool = BufFileCreateTemp(false);
	if (!send_all_rows(&stream, relid, &row_count))
	{
		BufFileClose(stream.spool);
		stream.spool = BufFileCreateTemp(false);
		row_count = spool_current_rows(&stream, relid);
	}
	send_spool(&stream);
	send_frame_begin(&frame, SNAPSHOT_FRAME_TABLE_END);
	pq_sendint64(&frame, row_count);
	pq_sendint32(&frame, 0);	/* no sequences */
	send_frame(&stream, &frame);
	send_stream_end();
	PG_RETURN_VOID();
}
