/*
 * lock_timer.c
 *	  A session's timer for its lock waits; see the header.
 *
 * Process: client backend.  Locks: none.
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "base/util/lock_timer.h"

static TimeoutId timer = MAX_TIMEOUTS;
static volatile timeout_handler_proc current_handler;

static void
call_handler(void)
{
	current_handler();
}

void
lock_timer_start(timeout_handler_proc handler, int interval_ms)
{
	if (timer == MAX_TIMEOUTS)
		timer = RegisterTimeout(USER_TIMEOUT, call_handler);
	current_handler = handler;
	enable_timeout_every(timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), interval_ms), interval_ms);
}

void
lock_timer_stop(void)
{
	if (timer != MAX_TIMEOUTS)
		disable_timeout(timer, false);
}
