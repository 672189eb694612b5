/*
 * services_worker.c
 *	  The services worker, which maintains the coordination services of one node.  See
 *	  services_worker.h.
 *
 * Runs in client backends, which start the worker, and in the worker, which writes as a client
 * does.
 *
 * Locks: those of its transactions.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "port/atomics.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/spin.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "api/services/expiry.h"
#include "api/services/services_worker.h"
#include "base/catalog/service_tables.h"
#include "base/node/config.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/monotonic_clock.h"
#include "base/util/run_sql.h"
#include "base/util/wait.h"
#include "base/util/wait_events.h"
#include "base/util/worker_cleanup.h"
#include "base/util/worker_step.h"
#include "ipc/apply/worker_slots.h"
#include "ipc/flow/flow_control.h"
#include "ipc/positions/position.h"
#include "ipc/proposals/turn.h"
#include "ipc/services/lease_clock.h"
#include "ipc/status/known_nodes.h"
#include "log/entries/chunk.h"
#include "log/rows/table_rows.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/remote/held_peers.h"
#include "transaction/sessions/may_write.h"

#define READY_TIMEOUT_MS 30000
#define START_TIMEOUT_MS 3000
#define MEMBER_TIMEOUT_MS 5000
#define POLL_MS 20
#define RETRY_MS 250
#define RENEWAL_MS 1000

/* A session may take a lock if the last renewal is this recent, since the next will be in time. */
#define FRESH_MS 2500

/* Time limit for each step of the worker, so that session locks are renewed in time. */
#define LONGEST_STEP_MS 1500

/* Give session locks up after this long without a renewal; one more step fits in SESSION_LOCK_TTL_MS. */
#define LOST_MS 3000

#define AGAIN_MS 100
#define SWEEP_MS 60000
#define IDLE_LIFE_MS (10 * 60 * 1000)

/* An exiting session stays visible for some milliseconds after its signal, so check repeatedly. */
#define EXIT_CHECKS 10
#define EXIT_CHECK_MS 40

typedef struct ServicesWorker
{
	slock_t		mutex;			/* protects latch */
	Latch	   *latch;			/* NULL if the worker is not running */
	pg_atomic_uint64 started_at_ms;	/* when its start was requested; monotonic clock */
	pg_atomic_uint64 used_at_ms;	/* last use of the services */
	pg_atomic_uint32 is_preparing;	/* 1 until the tables have reached the other nodes */
	pg_atomic_uint32 sessions_wanted;	/* 1 if a session is about to take a session lock */
	pg_atomic_uint64 renewed_at_ms; /* start of the last committed renewal; 0 if none */
	pg_atomic_uint32 sessions_ended;	/* number of watched sessions that have exited */
	char		error[256];		/* the worker's last error; read without a lock */
} ServicesWorker;

static ServicesWorker *shared = NULL;
static bool session_is_watched = false;

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
	pg_atomic_init_u64(&shared->started_at_ms, 0);
	pg_atomic_init_u64(&shared->used_at_ms, 0);
	pg_atomic_init_u32(&shared->is_preparing, 0);
	pg_atomic_init_u32(&shared->sessions_wanted, 0);
	pg_atomic_init_u64(&shared->renewed_at_ms, 0);
	pg_atomic_init_u32(&shared->sessions_ended, 0);
}

const SharedArea services_worker_area = {
	.name = "pg_quorum keeper",
	.pointer = &shared,
	.size = sizeof(ServicesWorker),
	.initialize = initialize_shared
};

static uint64
now_ms(void)
{
	return (uint64) (monotonic_us() / 1000);
}

static uint64
ms_since_renewal(void)
{
	return now_ms() - pg_atomic_read_u64(&shared->renewed_at_ms);
}

/* ---- client backends ---- */

bool
services_worker_wake(void)
{
	Latch	   *latch;

	SpinLockAcquire(&shared->mutex);
	latch = shared->latch;
	SpinLockRelease(&shared->mutex);
	if (latch != NULL)
		SetLatch(latch);
	return latch != NULL;
}

static bool
runs(void)
{
	return *(Latch *volatile *) &shared->latch != NULL;
}

/* A worker that was requested a moment ago may still be starting. */
bool
services_worker_start(void)
{
	uint64		asked_at = pg_atomic_read_u64(&shared->started_at_ms);

	if (runs() || (asked_at != 0 && now_ms() - asked_at < START_TIMEOUT_MS) ||
		!pg_atomic_compare_exchange_u64(&shared->started_at_ms, &asked_at, now_ms()))
		return true;

	/* The postmaster does not restart the worker after a normal exit. */
	if (worker_launch_evicting(WORKER_SERVICES, InvalidOid, NULL))
		return true;
	pg_atomic_write_u64(&shared->started_at_ms, 0);
	return false;
}

static bool
is_recent_use(uint64 used_at_ms)
{
	return used_at_ms != 0 && now_ms() - used_at_ms < IDLE_LIFE_MS;
}

/* Wakes a worker that has run only for listeners so far, since it now has more to do. */
static void
note_use(void)
{
	if (!is_recent_use(pg_atomic_exchange_u64(&shared->used_at_ms, now_ms())))
		(void) services_worker_wake();
}

static void
require_start(void)
{
	note_use();
	if (!services_worker_start())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
				 errmsg("could not start the services worker for locks and queues"),
				 errdetail("All %d background workers are in use.", max_worker_processes),
				 errhint("Raise max_worker_processes, and restart the server.")));
}

static bool
are_ready(void)
{
	return service_tables_are_ready() && pg_atomic_read_u32(&shared->is_preparing) == 0;
}

static void
wait_until_ready(void)
{
	int64		began_us = monotonic_us();

	while (!are_ready())
	{
		gate_check_may_write();
		require_start();
		if (ms_since(began_us) > READY_TIMEOUT_MS)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the tables of locks, queues and settings are not replicated yet"),
					 shared->error[0] != '\0' ? errdetail_internal("%s", shared->error) :
					 errdetail("The tables are created on first use, which is still in progress."),
					 errhint("Retry.")));
		wait_a_moment(POLL_MS, WAIT_KEEPER_MAIN);
		AcceptInvalidationMessages();
	}
}

void
services_note_use(void)
{
	note_use();
	if (!runs())
		(void) services_worker_start();
}

/*
 * Once the tables exist, the worker is not needed immediately, so the lack of a free worker slot is
 * not an error.
 */
void
services_require_ready(void)
{
	if (!are_ready())
		wait_until_ready();
	services_note_use();
}

void
services_share_existing_rows(void)
{
	static const ServiceTable tables[] = {SERVICE_MESSAGE, SERVICE_SETTING, SERVICE_RULE};
	bool		has_rows = false;

	for (int i = 0; i < lengthof(tables); i++)
	{
		/* The lock is released, because the worker needs a stronger one. */
		Relation	table = table_open(service_table_relid(tables[i]), AccessShareLock);

		has_rows |= table_has_rows(table);
		table_close(table, AccessShareLock);
	}
	if (has_rows)
		services_require_ready();
}

static void
report_session_exit(int code, Datum argument)
{
	pg_atomic_fetch_add_u32(&shared->sessions_ended, 1);
	(void) services_worker_wake();
}

/* The worker may have just found no session locks and stopped renewing them. */
void
services_worker_note_lock(void)
{
	pg_atomic_write_u32(&shared->sessions_wanted, 1);
	(void) services_worker_wake();
}

void
services_worker_watch_session(void)
{
	int64		began_us = monotonic_us();

	if (!session_is_watched)
		on_shmem_exit(report_session_exit, (Datum) 0);
	session_is_watched = true;
	while (ms_since_renewal() >= FRESH_MS)
	{
		gate_check_may_write();
		require_start();
		services_worker_note_lock();
		if (ms_since(began_us) > READY_TIMEOUT_MS)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the services worker that renews session locks is not running"),
					 errhint("Retry; the server log says more.")));
		wait_a_moment(POLL_MS, WAIT_KEEPER_MAIN);
	}
}

/* ---- the worker ---- */

static bool try_to(void (*action) (void), int longest_ms);

static int	kept_sessions = 0;		/* session locks found by the last check */
static bool check_failed = false;
static int	swept = 0;				/* rows deleted by the last sweep */

/*
 * Saves the message for waiting backends, and logs it once.  Losing a conflict to another node is
 * not logged.
 */
static void
note_error(const ErrorData *error)
{
	if (ERRCODE_TO_CATEGORY(error->sqlerrcode) != ERRCODE_TRANSACTION_ROLLBACK &&
		strncmp(shared->error, error->message, sizeof(shared->error) - 1) != 0)
		ereport(LOG,
				(errcode(error->sqlerrcode),
				 errmsg("locks, queues and settings: %s", error->message),
				 error->detail != NULL ? errdetail_internal("%s", error->detail) : 0,
				 error->hint != NULL ? errhint("%s", error->hint) : 0));
	strlcpy(shared->error, error->message, sizeof(shared->error));
}

/* Returns the first column of the first row as an integer, or 0 if there is no row. */
static int
run(const char *sql, int parameter_count, Oid *types, Datum *values)
{
	SqlResult	result = sql_execute(sql, (SqlOptions) {.row_limit = 1,
														.parameters = {parameter_count, types, values}});

	return (int) sql_number(&result, 0, 0);
}

/*
 * Replicates all the tables in one transaction, so that they appear together.  If another node's
 * worker does the same first, its tables arrive through the log.
 */
static void
replicate_tables(void)
{
	worker_begin_transaction();
	if (!service_tables_are_ready() && node_has_started())
	{
		pg_atomic_write_u32(&shared->is_preparing, 1);
		for (int i = 0; i < COORDINATION_TABLE_COUNT; i++)
			(void) run(psprintf("SELECT 1 FROM quorum.replicate('quorum.%s')", service_table_names[i]), 0, NULL, NULL);
	}
	worker_commit_transaction();
	shared->error[0] = '\0';
}

/*
 * A read on a node that does not yet know that the tables are replicated would not wait for
 * acknowledged commits.  So the first use completes only when all reachable members know.
 */
static void
wait_for_members(void)
{
	const char *parameters[1] = {psprintf(UINT64_FORMAT, position_last_committed())};
	ListCell   *cell;

	worker_begin_transaction();
	foreach(cell, other_data_nodes())
	{
		const MemberState *member = ((PeerCall *) lfirst(cell))->member;
		char	   *why_not;
		PeerConnection *peer = member_is_in_contact(member) ? member_connect(member, &why_not) : NULL;

		if (peer == NULL)
			continue;
		peer_set_query_timeout(peer, MEMBER_TIMEOUT_MS);
		(void) peer_query(peer, "SELECT quorum.wait_for($1)", 1, parameters);
		peer_close(peer);
	}
	worker_commit_transaction();
}

static bool
prepare(void)
{
	bool		is_done = try_to(replicate_tables, 0) && node_has_started();

	if (is_done && pg_atomic_read_u32(&shared->is_preparing) != 0)
		(void) try_to(wait_for_members, 0);
	pg_atomic_write_u32(&shared->is_preparing, 0);
	return is_done;
}

/* Releases the locks of sessions that have exited, and periodically renews the other session locks. */
static void
keep_sessions(void)
{
	bool		is_wanted = pg_atomic_exchange_u32(&shared->sessions_wanted, 0) != 0;
	bool		renews = is_wanted || ms_since_renewal() >= RENEWAL_MS;
	uint64		began_ms = now_ms();
	Oid			types[3] = {INT4OID, INT8OID, BOOLOID};
	Datum		values[3];
	uint64		read_index;

	if (renews && !read_wait_for_quorum(READ_CHOSEN, &read_index))
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("no quorum: locks of sessions cannot be renewed")));
	worker_begin_transaction();
	values[0] = Int32GetDatum((int32) QuorumShmem->identity.node_id);
	values[1] = Int64GetDatum(renews ? (int64) turn_applied_index() + 1 : 0);
	values[2] = BoolGetDatum(is_wanted);
	kept_sessions = run("SELECT quorum.keep_sessions($1, $2, $3)", 3, types, values);
	worker_commit_transaction();
	if (renews && kept_sessions > 0)
		pg_atomic_write_u64(&shared->renewed_at_ms, began_ms);
}

static void
end_sessions(void)
{
	Oid			types[1] = {INT4OID};
	Datum		values[1] = {Int32GetDatum((int32) QuorumShmem->identity.node_id)};
	int			ended;

	worker_begin_transaction();
	ended = run("SELECT count(pg_terminate_backend(l.pid))::int FROM quorum.lease AS l "
				"JOIN pg_stat_activity AS a ON a.pid = l.pid AND a.backend_start = l.session_start "
				"WHERE l.node_id = $1 AND l.ttl_ms IS NULL "
				"AND l.server_start = pg_postmaster_start_time()", 1, types, values);
	worker_commit_transaction();
	kept_sessions = 0;
	check_failed = false;
	if (ended == 0)
		return;
	ereport(LOG,
			(errmsg("terminated the sessions that hold session locks"),
			 errdetail("The locks could not be renewed without a quorum, and will soon expire on the other nodes.")));
}

/*
 * Deletes expired rows.  Also records the log position in the lease clock, so that it can report
 * the age of tokens later even if nothing else consults it.
 */
static void
sweep(void)
{
	worker_begin_transaction();
	lease_clock_note(turn_applied_index());
	swept = run("SELECT quorum.sweep_services(500)", 0, NULL, NULL);
	worker_commit_transaction();
}

/* Returns whether the action succeeded.  It is canceled after longest_ms, unless that is 0. */
static bool
try_to(void (*action) (void), int longest_ms)
{
	ErrorData  *error = worker_try(action, longest_ms);

	if (error != NULL)
		note_error(error);
	return error == NULL;
}

static void
publish(Latch *latch)
{
	SpinLockAcquire(&shared->mutex);
	shared->latch = latch;
	SpinLockRelease(&shared->mutex);
}

static void
at_exit(int code, Datum argument)
{
	publish(NULL);
	pg_atomic_write_u32(&shared->is_preparing, 0);
	pg_atomic_write_u64(&shared->started_at_ms, 0);
}

/* Does the work that is due, and returns how many milliseconds the worker may sleep. */
static long
do_due_work(bool *is_ready, int *exit_checks, int64 *swept_us)
{
	static uint32 seen_ended = 0;
	uint32		ended = pg_atomic_read_u32(&shared->sessions_ended);
	bool		is_wanted = pg_atomic_read_u32(&shared->sessions_wanted) != 0;

	if (!*is_ready)
	{
		*is_ready = prepare();
		if (!*is_ready)
			return RETRY_MS;
		kept_sessions = 1;		/* locks may remain from before a server restart */
	}
	if (ended != seen_ended)
		*exit_checks = EXIT_CHECKS;
	seen_ended = ended;
	if (kept_sessions > 0 || is_wanted || check_failed)
	{
		check_failed = !try_to(keep_sessions, LONGEST_STEP_MS);
		if (check_failed && ms_since_renewal() < LOST_MS)
			return AGAIN_MS;
		if (check_failed)
			(void) try_to(end_sessions, LONGEST_STEP_MS);
	}
	if (ms_since(*swept_us) >= SWEEP_MS)
	{
		if (try_to(sweep, LONGEST_STEP_MS) && swept > 0)
			return 0;			/* more to sweep, but renew session locks first */
		*swept_us = monotonic_us();
	}
	if (*exit_checks > 0)
	{
		(*exit_checks)--;
		return EXIT_CHECK_MS;
	}
	return kept_sessions > 0 || check_failed ? RENEWAL_MS / 2 : SWEEP_MS / 2;
}

static bool
services_are_in_use(void)
{
	return kept_sessions > 0 || is_recent_use(pg_atomic_read_u64(&shared->used_at_ms));
}

/* Returns the number of milliseconds until there may be something to report. */
static long
report_expired_locks(void)
{
	if (expiry_due_in_ms() > 0)
		return expiry_due_in_ms();

	/* Sessions must be ended before their locks expire elsewhere, so their renewal comes first. */
	if (kept_sessions > 0 && ms_since_renewal() >= LOST_MS - LONGEST_STEP_MS)
		return AGAIN_MS;
	(void) try_to(expiry_notify, LONGEST_STEP_MS);
	return expiry_due_in_ms();
}

void
quorum_keeper_main(Datum argument)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "quorum keeper", ALLOCSET_DEFAULT_SIZES);
	uint64		generation = pg_atomic_read_u64(&QuorumShmem->identity_generation);
	bool		is_ready = false;
	int			exit_checks = 0;
	int64		swept_us = 0;

	worker_accept_signals();
	if (runs())
		proc_exit(0);			/* another worker started while this one awaited its restart */
	worker_connect();

	/* Sessions must be terminated in time if their locks cannot be renewed. */
	SetConfigOption("quorum.commit_timeout", "2s", PGC_USERSET, PGC_S_OVERRIDE);
	flow_control_exempt_process();	/* a slow follower must not delay the renewals */
	before_shmem_exit(at_exit, (Datum) 0);
	publish(MyLatch);

	/* Run until the services have been idle for a while, or the node has left its cluster. */
	while (pg_atomic_read_u64(&QuorumShmem->identity_generation) == generation &&
		   (services_are_in_use() || expiry_has_listeners()))
	{
		long		pause_ms = SWEEP_MS / 2;
		long		expiry_ms;

		worker_assert_holds_nothing();
		MemoryContextSwitchTo(context);
		MemoryContextReset(context);
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		(void) worker_reload_config();
		if (services_are_in_use())
			pause_ms = do_due_work(&is_ready, &exit_checks, &swept_us);
		expiry_ms = report_expired_locks();
		pause_ms = worker_report_statistics(Min(pause_ms, expiry_ms));
		pgstat_report_activity(STATE_IDLE, NULL);
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, pause_ms,
						 quorum_wait(WAIT_KEEPER_MAIN));
	}

	/* A listener that saw this worker running will not ask again.  Exit code 1 restarts it. */
	publish(NULL);
	pg_atomic_write_u64(&shared->started_at_ms, 0);
	pg_memory_barrier();
	proc_exit(expiry_has_listeners() ? 1 : 0);
}
