/*
 * wait.c
 *	  Deadlines on the monotonic clock, and waiting for a condition; see wait.h.
 *
 * Process: any that has a latch.  Locks: none.
 */
#include "postgres.h"

#include <limits.h>

#include "miscadmin.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "base/util/wait.h"

long
ms_until(Deadline deadline)
{
	int64		now = monotonic_us();

	if (now >= deadline)
		return 0;
	/* WaitLatch() takes no more than INT_MAX. */
	return (long) Min((deadline - now - 1) / 1000 + 1, INT_MAX);
}

bool
interval_is_due(Deadline *next, int64 interval_ms)
{
	if (!deadline_has_passed(*next))
		return false;
	*next = deadline_in_ms(interval_ms);
	return true;
}

bool
wait_until(Deadline deadline, long poll_ms, QuorumWait event)
{
	long		left_ms = ms_until(deadline);

	if (left_ms == 0)
		return false;
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
					 Min(poll_ms, left_ms), quorum_wait(event));
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
	return true;
}

bool
statement_timeout_resume(TimestampTz since)
{
	if (StatementTimeout <= 0 || MyBackendType != B_BACKEND || get_timeout_active(STATEMENT_TIMEOUT))
		return false;
	enable_timeout_at(STATEMENT_TIMEOUT, TimestampTzPlusMilliseconds(since, StatementTimeout));
	return true;
}

void
statement_timeout_pause(bool was_resumed)
{
	if (was_resumed)
		disable_timeout(STATEMENT_TIMEOUT, true);
	CHECK_FOR_INTERRUPTS();		/* it may have run out just before */
}
