/*
 * names.h
 *	  Checks the names and arguments passed to the coordination services.  Runs in client backends.
 */
#ifndef QUORUM_SERVICE_NAMES_H
#define QUORUM_SERVICE_NAMES_H

#include "postgres.h"

#include "base/util/compat.h"

/* In bytes.  Two names must fit in an index entry, and one in a notification. */
#define SERVICE_NAME_MAX 250

/*
 * Call before using a name.  Checks that it is valid (SQLSTATE 22023) and that the caller may use
 * it (42501), and waits until the services are ready if this is their first use in the cluster.
 * "what" names the kind of object in messages, such as "lock" or "queue".
 */
extern void service_use_name(const char *name, const char *what);

/* Raises SQLSTATE 22004. */
pg_noreturn extern void service_report_null(const char *argument);

/*
 * Convert an interval to milliseconds.  Raise SQLSTATE 22023 unless it is positive, or, for the
 * second function, zero.
 */
extern int64 service_interval_ms(Datum interval, const char *argument);
extern int64 service_interval_or_zero_ms(Datum interval, const char *argument);

#endif							/* QUORUM_SERVICE_NAMES_H */
