/*
 * table_history.c
 *	  The history of marked tables; see the header.
 *
 * Process: client backends and apply workers.  Locks: ROW EXCLUSIVE on quorum.table_ddl.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "libpq/pqformat.h"
#include "port/pg_bswap.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_tables.h"
#include "base/node/log_format.h"
#include "base/node/workers.h"
#include "base/util/error_names.h"
#include "base/util/file_bytes.h"
#include "base/util/run_sql.h"
#include "log/rows/type_labels.h"
#include "schema/marked_tables/table_history.h"
#include "tables/definitions/table_rules.h"

#define QUERY_FLAGS (SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT)

/* Rows that another transaction is deleting are left to it, so that unrelated DDL never waits. */
static const char prune_query[] =
	"DELETE FROM quorum.table_ddl WHERE ctid IN (SELECT ctid FROM quorum.table_ddl AS old WHERE place <= $1"
	" AND table_id >= 0 AND (change_id = 0 OR table_id NOT IN (SELECT table_id FROM quorum.replicated_table)"
	"  OR EXISTS (SELECT FROM quorum.table_ddl WHERE table_id = old.table_id AND place > old.place))"
	" FOR UPDATE SKIP LOCKED)";

/* Runs a statement with one bigint parameter, and returns its bigint result; 0 if there is none. */
static int64
run_with_number(const char *sql, int64 number)
{
	SqlResult	result = sql_execute(sql, (SqlOptions) {.flags = QUERY_FLAGS,
									 .parameters = {1, (Oid[]) {INT8OID}, (Datum[]) {Int64GetDatum(number)}}});

	return sql_text(&result, 0, 0) != NULL ? strtoi64(sql_text(&result, 0, 0), NULL, 10) : 0;
}

uint64
table_history_version(uint64 table_id)
{
	return (uint64) run_with_number("SELECT change_id FROM quorum.table_ddl WHERE table_id = $1"
									" ORDER BY place DESC LIMIT 1", (int64) table_id);
}

int64
table_history_count(uint64 table_id)
{
	return run_with_number("SELECT count(*) FROM quorum.table_ddl WHERE table_id = $1", (int64) table_id);
}

/* ---- writing ---- */

static void
insert_row(const HistoryRow *row)
{
	Oid			types[TABLE_HISTORY_COLUMNS] = {INT8OID, INT8OID, INT8OID, INT8OID, INT8OID, TEXTOID, INT4OID, BYTEAOID};
	Datum		values[TABLE_HISTORY_COLUMNS] = {
		Int64GetDatum((int64) row->change_id), Int64GetDatum((int64) row->table_id),
		Int64GetDatum((int64) row->previous), Int64GetDatum(row->place), Int64GetDatum(row->origin_node),
		CStringGetTextDatum(row->statement), Int32GetDatum(row->log_format),
		PointerGetDatum(cstring_to_text_with_len(row->record.data, row->record.len))
	};

	(void) sql_execute("INSERT INTO quorum.table_ddl VALUES ($1, $2, $3, $4, $5, $6, $7, $8)",
					   (SqlOptions) {.flags = QUERY_FLAGS, .parameters = {TABLE_HISTORY_COLUMNS, types, values}});
}

/* Completes a row whose record has been written, and makes room for it. */
static void
prepare_row(HistoryRow *row)
{
	pq_sendint32(&row->record, crc_of(row->record.data, row->record.len));
	row->log_format = Max(row->log_format, LOG_FORMAT_TABLE_DDL);

	/* Concurrent transactions can get the same place, but then they have changed different tables. */
	row->place = run_with_number("SELECT coalesce(max(place), 0) + $1 FROM quorum.table_ddl", 1);
	if (row->place > TABLE_HISTORY_LENGTH)
		(void) run_with_number(prune_query, row->place - TABLE_HISTORY_LENGTH);
}

void
table_history_store(const DdlRecord *record, uint32 origin_node)
{
	HistoryRow	row = {.change_id = record->change_id, .origin_node = origin_node, .statement = record->statement};
	ListCell   *cell;

	initStringInfo(&row.record);
	ddl_record_put(&row.record, record);
	prepare_row(&row);
	foreach(cell, record->marked_tables)
	{
		row.table_id = ((DdlTable *) lfirst(cell))->table_id;
		row.previous = table_history_version(row.table_id);
		if (row.previous != row.change_id)	/* a statement can name two parts of one table */
			insert_row(&row);
	}
}

void
table_history_store_marking(uint64 table_id)
{
	const ReplicatedTable *table = replicated_table_by_id(table_id);
	HistoryRow	row = {.table_id = table_id, .origin_node = table->origin_node, .statement = ""};
	Oid			relid = table->relid;

	if (!relation_is_marked(relid) ||
		get_rel_namespace(relid) == get_namespace_oid("quorum", false))
		return;
	initStringInfo(&row.record);
	writeset_put_table_create(&row.record, table_id, get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid),
							  am_apply_worker ? table_definition_with_rules(relid) : table_rules_share(relid));
	prepare_row(&row);
	insert_row(&row);
}

void
table_history_store_operation(uint64 table_id, const StringInfoData *operation)
{
	HistoryRow	row = {.table_id = table_id, .statement = "", .log_format = LOG_FORMAT_SUSPENSION};

	initStringInfo(&row.record);
	appendBinaryStringInfo(&row.record, operation->data, operation->len);
	prepare_row(&row);
	insert_row(&row);
}

/* The row keeps the format of release 1.4, whose resync copies it without reading it. */
void
table_history_store_label(const char *body, int length)
{
	HistoryRow	row = {.statement = ""};

	if ((body[0] & LABEL_IS_RENAMED) == 0)
		return;

	/* No table has a negative ID.  Concurrent renames need different ones, because they can get the same place. */
	row.table_id = hash_bytes_extended((const unsigned char *) body, length, 0) | (uint64) PG_INT64_MIN;
	initStringInfo(&row.record);
	pq_sendbyte(&row.record, WRITESET_TYPE_LABEL);
	pq_sendint64(&row.record, row.table_id);
	appendBinaryStringInfo(&row.record, body, length);
	prepare_row(&row);
	insert_row(&row);
}

void
table_history_replace(const List *rows)
{
	ListCell   *cell;

	(void) sql_execute("DELETE FROM quorum.table_ddl", (SqlOptions) {.flags = QUERY_FLAGS});
	foreach(cell, rows)
		insert_row(lfirst(cell));
}

/* ---- reading ---- */

pg_noreturn static void
report_damage(const char *detail)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("the donor's history of DDL is damaged"),
			 errdetail_internal("%s", detail),
			 errhint("Use another donor, and resynchronize this one.")));
}

HistoryRow *
table_history_parse(char *const *columns)
{
	HistoryRow *row = palloc(sizeof(HistoryRow));
	StringInfo	record = &row->record;
	uint32		stored_crc;

	for (int i = 0; i < TABLE_HISTORY_COLUMNS; i++)
		if (columns[i] == NULL)
			report_damage("A row has a null.");
	*row = (HistoryRow) {
		.change_id = (uint64) pg_strtoint64(columns[0]), .table_id = (uint64) pg_strtoint64(columns[1]),
		.previous = (uint64) pg_strtoint64(columns[2]), .place = pg_strtoint64(columns[3]),
		.origin_node = (uint32) pg_strtoint64(columns[4]), .statement = columns[5], .log_format = pg_strtoint32(columns[6])
	};
	if (row->log_format < LOG_FORMAT_TABLE_DDL || row->log_format > LOG_FORMAT_NEWEST)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the donor's history of DDL has unsupported format %d", row->log_format),
				 errhint("Install the donor's version of pg_quorum on this node.")));
	initStringInfo(record);
	enlargeStringInfo(record, (int) (strlen(columns[7]) / 2));
	record->len = (int) hex_decode(columns[7], strlen(columns[7]), record->data);
	if (record->len <= (int) sizeof(stored_crc) || row->place <= 0 || row->place > PG_INT64_MAX / 2)
		report_damage(psprintf("The row with place %s is invalid.", columns[3]));
	memcpy(&stored_crc, record->data + record->len - sizeof(stored_crc), sizeof(stored_crc));
	if (pg_ntoh32(stored_crc) != crc_of(record->data, record->len - (int) sizeof(stored_crc)))
		report_damage(psprintf("The row with place %s has a wrong checksum.", columns[3]));
	return row;
}

static void
begin_reading(WriteSetReader *reader, const HistoryRow *row, WriteSetOperation operation, uint64 table_id)
{
	writeset_read_rows_begin(reader, row->record.data, row->record.len - sizeof(pg_crc32c));
	if (writeset_read_u8(reader) != operation || writeset_read_u64(reader) != table_id)
		report_damage(psprintf("The row with place " INT64_FORMAT " has an unexpected operation.", row->place));
}

void
table_history_read_statement(const HistoryRow *row, DdlRecord *record)
{
	WriteSetReader reader;

	begin_reading(&reader, row, WRITESET_DDL, 0);
	ddl_record_read(&reader, record);
	if (record->marked_tables == NIL || record->change_id != row->change_id)
		report_damage(psprintf("The row with place " INT64_FORMAT " has another statement's record.", row->place));
}

char *
table_history_read_marking(const HistoryRow *row, DdlTable *table)
{
	WriteSetReader reader;

	begin_reading(&reader, row, WRITESET_TABLE_CREATE, row->table_id);
	table->table_id = row->table_id;
	table->schema_name = writeset_read_text(&reader);
	table->table_name = writeset_read_text(&reader);
	if (strlen(table->schema_name) >= NAMEDATALEN || strlen(table->table_name) >= NAMEDATALEN)
		report_damage(psprintf("The row with place " INT64_FORMAT " has too long a name.", row->place));
	return writeset_read_text(&reader);
}

bool
table_history_read_operation(const HistoryRow *row, WriteSetOperation operation, WriteSetReader *reader)
{
	if (row->record.data[0] != (char) operation)
		return false;
	begin_reading(reader, row, operation, row->table_id);
	return true;
}
