/*
 * table_copy.c
 *	  Sends what quorum.replicate() sends before the table becomes active: its definition and its rows.
 *
 * Runs in the client backend that executes quorum.replicate(), with the table locked against changes.  Must never build more than a chunk in
 * memory: the table may be of any size.
 *
 * Invariants
 *	 1. A chunk has at most CHUNK_ROWS rows, and is closed once it has its number of bytes: so it exceeds that by one row at most.
 *	 2. Of the entries before log format 3 one is under way at a time: this sender is slower than the log on purpose, so that others find room between.
 *
 * Locks: the caller's SHARE ROW EXCLUSIVE on the table.  The apply worker on this node must need nothing of it meanwhile.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "executor/tuptable.h"
#include "libpq/pqformat.h"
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
#include "schema/marked_tables/table_history.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/checks/catalog_rows.h"
#include "transaction/capture/checks/index_check.h"
#include "transaction/capture/keys/certified_keys.h"

#define CHUNK_ROWS 10000
#define CHUNK_BYTES (1024 * 1024)
#define CAPTURED_CHUNK_BYTES (64 * 1024)	/* others hold one in memory */
#define PROGRESS_INTERVAL_MS 1000

typedef struct RowSender
{
	Relation	relation;
	uint64		table_id;
	bool		is_captured;	/* the chunks are changes of this transaction, not entries of their own */
	uint64		sent_rows;
	uint32		chunk_rows;
	StringInfoData rows;		/* of the chunk that is being filled */
	Deadline	next_report;
	IndexCheck *indexes;
} RowSender;

/* Most of these entries depend on nothing that others could change: the table is not replicated yet. */
static void
propose_one(StringInfo payload, uint64 base, uint32 key_count)
{
	writeset_finish(payload, base, 0, 0, key_count, 1);
	(void) gate_propose_detached(payload->data, payload->len);
	pfree(payload->data);
}

/* Two nodes that replicate tables of one name at the same time: the second in the log is rejected. */
static uint64
certified_name_hash(Relation relation)
{
	char	   *name = quote_qualified_identifier(get_namespace_name(RelationGetNamespace(relation)),
												  RelationGetRelationName(relation));

	return hash_bytes_extended((unsigned char *) name, strlen(name), 0);
}

void
table_copy_send_definition(Relation relation, uint64 table_id, const char *definition, uint64 base)
{
	StringInfoData payload;

	initStringInfo(&payload);
	writeset_begin(&payload);
	writeset_put_certified_key(&payload, certified_key_in_log(certified_name_hash(relation)),
							   CERTIFIER_TABLE_EXCLUSIVE, 0);
	writeset_put_table_create(&payload, table_id, get_namespace_name(RelationGetNamespace(relation)),
							  RelationGetRelationName(relation), definition);
	propose_one(&payload, base, 1);
}

void
table_copy_send_forget(uint64 table_id)
{
	StringInfoData payload;

	initStringInfo(&payload);
	writeset_begin(&payload);
	writeset_put_table_forget(&payload, table_id);
	propose_one(&payload, turn_applied_index(), 0);
}

static void
send_chunk(RowSender *sender)
{
	StringInfoData payload;

	if (sender->chunk_rows == 0)
		return;
	initStringInfo(&payload);
	if (!sender->is_captured)
		writeset_begin(&payload);
	writeset_put_table_rows(&payload, sender->table_id, sender->chunk_rows);
	appendBinaryStringInfo(&payload, sender->rows.data, sender->rows.len);
	if (sender->is_captured)
		capture_add_rows(payload.data, payload.len);
	else
		propose_one(&payload, turn_applied_index(), 0);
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
	if (sender->chunk_rows < CHUNK_ROWS && sender->rows.len < (sender->is_captured ? CAPTURED_CHUNK_BYTES : CHUNK_BYTES))
		return true;
	send_chunk(sender);
	report_progress(sender);
	return true;
}

static uint64
send_rows(Relation relation, uint64 table_id, bool is_captured)
{
	RowSender	sender = {.relation = relation, .table_id = table_id, .is_captured = is_captured,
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

uint64
table_copy_send_rows(Relation relation, uint64 table_id)
{
	return send_rows(relation, table_id, false);
}

/* ---- as changes of the caller's transaction ---- */

void
table_copy_reserve_name(Relation relation, uint64 table_id)
{
	capture_reserve_name(certified_name_hash(relation), table_id, RelationGetRelid(relation));
}

uint64
table_copy_capture_rows(Relation relation, uint64 table_id)
{
	return send_rows(relation, table_id, true);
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
	return send_rows(relation, table_id, true);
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

	catalog_bracket_open(&bracket); /* the other nodes do the same when they apply the operation */
	replicated_table_activate_locally(relation_id, table_id, row_count);
	(void) interleaving_begin(relation_id);
	table_history_store_marking(table_id);
	catalog_bracket_close(&bracket);
	initStringInfo(&control);
	writeset_put_table_activate(&control, table_id, row_count);
	capture_add_control(control.data, control.len, table_id, relation_id);
	pfree(control.data);
}
