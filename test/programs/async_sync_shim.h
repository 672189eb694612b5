/*
 * async_sync_shim.h
 *	  For libraries of LD_PRELOAD that replace fdatasync(): a sync that is submitted to the kernel (src/consensus/journal/kernel_sync.c) goes through theirs, too.
 *
 * A thread calls it, and submits the request only then.  So the caller goes on meanwhile, and hears of the end from the kernel, as ever.
 *
 * While the file ASYNC_SYNC_FAULTS/io_setup or /io_submit exists that call is refused, and while /io_getevents exists syncs end with EIO.  While /slow exists a
 * submission holds its caller up.  Each fault that strikes adds a byte to its file.
 */
#ifndef ASYNC_SYNC_SHIM_H
#define ASYNC_SYNC_SHIM_H

#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <linux/aio_abi.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static long (*real_syscall) (long,...);

/* One is under way at a time. */
static void *submitted_context;
static struct iocb submitted;

static bool
has_fault(const char *call)
{
	const char *folder = getenv("ASYNC_SYNC_FAULTS");
	char		path[PATH_MAX];
	FILE	   *file;

	if (folder == NULL)
		return false;
	snprintf(path, sizeof(path), "%s/%s", folder, call);
	file = fopen(path, "r+");
	if (file == NULL)
		return false;
	fseek(file, 0, SEEK_END);
	fputc('.', file);
	fclose(file);
	return true;
}

static void *
sync_and_submit(void *unused)
{
	struct iocb request = submitted;
	struct iocb *requests[] = {&request};

	if (request.aio_lio_opcode != IOCB_CMD_FDSYNC || fdatasync((int) request.aio_fildes) != 0 ||
		real_syscall(SYS_io_submit, submitted_context, 1L, requests) != 1)
		abort();
	return unused;
}

static void
submit_later(void *context, struct iocb **requests)
{
	pthread_t	thread;
	sigset_t	all;
	sigset_t	before;

	submitted_context = context;
	submitted = *requests[0];
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	if (pthread_create(&thread, NULL, sync_and_submit, NULL) != 0)
		abort();
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	pthread_detach(thread);
}

long
syscall(long number,...)
{
	void	   *arguments[6];
	va_list		list;
	long		result;

	va_start(list, number);
	for (int i = 0; i < 6; i++)
		arguments[i] = va_arg(list, void *);
	va_end(list);
	if (real_syscall == NULL)
		*(void **) &real_syscall = dlsym(RTLD_NEXT, "syscall");

	if ((number == SYS_io_setup && has_fault("io_setup")) || (number == SYS_io_submit && has_fault("io_submit")))
	{
		errno = EINVAL;
		return -1;
	}
	if (number == SYS_io_submit)
	{
		if (has_fault("slow"))
			usleep(50000);
		submit_later(arguments[0], arguments[2]);
		return 1;
	}
	result = real_syscall(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);
	if (number == SYS_io_getevents && result == 1 && has_fault("io_getevents"))
		((struct io_event *) arguments[3])->res = -EIO;
	return result;
}

#endif							/* ASYNC_SYNC_SHIM_H */
