/*
 * table_copy.c
 *	  Sends what quorum.replicate() sends before the table becomes active: its definition and its rows.
 *
 * Runs in the client backend that executes quorum.replicate(), with the table locked against changes.  Must never build more than a chunk in
 * memory: the table may be of any size.
 *
 * A chunk has at most CHUNK_ROWS rows, and exceeds CHUNK_BYTES by one row at most.
 *
 * Locks: the caller's SHARE ROW EXCLUSIVE on the table.  The apply worker on this node must need nothing of it meanwhile.
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "common/hashfn.h"
#include "executor/tuptable.h"
#include "libpq/pqformat.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "api/marked_tables/table_copy.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/progress.h"
#include "base/util/wait.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/entries/writeset.h"
#include "log/rows/table_rows.h"
#include "log/rows/writeset_row.h"
#include "log/sequences/interleaving.h"
#include "schema/marked_tables/local_keys.h"
#include "schema/marked_tables/table_history.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/checks/catalog_rows.h"
#include "transaction/capture/checks/index_check.h"
#include "transaction/capture/keys/certified_keys.h"

#define CHUNK_ROWS 10000
#define CHUNK_BYTES (64 * 1024)	/* others hold one in memory */
#define PROGRESS_INTERVAL_MS 1000

typedef struct RowSender
{
	Relation	relation;
	uint64		table_id;
	uint64		sent_rows;
	uint32		chunk_rows;
	StringInfoData rows;		/* of the chunk that is being filled */
	Deadline	next_report;
	IndexCheck *indexes;
} RowSender;

/* Two nodes that replicate tables of one name at the same time: the second in the log is rejected. */
static uint64
certified_name_hash(Relation relation)
{
	char	   *name = quote_qualified_identifier(get_namespace_name(RelationGetNamespace(relation)),
												  RelationGetRelationName(relation));

	return hash_bytes_extended((unsigned char *) name, strlen(name), 0);
}

void
table_copy_send_forget(uint64 table_id)
{
	StringInfoData payload;

	initStringInfo(&payload);
	writeset_begin(&payload);
	writeset_put_table_forget(&payload, table_id);
	writeset_finish(&payload, turn_applied_index(), 0, 0, 0, 1);
	(void) gate_propose_detached(payload.data, payload.len);
}

static void
send_chunk(RowSender *sender)
{
	StringInfoData payload;

	if (sender->chunk_rows == 0)
		return;
	initStringInfo(&payload);
	writeset_put_table_rows(&payload, sender->table_id, sender->chunk_rows);
	appendBinaryStringInfo(&payload, sender->rows.data, sender->rows.len);
	capture_add_rows(payload.data, payload.len);
	sender->sent_rows += sender->chunk_rows;
	progress_note(sender->sent_rows);
	sender->chunk_rows = 0;
	resetStringInfo(&sender->rows);
}

static void
report_progress(RowSender *sender)
{
	double		estimate = sender->relation->rd_rel->reltuples;

	if (!interval_is_due(&sender->next_report, PROGRESS_INTERVAL_MS))
		return;
	if (estimate >= sender->sent_rows)
		ereport(NOTICE,
				(errmsg("copied " UINT64_FORMAT " of about %.0f rows of table \"%s\"",
						sender->sent_rows, estimate, RelationGetRelationName(sender->relation))));
	else
		ereport(NOTICE,
				(errmsg("copied " UINT64_FORMAT " rows of table \"%s\"",
						sender->sent_rows, RelationGetRelationName(sender->relation))));
}

static bool
add_row(void *context, TupleTableSlot *slot)
{
	RowSender  *sender = context;

	slot_getallattrs(slot);
	index_check_row(sender->indexes, slot);
	writeset_put_new_row(&sender->rows, sender->relation, slot, NULL);
	sender->chunk_rows++;
	if (sender->chunk_rows < CHUNK_ROWS && sender->rows.len < CHUNK_BYTES)
		return true;
	send_chunk(sender);
	report_progress(sender);
	return true;
}

uint64
table_copy_capture_rows(Relation relation, uint64 table_id)
{
	RowSender	sender = {.relation = relation, .table_id = table_id,
	.next_report = deadline_in_ms(PROGRESS_INTERVAL_MS)};

	progress_begin(LONG_REPLICATE, RelationGetRelid(relation), (uint64) Max(relation->rd_rel->reltuples, 0));
	sender.indexes = index_check_begin(relation);
	initStringInfo(&sender.rows);
	(void) table_slots_visit(relation, InvalidSnapshot, add_row, &sender);
	send_chunk(&sender);
	index_check_end(sender.indexes);
	pfree(sender.rows.data);
	progress_end();
	return sender.sent_rows;
}

void
table_copy_reserve_name(Relation relation, uint64 table_id)
{
	capture_reserve_name(certified_name_hash(relation), table_id, RelationGetRelid(relation));
}

uint64
table_copy_capture(Relation relation, uint64 table_id, const char *definition)
{
	StringInfoData control;

	initStringInfo(&control);
	writeset_put_table_create(&control, table_id, get_namespace_name(RelationGetNamespace(relation)), RelationGetRelationName(relation),
							  definition);
	capture_add_control(control.data, control.len, table_id, RelationGetRelid(relation));
	pfree(control.data);
	return table_copy_capture_rows(relation, table_id);
}

void
table_copy_capture_marking(const Marking *marking)
{
	StringInfoData operation;

	initStringInfo(&operation);
	pq_sendbyte(&operation, WRITESET_TABLE_MARK);
	pq_sendint64(&operation, 0);
	marking_put(&operation, marking);
	capture_begin_table();
	capture_add_rows(operation.data, operation.len);
	pfree(operation.data);
}

void
table_copy_activate(Oid relation_id, uint64 table_id, uint64 row_count)
{
	StringInfoData control;
	CatalogBracket bracket;
	ListCell   *cell;

	catalog_bracket_open(&bracket); /* the other nodes do the same when they apply the operation */
	replicated_table_activate_locally(relation_id, table_id, row_count);
	(void) interleaving_begin(relation_id);
	table_history_store_marking(table_id);
	catalog_bracket_close(&bracket);
	local_keys_note_marking(relation_id);

	/* COMMIT sends the positions of the sequences that are locked like this, also of those that no default uses. */
	foreach(cell, getOwnedSequences(relation_id))
		LockRelationOid(lfirst_oid(cell), RowExclusiveLock);
	initStringInfo(&control);
	writeset_put_table_activate(&control, table_id, row_count);
	capture_add_control(control.data, control.len, table_id, relation_id);
	pfree(control.data);
}
