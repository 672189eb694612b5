/*
 * database_visit.c
 *	  The one place for a visitor, and the requests for visits; see the header.
 *
 * The place is reserved before the worker is registered.  A worker that never starts cannot release
 * it, so a reservation expires.
 *
 * Locks: a private spinlock; ProcArrayLock, in shared mode.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/spin.h"

#include "base/node/database_visit.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"

#define START_TIMEOUT_MS 10000
#define SHORTAGE_SHOWN_MS 60000

typedef struct VisitShared
{
	slock_t		mutex;
	Oid			database;		/* for which the place is reserved, or InvalidOid */
	Deadline	reserved_until; /* NO_DEADLINE once the visitor runs */
	int			pid;			/* of the visitor that runs, or 0 */
	bool		is_scheduled;	/* it is the check worker's visit, which follows */
	Deadline	shortage_until;
	DatabaseVisit visit;
	pg_atomic_uint32 requests[VISIT_REQUEST_WORDS];
} VisitShared;

static VisitShared *shared = NULL;

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
	for (int i = 0; i < VISIT_REQUEST_WORDS; i++)
		pg_atomic_init_u32(&shared->requests[i], 0);
}

const SharedArea database_visit_area = {
	.name = "pg_quorum database visit",
	.pointer = &shared,
	.size = sizeof(VisitShared),
	.initialize = initialize_shared
};

/* ---- requests ---- */

#define WORD_OF(database) ((database) / 32 % VISIT_REQUEST_WORDS)
#define BIT_OF(database) ((uint32) 1 << (database) % 32)

void
visit_request(Oid database)
{
	if (!OidIsValid(database))
		return;
	pg_atomic_fetch_or_u32(&shared->requests[WORD_OF(database)], BIT_OF(database));
	shmem_wake_checker();
}

void
visit_take_requests(VisitRequests *requests)
{
	for (int i = 0; i < VISIT_REQUEST_WORDS; i++)
		requests->words[i] = pg_atomic_exchange_u32(&shared->requests[i], 0);
}

bool
visit_is_requested(const VisitRequests *requests, Oid database)
{
	return (requests->words[WORD_OF(database)] & BIT_OF(database)) != 0;
}

/* ---- starting a visitor ---- */

static VisitStart
start(Oid database, const DatabaseVisit *scheduled)
{
	int64		now = monotonic_us();
	bool		is_free;

	SpinLockAcquire(&shared->mutex);
	is_free = shared->reserved_until <= now;
	if (is_free)
	{
		shared->database = database;
		shared->reserved_until = now + START_TIMEOUT_MS * INT64CONST(1000);
		shared->is_scheduled = scheduled != NULL;
		if (scheduled != NULL)
			shared->visit = *scheduled;
	}
	SpinLockRelease(&shared->mutex);
	if (!is_free)
		return VISIT_BUSY;

	if (worker_launch(WORKER_VISITOR, database, ObjectIdGetDatum(database), NULL))
		return VISIT_STARTED;

	SpinLockAcquire(&shared->mutex);
	if (shared->reserved_until != NO_DEADLINE)	/* a late visitor may have taken the place */
		shared->reserved_until = 0;
	shared->shortage_until = now + SHORTAGE_SHOWN_MS * INT64CONST(1000);
	SpinLockRelease(&shared->mutex);
	return VISIT_NO_SLOT;
}

/*
 * The holder of the lock may be waiting to commit after the check, as CREATE DATABASE does with the
 * lock on its template.  The check worker repeats a visit that has failed.
 */
static void
end_blocked_visit(void)
{
	const PGPROC *process;
	int			pid;

	SpinLockAcquire(&shared->mutex);
	pid = shared->is_scheduled ? shared->pid : 0;
	SpinLockRelease(&shared->mutex);
	process = BackendPidGetProc(pid);
	if (process != NULL && *(LOCK *const volatile *) &process->waitLock != NULL)
		(void) kill(pid, SIGTERM);
}

bool
visit_summon(Oid database)
{
	VisitStart	outcome = start(database, NULL);

	if (outcome == VISIT_BUSY)
		end_blocked_visit();
	return outcome != VISIT_NO_SLOT;
}

VisitStart
visit_start(const DatabaseVisit *visit)
{
	return start(visit->database, visit);
}

bool
visit_collect(DatabaseVisit *visit)
{
	int64		now = monotonic_us();
	bool		is_over;

	SpinLockAcquire(&shared->mutex);
	is_over = !shared->is_scheduled || shared->reserved_until <= now;
	*visit = shared->visit;
	SpinLockRelease(&shared->mutex);
	return is_over;
}

bool
visits_lack_slots(void)
{
	Deadline	until;

	SpinLockAcquire(&shared->mutex);
	until = shared->shortage_until;
	SpinLockRelease(&shared->mutex);
	return !deadline_has_passed(until);
}

/* ---- the visitor ---- */

static void
detach(int code, Datum argument)
{
	SpinLockAcquire(&shared->mutex);
	shared->reserved_until = 0;
	shared->pid = 0;
	SpinLockRelease(&shared->mutex);
	shmem_wake_checker();
}

bool
visit_attach(Datum argument, DatabaseVisit *visit)
{
	int64		now = monotonic_us();
	bool		is_wanted;

	*visit = (DatabaseVisit) {.database = DatumGetObjectId(argument)};
	SpinLockAcquire(&shared->mutex);
	is_wanted = shared->database == visit->database && shared->reserved_until > now &&
		shared->reserved_until != NO_DEADLINE;
	if (is_wanted)
	{
		shared->reserved_until = NO_DEADLINE;
		shared->pid = MyProcPid;
		if (shared->is_scheduled)
			*visit = shared->visit;
	}
	SpinLockRelease(&shared->mutex);
	if (is_wanted)
		before_shmem_exit(detach, (Datum) 0);
	return is_wanted;
}

void
visit_report(const DatabaseVisit *visit)
{
	SpinLockAcquire(&shared->mutex);
	if (shared->is_scheduled)
		shared->visit = *visit;
	SpinLockRelease(&shared->mutex);
}
