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

#include "queue/polling.h"
#include "shared/monotonic_clock.h"
#include "shared/shmem.h"

#define LONGEST_POLL_US 1000	/* of one call, however often the worker prolongs the time: the caller has timeouts to look after */
#define SHORT_TURN_US 1000		/* what runs for less in place of a polling process is most likely the commit's own work */

bool
polling_wait(bool (*has_come) (void *argument), void *argument)
{
	int64		now_us = monotonic_us();
	int64		end_us = now_us + LONGEST_POLL_US;

	while (now_us < end_us && now_us < (int64) pg_atomic_read_u64(&QuorumShmem->poll_until_us))
	{
		int64		yielded_us = now_us;

		if (has_come(argument))
			return true;
		sched_yield();
		now_us = monotonic_us();
		if (now_us - yielded_us > SHORT_TURN_US)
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
	(void) polling_wait(latch_is_set, MyLatch);
	pgstat_report_wait_end();
}

void
polling_go_on_until(int64 until_us)
{
	pg_atomic_write_u64(&QuorumShmem->poll_until_us, (uint64) until_us);
}

uint64
polling_lost_us(void)
{
	return pg_atomic_read_u64(&QuorumShmem->poll_lost_us);
}
