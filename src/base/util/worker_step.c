/*
 * worker_step.c
 *	  Error recovery and timeouts for background workers; see the header.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"

#include "base/util/worker_cleanup.h"
#include "base/util/worker_step.h"

void
worker_begin_transaction(void)
{
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
}

void
worker_commit_transaction(void)
{
	PopActiveSnapshot();
	CommitTransactionCommand();
}

ErrorData *
worker_recover(MemoryContext context)
{
	ErrorData  *error;

	HOLD_INTERRUPTS();
	MemoryContextSwitchTo(context);
	error = CopyErrorData();
	worker_clean_up();
	FlushErrorState();
	MemoryContextSwitchTo(context);
	RESUME_INTERRUPTS();
	return error;
}

static ErrorData *
try_step(void (*step) (void), int timeout_ms, bool in_transaction)
{
	MemoryContext context = CurrentMemoryContext;
	ErrorData  *volatile error = NULL;

	PG_TRY();
	{
		if (timeout_ms > 0)
			enable_timeout_after(STATEMENT_TIMEOUT, timeout_ms);
		if (in_transaction)
			worker_begin_transaction();
		step();
		if (in_transaction)
			worker_commit_transaction();
	}
	PG_CATCH();
	{
		error = worker_recover(context);
	}
	PG_END_TRY();
	disable_timeout(STATEMENT_TIMEOUT, false);
	QueryCancelPending = false; /* the timeout may have fired at the very end */
	MemoryContextSwitchTo(context);
	return error;
}

ErrorData *
worker_try(void (*step) (void), int timeout_ms)
{
	return try_step(step, timeout_ms, false);
}

ErrorData *
worker_try_in_transaction(void (*step) (void), int timeout_ms)
{
	return try_step(step, timeout_ms, true);
}
