/*
 * worker_type.h
 *	  Tells the extension's background workers from all other processes.
 */
#ifndef QUORUM_WORKER_TYPE_H
#define QUORUM_WORKER_TYPE_H

#include "postgres.h"

#include "postmaster/bgworker.h"

#define WORKER_TYPE_PREFIX "quorum "

/* False for their parallel workers. */
static inline bool
is_our_worker(int pid)
{
	const char *type = GetBackgroundWorkerTypeByPid(pid);

	return type != NULL && strncmp(type, WORKER_TYPE_PREFIX, strlen(WORKER_TYPE_PREFIX)) == 0;
}

/* False for autovacuum, and for our own workers and connections, whose work is repeated if it is aborted. */
extern bool process_works_for_user(int pid);

#endif							/* QUORUM_WORKER_TYPE_H */
