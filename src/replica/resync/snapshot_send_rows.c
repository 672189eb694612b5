/*
 * snapshot_send_rows.c
 *	  The donor's answers about one table, after it has sent the list of all (snapshot_send.c): sums of its rows by buckets, and the rows of
 *	  some buckets.
 *
 * Runs in the same transaction, or in another that has imported its snapshot, so that the client can
 * copy several tables at a time.
 *
 * Bucket, hash and bytes of a row are those of table_rows.h: two rows are the same if and only if they travel in the same bytes.
 *
 * Locks: those of snapshot_send_scan.c.
 */
#include "postgres.h"

#include "fmgr.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "port/pg_bswap.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/catalog/replicated_tables.h"
#include "base/util/compat.h"
#include "base/util/pinned_catalog.h"
#include "log/rows/table_rows.h"
#include "log/rows/writeset_row.h"
#include "replica/resync/snapshot_send_internal.h"

#define ROWS_PER_FRAME 1000

PG_FUNCTION_INFO_V1(quorum_send_sums);
PG_FUNCTION_INFO_V1(quorum_send_rows);

typedef struct RowSearch
{
	FrameStream *stream;
	Oid			relid;
	Relation	relation;
	uint32		bucket_count;
	TableSum   *sums;			/* send_sums */
	const uint8 *wanted;		/* send_rows: bit i % 8 of byte i / 8 is bucket i */
	StringInfoData frame;		/* that is being filled; data is NULL between two */
	uint32		frame_rows;
	uint64		rows_sent;
} RowSearch;

static Oid
find_sent_table(int64 table_id, bool has_snapshot_of_copy)
{
	const ReplicatedTable *table = replicated_table_by_id((uint64) table_id);

	if (table == NULL && has_snapshot_of_copy)
		pinned_catalog_check_own_files(); /* the list of tables reads as empty once it has been rewritten */
	if (table == NULL || !has_snapshot_of_copy)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table number %lld was not sent in this transaction", (long long) table_id),
				 errhint("Call quorum.send_tables() first, or import the snapshot of a transaction that has.")));
	return table->relid;
}

static void
begin_search(RowSearch *search, FunctionCallInfo fcinfo, const char *procedure, int least_buckets)
{
	NodeIdentity identity;
	int32		bucket_count;
	bool		has_snapshot_of_copy = catalog_is_pinned() || snapshot_was_imported();

	for (int i = 0; i < PG_NARGS(); i++)
		if (PG_ARGISNULL(i))
			ereport(ERROR,
					(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
					 errmsg("arguments of %s must not be null", procedure)));
	send_check_request(&identity, procedure);
	bucket_count = PG_GETARG_INT32(1);
	if (bucket_count < least_buckets || bucket_count > TABLE_ROWS_MAX_BUCKETS)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("number of buckets must be between %d and %d", least_buckets, TABLE_ROWS_MAX_BUCKETS)));
	search->bucket_count = (uint32) bucket_count;
	search->relid = find_sent_table(PG_GETARG_INT64(0), has_snapshot_of_copy);
}

static void
note_row(RowSearch *search)
{
	search->stream->rows_seen++;
	send_progress(search->stream);
}

static void
visit_rows(RowSearch *search, TableRowVisitor visitor)
{
	send_scan_begin(search->stream, search->relid);
	search->relation = search->stream->relation;
	if (!table_rows_visit_by(send_scan_visit, search->stream, search->relation, pinned_snapshot,
							 search->bucket_count, visitor, search))
		pinned_catalog_report_rewritten(search->relid);
	send_scan_end(search->stream);
}

/* ---- sums ---- */

static bool
add_row(void *context, const TableRow *row)
{
	RowSearch  *search = context;

	table_sum_add(&search->sums[row->bucket], row->hash);
	note_row(search);
	return true;
}

Datum
quorum_send_sums(PG_FUNCTION_ARGS)
{
	FrameStream stream;
	RowSearch	search = {&stream};
	StringInfoData frame;

	begin_search(&search, fcinfo, "quorum.send_sums()", 1);
	search.sums = palloc0(search.bucket_count * sizeof(TableSum));
	send_stream_begin(&stream);
	visit_rows(&search, add_row);
	send_frame_begin(&frame, SNAPSHOT_FRAME_SUMS);
	pq_sendint32(&frame, search.bucket_count);
	bucket_sums_put(&frame, search.sums, search.bucket_count);
	send_frame(&stream, &frame);
	send_stream_end();
	PG_RETURN_VOID();
}

/* ---- rows ---- */

static void
send_gathered_rows(RowSearch *search)
{
	uint32		count_in_order = pg_hton32(search->frame_rows);

	if (search->frame_rows == 0)
		return;
	memcpy(search->frame.data + 1, &count_in_order, sizeof(count_in_order));
	send_frame(search->stream, &search->frame);
	search->rows_sent += search->frame_rows;
	search->frame_rows = 0;
	search->frame.data = NULL;
}

/* The frame to which the next row is appended; end_row() follows. */
static StringInfo
begin_row(RowSearch *search)
{
	if (search->frame.data == NULL)
	{
		MemoryContext old_context = MemoryContextSwitchTo(search->stream->frame_context);

		send_frame_begin(&search->frame, SNAPSHOT_FRAME_ROWS);
		pq_sendint32(&search->frame, 0);
		MemoryContextSwitchTo(old_context);
	}
	return &search->frame;
}

static void
end_row(RowSearch *search)
{
	if (++search->frame_rows >= ROWS_PER_FRAME || search->frame.len >= BYTES_PER_FRAME)
		send_gathered_rows(search);
	note_row(search);
}

static bool
gather_slot(void *context, TupleTableSlot *slot)
{
	RowSearch  *search = context;

	slot_getallattrs(slot);
	writeset_put_row(begin_row(search), search->relation, slot);
	end_row(search);
	return true;
}

bool
send_all_rows(FrameStream *stream, Oid relid, uint64 *row_count)
{
	RowSearch	search = {stream, relid};
	bool		is_complete;

	send_scan_begin(stream, relid);
	search.relation = stream->relation;
	is_complete = send_scan_visit(stream, gather_slot, &search);
	send_scan_end(stream);
	if (is_complete)
		send_gathered_rows(&search);
	*row_count = search.rows_sent;
	return is_complete;
}

uint64
send_stored_rows(FrameStream *stream, Oid relid, Tuplestorestate *rows)
{
	RowSearch	search = {stream, relid};
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "quorum sent rows", ALLOCSET_DEFAULT_SIZES);
	TupleTableSlot *slot;

	send_scan_begin(stream, relid);
	search.relation = stream->relation;
	slot = MakeSingleTupleTableSlot(RelationGetDescr(search.relation), &TTSOpsMinimalTuple);
	while (tuplestore_gettupleslot(rows, true, false, slot))
	{
		MemoryContext old_context = MemoryContextSwitchTo(row_context);

		CHECK_FOR_INTERRUPTS();
		(void) gather_slot(&search, slot);
		MemoryContextSwitchTo(old_context);
		MemoryContextReset(row_context);
	}
	ExecDropSingleTupleTableSlot(slot);
	MemoryContextDelete(row_context);
	send_scan_end(stream);
	send_gathered_rows(&search);
	return search.rows_sent;
}

static bool
gather_row(void *context, const TableRow *row)
{
	RowSearch  *search = context;

	if ((search->wanted[row->bucket / 8] & (1 << row->bucket % 8)) == 0)
	{
		note_row(search);
		return true;
	}
	appendBinaryStringInfo(begin_row(search), row->bytes, row->length);
	end_row(search);
	return true;
}

static bool
any_is_wanted(const RowSearch *search)
{
	for (uint32 i = 0; i < search->bucket_count; i++)
		if (search->wanted[i / 8] & (1 << i % 8))
			return true;
	return false;
}

static void
send_rows_of_buckets(RowSearch *search, bytea *buckets)
{
	search->wanted = (uint8 *) VARDATA_ANY(buckets);
	if (VARSIZE_ANY_EXHDR(buckets) != (search->bucket_count + 7) / 8)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("length of the bucket list does not match the number of buckets")));
	send_stream_begin(search->stream);
	if (any_is_wanted(search))
		visit_rows(search, gather_row);
	send_gathered_rows(search);
}

Datum
quorum_send_rows(PG_FUNCTION_ARGS)
{
	FrameStream stream;
	RowSearch	search = {&stream};

	begin_search(&search, fcinfo, "quorum.send_rows()", 0);
	if (search.bucket_count > 0)
		send_rows_of_buckets(&search, PG_GETARG_BYTEA_PP(2));
	else
	{
		send_stream_begin(&stream);
		if (!send_all_rows(&stream, search.relid, &search.rows_sent))
			pinned_catalog_report_rewritten(search.relid);
	}
	send_table_end(&stream, search.relid, search.rows_sent);
	send_stream_end();
	PG_RETURN_VOID();
}
