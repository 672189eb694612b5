/*
 * attempt.c
 *	  See attempt.h.  An attempt is a subtransaction.
 */
#include "postgres.h"

#include "access/xact.h"

#include "base/util/attempt.h"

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
attempt_failed(const Attempt *attempt)
{
	ErrorData  *error;

	MemoryContextSwitchTo(attempt->context);
	error = CopyErrorData();
	FlushErrorState();
	attempt_take_back(attempt);
	return error;
}

bool
error_is_transient(int sqlstate)
{
	int			category = ERRCODE_TO_CATEGORY(sqlstate);

	return category == ERRCODE_TRANSACTION_ROLLBACK || category == ERRCODE_INSUFFICIENT_RESOURCES ||
		category == ERRCODE_OPERATOR_INTERVENTION ||
		category == ERRCODE_SYSTEM_ERROR || sqlstate == ERRCODE_LOCK_NOT_AVAILABLE;
}
