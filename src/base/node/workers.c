/*
 * workers.c
 *	  Code common to all background workers, and tracking of which have started; see workers.h.
 *
 * Process: each worker records its start, client backends check for missing ones, and any process
 * may launch one.  Locks: none.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "port/pg_bitutils.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/pmsignal.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/timestamp.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/worker_failures.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/fixed_settings.h"
#include "base/util/monotonic_clock.h"
#include "base/util/owner_privileges.h"
#include "base/util/wait.h"
#include "base/util/worker_cleanup.h"

#define START_TIMEOUT_MS 10000	/* the postmaster starts them one after the other */
#define FIRST_TIMEOUT_MS 60000	/* the first worker, like clients, waits for recovery */
#define STATISTICS_DELAY_MS 1000	/* the server flushes statistics at most this often */

bool		am_apply_worker = false;
bool		am_streaming_worker = false;
Oid			workers_default_database = InvalidOid;

#define NEVER BGW_NEVER_RESTART

/* src/README says what each does. */
static const struct
{
	const char *name;
	const char *function;
	int			restart_seconds;	/* after a failure */
	bool		needs_no_database;
}			kinds[] = {
	[WORKER_CONSENSUS] = {"quorum consensus", "quorum_consensus_worker_main", 1, true},
	[WORKER_COMPACTOR] = {"quorum compactor", "quorum_compactor_main", 1, true},
	[WORKER_APPLY] = {"quorum apply", "quorum_apply_worker_main", 1},
	[WORKER_LOCK_WATCHER] = {"quorum lock watcher", "quorum_lock_watcher_main", 1, true},
	[WORKER_CHECK] = {"quorum check", "quorum_check_worker_main", 1},
	[WORKER_STREAMING] = {"quorum ahead", "quorum_ahead_worker_main", NEVER},
	[WORKER_DATABASE] = {"quorum database worker", "quorum_database_worker_main", NEVER},
	[WORKER_COPY] = {"quorum copy worker", "quorum_copy_worker_main", NEVER},
	[WORKER_UNLOGGED_TABLES] = {"quorum unlogged tables", "quorum_unlogged_worker_main", NEVER},
	[WORKER_INDEX_BUILDER] = {"quorum index builder", "quorum_index_builder_main", NEVER},
	[WORKER_HOME_INDEX_BUILDER] = {"quorum index builder", "quorum_index_builder_main", 5},
	[WORKER_VISITOR] = {"quorum visitor", "quorum_visitor_main", NEVER},
	[WORKER_SCHEMA_CHECK] = {"quorum schema check", "quorum_schema_checker_main", NEVER},
	[WORKER_SUBSCRIPTIONS] = {"quorum subscriptions", "quorum_subscriptions_main", 1},
	[WORKER_SLOTS] = {"quorum slots", "quorum_slots_worker_main", 1},
	[WORKER_DATABASE_UPKEEP] = {"quorum databases", "quorum_instance_upkeep_main", NEVER},
	[WORKER_DATABASE_JOB] = {"quorum database job", "quorum_database_job_main", NEVER},
	[WORKER_SERVICES] = {"quorum keeper", "quorum_keeper_main", 1}
};

typedef struct WorkersShared
{
	pg_atomic_uint32 started;	/* one bit for each QuorumWorker */
	TimestampTz since;			/* see workers_since() */
	Deadline	all_due;		/* a worker that has not started by then is reported as missing */
} WorkersShared;

static WorkersShared *shared = NULL;
static char connected_home[NAMEDATALEN];	/* quorum.database when this worker connected to it, or empty */

static void
note_start(int max_wait_ms)
{
	shared->since = GetCurrentTimestamp();
	shared->all_due = deadline_in_ms(max_wait_ms);
}

static void
initialize_shared(void)
{
	pg_atomic_init_u32(&shared->started, 0);
	note_start(FIRST_TIMEOUT_MS);
}

const SharedArea workers_area = {
	.name = "pg_quorum workers",
	.pointer = &shared,
	.size = sizeof(WorkersShared),
	.initialize = initialize_shared
};

TimestampTz
workers_since(void)
{
	return shared->since;
}

bool
worker_has_type(QuorumWorker kind, const char *type)
{
	return strcmp(type, kinds[kind].name) == 0;
}

bool
worker_launch(QuorumWorker kind, Oid database, Datum argument, BackgroundWorkerHandle **handle)
{
	BackgroundWorker worker = {
		.bgw_library_name = "pg_quorum",
		.bgw_flags = BGWORKER_SHMEM_ACCESS | (kinds[kind].needs_no_database ? 0 : BGWORKER_BACKEND_DATABASE_CONNECTION),
		.bgw_start_time = BgWorkerStart_RecoveryFinished,
		.bgw_restart_time = kinds[kind].restart_seconds,
		.bgw_main_arg = argument,
		.bgw_notify_pid = handle != NULL ? MyProcPid : 0
	};

	strlcpy(worker.bgw_function_name, kinds[kind].function, BGW_MAXLEN);
	strlcpy(worker.bgw_name, kinds[kind].name, BGW_MAXLEN);
	strlcpy(worker.bgw_type, kinds[kind].name, BGW_MAXLEN);
	memcpy(worker.bgw_extra, &database, sizeof(database));
	if (!process_shared_preload_libraries_in_progress)
		return RegisterDynamicBackgroundWorker(&worker, handle);
	RegisterBackgroundWorker(&worker);
	return true;
}

Oid
worker_database(void)
{
	Oid			database;

	memcpy(&database, MyBgworkerEntry->bgw_extra, sizeof(database));
	return database;
}

void
worker_accept_signals(void)
{
	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
}

bool
worker_reload_config(void)
{
	if (!ConfigReloadPending)
		return false;
	ConfigReloadPending = false;
	ProcessConfigFile(PGC_SIGHUP);
	if (connected_home[0] != '\0' && strncmp(connected_home, quorum_database, NAMEDATALEN - 1) != 0)
		proc_exit(1);			/* to be restarted in the chosen database; see late_settings.h */
	return true;
}

static void
clean_up_at_exit(int code, Datum argument)
{
	worker_clean_up();
}

/*
 * PostgreSQL gives a worker no value of session_authorization, so that of the database takes effect.
 * It cannot be overridden earlier, because that needs the catalogs.
 */
static void
keep_session_user(void)
{
	MemoryContext context = CurrentMemoryContext;

	if (GetSessionUserId() == BOOTSTRAP_SUPERUSERID)
		return;
	StartTransactionCommand();
	SetConfigOption("session_authorization", GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false),
					PGC_SUSET, PGC_S_OVERRIDE);
	CommitTransactionCommand();
	MemoryContextSwitchTo(context);
}

void
worker_connect(void)
{
	Oid			database = worker_database();

	worker_failures_watch(false);

	/* The database's encoding is not known yet, and only SQL_ASCII needs no conversion to any. */
	SetConfigOption("client_encoding", "SQL_ASCII", PGC_SUSET, PGC_S_OVERRIDE);
	fix_worker_settings();
	owner_privileges_watch_process();
	database_settings_expect();

	/* A database that forbids connections still has to follow the log. */
	if (OidIsValid(database))
		BackgroundWorkerInitializeConnectionByOid(database, InvalidOid, BGWORKER_BYPASS_ALLOWCONN);
	else
	{
		strlcpy(connected_home, quorum_database, sizeof(connected_home));
		BackgroundWorkerInitializeConnection(quorum_database, NULL, 0);
	}
	workers_default_database = database;
	before_shmem_exit(clean_up_at_exit, (Datum) 0);
	database_settings_undo();
	SetConfigOption("client_encoding", GetDatabaseEncodingName(), PGC_SUSET, PGC_S_OVERRIDE);
	keep_session_user();
	worker_failures_note_running();
}

/*
 * The server measures its flush interval up to the end of the last transaction.  For an idle worker
 * the interval therefore never expires, and the flush must be forced.
 */
long
worker_report_statistics(long sleep_ms)
{
	static int64 held_back_since = 0;

	if (pgstat_report_stat(held_back_since != 0 && ms_since(held_back_since) >= STATISTICS_DELAY_MS) == 0)
	{
		held_back_since = 0;
		return sleep_ms;
	}
	if (held_back_since == 0)
		held_back_since = monotonic_us();
	return sleep_ms < 0 ? STATISTICS_DELAY_MS : Min(sleep_ms, STATISTICS_DELAY_MS);
}

void
worker_note_started(QuorumWorker number)
{
	if (pg_atomic_fetch_or_u32(&shared->started, 1u << number) == 0)
		note_start(START_TIMEOUT_MS);
	worker_failures_watch(true);

	/* Workers with a database connection do this in worker_connect(). */
	if ((MyBgworkerEntry->bgw_flags & BGWORKER_BACKEND_DATABASE_CONNECTION) == 0)
	{
		fix_worker_settings();
		worker_failures_note_running();
	}
}

void
workers_remind_postmaster(void)
{
	static int64 reminded_at = 0;

	if (!POSTMASTER_OVERSLEEPS || ms_since(reminded_at) < WORKERS_REMINDER_MS)
		return;
	reminded_at = monotonic_us();
	SendPostmasterSignal(PMSIGNAL_BACKGROUND_WORKER_CHANGE);
}

void
workers_expect_reconnection(void)
{
	note_start(START_TIMEOUT_MS);
	(void) pg_atomic_fetch_and_u32(&shared->started, ~(1u << WORKER_APPLY | 1u << WORKER_CHECK));
}

bool
workers_are_complete(void)
{
	return pg_atomic_read_u32(&shared->started) == (1u << WORKER_COUNT) - 1;
}

char *
workers_missing_text(void)
{
	uint32		started = pg_atomic_read_u32(&shared->started);
	char	   *names = NULL;

	if (workers_are_complete() || !deadline_has_passed(shared->all_due))
		return NULL;
	for (int i = 0; i < WORKER_COUNT; i++)
		if ((started & (1u << i)) == 0)
			names = names == NULL ? pstrdup(kinds[i].name) : psprintf("%s, %s", names, kinds[i].name);
	return psprintf("not all workers of pg_quorum run: %s; max_worker_processes is %d, "
					"raise it by %d at least and restart the server",
					names, max_worker_processes, WORKER_COUNT - pg_popcount32(started));
}
