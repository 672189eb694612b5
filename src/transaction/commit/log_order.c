/*
 * log_order.c
 *	  See log_order.h.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/turn.h"
#include "log/entries/writeset.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/keys/serializable.h"
#include "transaction/commit/log_order.h"

static void
request_log_order(void)
{
	MemoryContext context = CurrentMemoryContext;
	StringInfoData payload;

	initStringInfo(&payload);
	writeset_begin(&payload);
	writeset_put_certified_key(&payload, CERTIFIER_LOG_ORDER_KEY, CERTIFIER_TABLE_ROW_EXCLUSIVE, 0);
	writeset_finish(&payload, turn_chosen_index(), 0, 0, 1, 0);
	PG_TRY();
	{
		(void) gate_propose_check(payload.data, payload.len);
	}
	PG_CATCH();
	{
		/* 08007 would tell the client that its own transaction may have committed. */
		if (geterrcode() != ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN)
			PG_RE_THROW();
		MemoryContextSwitchTo(context);
		FlushErrorState();
		ereport(ERROR,
				(errcode(QueryCancelPending ? ERRCODE_QUERY_CANCELED : ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not obtain a serializable snapshot on this node"),
				 errdetail("The wait for the leader was canceled, timed out or ended by a failover."),
				 errhint("Retry the transaction.")));
	}
	PG_END_TRY();
	pfree(payload.data);
}

void
log_order_before_snapshot(void)
{
	if (!serializable_snapshot_is_pending())
		return;
	if (serializable_needs_request())
		request_log_order();

	/* If apply has stopped, the snapshot lacks the request and COMMIT fails. */
	(void) read_wait_until_applied(pg_atomic_read_u64(&LeaderTermShmem->ordered_since), INT_MAX);
}
