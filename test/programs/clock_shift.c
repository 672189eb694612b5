/*
 * clock_shift.c
 *	  LD_PRELOAD: the wall clock of a process is as many seconds ahead as the file CLOCK_SHIFT_FILE says, from one moment to the next.  The monotonic clock is the machine's.
 */
#define _GNU_SOURCE
#include <sys/time.h>
#include <time.h>

#include "shared_number.h"

static const volatile int64_t *shift;

__attribute__((constructor)) static void
open_file(void)
{
	shift = map_shared_number("CLOCK_SHIFT_FILE");
}

int
gettimeofday(struct timeval *restrict now, void *restrict zone)
{
	struct timespec real;

	(void) zone;
	clock_gettime(CLOCK_REALTIME, &real);
	now->tv_sec = real.tv_sec + (shift != NULL ? *shift : 0);
	now->tv_usec = real.tv_nsec / 1000;
	return 0;
}

time_t
time(time_t *result)
{
	struct timeval now;

	gettimeofday(&now, NULL);
	if (result != NULL)
		*result = now.tv_sec;
	return now.tv_sec;
}
