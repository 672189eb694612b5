/*
 * view_row.c
 *	  Builds the rows of views.  See view_row.h.  Runs in client backends.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "funcapi.h"
#include "utils/builtins.h"

#include "api/views/view_row.h"
#include "base/util/valid_text.h"

void
put(RowBuilder *row, Datum value)
{
	Assert(row->count < MAX_COLUMNS);
	row->nulls[row->count] = false;
	row->values[row->count++] = value;
}

void
put_null(RowBuilder *row)
{
	Assert(row->count < MAX_COLUMNS);
	row->nulls[row->count] = true;
	row->values[row->count++] = (Datum) 0;
}

void
put_text(RowBuilder *row, const char *text)
{
	if (text == NULL || text[0] == '\0')
		put_null(row);
	else
		put(row, CStringGetTextDatum(text));
}

void
put_foreign_text(RowBuilder *row, const char *text)
{
	put_text(row, make_text_valid(pstrdup(text)));
}

void
put_uint64(RowBuilder *row, uint64 number)
{
	put(row, Int64GetDatum((int64) number));
}

void
put_time(RowBuilder *row, TimestampTz time)
{
	if (time == 0)
		put_null(row);
	else
		put(row, TimestampTzGetDatum(time));
}

void
put_interval(RowBuilder *row, int64 microseconds)
{
	Interval   *interval;

	if (microseconds < 0)
	{
		put_null(row);
		return;
	}
	interval = palloc0(sizeof(Interval));
	interval->time = microseconds;
	put(row, IntervalPGetDatum(interval));
}

Datum
row_datum(FunctionCallInfo fcinfo, RowBuilder *row)
{
	TupleDesc	row_type;

	if (get_call_result_type(fcinfo, NULL, &row_type) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");

	/* Columns are only ever appended, and an older declaration gets those that it has. */
	Assert(row_type->natts <= row->count);
	return HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(row_type), row->values, row->nulls));
}

const char *
role_name(NodeRole role)
{
	switch (role)
	{
		case NODE_STOPPED:
			return "stopped";
		case NODE_LEARNER:
			return "learner";
		case NODE_FOLLOWER:
			return "follower";
		case NODE_CANDIDATE:
			return "candidate";
		case NODE_LEADER:
			return "leader";
		case NODE_REMOVED:
			return "removed";
		case NODE_WITNESS:
			return "witness";
	}
	return "stopped";
}
