/*
 * expiry.c
 *	  Notifies the sessions that LISTEN on "quorum.locks" when a lock expires.
 *
 * Expiry is not an entry of the log.  Each node judges it by its own lease clock, and the row
 * stays, because the last holder may renew it until somebody else takes it.  So each node that has
 * listeners notifies them itself, whenever a lock leaves its view quorum.locks or returns to it by
 * a late renewal.  This writes nothing to the log and does not depend on which node leads.
 *
 * The services worker scans quorum.lease when the next lock is due to expire and after changes.
 * Between scans it remembers the locks that it has reported as expired.
 *
 * Processes: client backends (register as listeners), whoever commits a change to a lock (wakes
 * the worker), the services worker.  Locks: those of the worker's transaction.
 */
#include "postgres.h"

#include <limits.h>

#include "access/heapam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "port/atomics.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "api/services/expiry.h"
#include "api/services/locks.h"
#include "api/services/names.h"
#include "api/services/services_worker.h"
#include "base/catalog/instance.h"
#include "base/catalog/service_tables.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "base/util/monotonic_clock.h"
#include "base/util/worker_step.h"
#include "ipc/services/service_changes.h"
#include "transaction/reads/read_barrier.h"

/* The pause between two scans is ten times as long as a scan, within these bounds. */
#define SHORTEST_PAUSE_MS 50
#define LONGEST_PAUSE_MS 500

/* A resync replaces the table without reporting a change. */
#define RESCAN_MS 10000

typedef struct ExpiryShared
{
	pg_atomic_uint32 listeners;
	pg_atomic_uint64 listening_since_us;	/* when that count last rose from zero */
	pg_atomic_uint32 has_changed;	/* a lock has changed since the last scan began */
} ExpiryShared;

typedef struct ExpiredLock
{
	char		name[SERVICE_NAME_MAX + 1];	/* hash key */
	int64		token;
} ExpiredLock;

static ExpiryShared *shared = NULL;

/* State of the services worker.  Times are by the monotonic clock. */
static HTAB *reported = NULL;	/* of ExpiredLock */
static int64 reported_since_us = 0; /* the listening_since_us that "reported" belongs to */
static int64 next_expiry_us = 0;
static int64 pause_until_us = 0;

static void
initialize_shared(void)
{
	pg_atomic_init_u32(&shared->listeners, 0);
	pg_atomic_init_u64(&shared->listening_since_us, 0);
	pg_atomic_init_u32(&shared->has_changed, 0);
}

const SharedArea expiry_area = {
	.name = "pg_quorum expiry",
	.pointer = &shared,
	.size = sizeof(ExpiryShared),
	.initialize = initialize_shared
};

/* ---- listeners ---- */

bool
expiry_has_listeners(void)
{
	return pg_atomic_read_u32(&shared->listeners) > 0;
}

static void
remove_listener(int code, Datum argument)
{
	pg_atomic_fetch_sub_u32(&shared->listeners, 1);
}

static void
add_listener(void)
{
	static bool is_listener = false;
	int64		now_us = monotonic_us();

	if (!is_listener)
	{
		on_shmem_exit(remove_listener, (Datum) 0);
		is_listener = true;
		if (pg_atomic_fetch_add_u32(&shared->listeners, 1) == 0)
			pg_atomic_write_u64(&shared->listening_since_us, (uint64) now_us);
	}
	expiry_note_change();

	/* Not an error: LISTEN needed no worker in release 1.1, and all else is still reported. */
	if (!services_worker_start())
		ereport(WARNING,
				(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
				 errmsg("could not start the services worker, so expired locks will not be reported"),
				 errdetail("All %d background workers are in use.", max_worker_processes),
				 errhint("Repeat LISTEN later, or raise max_worker_processes and restart the server.")));
}

/* A session counts as a listener from its first LISTEN until it ends. */
void
expiry_utility(UtilityCall *call)
{
	const ListenStmt *listen = (const ListenStmt *) call->statement->utilityStmt;
	bool		is_for_locks = IsA(listen, ListenStmt) &&
		strcmp(listen->conditionname, LOCKS_CHANNEL) == 0;

	utility_goes_on(call);
	if (is_for_locks && in_home_database())
		add_listener();
}

void
expiry_note_change(void)
{
	if (expiry_has_listeners() && pg_atomic_exchange_u32(&shared->has_changed, 1) == 0)
		(void) services_worker_wake();
}

/* ---- the services worker ---- */

long
expiry_due_in_ms(void)
{
	int64		due_us = pause_until_us;

	if (!expiry_has_listeners())
		return LONG_MAX;
	if (pg_atomic_read_u32(&shared->has_changed) == 0)
		due_us = Max(due_us, next_expiry_us);
	return (long) Max((due_us - monotonic_us() + 999) / 1000, 0);
}

/*
 * Queues a notification for each lock that has expired or returned since the last scan, and puts
 * the expired ones into "expired".  Every renewal that was acknowledged before barrier_us is
 * applied.  Returns when the next lock will expire.
 */
static int64
scan_locks(HTAB *expired, int64 barrier_us, int64 listening_since_us)
{
	Relation	leases = table_open(service_table_relid(SERVICE_LEASE), AccessShareLock);
	TupleDesc	descriptor = RelationGetDescr(leases);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	TableScanDesc scan = begin_table_scan(leases, snapshot);
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "quorum expiry row",
													  ALLOCSET_DEFAULT_SIZES);
	MemoryContext old_context;
	bool		is_first_scan = reported == NULL || reported_since_us != listening_since_us;
	int64		earliest_us = barrier_us + (int64) RESCAN_MS * 1000;
	HeapTuple	row;

	while ((row = heap_getnext(scan, ForwardScanDirection)) != NULL)
	{
		char		name[SERVICE_NAME_MAX + 1];
		Datum		values[LEASE_COLUMNS];
		bool		nulls[LEASE_COLUMNS];
		const ExpiredLock *known;
		int64		token;
		int64		left_ms;
		int64		expires_us;
		bool		was_expired;
		bool		is_expired;

		CHECK_FOR_INTERRUPTS();
		MemoryContextReset(row_context);
		old_context = MemoryContextSwitchTo(row_context);
		heap_deform_tuple(row, descriptor, values, nulls);
		text_to_cstring_buffer(DatumGetTextPP(values[LEASE_NAME - 1]), name, sizeof(name));
		token = DatumGetInt64(values[LEASE_TOKEN - 1]);
		left_ms = lock_left_ms(row, descriptor);
		MemoryContextSwitchTo(old_context);

		/* Bounded, so that a ttl of centuries does not overflow. */
		expires_us = monotonic_us() + 1000 * Max(Min(left_ms, PG_INT32_MAX), PG_INT32_MIN);

		/* The first scan does not report what had expired before anybody listened. */
		known = is_first_scan ? NULL : hash_search(reported, name, HASH_FIND, NULL);
		was_expired = is_first_scan ? expires_us < listening_since_us - 1000 :
			known != NULL && known->token == token;

		/*
		 * A lock that ran out after the barrier may have been renewed in time by an entry that
		 * this scan does not see.  The next scan decides.
		 */
		is_expired = left_ms <= 0 && (was_expired || expires_us <= barrier_us);

		if (is_expired != was_expired)
			service_changes_note_lock(name);
		if (is_expired)
			((ExpiredLock *) hash_search(expired, name, HASH_ENTER, NULL))->token = token;
		else
			earliest_us = Min(earliest_us, expires_us);
	}
	table_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(leases, AccessShareLock);
	return earliest_us;
}

void
expiry_notify(void)
{
	static MemoryContext reported_context = NULL;
	int64		listening_since_us = (int64) pg_atomic_read_u64(&shared->listening_since_us);
	int64		barrier_us = monotonic_us();
	int64		earliest_us = barrier_us + (int64) RESCAN_MS * 1000;
	int64		scan_began_us;
	uint64		read_index;
	HASHCTL		control = {.keysize = SERVICE_NAME_MAX + 1, .entrysize = sizeof(ExpiredLock)};
	HTAB	   *expired;

	/* Unless this call gets to its end, the next one is due after a pause. */
	next_expiry_us = 0;
	pause_until_us = barrier_us + (int64) LONGEST_PAUSE_MS * 1000;
	(void) pg_atomic_exchange_u32(&shared->has_changed, 0);

	/* A node that lags or is cut off must not take a renewal that it lacks for an expiry. */
	if (!read_wait_for_quorum(READ_CHOSEN, &read_index))
		return;

	/* Under the caller's context until the notifications are committed: an error frees it. */
	control.hcxt = AllocSetContextCreate(CurrentMemoryContext, "quorum expired locks",
										 ALLOCSET_DEFAULT_SIZES);
	expired = hash_create("expired locks", 64, &control, HASH_ELEM | HASH_STRINGS | HASH_CONTEXT);

	scan_began_us = monotonic_us();
	worker_begin_transaction();
	if (service_tables_are_ready())
		earliest_us = scan_locks(expired, barrier_us, listening_since_us);
	service_changes_notify();
	worker_commit_transaction();

	if (reported_context != NULL)
		MemoryContextDelete(reported_context);
	reported_context = control.hcxt;
	MemoryContextSetParent(reported_context, TopMemoryContext);
	reported = expired;
	reported_since_us = listening_since_us;
	next_expiry_us = earliest_us + 1000;	/* the lease clock counts whole milliseconds */
	pause_until_us = monotonic_us() +
		1000 * Max(Min(10 * ms_since(scan_began_us), LONGEST_PAUSE_MS), SHORTEST_PAUSE_MS);
}
