/*
 * held_clock.c
 *	  LD_PRELOAD: pg_quorum's monotonic clock shows the microseconds that stand in the file HELD_CLOCK_FILE.  While that is 0 it is the machine's.
 */
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "shared_number.h"

static const volatile int64_t *held;

__attribute__((constructor)) static void
open_file(void)
{
	held = map_shared_number("HELD_CLOCK_FILE");
}

int
clock_gettime(clockid_t clock, struct timespec *now)
{
	int64_t		held_us = held != NULL && clock == CLOCK_BOOTTIME ? *held : 0;

	if (held_us == 0)
		return (int) syscall(SYS_clock_gettime, clock, now);
	now->tv_sec = held_us / 1000000;
	now->tv_nsec = held_us % 1000000 * 1000;
	return 0;
}
