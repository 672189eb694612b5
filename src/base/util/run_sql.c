/*
 * run_sql.c
 *	  See run_sql.h.  Locks: those of the statements.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/util/internal_identity.h"
#include "base/util/pinned_catalog.h"
#include "base/util/run_sql.h"

static bool is_running = false;

bool
sql_is_running(void)
{
	return is_running;
}

/* Returns SPI's result code. */
static int
execute(const char *sql, const SqlOptions *options)
{
	Oid		   *types = unconstify(Oid *, options->parameters.types);
	Datum	   *values = unconstify(Datum *, options->parameters.values);
	bool		read_only = (options->flags & SQL_READ_ONLY) != 0;
	Snapshot	latest;
	SPIPlanPtr	plan;
	int			code;

	if ((options->flags & SQL_LATEST_SNAPSHOT) == 0)
		return SPI_execute_with_args(sql, options->parameters.count, types, values, NULL,
									 read_only, options->row_limit);

	/* SPI takes a snapshot only together with a prepared plan. */
	latest = RegisterSnapshot(latest_or_pinned_snapshot());
	plan = SPI_prepare(sql, options->parameters.count, types);
	code = plan == NULL ? SPI_result :
		SPI_execute_snapshot(plan, values, NULL, latest, InvalidSnapshot, read_only, true,
							 options->row_limit);
	UnregisterSnapshot(latest);
	return code;
}

static int
execute_as_own(const char *sql, const SqlOptions *options)
{
	bool		outer = is_running;
	volatile int code = 0;

	is_running = (options->flags & SQL_FIRES_TRIGGERS) == 0;
	PG_TRY();
	{
		code = execute(sql, options);
	}
	PG_FINALLY();
	{
		is_running = outer;
	}
	PG_END_TRY();
	return code;
}

static char *
copy_cell(HeapTuple tuple, TupleDesc descriptor, int number, bool is_raw, MemoryContext context)
{
	bool		is_null;
	Datum		value = SPI_getbinval(tuple, descriptor, number, &is_null);
	struct varlena *bytes;

	if (is_null)
		return NULL;
	if (!is_raw)
		return MemoryContextStrdup(context, SPI_getvalue(tuple, descriptor, number));
	bytes = PG_DETOAST_DATUM_PACKED(value);
	return memcpy(MemoryContextAllocHuge(context, VARSIZE_ANY(bytes)), bytes, VARSIZE_ANY(bytes));
}

SqlResult
sql_execute(const char *sql, SqlOptions options)
{
	MemoryContext context = CurrentMemoryContext;
	SqlResult	result = {0};
	InternalIdentity saved;
	int			code;

	if (options.flags & SQL_AS_SUPERUSER)
		internal_identity_assume(&saved);
	if (SPI_connect() != SPI_OK_CONNECT)
		elog(ERROR, "SPI_connect failed");
	code = execute_as_own(sql, &options);
	if (code < 0)
		elog(ERROR, "internal query failed with %s: %s", SPI_result_code_string(code), sql);
	result.processed = SPI_processed;

	/* Convert the values before the settings are restored: output functions depend on them. */
	if (SPI_tuptable != NULL)
	{
		SPITupleTable *table = SPI_tuptable;
		char	  **cell;

		result.row_count = table->numvals;
		result.column_count = table->tupdesc->natts;
		result.cells = MemoryContextAlloc(context,
										  result.row_count * result.column_count * sizeof(char *));
		cell = result.cells;
		for (uint64 row = 0; row < result.row_count; row++)
			for (int number = 1; number <= result.column_count; number++)
				*cell++ = copy_cell(table->vals[row], table->tupdesc, number,
									(options.flags & SQL_RAW_BYTEA) != 0, context);
	}
	SPI_finish();
	if (options.flags & SQL_AS_SUPERUSER)
		internal_identity_restore(&saved);
	return result;
}

char *
sql_text(const SqlResult *result, uint64 row, int column)
{
	if (row >= result->row_count || column >= result->column_count)
		return NULL;
	return result->cells[row * result->column_count + column];
}

uint64
sql_number(const SqlResult *result, uint64 row, int column)
{
	const char *text = sql_text(result, row, column);

	return text != NULL ? strtou64(text, NULL, 10) : 0;
}

void
sql_result_free(SqlResult *result)
{
	if (result->cells == NULL)
		return;
	for (uint64 i = 0; i < result->row_count * result->column_count; i++)
		if (result->cells[i] != NULL)
			pfree(result->cells[i]);
	pfree(result->cells);
	*result = (SqlResult) {0};
}

void
run_sql(const char *sql)
{
	(void) sql_execute(sql, (SqlOptions) {0});
	CommandCounterIncrement();
}
