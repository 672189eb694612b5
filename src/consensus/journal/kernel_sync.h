/*
 * kernel_sync.h
 *	  An fdatasync that the kernel runs while its caller goes on: Linux's asynchronous I/O.  One at a time.  Private to this folder.
 *
 * It reaches the disk sooner than one of a thread, which must be woken and get a processor first.  Process: the consensus worker.
 */
#ifndef QUORUM_KERNEL_SYNC_H
#define QUORUM_KERNEL_SYNC_H

#include "postgres.h"

/* Returns a descriptor that is readable when a sync has ended.  PGINVALID_SOCKET: this system has no such syncs, or allows none. */
extern pgsocket kernel_sync_open(void);

/* Is it worth trying?  Not after a refusal, and not with fsync = off. */
extern bool kernel_sync_is_usable(void);

/* False: the kernel refuses, and nothing is under way. */
extern bool kernel_sync_begin(int fd);

/* True: it has ended.  *error is 0 if the file is durable, else the errno. */
extern bool kernel_sync_end(int *error);

#endif							/* QUORUM_KERNEL_SYNC_H */
