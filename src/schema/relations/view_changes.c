/*
 * view_changes.c
 *	  Finds and applies the changes of a concurrent refresh; see the header.
 *
 * The origin sends changes only if its old rows are those of the last refresh that it has sent
 * itself, since every node got those from the log.  It remembers their checksum in shared memory.  So
 * it sends all rows after a restart, after a refresh on another node or one that was rolled back, and
 * for a view that each node once computed for itself.
 *
 * A node whose checksum differs never applies the changes:
 *
 *	 - A donor may have sent rows from a later point in the log (replica/resync/snapshot_send_view.c).
 *	   Up to that point the changes are skipped, because the copy already has them.  If its rows happen
 *	   to match earlier, it is an exact copy from then on.
 *	 - An unpopulated view stays so.  It gives no wrong answer, and a resync might not fill it.
 *	 - Otherwise the copy has diverged, which is an error as for a table.  During confirmation that
 *	   rolls the refresh back, so the next one sends all rows.
 *
 * Locks: the caller's on the view, which keeps other writers out; a private spinlock.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/spin.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/xid8.h"

#include "base/node/shmem.h"
#include "base/util/file_bytes.h"
#include "ipc/proposals/turn.h"
#include "log/rows/object_names.h"
#include "log/rows/type_parts.h"
#include "log/rows/writeset_row.h"
#include "schema/relations/view_changes.h"
#include "tables/apply_internal.h"

#define REMEMBERED_VIEWS 1024
#define MOST_REMOVED_ROWS 1000000	/* both sides hold their hashes in memory */
#define HASH_BYTES (2 * sizeof(uint64))

/* u32 version, u64 log index, u32 CRC32C */
#define COPY_PATH QUORUM_DIRECTORY "/copied_views"
#define COPY_VERSION 1
#define COPY_CRC_AT (sizeof(uint32) + sizeof(uint64))
#define COPY_BYTES (COPY_CRC_AT + sizeof(uint32))

/* The rows of a view as this node last sent them. */
typedef struct SentView
{
	Oid			database;
	Oid			view;
	FullTransactionId transaction;	/* or subtransaction */
	CommandId	command;		/* the first one after the refresh */
	TableSum	sum;
} SentView;

typedef struct SentViews
{
	slock_t		mutex;
	SentView	items[REMEMBERED_VIEWS];
} SentViews;

static SentViews *sent_views = NULL;

static void
initialize_shared(void)
{
	SpinLockInit(&sent_views->mutex);
}

const SharedArea view_changes_area = {
	.name = "pg_quorum view changes",
	.pointer = &sent_views,
	.size = sizeof(SentViews),
	.initialize = initialize_shared
};

static RowHash
hash_of(Relation view, TupleTableSlot *slot)
{
	StringInfoData row;

	initStringInfo(&row);
	writeset_put_row(&row, view, slot);
	return writeset_hash_row(view, row.data, (uint32) row.len);
}

/* ---- what was sent ---- */

/* The view's own place, or else that of the oldest refresh.  Needs the spinlock. */
static SentView *
place_for(Oid view)
{
	SentView   *oldest = sent_views->items;

	for (SentView *item = sent_views->items; item < sent_views->items + REMEMBERED_VIEWS; item++)
	{
		if (item->view == view && item->database == MyDatabaseId)
			return item;
		if (FullTransactionIdPrecedes(item->transaction, oldest->transaction))
			oldest = item;
	}
	return oldest;
}

static void
remember(Oid view, TableSum sum)
{
	SentView	sent = {MyDatabaseId, view, GetCurrentFullTransactionId(), GetCurrentCommandId(false), sum};

	SpinLockAcquire(&sent_views->mutex);
	*place_for(view) = sent;
	SpinLockRelease(&sent_views->mutex);
}

/* False if nothing is known, or if that refresh has not taken effect. */
static bool
recall(Oid view, SentView *sent)
{
	LOCAL_FCINFO(call, 1);
	Datum		status;

	SpinLockAcquire(&sent_views->mutex);
	*sent = *place_for(view);
	SpinLockRelease(&sent_views->mutex);
	if (sent->view != view || sent->database != MyDatabaseId)
		return false;

	/* This function copes with an ID that is too old for the commit log. */
	InitFunctionCallInfoData(*call, NULL, 1, InvalidOid, NULL, NULL);
	call->args[0] = (NullableDatum) {FullTransactionIdGetDatum(sent->transaction), false};
	status = pg_xact_status(call);
	if (call->isnull)
		return false;
	if (strcmp(TextDatumGetCString(status), "committed") != 0)
		return TransactionIdIsCurrentTransactionId(XidFromFullTransactionId(sent->transaction));
	sent->command = FirstCommandId; /* all that this transaction has done came later */
	return true;
}

/* ---- the origin ---- */

typedef struct Comparison
{
	Relation	view;
	Snapshot	before;			/* InvalidSnapshot: all rows are sent */
	Snapshot	after;
	TableSum	old_sum;
	TableSum	new_sum;
	StringInfoData removed;		/* hashes */
	TableSlotVisitor visitor;
	void	   *context;
} Comparison;

static bool
visit_old_row(void *context, TupleTableSlot *slot)
{
	Comparison *comparison = context;
	RowHash		hash = hash_of(comparison->view, slot);

	table_sum_add(&comparison->old_sum, hash);
	if (table_tuple_satisfies_snapshot(comparison->view, slot, comparison->after))
		table_sum_add(&comparison->new_sum, hash);
	else
	{
		pq_sendint64(&comparison->removed, hash.high);
		pq_sendint64(&comparison->removed, hash.low);
	}
	return comparison->removed.len / HASH_BYTES <= MOST_REMOVED_ROWS;
}

static bool
visit_new_row(void *context, TupleTableSlot *slot)
{
	Comparison *comparison = context;

	if (comparison->before != InvalidSnapshot &&
		table_tuple_satisfies_snapshot(comparison->view, slot, comparison->before))
		return true;
	table_sum_add(&comparison->new_sum, hash_of(comparison->view, slot));
	return comparison->visitor(comparison->context, slot);
}

/* Sets comparison->before if the other nodes have the old rows. */
static void
put_removals(Comparison *comparison, const SentView *sent, StringInfo removals)
{
	/* A private copy.  Only this transaction has written the view since it got the lock. */
	Snapshot	before = RegisterSnapshot(GetLatestSnapshot());

	before->curcid = sent->command;
	initStringInfo(&comparison->removed);
	if (table_slots_visit(comparison->view, before, visit_old_row, comparison) &&
		table_sum_equal(&comparison->old_sum, &sent->sum))
	{
		comparison->before = before;
		bucket_sums_put(removals, &sent->sum, 1);
		pq_sendint32(removals, comparison->removed.len / HASH_BYTES);
		appendBinaryStringInfo(removals, comparison->removed.data, comparison->removed.len);
	}
	else
	{
		comparison->new_sum = (TableSum) {0};
		UnregisterSnapshot(before);
	}
	pfree(comparison->removed.data);
}

static bool
is_xml(Oid type, void *context)
{
	return type == XMLOID;
}

/*
 * Does a row have the same hash on all nodes, and does that identify it?  The hash leaves out columns
 * that name objects, and has xml in its output form, which lacks a declaration and a newline.
 */
static bool
has_reliable_hashes(TupleDesc descriptor)
{
	for (int i = 0; i < descriptor->natts; i++)
		if (type_contains(TupleDescAttr(descriptor, i)->atttypid, is_xml, NULL))
			return false;
	return !row_names_objects(descriptor);
}

void
view_changes_capture(Relation view, bool is_concurrent, StringInfo removals,
					 TableSlotVisitor visitor, void *context)
{
	Comparison	comparison = {.view = view, .visitor = visitor, .context = context};
	SentView	sent;

	if (!has_reliable_hashes(RelationGetDescr(view)))
	{
		(void) table_slots_visit(view, InvalidSnapshot, visitor, context);
		return;
	}
	comparison.after = RegisterSnapshot(GetLatestSnapshot());
	if (is_concurrent && recall(RelationGetRelid(view), &sent))
		put_removals(&comparison, &sent, removals);
	(void) table_slots_visit(view, comparison.after, visit_new_row, &comparison);
	remember(RelationGetRelid(view), comparison.new_sum);
	UnregisterSnapshot(comparison.before);
	UnregisterSnapshot(comparison.after);
}

/* ---- copies that are ahead of the log ---- */

void
view_changes_note_copy(uint64 index)
{
	StringInfoData content;

	initStringInfo(&content);
	pq_sendint32(&content, COPY_VERSION);
	pq_sendint64(&content, index);
	pq_sendint32(&content, crc_of(content.data, COPY_CRC_AT));
	file_replace(COPY_PATH, COPY_PATH ".tmp", &content);
	pfree(content.data);
}

/* A missing or damaged file excuses nothing. */
static bool
copy_may_have_changes(void)
{
	/* A streaming worker does not know its entry's index yet, but all earlier ones are applied. */
	uint64		index = Max(apply_noted_index(), turn_applied_index());
	StringInfoData content;
	const uint8 *bytes;

	if (!file_read(COPY_PATH, COPY_BYTES, &content) || content.len != COPY_BYTES)
		return false;
	bytes = (const uint8 *) content.data;
	return get_uint32(bytes) == COPY_VERSION &&
		get_uint32(bytes + COPY_CRC_AT) == crc_of(bytes, COPY_CRC_AT) &&
		index <= get_uint64(bytes + sizeof(uint32));
}

/* ---- the other nodes ---- */

/* Rows with a NULL in each unique key can be equal. */
typedef struct RemovedRow
{
	RowHash		hash;			/* hash key */
	uint32		count;
} RemovedRow;

typedef struct Removal
{
	Relation	view;
	HTAB	   *wanted;			/* of RemovedRow */
	TableSum	sum;
	ItemPointerData *places;
	uint32		found;
} Removal;

static HTAB *
read_hashes(WriteSetReader *reader, uint32 count)
{
	HASHCTL		control = {.keysize = sizeof(RowHash), .entrysize = sizeof(RemovedRow),
						   .hcxt = CurrentMemoryContext};
	HTAB	   *rows = hash_create("quorum removed rows", Max(count, 1), &control,
								   HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);

	for (uint32 i = 0; i < count; i++)
	{
		RowHash		hash;
		RemovedRow *row;
		bool		is_known;

		hash.high = writeset_read_u64(reader);
		hash.low = writeset_read_u64(reader);
		row = hash_search(rows, &hash, HASH_ENTER, &is_known);
		row->count = is_known ? row->count + 1 : 1;
	}
	return rows;
}

static bool
visit_own_row(void *context, TupleTableSlot *slot)
{
	Removal    *removal = context;
	RowHash		hash = hash_of(removal->view, slot);
	RemovedRow *row = hash_search(removal->wanted, &hash, HASH_FIND, NULL);

	table_sum_add(&removal->sum, hash);
	if (row != NULL && row->count > 0)
	{
		row->count--;
		removal->places[removal->found++] = slot->tts_tid;
	}
	return true;
}

static void
report_difference(Relation view)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("materialized view \"%s\" has other rows than on the node that refreshed it",
					RelationGetRelationName(view)),
			 apply_is_tentative ? errhint("Repeat the refresh, which then replaces all rows.") :
			 errhint("Call quorum.resync() on this node.")));
}

bool
view_changes_remove_rows(WriteSetReader *reader, Oid relid)
{
	Removal		removal = {.view = table_open(relid, NoLock)};
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	bool		is_populated = RelationIsPopulated(removal.view);
	TableSum	expected;
	uint32		count;
	bool		is_equal;

	expected.row_count = writeset_read_u64(reader);
	expected.hash.high = writeset_read_u64(reader);
	expected.hash.low = writeset_read_u64(reader);
	count = writeset_read_u32(reader);
	if (count > MOST_REMOVED_ROWS)
		writeset_malformed("too many removed rows of a materialized view");
	removal.wanted = read_hashes(reader, count);
	removal.places = palloc(count * sizeof(ItemPointerData));
	(void) table_slots_visit(removal.view, snapshot, visit_own_row, &removal);
	is_equal = is_populated && table_sum_equal(&removal.sum, &expected);
	if (!is_equal && (is_populated || apply_is_tentative) && !copy_may_have_changes())
		report_difference(removal.view);
	if (is_equal && removal.found != count)
		writeset_malformed("a removed row is not among the old rows of a materialized view");
	for (uint32 i = 0; is_equal && i < count; i++)
	{
		CHECK_FOR_INTERRUPTS();
		simple_table_tuple_delete(removal.view, &removal.places[i], snapshot);
	}
	pfree(removal.places);
	hash_destroy(removal.wanted);
	UnregisterSnapshot(snapshot);
	table_close(removal.view, NoLock);
	CommandCounterIncrement();
	return is_equal;
}
