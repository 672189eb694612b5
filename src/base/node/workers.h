/*
 * workers.h
 *	  What all background workers have in common, and which of them have come to life.  PostgreSQL drops those for which max_worker_processes leaves no room, and says so in the server
 *	  log alone; the node looks well without them until it needs one.
 */
#ifndef QUORUM_WORKERS_H
#define QUORUM_WORKERS_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "postmaster/bgworker.h"

#include "base/util/shared_area.h"

typedef enum QuorumWorker
{
	WORKER_CONSENSUS,
	WORKER_COMPACTOR,
	WORKER_APPLY,
	WORKER_LOCK_WATCHER,
	WORKER_CHECK,
	WORKER_COUNT
} QuorumWorker;

extern const char *const worker_names[WORKER_COUNT];

/* To be registered: it connects to the database, and starts again so many seconds after a failure. */
extern void worker_describe(BackgroundWorker *worker, const char *name, const char *function, int restart_seconds);

/* Connects to the database.  No default of the server, the database or the role changes what the worker's statements do. */
extern void worker_connect(void);

/*
 * For one that writes tables, between its transactions: tells the server's statistics, by which autovacuum goes.  Takes the time for which the caller is about to
 * sleep (-1: no limit), and returns a shorter one if something is left to tell.
 */
extern long worker_report_statistics(long sleep_ms);

/* By each worker that is started with the server, first of all. */
extern void worker_note_started(QuorumWorker number);

/* Has the postmaster start those that have ended.  The consensus worker and the compactor both call it about this often, as either may be the one. */
#define WORKERS_REMINDER_MS 1000
extern void workers_remind_postmaster(void);

/* All of them have been started since the shared memory was made. */
extern bool workers_are_complete(void);

/* What is missing, and what to set; NULL: nothing is, or it is too early to tell.  palloc'd. */
extern char *workers_missing_text(void);

/* True in the apply worker and those that work for it: capture and guards leave them alone. */
extern bool am_apply_worker;

/* True in a worker that applies a large transaction while its chunks arrive. */
extern bool am_ahead_worker;

extern const SharedArea workers_area;

/* When the first worker started; until then, when shared memory was created. */
extern TimestampTz workers_since(void);

#endif							/* QUORUM_WORKERS_H */
