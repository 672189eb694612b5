/*
 * table_history.c
 *	  The history of DDL on marked tables; see the header.
 *
 * Process: client backends and apply workers.  Locks: ROW EXCLUSIVE on quorum.table_ddl.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/node/log_format.h"
#include "base/util/run_sql.h"
#include "schema/single_tables/table_history.h"

#define QUERY_FLAGS (SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT)

bool
table_history_exists(void)
{
	return OidIsValid(get_relname_relid("table_ddl", get_namespace_oid("quorum", true)));
}

void
table_history_store(const DdlRecord *record, uint32 origin_node)
{
	Oid			types[] = {INT8OID, INT8OID, TEXTOID, INT4OID, BYTEAOID};
	Datum		values[lengthof(types)];
	StringInfoData bytes;

	/* Without the row, a later resync would run the statement a second time. */
	if (!table_history_exists())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("DDL on a replicated table needs version 1.4 of extension \"pg_quorum\""),
				 errhint("Run ALTER EXTENSION pg_quorum UPDATE.")));
	initStringInfo(&bytes);
	ddl_record_put(&bytes, record);
	values[0] = Int64GetDatum((int64) record->change_id);
	values[1] = Int64GetDatum(origin_node);
	values[2] = CStringGetTextDatum(record->statement);
	values[3] = Int32GetDatum(LOG_FORMAT_TABLE_DDL);
	values[4] = PointerGetDatum(cstring_to_text_with_len(bytes.data, bytes.len));

	/* Concurrent transactions can get the same place, but then they have changed different tables. */
	(void) sql_execute("INSERT INTO quorum.table_ddl (change_id, place, origin_node, statement, log_format, record)"
					   " SELECT $1, coalesce(max(place), 0) + 1, $2, $3, $4, $5 FROM quorum.table_ddl",
					   (SqlOptions) {.flags = QUERY_FLAGS, .parameters = {lengthof(types), types, values}});
}

bool
table_history_has(uint64 change_id)
{
	return sql_execute(psprintf("SELECT FROM quorum.table_ddl WHERE change_id = '" INT64_FORMAT "'", (int64) change_id),
					   (SqlOptions) {.flags = QUERY_FLAGS}).row_count > 0;
}

void
table_history_read(int log_format, const char *hex, DdlRecord *record)
{
	char	   *bytes = palloc(strlen(hex) / 2 + 1);
	WriteSetReader reader;

	if (log_format < LOG_FORMAT_TABLE_DDL || log_format > LOG_FORMAT_NEWEST)
		writeset_malformed("unknown format in the history of DDL");
	writeset_read_rows_begin(&reader, bytes, hex_decode(hex, strlen(hex), bytes));
	if (writeset_read_u8(&reader) != WRITESET_DDL || writeset_read_u64(&reader) != 0)
		writeset_malformed("unknown operation in the history of DDL");
	ddl_record_read(&reader, record);
	if (record->marked_tables == NIL)
		writeset_malformed("a statement in the history of DDL names no marked table");
}
