/*
 * capture_view.c
 *	  The function beneath quorum.capture_status.  Runs in client backends, and never waits for the log.
 */
#include "postgres.h"

#include "api/views/view_row.h"
#include "base/catalog/adoption_state.h"
#include "base/catalog/replicated_schemas.h"
#include "transaction/capture/checks/complete.h"

PG_FUNCTION_INFO_V1(quorum_node_capture);

Datum
quorum_node_capture(PG_FUNCTION_ARGS)
{
	RowBuilder	row = {0};

	put_text(&row, database_capture_is_complete() ? "complete" : database_is_replicated() ? "incomplete" :
			 adoption_is_unfinished() ? "adopting" : "off");
	put_uint64(&row, complete_warning_count());
	return row_datum(fcinfo, &row);
}
