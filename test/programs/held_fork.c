/*
 * held_fork.c
 *	  LD_PRELOAD: a process that has forked for a new connection pauses while the file HELD_FORK_FILE exists, as on a busy machine.  Its child goes on.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

/* The postmaster also forks workers, at moments that a test cannot know. */
static bool has_accepted = false;

int
accept(int socket, __SOCKADDR_ARG address, socklen_t *length)
{
	has_accepted = true;
	return accept4(socket, address, length, 0);
}

pid_t
fork(void)
{
	static pid_t (*real) (void);
	const struct timespec pause = {.tv_nsec = 1000000};
	const char *path = getenv("HELD_FORK_FILE");
	bool		is_held = has_accepted && path != NULL && access(path, F_OK) == 0;	/* not by a file that comes when the child runs already */
	pid_t		child;

	if (real == NULL)
		*(void **) &real = dlsym(RTLD_NEXT, "fork");
	has_accepted = false;
	child = real();
	while (child > 0 && is_held && access(path, F_OK) == 0)
		nanosleep(&pause, NULL);
	return child;
}
