/*
 * worker_failures.h
 *	  Why a background worker died, for last_error in quorum.status.
 */
#ifndef QUORUM_WORKER_FAILURES_H
#define QUORUM_WORKER_FAILURES_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea worker_failures_area;

/*
 * From now on, an error that ends this worker is recorded.  Only the first call counts.
 * is_permanent: the worker starts with the server.  The others are cancelled or terminated in the
 * course of ordinary work, which is no failure.
 */
extern void worker_failures_watch(bool is_permanent);

/* This worker has finished starting, so its predecessor's failure begins to age. */
extern void worker_failures_note_running(void);

/* Copies a failure that is still current into text, or leaves text as it is. */
extern void worker_failures_describe(uint64 applied_index, char *text, Size size);

#endif
