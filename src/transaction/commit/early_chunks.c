/*
 * early_chunks.c
 *	  Decides when chunks are sent before COMMIT.  See early_chunks.h.
 *
 * They are sent when the next statement begins, and not when their own ends: a transaction with
 * one large statement has nothing to overlap.
 *
 * Locks: only the transaction's own.
 */
#include "postgres.h"

#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "transaction/capture/capture.h"
#include "transaction/commit/chunk_sender.h"
#include "transaction/commit/early_chunks.h"
#include "transaction/sessions/writer.h"

/* This is COMMIT's work, and must not use up the statement_timeout of whichever statement comes next. */
static void
send_untimed(uint64 settled_bytes)
{
	bool		is_timed = get_timeout_active(STATEMENT_TIMEOUT);
	int64		left_us = get_timeout_finish_time(STATEMENT_TIMEOUT) - GetCurrentTimestamp();

	if (is_timed)
		disable_timeout(STATEMENT_TIMEOUT, true);
	PG_TRY();
	{
		chunks_send_early(settled_bytes);
	}
	PG_FINALLY();
	{
		if (is_timed)
			enable_timeout_at(STATEMENT_TIMEOUT, GetCurrentTimestamp() + left_us);
	}
	PG_END_TRY();
}

static void
send_if_due(void)
{
	uint64		settled_bytes = capture_settled_length();

	if (settled_bytes > 0 && chunks_are_due(settled_bytes) && writer_is_single_primary() && gate_is_open() &&
		in_quorum_database())
		send_untimed(settled_bytes);
}

pg_attribute_hot void
early_chunks_check_age(QueryCall *call)
{
	chunks_cancel_if_too_old();
	query_goes_on(call);
}

void
early_chunks_run(QueryCall *call)
{
	send_if_due();
	query_goes_on(call);
}

void
early_chunks_utility(UtilityCall *call)
{
	const Node *statement = call->statement->utilityStmt;

	chunks_cancel_if_too_old();
	if (IsA(statement, CopyStmt) && ((const CopyStmt *) statement)->is_from)
		send_if_due();
	utility_goes_on(call);
}
