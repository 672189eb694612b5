/*
 * held_clock.c
 *	  LD_PRELOAD: pg_quorum's monotonic clock shows the microseconds that stand in the file HELD_CLOCK_FILE.  While that is 0 it is the machine's.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *held;

__attribute__((constructor)) static void
open_file(void)
{
	const char *path = getenv("HELD_CLOCK_FILE");
	int			file = path != NULL ? open(path, O_RDONLY) : -1;
	void	   *map = file >= 0 ? mmap(NULL, sizeof(*held), PROT_READ, MAP_SHARED, file, 0) : MAP_FAILED;

	if (map != MAP_FAILED)
		held = map;
	if (file >= 0)
		close(file);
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
