/*
 * locks.c
 *	  Cluster-wide named locks: quorum.try_lock(), lock(), renew() and require_lock().
 *
 * A lock is a row of quorum.lease.  Its fencing token is a log index greater than all earlier
 * tokens of that name, so a system that receives tokens from clients can tell which of two holders
 * is the later one.  Acquiring a lock counts as a key update in certification, so transactions that
 * rely on the previous token are rejected.  Renewing it does not.
 *
 * An expired lock is free, but its last holder can still use it until it is acquired again.
 *
 * Process: client backends.
 *
 * Locks: see autonomous.h.  Sessions of one node that wait for the same name queue on a heavyweight
 * lock, and only the first of them polls.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/jsonb.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "api/services/autonomous.h"
#include "api/services/locks.h"
#include "api/services/names.h"
#include "api/services/services_worker.h"
#include "base/node/shmem.h"
#include "base/util/client_connection.h"
#include "base/util/compat.h"
#include "base/util/monotonic_clock.h"
#include "ipc/services/lease_clock.h"
#include "ipc/services/service_changes.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/keys/lock_guard.h"
#include "transaction/capture/keys/row_keys.h"
#include "transaction/reads/read_barrier.h"

PG_FUNCTION_INFO_V1(quorum_try_lock);
PG_FUNCTION_INFO_V1(quorum_lock);
PG_FUNCTION_INFO_V1(quorum_renew);
PG_FUNCTION_INFO_V1(quorum_require_lock);

#define MAX_DATA_BYTES (64 * 1024)
#define NOT_TAKEN 0
#define SESSION 0				/* as a ttl: until this session ends */
#define WAIT_QUEUE_CLASS 0x5155		/* in the wait queue's lock tag; PostgreSQL uses 1 and 2 */
#define MAX_POLL_MS 1000

typedef struct Lease
{
	HeapTuple	row;			/* NULL if there is no row */
	Datum		values[LEASE_COLUMNS];
	bool		nulls[LEASE_COLUMNS];
} Lease;

#define VALUE(lease, column) ((lease)->values[(column) - 1])
#define IS_NULL(lease, column) ((lease)->nulls[(column) - 1])

/* ---- the row ---- */

static void
find_lease(const AutonomousEntry *entry, const char *name, Lease *lease)
{
	lease->row = autonomous_find(entry, name, NULL);
	if (lease->row != NULL)
		heap_deform_tuple(lease->row, RelationGetDescr(entry->relation), lease->values, lease->nulls);
	if (lease->row != NULL && autonomous_is_own_change(lease->row))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("lock \"%s\" is being released by this transaction", name),
				 errhint("Commit first.")));
}

static bool
holds(const Lease *lease, int64 token)
{
	return lease->row != NULL && DatumGetInt64(VALUE(lease, LEASE_TOKEN)) == token;
}

/*
 * Returns the time since the holder's node last renewed its session locks.  Renewals made after a
 * restart of that node do not count.
 */
static int64
renewal_age_ms(const Lease *lease)
{
	Relation	renewals = table_open(service_table_relid(SERVICE_LEASE_KEEPER), AccessShareLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	TableScanDesc scan = begin_table_scan(renewals, snapshot);
	TupleTableSlot *row = table_slot_create(renewals, NULL);
	int64		age_ms = PG_INT64_MAX;

	while (table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		slot_getallattrs(row);
		if (row->tts_values[LEASE_KEEPER_NODE_ID - 1] == VALUE(lease, LEASE_NODE_ID) &&
			DatumGetTimestampTz(row->tts_values[LEASE_KEEPER_SERVER_START - 1]) ==
			DatumGetTimestampTz(VALUE(lease, LEASE_SERVER_START)))
			age_ms = lease_clock_age_ms((uint64) DatumGetInt64(row->tts_values[LEASE_KEEPER_RENEWED - 1]));
	}
	ExecDropSingleTupleTableSlot(row);
	table_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(renewals, AccessShareLock);
	return age_ms;
}

/* Returns the remaining time in milliseconds; 0 or less if the lock has expired. */
static int64
left_ms(const Lease *lease)
{
	if (lease->row == NULL)
		return 0;
	if (IS_NULL(lease, LEASE_TTL_MS))
		return SESSION_LOCK_TTL_MS - renewal_age_ms(lease);
	return DatumGetInt64(VALUE(lease, LEASE_TTL_MS)) -
		lease_clock_age_ms((uint64) DatumGetInt64(VALUE(lease, LEASE_RENEWED)));
}

int64
lock_left_ms(HeapTuple row, TupleDesc descriptor)
{
	Lease		lease = {.row = row};

	heap_deform_tuple(row, descriptor, lease.values, lease.nulls);
	return left_ms(&lease);
}

static void
set_value(Lease *lease, LeaseColumn column, Datum value, bool is_null)
{
	VALUE(lease, column) = value;
	IS_NULL(lease, column) = is_null;
}

static void
set_ttl(Lease *lease, int64 ttl_ms)
{
	bool		is_session = ttl_ms == SESSION;

	set_value(lease, LEASE_TTL_MS, Int64GetDatum(ttl_ms), is_session);
	set_value(lease, LEASE_NODE_ID, Int32GetDatum((int32) QuorumShmem->identity.node_id), !is_session);
	set_value(lease, LEASE_SERVER_START, TimestampTzGetDatum(PgStartTime), !is_session);
	set_value(lease, LEASE_PID, Int32GetDatum(MyProcPid), !is_session);
	set_value(lease, LEASE_SESSION_START, TimestampTzGetDatum(MyStartTimestamp), !is_session);
}

static bool
is_of_this_session(const Lease *lease)
{
	return IS_NULL(lease, LEASE_TTL_MS) && DatumGetInt32(VALUE(lease, LEASE_PID)) == MyProcPid &&
		DatumGetInt32(VALUE(lease, LEASE_NODE_ID)) == (int32) QuorumShmem->identity.node_id &&
		DatumGetTimestampTz(VALUE(lease, LEASE_SERVER_START)) == PgStartTime &&
		DatumGetTimestampTz(VALUE(lease, LEASE_SESSION_START)) == MyStartTimestamp;
}

/* ---- acquiring ---- */

typedef struct Request
{
	char	   *name;
	int64		ttl_ms;			/* or SESSION */
	Datum		data;
	bool		has_data;
} Request;

static void
read_request(FunctionCallInfo fcinfo, Request *request)
{
	if (PG_ARGISNULL(0))
		service_report_null("the name of a lock");
	request->name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	request->ttl_ms = PG_ARGISNULL(1) ? SESSION : service_interval_ms(PG_GETARG_DATUM(1), "ttl");
	request->has_data = !PG_ARGISNULL(2);
	request->data = request->has_data ? PointerGetDatum(PG_GETARG_JSONB_P(2)) : (Datum) 0;
	if (request->has_data && VARSIZE_ANY(DatumGetPointer(request->data)) > MAX_DATA_BYTES)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("lock data must not exceed %d kB", MAX_DATA_BYTES / 1024)));
	service_use_name(request->name, "lock");
}

/* Returns the token, or NOT_TAKEN.  In that case *wait_ms is the time until the lock expires. */
static int64
take(const Request *request, int64 *wait_ms)
{
	AutonomousEntry entry = {0};
	Lease		lease;
	int64		token;

	do
	{
		/*
		 * Check the renewal on every attempt.  After a long wait, the session could otherwise get a
		 * lock that other nodes consider expired.
		 */
		if (request->ttl_ms == SESSION)
			services_worker_watch_session();
		autonomous_begin(&entry, SERVICE_LEASE);
		find_lease(&entry, request->name, &lease);
		token = autonomous_place(&entry);
		*wait_ms = left_ms(&lease);

		/*
		 * A session that already holds the lock gets its token again, because its first call may
		 * have ended with an unknown outcome.
		 */
		if (*wait_ms > 0 && request->ttl_ms == SESSION && is_of_this_session(&lease))
			token = DatumGetInt64(VALUE(&lease, LEASE_TOKEN));
		else if (*wait_ms > 0)
			token = NOT_TAKEN;
		else
		{
			/* A dump from another cluster may have brought a higher token. */
			if (lease.row != NULL)
				token = Max(token, DatumGetInt64(VALUE(&lease, LEASE_TOKEN)) + 1);
			set_value(&lease, LEASE_NAME, CStringGetTextDatum(request->name), false);
			set_value(&lease, LEASE_TOKEN, Int64GetDatum(token), false);
			set_value(&lease, LEASE_RENEWED, Int64GetDatum(autonomous_place(&entry)), false);
			set_value(&lease, LEASE_DATA, request->data, !request->has_data);
			set_ttl(&lease, request->ttl_ms);
			if (lease.row != NULL)
				autonomous_update(&entry, lease.values, lease.nulls, CERTIFIER_UPDATE);
			else
				autonomous_insert(&entry, lease.values, lease.nulls);
		}
	} while (!autonomous_commit(&entry));
	if (token != NOT_TAKEN && request->ttl_ms == SESSION)
		services_worker_note_lock();
	return token;
}

Datum
quorum_try_lock(PG_FUNCTION_ARGS)
{
	Request		request;
	int64		wait_ms;
	int64		token;

	read_request(fcinfo, &request);
	token = take(&request, &wait_ms);
	if (token == NOT_TAKEN)
		PG_RETURN_NULL();
	PG_RETURN_INT64(token);
}

/* ---- waiting ---- */

typedef struct Wait
{
	const char *name;
	int64		began_us;
	int64		longest_ms;
} Wait;

static int64
wait_left_ms(const Wait *wait)
{
	return wait->longest_ms - ms_since(wait->began_us);
}

pg_noreturn static void
report_not_free(const Wait *wait)
{
	ereport(ERROR,
			(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
			 errmsg("lock \"%s\" was not free within %lld ms", wait->name, (long long) wait->longest_ms)));
}

/* Replaces PostgreSQL's message about lock_timeout, which the user has not set. */
static void
explain_timeout(void *argument)
{
	const Wait *wait = argument;

	if (geterrcode() == ERRCODE_LOCK_NOT_AVAILABLE && wait_left_ms(wait) <= 0)
		errmsg("lock \"%s\" was not free within %lld ms", wait->name, (long long) wait->longest_ms);
}

/*
 * Waits in order of arrival.  The queue lock is released at the end of the transaction at the
 * latest.
 */
static void
join_wait_queue(const Wait *wait, LOCKTAG *line)
{
	uint64		hash = hash_bytes_extended((const unsigned char *) wait->name, (int) strlen(wait->name), 0);
	ErrorContextCallback callback = {.previous = error_context_stack, .callback = explain_timeout,
									 .arg = (void *) wait};
	int			level = NewGUCNestLevel();
	int64		longest_ms = Max(wait_left_ms(wait), 1);

	SET_LOCKTAG_ADVISORY(*line, MyDatabaseId, (uint32) (hash >> 32), (uint32) hash, WAIT_QUEUE_CLASS);
	if (LockTimeout > 0)
		longest_ms = Min(longest_ms, LockTimeout);
	(void) set_config_option("lock_timeout",
							 psprintf("%lld", (long long) Min(longest_ms, PG_INT32_MAX)),
							 PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	error_context_stack = &callback;
	(void) LockAcquire(line, ExclusiveLock, false, false);
	error_context_stack = callback.previous;
	AtEOXact_GUC(true, level);
}

/* A lock acquired for a disconnected client would block other waiters until its ttl expires. */
static void
check_client(const Wait *wait)
{
	if (!client_is_connected())
		ereport(FATAL,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("client disconnected while it waited for lock \"%s\"", wait->name)));
}

/* Sleeps until the lock may have been released or has expired, as far as this node knows. */
static void
wait_for_change(const Wait *wait, int64 expires_in_ms)
{
	int64		pause_ms = Min(Min(expires_in_ms, wait_left_ms(wait)), MAX_POLL_MS);

	service_changes_wait((long) Max(pause_ms, 1));
}

Datum
quorum_lock(PG_FUNCTION_ARGS)
{
	Request		request;
	Wait		wait = {.began_us = monotonic_us()};
	LOCKTAG		line;
	int64		expires_in_ms;
	int64		token;

	read_request(fcinfo, &request);
	if (PG_ARGISNULL(3))
		service_report_null("wait");
	wait.name = request.name;
	wait.longest_ms = service_interval_ms(PG_GETARG_DATUM(3), "wait");
	join_wait_queue(&wait, &line);
	for (;;)
	{
		check_client(&wait);
		service_changes_prepare_to_wait();
		token = take(&request, &expires_in_ms);
		if (token != NOT_TAKEN)
			break;
		if (wait_left_ms(&wait) <= 0)
			report_not_free(&wait);
		wait_for_change(&wait, expires_in_ms);
	}
	service_changes_end_wait();
	(void) LockRelease(&line, ExclusiveLock, false);
	PG_RETURN_INT64(token);
}

/* ---- holding ---- */

Datum
quorum_renew(PG_FUNCTION_ARGS)
{
	char	   *name;
	int64		token;
	AutonomousEntry entry = {0};
	Lease		lease;

	if (PG_ARGISNULL(0) || PG_ARGISNULL(1))
		service_report_null("name and token of a lock");
	name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	token = PG_GETARG_INT64(1);
	service_use_name(name, "lock");
	do
	{
		autonomous_begin(&entry, SERVICE_LEASE);
		find_lease(&entry, name, &lease);
		if (!holds(&lease, token))
			report_stale_lock(name, token);
		set_value(&lease, LEASE_RENEWED, Int64GetDatum(autonomous_place(&entry)), false);
		if (!PG_ARGISNULL(2))
			set_ttl(&lease, service_interval_ms(PG_GETARG_DATUM(2), "ttl"));
		autonomous_update(&entry, lease.values, lease.nulls, CERTIFIER_NO_KEY_UPDATE);
	} while (!autonomous_commit(&entry));
	PG_RETURN_VOID();
}

/* Checks the token now.  Certification detects a change before COMMIT (see lock_guard.h). */
Datum
quorum_require_lock(PG_FUNCTION_ARGS)
{
	char	   *name;
	int64		token;
	AutonomousEntry entry = {0};
	Lease		lease;
	Datum		key;
	uint64		hash;

	if (PG_ARGISNULL(0) || PG_ARGISNULL(1))
		service_report_null("name and token of a lock");
	name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	token = PG_GETARG_INT64(1);
	service_use_name(name, "lock");
	autonomous_begin(&entry, SERVICE_LEASE);
	find_lease(&entry, name, &lease);
	if (!holds(&lease, token))
		report_stale_lock(name, token);
	key = CStringGetTextDatum(name);
	if (!row_keys_primary_hash(entry.relation, entry.table_id, entry.primary_key, &key, &hash))
		elog(ERROR, "the key of lock \"%s\" has no hash", name);
	lock_guard_add(name, token, hash, entry.base, entry.table_id, RelationGetRelid(entry.relation), entry.primary_key);
	(void) autonomous_commit(&entry);	/* proposes nothing */
	PG_RETURN_VOID();
}
