/*
 * worker_failures.c
 *	  Why a background worker died, for last_error in quorum.status.
 *
 * No PG_CATCH sees a FATAL error, and the postmaster restarts the worker without a word to anyone.
 * So each worker remembers the last error that it logged, and publishes it if it exits with a failure.
 *
 * A failure is shown until the next worker of that name has run for a while.  A worker that dies
 * again and again therefore shows it without gaps.
 *
 * Locks: a spinlock of its own, since a dying process may hold any LWLock.
 */
#include "postgres.h"

#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/spin.h"

#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/node/worker_failures.h"
#include "base/node/workers.h"
#include "base/util/monotonic_clock.h"

#define MAX_WORKER_NAMES 16
#define SHOWN_AFTER_RESTART_MS 3000

typedef struct WorkerFailure
{
	char		worker[BGW_MAXLEN]; /* empty: the slot is free */
	char		message[400];
	uint64		identity_generation;	/* it is void once the node joins or leaves a cluster */
	int64		restarted_at;	/* monotonic_us(); 0: no successor runs yet */
	bool		may_recur;		/* the successor's start does not show that the cause is gone */
	uint64		unapplied_index;	/* apply worker: the end of the log when it died */
} WorkerFailure;

typedef struct WorkerFailures
{
	slock_t		mutex;
	WorkerFailure slots[MAX_WORKER_NAMES];
} WorkerFailures;

static WorkerFailures *failures = NULL;

static emit_log_hook_type previous_log_hook = NULL;
static WorkerFailure own_failure;
static bool is_watching = false;
static bool is_running = false;
static bool records_interventions = false;

static void
initialize_shared(void)
{
	SpinLockInit(&failures->mutex);
}

const SharedArea worker_failures_area = {
	.name = "pg_quorum worker failures",
	.pointer = &failures,
	.size = sizeof(WorkerFailures),
	.initialize = initialize_shared
};

/* The slot with this worker's name, or else a free one.  The caller holds the mutex. */
static WorkerFailure *
own_slot(void)
{
	WorkerFailure *slot = failures->slots;

	while (slot < &failures->slots[MAX_WORKER_NAMES - 1] && slot->worker[0] != '\0' &&
		   strcmp(slot->worker, own_failure.worker) != 0)
		slot++;
	return slot;
}

static void
remember_error(ErrorData *error)
{
	bool		is_intervention = error->sqlerrcode == ERRCODE_ADMIN_SHUTDOWN ||
		error->sqlerrcode == ERRCODE_QUERY_CANCELED;
	bool		runs_sql = (MyBgworkerEntry->bgw_flags & BGWORKER_BACKEND_DATABASE_CONNECTION) != 0;

	if (previous_log_hook)
		previous_log_hook(error);
	if (error->elevel < ERROR || proc_exit_inprogress)
		return;

	own_failure.may_recur = is_running && !is_intervention;
	if (is_intervention && !records_interventions)
		own_failure.message[0] = '\0';
	else if (error->elevel == ERROR && runs_sql)
	{
		/* Everyone may read last_error, and an ERROR may quote a row.  Only the server raises FATAL. */
		snprintf(own_failure.message, sizeof(own_failure.message),
				 "error with SQLSTATE %s; see the server log", unpack_sql_state(error->sqlerrcode));
	}
	else
		strlcpy(own_failure.message, error->message, sizeof(own_failure.message));
}

/* Workers also exit with 1, and without an error, in order to be restarted. */
static void
publish_failure(int code, Datum argument)
{
	if (code == 0 || own_failure.message[0] == '\0')
		return;

	/* Before an instance joins a cluster its workers have no job, and their database may not exist yet. */
	if (!identity_exists())
		return;
	own_failure.identity_generation = pg_atomic_read_u64(&QuorumShmem->identity_generation);

	/* What killed it may take long to come again, but then it comes before these entries are applied. */
	if (worker_has_type(WORKER_APPLY, own_failure.worker))
		own_failure.unapplied_index = pg_atomic_read_u64(&QuorumShmem->chosen_index);

	SpinLockAcquire(&failures->mutex);
	*own_slot() = own_failure;
	SpinLockRelease(&failures->mutex);
}

void
worker_failures_watch(bool is_permanent)
{
	/* Without a successor nothing would end the report.  The apply worker takes over such work. */
	if (is_watching || MyBgworkerEntry->bgw_restart_time == BGW_NEVER_RESTART)
		return;
	is_watching = true;
	records_interventions = is_permanent;
	strlcpy(own_failure.worker, MyBgworkerEntry->bgw_type, sizeof(own_failure.worker));
	previous_log_hook = emit_log_hook;
	emit_log_hook = remember_error;
	on_shmem_exit(publish_failure, (Datum) 0);
}

void
worker_failures_note_running(void)
{
	int64		now = monotonic_us();
	WorkerFailure *slot;

	if (!is_watching)
		return;
	is_running = true;
	SpinLockAcquire(&failures->mutex);
	slot = own_slot();
	if (slot->worker[0] != '\0' && slot->restarted_at == 0)
		slot->restarted_at = now;
	SpinLockRelease(&failures->mutex);
}

static bool
is_current(const WorkerFailure *failure, uint64 applied_index)
{
	if (failure->identity_generation != pg_atomic_read_u64(&QuorumShmem->identity_generation))
		return false;
	if (failure->restarted_at == 0)
		return true;
	return failure->may_recur &&
		(ms_since(failure->restarted_at) < SHOWN_AFTER_RESTART_MS ||
		 applied_index < failure->unapplied_index);
}

void
worker_failures_describe(uint64 applied_index, char *text, Size size)
{
	for (int i = 0; i < MAX_WORKER_NAMES; i++)
	{
		WorkerFailure failure;

		SpinLockAcquire(&failures->mutex);
		failure = failures->slots[i];
		SpinLockRelease(&failures->mutex);
		if (failure.worker[0] == '\0')
			return;
		if (is_current(&failure, applied_index))
		{
			snprintf(text, size, "worker \"%s\" exited: %s", failure.worker, failure.message);
			return;
		}
	}
}
