/*
 * slow_reads.c
 *	  LD_PRELOAD: reading a page of a table or an index takes 2 ms longer, as long as the file
 *	  "slow_reads" exists in the data directory.  -DDELAY_US=n sets another time.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#ifndef DELAY_US
#define DELAY_US 2000
#endif

static void
delay(int descriptor)
{
	char		link[64];
	char		path[4096];
	ssize_t		length;
	struct timespec left = {.tv_nsec = DELAY_US * 1000L};

	/* A server's processes run in its data directory. */
	if (access("slow_reads", F_OK) != 0)
		return;
	snprintf(link, sizeof(link), "/proc/self/fd/%d", descriptor);
	length = readlink(link, path, sizeof(path) - 1);
	path[length > 0 ? length : 0] = '\0';
	if (strstr(path, "/base/") == NULL)
		return;

	/* A signal, such as the apply worker's timer, does not shorten a real read either. */
	while (nanosleep(&left, &left) != 0 && errno == EINTR)
		continue;
}

ssize_t
pread(int descriptor, void *bytes, size_t length, off_t offset)
{
	static ssize_t (*real) (int, void *, size_t, off_t);

	if (real == NULL)
		*(void **) &real = dlsym(RTLD_NEXT, "pread");
	delay(descriptor);
	return real(descriptor, bytes, length, offset);
}

/* PostgreSQL 17 and later read several pages at once with this. */
ssize_t
preadv(int descriptor, const struct iovec *parts, int count, off_t offset)
{
	static ssize_t (*real) (int, const struct iovec *, int, off_t);

	if (real == NULL)
		*(void **) &real = dlsym(RTLD_NEXT, "preadv");
	delay(descriptor);
	return real(descriptor, parts, count, offset);
}
