/*
 * shared_counters.c
 *		Keeps gcov's counters in one file that all processes map.
 *
 * gcov writes its counters when a process exits, but the tests kill processes and stop servers in
 * immediate mode.  In a shared mapping, every count survives.  test/run/coverage links this file
 * into the library, and defines COUNTERS_FILE.  shared_counters.ld puts the counters on pages of
 * their own.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#ifndef COUNTERS_FILE
#define COUNTERS_FILE "counters"
#endif

extern char counters_start[] __attribute__((visibility("hidden")));
extern char counters_end[] __attribute__((visibility("hidden")));

/* The linker's option --wrap=__gcov_exit prescribes these two names. */
extern void gcov_write_files(void) __asm__("__real___gcov_exit");
extern void write_files_on_request(void) __asm__("__wrap___gcov_exit");

/* Each process sees the counts of all, so only one may write the .gcda files, after the tests. */
void
write_files_on_request(void)
{
	if (getenv("QUORUM_WRITE_COVERAGE") != NULL)
		gcov_write_files();
}

__attribute__((constructor)) static void
share_counters(void)
{
	size_t		size = counters_end - counters_start;
	int			fd = open(COUNTERS_FILE, O_RDWR);

	if (fd < 0 || ftruncate(fd, (off_t) size) != 0 ||
		mmap(counters_start, size, PROT_READ | PROT_WRITE, MAP_FIXED | MAP_SHARED, fd, 0) == MAP_FAILED)
	{
		perror(COUNTERS_FILE);
		abort();
	}
	close(fd);
}
