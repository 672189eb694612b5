/*
 * slot_positions.c
 *	  SQL functions for the positions of cluster slots, which PostgreSQL's own take for LSNs.
 *
 * Process: client backends.
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/pg_lsn.h"

#include "cdc/slots/marker_search.h"
#include "ipc/turn.h"
#include "log/markers/positions.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_current_position);
PG_FUNCTION_INFO_V1(quorum_index_at_position);

static void
catch_up(void)
{
	NodeIdentity identity;
	uint64		read_index;

	require_membership(&identity);
	if (!read_wait_for_quorum(READ_CHOSEN, &read_index))
		report_no_linearizable_read();
}

Datum
quorum_current_position(PG_FUNCTION_ARGS)
{
	catch_up();
	PG_RETURN_LSN(position_of_index(Max(turn_chosen_index(), turn_applied_index())));
}

Datum
quorum_index_at_position(PG_FUNCTION_ARGS)
{
	XLogRecPtr	position = PG_GETARG_LSN(0);
	uint64		index;

	if (!lsn_is_position(position))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("%X/%X is not a position of cluster slots", LSN_FORMAT_ARGS(position)),
				 errdetail("Positions begin at %X/%X.", LSN_FORMAT_ARGS(FIRST_POSITION)),
				 errhint("Use the LSN of a transaction's BEGIN or COMMIT, or quorum.current_position().")));
	catch_up();
	index = marker_search(position);
	if (index == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node cannot serve cluster slots at position %X/%X",
						LSN_FORMAT_ARGS(position)),
				 errdetail("Its WAL does not have the log entry at that position."),
				 errhint("Use a later position, or switch over to a node that quorum.slots shows as able "
						 "to serve the slot.")));
	PG_RETURN_INT64((int64) index);
}
