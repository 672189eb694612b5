/*
 * token_view.c
 *	  The function beneath quorum.token_memory.
 *
 * Runs in client backends.  Must never wait.  Locks: those of its query.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "fmgr.h"
#include "funcapi.h"
#include "utils/timestamp.h"

#include "base/util/internal_query.h"
#include "ipc/services/lease_clock.h"
#include "log/entries/token_memory.h"
#include "log/entries/token_rows.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_node_token_memory);

#define COLUMN_COUNT 6

/* Of the oldest token that has a row; false: there is none. */
static bool
find_oldest_age(Interval *age)
{
	char	   *index = internal_query_value("SELECT log_index FROM quorum.transaction_token WHERE token <> 0"
											 " ORDER BY log_index LIMIT 1", 0, NULL, NULL);

	if (index == NULL)
		return false;
	memset(age, 0, sizeof(Interval));
	age->time = (TimeOffset) lease_clock_age_ms(strtou64(index, NULL, 10)) * 1000;
	return true;
}

/* Nothing is refused for want of room any more, nor forgotten before its time. */
Datum
quorum_node_token_memory(PG_FUNCTION_ARGS)
{
	TupleDesc	row_type;
	Datum		values[COLUMN_COUNT];
	bool		nulls[COLUMN_COUNT] = {false};
	Interval	oldest_age;
	uint64		floor;

	require_shared_state();
	if (get_call_result_type(fcinfo, NULL, &row_type) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	floor = token_rows_floor();
	values[0] = Int64GetDatum(CERTIFIER_TOKEN_CAPACITY);
	values[1] = Int64GetDatum((int64) token_memory_count());
	values[2] = Int64GetDatum((int64) floor);
	nulls[2] = floor == 0;
	nulls[3] = !find_oldest_age(&oldest_age);
	values[3] = IntervalPGetDatum(&oldest_age);
	values[4] = BoolGetDatum(true);
	values[5] = Int64GetDatum(0);
	PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(row_type), values, nulls)));
}
