/*
 * log_format.c
 *	  The current log format, for all processes.  The consensus worker publishes it together with
 *	  the members (members.c).
 */
#include "postgres.h"

#include "base/node/log_format.h"
#include "base/node/shmem.h"

int
log_format_in_force(void)
{
	return *(volatile int *) &QuorumShmem->status.log_format;
}
