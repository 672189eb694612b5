/*
 * failing_sync.c
 *	  LD_PRELOAD: while the file FAILING_SYNC_FILE exists, fdatasync() of a journal segment fails
 *	  with EIO.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool
is_journal_segment(int descriptor)
{
	char		link[64];
	char		path[PATH_MAX] = {0};

	(void) snprintf(link, sizeof(link), "/proc/self/fd/%d", descriptor);
	return readlink(link, path, sizeof(path) - 1) > 0 && strstr(path, "/segment_") != NULL;
}

int
fdatasync(int descriptor)
{
	const char *trigger = getenv("FAILING_SYNC_FILE");

	if (trigger != NULL && access(trigger, F_OK) == 0 && is_journal_segment(descriptor))
	{
		errno = EIO;
		return -1;
	}
	return (int) syscall(SYS_fdatasync, descriptor);
}
