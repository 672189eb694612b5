/*
 * names.h
 *	  Names of locks, queues and settings, as callers of the coordination services give them.  Process: client backends.
 */
#ifndef QUORUM_SERVICE_NAMES_H
#define QUORUM_SERVICE_NAMES_H

#include "postgres.h"

#include "base/util/compat.h"

#define SERVICE_NAME_MAX 250	/* bytes: two of them fit into an index, and a name into a notification */

/*
 * Before anything is done with a name: it is one (22023), the caller may use it (42501), and the services are ready, which the first use of them in a cluster
 * waits for.  `what` is for messages: lock, queue, …
 */
extern void service_use_name(const char *name, const char *what);

/* 22004 */
pg_noreturn extern void service_report_null(const char *argument);

/* A duration as the services count it; 22023 unless it is positive, or 0 where that means something. */
extern int64 service_interval_ms(Datum interval, const char *argument);
extern int64 service_interval_or_zero_ms(Datum interval, const char *argument);

#endif							/* QUORUM_SERVICE_NAMES_H */
