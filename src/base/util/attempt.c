/*
 * attempt.c
 *	  See attempt.h.  An attempt is a subtransaction.
 */
#include "postgres.h"

#include "access/xact.h"

#include "base/util/attempt.h"
#include "base/util/owner_privileges.h"

void
attempt_begin(Attempt *attempt)
{
	attempt->context = CurrentMemoryContext;
	attempt->owner = CurrentResourceOwner;
	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(attempt->context);
}

static void
restore_context(const Attempt *attempt)
{
	MemoryContextSwitchTo(attempt->context);
	CurrentResourceOwner = attempt->owner;
}

void
attempt_keep(const Attempt *attempt)
{
	ReleaseCurrentSubTransaction();
	restore_context(attempt);
}

void
attempt_take_back(const Attempt *attempt)
{
	RollbackAndReleaseCurrentSubTransaction();
	restore_context(attempt);
}

ErrorData *
attempt_failed_or_canceled(const Attempt *attempt)
{
	ErrorData  *error;

	MemoryContextSwitchTo(attempt->context);
	error = CopyErrorData();
	FlushErrorState();
	attempt_take_back(attempt);
	return error;
}

ErrorData *
attempt_failed(const Attempt *attempt)
{
	ErrorData  *error = attempt_failed_or_canceled(attempt);

	/*
	 * In a worker, a user's function may raise this SQLSTATE itself, or be stopped for running too long.
	 * That is a failure of the function, and would stall the worker if it counted as a cancel.
	 */
	if (error->sqlerrcode == ERRCODE_QUERY_CANCELED && !OidIsValid(owner_privileges_failed_function()))
		ReThrowError(error);
	return error;
}

ErrorData *
attempt_try(AttemptAction action, void *argument, bool keeps)
{
	Attempt		attempt;

	attempt_begin(&attempt);
	PG_TRY();
	{
		action(argument);
		if (keeps)
			attempt_keep(&attempt);
	}
	PG_CATCH();
	{
		return attempt_failed(&attempt);
	}
	PG_END_TRY();
	if (!keeps)
		attempt_take_back(&attempt);
	return NULL;
}

bool
attempt_succeeds(AttemptAction action, void *argument, int expected_sqlstate)
{
	ErrorData  *error = attempt_try(action, argument, true);

	if (error != NULL && error->sqlerrcode != expected_sqlstate)
		ReThrowError(error);
	return error == NULL;
}

bool
error_is_transient(int sqlstate)
{
	int			category = ERRCODE_TO_CATEGORY(sqlstate);

	return category == ERRCODE_TRANSACTION_ROLLBACK || category == ERRCODE_INSUFFICIENT_RESOURCES ||
		category == ERRCODE_OPERATOR_INTERVENTION ||
		category == ERRCODE_SYSTEM_ERROR || sqlstate == ERRCODE_LOCK_NOT_AVAILABLE;
}
