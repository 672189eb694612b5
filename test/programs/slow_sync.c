/*
 * slow_sync.c
 *	  LD_PRELOAD: a disk on which each fdatasync takes as many milliseconds longer as the file SLOW_SYNC_FILE says, as text.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static long
delay_ms(void)
{
	const char *path = getenv("SLOW_SYNC_FILE");
	FILE	   *file = path != NULL ? fopen(path, "r") : NULL;
	long		delay = 0;

	if (file == NULL)
		return 0;
	if (fscanf(file, "%ld", &delay) != 1)
		delay = 0;
	fclose(file);
	return delay;
}

int
fdatasync(int descriptor)
{
	static int	(*real) (int);
	long		delay = delay_ms();
	struct timespec pause = {.tv_sec = delay / 1000, .tv_nsec = delay % 1000 * 1000000};

	if (real == NULL)
		*(void **) &real = dlsym(RTLD_NEXT, "fdatasync");
	nanosleep(&pause, NULL);
	return real(descriptor);
}
