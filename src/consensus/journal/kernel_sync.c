/*
 * kernel_sync.c
 *	  See kernel_sync.h.
 *
 * The C library has no functions for these three system calls.  Linux has the sync among them since 4.18.  A process that ends is gone only when its sync is over.
 *
 * Locks: none.
 */
#include "postgres.h"

#ifdef __linux__
#include <linux/aio_abi.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <unistd.h>
#endif

#include "miscadmin.h"
#include "storage/fd.h"

#include "consensus/journal/kernel_sync.h"

static bool is_usable = false;

bool
kernel_sync_is_usable(void)
{
	return is_usable && enableFsync;
}

#if defined(__linux__) && defined(SYS_io_getevents)

static aio_context_t context = 0;
static int	ended = PGINVALID_SOCKET;

static void
note_answer(bool is_granted)
{
	is_usable = is_granted;
	if (!is_granted)
		ereport(LOG,
				(errmsg("asynchronous syncs of the journal are not available: %m"),
				 errdetail("A thread syncs the journal instead, which is as safe and a little slower.")));
}

pgsocket
kernel_sync_open(void)
{
	ReserveExternalFD();
	if (syscall(SYS_io_setup, 1L, &context) == 0)
		ended = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	note_answer(ended != PGINVALID_SOCKET);
	return ended;
}

bool
kernel_sync_begin(int fd)
{
	struct iocb request = {.aio_lio_opcode = IOCB_CMD_FDSYNC, .aio_fildes = fd, .aio_flags = IOCB_FLAG_RESFD, .aio_resfd = ended};
	struct iocb *requests[] = {&request};

	note_answer(syscall(SYS_io_submit, context, 1L, requests) == 1);
	return is_usable;
}

/* The kernel has the result ready before it says so. */
bool
kernel_sync_end(int *error)
{
	eventfd_t	count;
	struct io_event result;

	if (eventfd_read(ended, &count) != 0)
		return false;
	while (syscall(SYS_io_getevents, context, 1L, 1L, &result, NULL) < 0)
		if (errno != EINTR)
		{
			*error = errno;
			return true;
		}
	*error = (int) -result.res;
	return true;
}

#else

pgsocket
kernel_sync_open(void)
{
	return PGINVALID_SOCKET;
}

bool
kernel_sync_begin(int fd)
{
	return false;
}

bool
kernel_sync_end(int *error)
{
	return false;
}

#endif
