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

#include "executor/spi.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/util/internal_query.h"

char *
internal_query_value(const char *sql, int parameter_count, const Oid *types, const Datum *values)
{
	MemoryContext caller_context = CurrentMemoryContext;
	InternalIdentity saved;
	SPIPlanPtr	plan;
	Snapshot	newest;
	char	   *answer = NULL;
	int			code;

	internal_identity_assume(&saved);
	SPI_connect();
	newest = RegisterSnapshot(GetLatestSnapshot());
	plan = SPI_prepare(sql, parameter_count, (Oid *) types);
	code = plan == NULL ? SPI_result : SPI_execute_snapshot(plan, (Datum *) values, NULL, newest, InvalidSnapshot, false, true, 1);
	UnregisterSnapshot(newest);
	if (code < 0)
		elog(ERROR, "internal query failed: %s", SPI_result_code_string(code));
	if (SPI_processed > 0)
	{
		char	   *value = SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1);

		if (value != NULL)
			answer = MemoryContextStrdup(caller_context, value);
	}
	SPI_finish();
	internal_identity_restore(&saved);
	return answer;
}

List *
internal_query_texts(const char *sql, int parameter_count, const Oid *types, const Datum *values)
{
	MemoryContext caller_context = CurrentMemoryContext;
	InternalIdentity saved;
	List	   *texts = NIL;

	internal_identity_assume(&saved);
	SPI_connect();
	if (SPI_execute_with_args(sql, parameter_count, (Oid *) types, (Datum *) values, NULL, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "internal query failed: %s", sql);
	for (uint64 row = 0; row < SPI_processed; row++)
		for (int column = 1; column <= SPI_tuptable->tupdesc->natts; column++)
		{
			char	   *text = SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, column);
			MemoryContext spi_context = MemoryContextSwitchTo(caller_context);

			texts = lappend(texts, text != NULL ? pstrdup(text) : NULL);
			MemoryContextSwitchTo(spi_context);
		}
	SPI_finish();
	internal_identity_restore(&saved);
	return texts;
}

void
internal_query_run(const char *sql)
{
	InternalIdentity saved;
	int			code;

	internal_identity_assume(&saved);
	SPI_connect();
	code = SPI_execute(sql, false, 0);
	if (code < 0)
		elog(ERROR, "internal query failed: %s", SPI_result_code_string(code));
	SPI_finish();
	internal_identity_restore(&saved);
}
