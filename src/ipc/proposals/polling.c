/*
 * polling.c
 *	  See polling.h.
 *
 * Locks: none.
 */
#include "postgres.h"

#include <sched.h>

#include "miscadmin.h"
#include "utils/wait_event.h"

#include "base/node/shmem.h"
#include "base/util/monotonic_clock.h"
#include "ipc/proposals/polling.h"

/* Limit for one call, even if the worker extends the period: the caller has timeouts to check. */
#define LONGEST_POLL_US 2000

/* A shorter preemption is most likely the commit's own work, and does not count as lost time. */
#define SHORT_PREEMPTION_US 1000

/* The worker may extend or end the polling period in *until_us meanwhile. */
static bool
poll_for(int64 longest_us, pg_atomic_uint64 *until_us, bool (*has_come) (void *argument), void *argument)
{
	int64		now_us = monotonic_us();
	int64		end_us = now_us + longest_us;

	while (now_us < end_us && now_us < (int64) pg_atomic_read_u64(until_us))
	{
		int64		yielded_us = now_us;

		if (has_come(argument))
			return true;
		sched_yield();
		now_us = monotonic_us();
		if (now_us - yielded_us > SHORT_PREEMPTION_US)
			pg_atomic_fetch_add_u64(&QuorumShmem->poll_lost_us, now_us - yielded_us);
	}
	return false;
}

static bool
latch_is_set(void *latch)
{
	return ((volatile Latch *) latch)->is_set;
}

void
polling_wait_for_latch(uint32 wait_event)
{
	pgstat_report_wait_start(wait_event);
	(void) poll_for(LONGEST_POLL_US, &QuorumShmem->session_polls_until_us, latch_is_set, MyLatch);
	pgstat_report_wait_end();
}

bool
polling_wait(bool (*has_come) (void *argument), void *argument, long timeout_ms)
{
	int64		longest_us = timeout_ms < 0 ? LONGEST_POLL_US : Min(LONGEST_POLL_US, timeout_ms * INT64CONST(1000));

	return poll_for(longest_us, &QuorumShmem->worker_polls_until_us, has_come, argument);
}

void
polling_go_on_until(int64 worker_us, int64 session_us)
{
	pg_atomic_write_u64(&QuorumShmem->worker_polls_until_us, (uint64) worker_us);
	pg_atomic_write_u64(&QuorumShmem->session_polls_until_us, (uint64) session_us);
}

uint64
polling_lost_us(void)
{
	return pg_atomic_read_u64(&QuorumShmem->poll_lost_us);
}
