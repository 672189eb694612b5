/*
 * slow_growth.c
 *	  LD_PRELOAD: a disk on which a table's file grows by one page in 20 ms, as long as the file SLOW_GROWTH_FILE exists.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static int
is_of_a_table(int descriptor)
{
	char		link[64];
	char		path[4096];
	ssize_t		length;

	snprintf(link, sizeof(link), "/proc/self/fd/%d", descriptor);
	length = readlink(link, path, sizeof(path) - 1);
	path[length > 0 ? length : 0] = '\0';
	return strstr(path, "/base/") != NULL;
}

ssize_t
pwrite(int descriptor, const void *bytes, size_t length, off_t offset)
{
	static ssize_t (*real) (int, const void *, size_t, off_t);
	const char *flag = getenv("SLOW_GROWTH_FILE");
	struct stat status;

	if (real == NULL)
		*(void **) &real = dlsym(RTLD_NEXT, "pwrite");
	if (flag != NULL && access(flag, F_OK) == 0 && fstat(descriptor, &status) == 0 && offset >= status.st_size && is_of_a_table(descriptor))
		nanosleep(&(struct timespec) {.tv_nsec = 20000000}, NULL);
	return real(descriptor, bytes, length, offset);
}

ssize_t
pwrite64(int descriptor, const void *bytes, size_t length, off_t offset)
{
	return pwrite(descriptor, bytes, length, offset);
}
