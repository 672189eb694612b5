/*
 * stalling_disk.c
 *	  LD_PRELOAD: a disk that crawls or hangs.
 *
 * The disk is slow while a file exists whose name is that of the working directory, which is the data
 * directory, followed by ".stall".  "3000 sync /pg_wal/" in it delays each sync of a file with that text
 * in its path by three seconds.  "write" in place of "sync" delays pwrite(), for servers with fsync off.
 * A delay ends when the file is removed.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define STEP_MS 20

static long
now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static bool
has_in_path(int descriptor, const char *text)
{
	char		link[64];
	char		path[PATH_MAX] = {0};

	(void) snprintf(link, sizeof(link), "/proc/self/fd/%d", descriptor);
	return readlink(link, path, sizeof(path) - 1) > 0 && strstr(path, text) != NULL;
}

/* 0 if this call is not slow at the moment. */
static long
delay_ms(const char *call, int descriptor)
{
	char		directory[PATH_MAX];
	char		path[PATH_MAX + 8];
	char		rule[200] = {0};
	char		rule_call[8];
	char		rule_text[100];
	char	   *rest;
	long		delay;
	int			file;

	if (getcwd(directory, sizeof(directory)) == NULL)
		return 0;
	(void) snprintf(path, sizeof(path), "%s.stall", directory);
	file = open(path, O_RDONLY);
	if (file < 0)
		return 0;
	if (read(file, rule, sizeof(rule) - 1) < 0)
		rule[0] = '\0';
	close(file);
	delay = strtol(rule, &rest, 10);
	if (sscanf(rest, "%7s %99s", rule_call, rule_text) != 2 || strcmp(rule_call, call) != 0)
		return 0;
	return has_in_path(descriptor, rule_text) ? delay : 0;
}

static void
stall(const char *call, int descriptor)
{
	const struct timespec step = {.tv_nsec = STEP_MS * 1000000L};
	int			saved_errno = errno;
	long		began_ms = now_ms();

	while (now_ms() - began_ms < delay_ms(call, descriptor))
		nanosleep(&step, NULL);
	errno = saved_errno;
}

static int	(*real_fsync) (int);
static int	(*real_fdatasync) (int);
static ssize_t (*real_pwrite) (int, const void *, size_t, off_t);

__attribute__((constructor))
static void
find_functions(void)
{
	*(void **) &real_fsync = dlsym(RTLD_NEXT, "fsync");
	*(void **) &real_fdatasync = dlsym(RTLD_NEXT, "fdatasync");
	*(void **) &real_pwrite = dlsym(RTLD_NEXT, "pwrite");
}

int
fsync(int descriptor)
{
	stall("sync", descriptor);
	return real_fsync(descriptor);
}

int
fdatasync(int descriptor)
{
	stall("sync", descriptor);
	return real_fdatasync(descriptor);
}

ssize_t
pwrite(int descriptor, const void *bytes, size_t length, off_t offset)
{
	stall("write", descriptor);
	return real_pwrite(descriptor, bytes, length, offset);
}

ssize_t		pwrite64(int descriptor, const void *bytes, size_t length, off_t offset)
			__attribute__((alias("pwrite")));
