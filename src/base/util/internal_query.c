/*
 * internal_query.c
 *	  Queries of the cluster functions on the own catalogs and tables.
 *
 * Runs in client backends, inside a transaction.  Must never run a text that came from the caller, with one exception: the definition
 * of a table that quorum.check_replicate() tries out, which only quorum_peer may ask for.
 *
 * One that asks for a value sees what is committed when it begins, whatever the caller's transaction sees: under REPEATABLE READ that may be older than the caller's locks.
 *
 * Takes what locks the queries take.
 */
#include "postgres.h"

#include "base/util/internal_query.h"
#include "base/util/run_sql.h"

char *
internal_query_value(const char *sql, int parameter_count, const Oid *types, const Datum *values)
{
	SqlOptions	options = {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT,
						   .row_limit = 1, .parameters = {parameter_count, types, values}};
	SqlResult	result = sql_execute(sql, options);

	return sql_text(&result, 0, 0);
}

List *
internal_query_texts(const char *sql, int parameter_count, const Oid *types, const Datum *values)
{
	SqlOptions	options = {.flags = SQL_AS_SUPERUSER,
						   .parameters = {parameter_count, types, values}};
	SqlResult	result = sql_execute(sql, options);
	List	   *texts = NIL;

	for (uint64 i = 0; i < result.row_count * result.column_count; i++)
		texts = lappend(texts, result.cells[i]);
	return texts;
}

List *
internal_query_oids(const char *sql)
{
	SqlResult	result = sql_execute(sql, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT});
	List	   *oids = NIL;

	for (uint64 row = 0; row < result.row_count; row++)
		oids = lappend_oid(oids, (Oid) sql_number(&result, row, 0));
	sql_result_free(&result);
	return oids;
}

void
internal_query_run(const char *sql)
{
	(void) sql_execute(sql, (SqlOptions) {.flags = SQL_AS_SUPERUSER});
}
