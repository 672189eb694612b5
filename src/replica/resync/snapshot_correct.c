/*
 * snapshot_correct.c
 *	  A table that has rows already gets those of the donor's snapshot: what is the same stays, what differs goes or comes.
 *
 * Process: apply worker, within the one transaction of the copy.  Must never take two rows for the same unless all their bytes are, as they
 * travel: not merely equal by their types' operators.
 *
 *	 1. Both sides add the hashes of their rows up, in buckets by primary key (table_rows.h).  Where count and sum of a bucket are the same,
 *		its rows are.
 *	 2. Of the buckets that differ the donor sends all rows.  One that is here is passed over, others are put in, and rows here that did not
 *		come go.
 *	 3. If anything was changed, all rows here are added up once more: the sum must be the donor's.
 *	 4. The indexes are built anew by the caller, whatever was changed: nothing was put into them, and on a node that forgot something they may
 *		be as old as anything else.  So the order of putting in and deleting does not matter.
 *
 * Memory: sums of one table, and in step 2 hashes and places of the rows here in buckets that differ.  These are taken in passes, each as
 * large as maintenance_work_mem allows; a table that would need too many is copied whole, as is one that has no rows or cannot be read.
 *
 * Locks: the caller's ACCESS EXCLUSIVE on the table: nobody else has changed it since the snapshot that is taken here.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "log/rows/object_names.h"
#include "log/rows/table_rows.h"
#include "replica/resync/snapshot_internal.h"

#define LEAST_BUCKETS 256
#define BYTES_PER_BUCKET 128	/* a few rows in each, up to the largest number of buckets */
#define MOST_PASSES 4			/* each reads the whole table, on both sides */

/* ---- which buckets differ ---- */

static uint32
choose_bucket_count(Relation relation)
{
	uint64		bytes = (uint64) RelationGetNumberOfBlocks(relation) * BLCKSZ;
	uint32		count = LEAST_BUCKETS;

	while (count < TABLE_ROWS_MAX_BUCKETS && (uint64) count * BYTES_PER_BUCKET < bytes)
		count *= 2;
	return count;
}

static TableSum *
sums_here(IncomingTable *table)
{
	Relation	relation = table_open(table->relid, AccessExclusiveLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	char	   *damage = NULL;
	TableSum   *sums;

	table->bucket_count = choose_bucket_count(relation);
	sums = try_bucket_sums(relation, snapshot, table->bucket_count, &damage);
	UnregisterSnapshot(snapshot);
	table_close(relation, NoLock);
	if (sums == NULL)
		ereport(LOG,
				(errmsg("table \"%s.%s\" cannot be read on this node: it is copied whole", table->schema_name, table->table_name),
				 errdetail_internal("%s", damage)));
	return sums;
}

static TableSum *
sums_there(SnapshotReceiver *receiver, const IncomingTable *table)
{
	WriteSetReader *reader = &receiver->reader;
	TableSum   *sums;

	snapshot_ask(receiver, psprintf("CALL quorum.send_sums(%lld, %u)", (long long) table->table_id, table->bucket_count));
	if (snapshot_read_answer(receiver) != SNAPSHOT_FRAME_SUMS || writeset_read_u32(reader) != table->bucket_count)
		snapshot_malformed("The checksums of a table are not those that were requested.");
	sums = bucket_sums_get(&reader->data, table->bucket_count);
	snapshot_check_frame_end(receiver);
	snapshot_check_answer_end(receiver);
	return sums;
}

/* Of values that name objects the sums say nothing (writeset_row.h), but a copy is to have those that the donor has.  An older one counts them, too. */
static bool
sums_say_all(const IncomingTable *table)
{
	Relation	relation = table_open(table->relid, AccessExclusiveLock);
	bool		result = !row_names_objects(RelationGetDescr(relation));

	table_close(relation, NoLock);
	return result;
}

/* What is to stay is not only to be right now. */
static bool
takes_files(const IncomingTable *table)
{
	Relation	relation;
	bool		are_fit;

	if (!table->is_adopted)
		return true;
	relation = table_open(table->relid, AccessExclusiveLock);
	are_fit = snapshot_files_are_of_this_server(relation);
	if (are_fit)
		snapshot_files_forget_visibility(relation);
	else
		ereport(LOG,
				(errmsg("table \"%s.%s\" has pages that are inconsistent with this server's state: it is copied whole", table->schema_name,
						table->table_name),
				 errdetail("A disk that lost some writes and kept others, or files from a backup, leave such a state.")));
	table_close(relation, NoLock);
	return are_fit;
}

bool
snapshot_compare(SnapshotReceiver *receiver, IncomingTable *table)
{
	TableSum   *here = sums_say_all(table) ? sums_here(table) : NULL;
	TableSum   *there;
	uint64		pass_rows = Max((uint64) maintenance_work_mem * 1024 / ROWS_HERE_BYTES, 1);

	if (here == NULL || !takes_files(table))
		return false;
	table->rows_here = 0;
	for (uint32 i = 0; i < table->bucket_count; i++)
		table->rows_here += here[i].row_count;
	if (table->rows_here > 0)
	{
		there = sums_there(receiver, table);
		table_diff_plan(&table->diff, here, there, table->bucket_count, pass_rows, false);
		pfree(there);

		/* Ask even if no bucket differs: the end of the answer carries the table's sequences. */
		if (table->diff.pass_ends == NIL)
			table->diff.pass_ends = list_make1_int(table->bucket_count);
	}
	pfree(here);
	return table->rows_here > 0 && table->diff.rows_here < MOST_PASSES * pass_rows;
}

/* ---- the rows of the buckets that differ ---- */

typedef struct Correction
{
	SnapshotReceiver *receiver;
	const IncomingTable *table;
	Relation	relation;
	Snapshot	snapshot;		/* of before anything was changed */
	uint64		received_rows;
	uint64		stored_rows;
} Correction;

static bool
match_row(void *context, const char *row, uint32 length)
{
	return rows_here_match(context, row, length);
}

static char *
call_for_rows(const IncomingTable *table, const DiffPass *pass)
{
	StringInfoData call;

	initStringInfo(&call);
	appendStringInfo(&call, "CALL quorum.send_rows(%lld, %u, pg_catalog.decode('", (long long) table->table_id, table->bucket_count);
	for (uint32 first = 0; first < table->bucket_count; first += 8)
	{
		uint8		bits = 0;

		for (uint32 i = 0; i < 8 && first + i < table->bucket_count; i++)
			bits |= diff_pass_has_bucket(pass, first + i) ? 1 << i : 0;
		appendStringInfo(&call, "%02x", bits);
	}
	appendStringInfoString(&call, "', 'hex'))");
	return call.data;
}

static void
take_rows(void *context, const DiffPass *pass)
{
	Correction *correction = context;
	SnapshotReceiver *receiver = correction->receiver;
	SnapshotFrameKind kind;
	RowLoader	loader;

	snapshot_ask(receiver, call_for_rows(correction->table, pass));
	snapshot_load_begin(&loader, correction->relation, 0);
	loader.is_here = match_row;
	loader.context = pass->rows;
	while ((kind = snapshot_read_answer(receiver)) == SNAPSHOT_FRAME_ROWS)
	{
		snapshot_load_frame(&loader, &receiver->reader);
		snapshot_check_frame_end(receiver);
		snapshot_note_rows(receiver, loader.stored_rows);
	}
	snapshot_load_end(&loader);
	if (kind != SNAPSHOT_FRAME_TABLE_END || writeset_read_u64(&receiver->reader) != loader.received_rows)
		snapshot_malformed("The rows of a table do not end as they should.");
	snapshot_advance_sequences(receiver, correction->table);
	snapshot_check_answer_end(receiver);
	correction->received_rows += loader.received_rows;
	correction->stored_rows += loader.stored_rows;
}

static void
delete_row(void *context, ItemPointer tid)
{
	const Correction *correction = context;

	simple_table_tuple_delete(correction->relation, tid, correction->snapshot);
}

static bool
add_row(void *context, const TableRow *row)
{
	table_sum_add(context, row->hash);
	return true;
}

/* Whatever has gone wrong, a table that is not the donor's does not stay. */
static bool
has_rows_of_donor(Relation relation, const IncomingTable *table)
{
	TableSum	sum = {0};
	Snapshot	snapshot;

	CommandCounterIncrement();
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	(void) table_rows_visit(relation, snapshot, 0, add_row, &sum);
	UnregisterSnapshot(snapshot);
	return table_sum_equal(&sum, &table->diff.donor_sum);
}

bool
snapshot_correct(SnapshotReceiver *receiver, const IncomingTable *table, CorrectedRows *corrected)
{
	Correction	correction = {receiver, table};
	bool		is_right;

	memset(corrected, 0, sizeof(CorrectedRows));
	correction.relation = table_open(table->relid, AccessExclusiveLock);
	correction.snapshot = RegisterSnapshot(GetLatestSnapshot());
	corrected->deleted = table_diff_run(&table->diff, correction.relation, correction.snapshot,
										take_rows, delete_row, &correction);
	corrected->copied = correction.stored_rows;
	UnregisterSnapshot(correction.snapshot);
	is_right = corrected->copied + corrected->deleted == 0 || has_rows_of_donor(correction.relation, table);
	table_close(correction.relation, NoLock);
	if (correction.received_rows != table->diff.donor_rows)
		snapshot_malformed(psprintf("Received for table %s: " UINT64_FORMAT " rows, but checksums of " UINT64_FORMAT ".",
									quote_qualified_identifier(table->schema_name, table->table_name),
									correction.received_rows, table->diff.donor_rows));
	corrected->kept = table->rows_here - corrected->deleted;
	return is_right;
}
