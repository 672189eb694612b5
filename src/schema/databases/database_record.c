/*
 * database_record.c
 *	  Writes and reads the operation WRITESET_DATABASE_COMMAND; see the header.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "libpq/pqformat.h"

#include "base/util/internal_query.h"
#include "base/util/run_sql.h"
#include "schema/common/ddl_wait.h"
#include "schema/databases/database_record.h"
#include "schema/locks/cluster_locks.h"
#include "transaction/capture/capture.h"
#include "transaction/commit/confirm.h"
#include "transaction/sessions/writer.h"

void
database_record_capture(const DatabaseRecord *record)
{
	StringInfoData bytes;
	ListCell   *cell;

	initStringInfo(&bytes);
	pq_sendbyte(&bytes, WRITESET_DATABASE_COMMAND);
	pq_sendint64(&bytes, record->tag);
	pq_sendbyte(&bytes, record->action);
	pq_sendint32(&bytes, record->template_tag);
	writeset_put_text(&bytes, record->name != NULL ? record->name : "");
	pq_sendint32(&bytes, list_length(record->options) / 2);
	foreach(cell, record->options)
		writeset_put_text(&bytes, lfirst(cell));
	pq_sendint32(&bytes, list_length(record->discarding_nodes));
	foreach(cell, record->discarding_nodes)
		pq_sendint32(&bytes, (uint32) lfirst_int(cell));

	writer_check();
	if (!cluster_locks_are_held())
		cluster_locks_take(NIL);
	confirm_note_statement();
	capture_add_at(capture_place(), bytes.data, bytes.len);
	ddl_wait_at_commit();
	pfree(bytes.data);
}

void
database_record_read(WriteSetReader *reader, uint64 tag, DatabaseRecord *record)
{
	*record = (DatabaseRecord) {.tag = (uint32) tag};
	record->action = (DatabaseAction) writeset_read_u8(reader);
	record->template_tag = writeset_read_u32(reader);
	record->name = writeset_read_text(reader);
	for (uint32 count = writeset_read_u32(reader); count > 0; count--)
	{
		record->options = lappend(record->options, writeset_read_text(reader));
		record->options = lappend(record->options, writeset_read_text(reader));
	}
	for (uint32 count = writeset_read_u32(reader); count > 0; count--)
		record->discarding_nodes = lappend_int(record->discarding_nodes, (int) writeset_read_u32(reader));
	if (tag > PG_UINT32_MAX || (tag == 0) != (record->action == DATABASE_INSTANCE))
		writeset_malformed("invalid tag of a database");
	if (strlen(record->name) >= NAMEDATALEN)
		writeset_malformed("the name of a database is too long");
}

/* The columns for locales differ between major versions, so they are read through JSON. */
static const char options_query[] =
	"SELECT name, value FROM pg_database AS d, to_jsonb(d) AS j, LATERAL (VALUES"
	" (false, 'owner', pg_get_userbyid(datdba)::text),"
	" (false, 'is_template', datistemplate::text),"
	" (false, 'allow_connections', datallowconn::text),"
	" (false, 'connection_limit', datconnlimit::text),"
	" (true, 'encoding', pg_encoding_to_char(encoding)::text),"
	" (true, 'lc_collate', datcollate),"
	" (true, 'lc_ctype', datctype),"
	" (true, 'locale_provider',"
	"  CASE datlocprovider WHEN 'i' THEN 'icu' WHEN 'b' THEN 'builtin' ELSE 'libc' END),"
	" (true, CASE datlocprovider WHEN 'b' THEN 'builtin_locale' ELSE 'icu_locale' END,"
	"  coalesce(j ->> 'datlocale', j ->> 'daticulocale')),"
	" (true, 'icu_rules', j ->> 'daticurules')"
	") AS o (is_locale, name, value)"
	" WHERE d.oid = $1 AND value IS NOT NULL AND ($2 OR NOT is_locale)";

List *
database_options(Oid database, bool with_locale)
{
	Oid			types[] = {OIDOID, BOOLOID};
	Datum		values[] = {ObjectIdGetDatum(database), BoolGetDatum(with_locale)};
	SqlOptions	how = {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT, .parameters = {2, types, values}};
	SqlResult	result = sql_execute(options_query, how);
	List	   *options = NIL;

	for (uint64 i = 0; i < result.row_count * 2; i++)
		options = lappend(options, result.cells[i]);
	return options;
}
