/*
 * workers.h
 *	  Code common to all background workers, and tracking of which have started.
 *
 * PostgreSQL does not start workers for which max_worker_processes leaves no room, and reports that
 * only in the server log.  The node would look healthy until it needed one of them.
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

	/* The rest run only when needed. */
	WORKER_STREAMING,
	WORKER_DATABASE,
	WORKER_COPY,
	WORKER_UNLOGGED_TABLES,
	WORKER_INDEX_BUILDER,
	WORKER_HOME_INDEX_BUILDER,	/* the postmaster repeats its build after a failure */
	WORKER_VISITOR,
	WORKER_SCHEMA_CHECK,
	WORKER_SUBSCRIPTIONS,
	WORKER_SLOTS,
	WORKER_DATABASE_UPKEEP,
	WORKER_DATABASE_JOB,
	WORKER_SERVICES
} QuorumWorker;

#define WORKER_COUNT (WORKER_CHECK + 1) /* of those that always run */

/* Is `type`, as in bgw_type, that of this kind of worker? */
extern bool worker_has_type(QuorumWorker kind, const char *type);

/*
 * Starts a worker for `database`; InvalidOid is quorum.database.  Returns false if max_worker_processes
 * leaves no room (ipc/apply/worker_slots.h).  A caller that asks for the handle is woken when the worker
 * starts and exits.  In _PG_init(), this registers a worker that starts with the server.
 */
extern bool worker_launch(QuorumWorker kind, Oid database, Datum argument, BackgroundWorkerHandle **handle);
extern Oid	worker_database(void);	/* what this worker was launched for */

/* This process's database if that is tagged (base/catalog/instance.h), otherwise InvalidOid. */
extern Oid	workers_default_database;

/* Sets the usual handlers of SIGHUP and SIGTERM, and unblocks signals. */
extern void worker_accept_signals(void);

/* Reloads the configuration if SIGHUP has asked for that.  Returns whether it did. */
extern bool worker_reload_config(void);

/*
 * The only way for a worker into a database, which belongs to its owner.  The database's settings do
 * not affect the worker (base/util/fixed_settings.h), and its functions run as their owners
 * (base/util/owner_privileges.h).
 */
extern void worker_connect(void);

/*
 * Flushes the statistics that autovacuum relies on.  A worker that writes tables calls this between
 * transactions.  Takes the time that the caller intends to sleep (-1 for no limit), and returns a
 * shorter one if statistics are still pending.
 */
extern long worker_report_statistics(long sleep_ms);

/* Each worker that starts with the server calls this first. */
extern void worker_note_started(QuorumWorker number);

/*
 * Prompts the postmaster to restart workers that have exited.  The consensus worker and the
 * compactor both call it about this often, since either may be the one that exited.
 */
#define WORKERS_REMINDER_MS 1000
extern void workers_remind_postmaster(void);

/* Counts the workers in quorum.database as not started, because that setting has just changed. */
extern void workers_expect_reconnection(void);

/* Have all workers started since shared memory was created? */
extern bool workers_are_complete(void);

/*
 * Returns a palloc'd message that names the missing workers and the remedy; NULL if none is
 * missing, or it is too early to tell.
 */
extern char *workers_missing_text(void);

/* True in the apply worker and its helpers, which are exempt from capture and guards. */
extern bool am_apply_worker;

/* True in a worker that applies a large transaction while its chunks arrive. */
extern bool am_streaming_worker;

extern const SharedArea workers_area;

/* When the first worker started; until then, when shared memory was created. */
extern TimestampTz workers_since(void);

#endif							/* QUORUM_WORKERS_H */
