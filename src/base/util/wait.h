/*
 * wait.h
 *	  Deadlines on the monotonic clock, and waiting for a condition.
 *
 * A timeout or an interval must not depend on the wall clock, which an administrator or NTP may
 * set at any time.  TimestampTz is only for times that users see or that nodes compare.
 *
 * A wait is a loop in the caller, as with a condition variable:
 *
 *		Deadline	deadline = deadline_in_ms(TIMEOUT_MS);
 *
 *		while (!condition())
 *			if (!wait_until(deadline, POLL_MS, WAIT_...))
 *				ereport(ERROR, ...);
 */
#ifndef QUORUM_WAIT_H
#define QUORUM_WAIT_H

#include "postgres.h"

#include "datatype/timestamp.h"

#include "base/util/monotonic_clock.h"
#include "base/util/wait_events.h"

/* A value of monotonic_us().  0 has always passed. */
typedef int64 Deadline;

#define NO_DEADLINE PG_INT64_MAX

static inline Deadline
deadline_in_ms(int64 ms)
{
	return monotonic_us() + ms * 1000;
}

static inline bool
deadline_has_passed(Deadline deadline)
{
	return monotonic_us() >= deadline;
}

/* Rounded up, so that it is 0 only if the deadline has passed. */
extern long ms_until(Deadline deadline);

/* For periodic work: returns whether *next has passed, and if so sets it interval_ms ahead. */
extern bool interval_is_due(Deadline *next, int64 interval_ms);

/*
 * Returns false at once if the deadline has passed.  Otherwise sleeps until the process latch is
 * set, but at most for poll_ms and until the deadline; then resets the latch, handles interrupts
 * and returns true.  So the caller checks its condition once more after the last sleep.
 */
extern bool wait_until(Deadline deadline, long poll_ms, QuorumWait event);

/* One step of a wait that has no deadline. */
static inline void
wait_a_moment(long poll_ms, QuorumWait event)
{
	(void) wait_until(NO_DEADLINE, poll_ms, event);
}

/*
 * The server turns statement_timeout off before it commits.  These turn it on for a wait in COMMIT,
 * counted from "since", and off again.  The second takes the result of the first.
 */
extern bool statement_timeout_resume(TimestampTz since);
extern void statement_timeout_pause(bool was_resumed);

#endif							/* QUORUM_WAIT_H */
