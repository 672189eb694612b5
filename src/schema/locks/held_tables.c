/*
 * held_tables.c
 *	  quorum.hold_tables(): locks tables here for a transaction of another node that changes them (cluster_locks.h).
 *
 * Process: a session of that node, within a transaction that lasts until this one has applied the other's.  Those who use the tables already may finish, for the grace period; then the lock
 * watcher aborts them, as it would if the change stood in the log.  All others queue behind this session.  The apply worker performs the change in spite of it: both are of one lock group, whose
 * members don't wait for each other.  At a deadlock with one of those who use several of the tables it lets go of all, and begins anew: he is to go on.
 *
 * Must never hold anything for a node that is gone: the connection tells, also while this session waits for a lock.
 *
 * Locks: SHARE on the turn; ROW EXCLUSIVE of quorum.replicated_schema, as whoever changes a schema; what it is asked for.
 */
#include "postgres.h"

#include <signal.h>

#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/snapshot_progress.h"
#include "base/util/attempt.h"
#include "base/util/compat.h"
#include "base/util/wait.h"
#include "ipc/known_nodes.h"
#include "ipc/pinned_table.h"
#include "ipc/rows_to_keep.h"
#include "ipc/turn.h"
#include "schema/locks/lock_holders.h"
#include "tables/index_builder.h"
#include "transaction/capture/capture.h"

#define LOG_PATIENCE_MS 2000		/* a node that is further behind is not waited for */
#define RESTART_PATIENCE_MS 2000	/* the postmaster restarts the apply worker after a second */
#define LOOK_INTERVAL_MS 100
#define WATCH_INTERVAL_MS 500
#define MOST_IDLE_LOOKS 10
#define NO_LOOK_FOR_DEADLOCKS "2147483647"	/* by the server: it would look once, and this session looks all the time */
#define MOST_DEADLOCKS 5			/* then whoever else is in one loses */

PG_FUNCTION_INFO_V1(quorum_hold_tables);

static uint32 origin = 0;		/* the node that this session is of */
static int	apply_pid = 0;		/* of the worker whose lock group it has joined */
static TimeoutId look;
static TimeoutId watch;
static Deadline patient_until;	/* the end of the grace period of those whom it waits for */
static bool lets_go;			/* at a deadlock */

typedef struct HeldTable
{
	const char *schema_name;
	const char *name;
	LOCKMODE	mode;
	bool		only_waits;		/* for those who hold a lock that conflicts with that mode */
} HeldTable;

/*
 * A node that copies the tables applies nothing, so a lock would stay until the copy has ended.  But
 * the copy's workers and its pg_dump need that lock.  Such a node has no writers to hold off anyway.
 */
static bool
node_is_copying(void)
{
	SnapshotPhase phase = *(volatile SnapshotPhase *) &SnapshotShmem->phase;

	return rows_to_keep_pending() ||
		(phase != SNAPSHOT_NONE && phase != SNAPSHOT_WAITING && phase != SNAPSHOT_DONE);
}

/*
 * In the signal handler of a timer.  The processes of that node may stand still, and its connections stay open.  An apply worker that has started anew is in another lock group, and would wait for
 * this session.  Nor is one kept for long that nobody uses.
 */
static void
look_for_others(void)
{
	static int	idle = 0;

	idle = MyProc != NULL && LOCAL_XID(MyProc) == InvalidLocalTransactionId ? idle + 1 : 0;
	if (known_node_is_lost(origin) || QuorumShmem->apply_pid != apply_pid || idle > MOST_IDLE_LOOKS ||
		node_is_copying())
		(void) kill(MyProcPid, SIGTERM);
}

static void
let_go(int code, Datum argument)
{
	pinned_table_let_go();
}

/* In the signal handler of a timer, while it waits for a lock. */
static void
look_who_is_in_the_way(void)
{
	if (MyProc == NULL || *(LOCK *volatile *) &MyProc->waitLock == NULL)
		return;
	if (!index_builder_end_if_blocking() && lets_go)
		CheckDeadLockAlert();
	if (!deadline_has_passed(patient_until))
		return;
	pg_atomic_write_u32(&QuorumShmem->impatient_pid, (uint32) MyProcPid);
	shmem_wake_watcher();
}

/*
 * False if that worker does not run.  Clients keep writing while it restarts, so it is waited for,
 * but only once in a session.
 */
static bool
join_apply_worker(void)
{
	static Deadline deadline = 0;

	/* A process cannot change its lock group.  The other node reconnects after this error. */
	if (apply_pid != 0 && apply_pid != QuorumShmem->apply_pid)
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("terminating connection because the apply worker has exited")));
	if (deadline == 0)
		deadline = deadline_in_ms(RESTART_PATIENCE_MS);
	while (apply_pid == 0)
	{
		int			pid = QuorumShmem->apply_pid;
		PGPROC	   *apply = pid != 0 ? BackendPidGetProc(pid) : NULL;

		if (apply != NULL && BecomeLockGroupMember(apply, pid))
			apply_pid = pid;
		else if (!wait_until(deadline, LOOK_INTERVAL_MS, WAIT_READ))
			return false;
	}
	return true;
}

static void
set_for_now(const char *name, const char *value)
{
	(void) set_config_option(name, value, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
}

/* The other node may vanish without a word, while this session waits for a lock, or for its next statement. */
static void
watch_connection(void)
{
	SetConfigOption("tcp_keepalives_idle", "1", PGC_USERSET, PGC_S_SESSION);
	SetConfigOption("tcp_keepalives_interval", "1", PGC_USERSET, PGC_S_SESSION);
	SetConfigOption("tcp_keepalives_count", "2", PGC_USERSET, PGC_S_SESSION);
	set_for_now("client_connection_check_interval", psprintf("%d", LOOK_INTERVAL_MS));
	enable_timeout_after(CLIENT_CONNECTION_CHECK_TIMEOUT, LOOK_INTERVAL_MS);
}

/* To the end of this session. */
static void
watch_origin(uint32 node_id)
{
	if (origin != 0)
		return;
	origin = node_id;
	look = RegisterTimeout(USER_TIMEOUT, look_who_is_in_the_way);
	watch = RegisterTimeout(USER_TIMEOUT, look_for_others);
	enable_timeout_every(watch, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), WATCH_INTERVAL_MS), WATCH_INTERVAL_MS);
}

/* From the grace period on others are made to give way. */
static void
lock_patiently(Oid relid, LOCKMODE mode)
{
	if (ConditionalLockRelationOid(relid, mode))
		return;
	patient_until = deadline_in_ms(quorum_lock_grace_period_ms);
	PG_ENSURE_ERROR_CLEANUP(let_go, (Datum) 0);
	{
		pinned_table_ask(relid);
		enable_timeout_every(look, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), LOOK_INTERVAL_MS), LOOK_INTERVAL_MS);
		LockRelationOid(relid, mode);
		disable_timeout(look, false);
	}
	PG_END_ENSURE_ERROR_CLEANUP(let_go, (Datum) 0);
	pinned_table_let_go();
}

/* By its name, which may be another table's when the lock is there. */
static void
lock_table(const HeldTable *table)
{
	for (;;)
	{
		Oid			schema = get_namespace_oid(table->schema_name, true);
		Oid			relid = OidIsValid(schema) ? get_relname_relid(table->name, schema) : InvalidOid;

		if (!OidIsValid(relid))
			return;				/* the log brings it later, or has taken it away */
		lock_patiently(relid, table->mode);
		if (get_relname_relid(table->name, schema) == relid)
			return;
		UnlockRelationOid(relid, table->mode);
	}
}

/* Returns `count`; or, at a deadlock, the place of the table that it could not get, and then holds none of them. */
static int
lock_all_or_none(const HeldTable *tables, int count)
{
	Attempt		attempt;
	volatile int locked = 0;

	attempt_begin(&attempt);
	PG_TRY();
	{
		while (locked < count)
			lock_table(&tables[locked++]);
		attempt_keep(&attempt);
	}
	PG_CATCH();
	{
		disable_timeout(look, false);
		if (geterrcode() != ERRCODE_T_R_DEADLOCK_DETECTED)
			PG_RE_THROW();
		FreeErrorData(attempt_failed(&attempt));
		locked--;
	}
	PG_END_TRY();
	return locked;
}

/* Begins anew with the one that it could not get. */
static void
lock_tables(HeldTable *tables, int count)
{
	for (int deadlocks = 0;; deadlocks++)
	{
		int			locked;
		HeldTable	missing;

		lets_go = deadlocks < MOST_DEADLOCKS;
		locked = lock_all_or_none(tables, count);
		if (locked == count)
			return;
		missing = tables[locked];
		memmove(&tables[1], tables, (Size) locked * sizeof(HeldTable));
		tables[0] = missing;
	}
}

/* As CONCURRENTLY does on one server: nobody is aborted, and nobody queues behind this session. */
static void
await_holders(const HeldTable *tables, int count)
{
	for (int i = 0; i < count; i++)
		lock_holders_await(get_relname_relid(tables[i].name, get_namespace_oid(tables[i].schema_name, true)), tables[i].mode);
}

/* Schema, name and mode of each. */
static HeldTable *
read_tables(ArrayType *array, int *count)
{
	Datum	   *texts;
	int			text_count;
	HeldTable  *tables;

	deconstruct_array(array, TEXTOID, -1, false, TYPALIGN_INT, &texts, NULL, &text_count);
	*count = text_count / 3;
	tables = palloc((Size) *count * sizeof(HeldTable) + 1);
	for (int i = 0; i < *count; i++)
	{
		tables[i].schema_name = TextDatumGetCString(texts[3 * i]);
		tables[i].name = TextDatumGetCString(texts[3 * i + 1]);
		tables[i].mode = atoi(TextDatumGetCString(texts[3 * i + 2]));
		tables[i].only_waits = tables[i].mode < 0 && tables[i].mode >= -AccessExclusiveLock;
		if (tables[i].only_waits)
			tables[i].mode = -tables[i].mode;
		if (tables[i].mode < ShareLock || tables[i].mode > AccessExclusiveLock)
			ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("a table cannot be held in mode %d", tables[i].mode)));
	}
	return tables;
}

/*
 * Returns how far the log is known here: what was written to the tables before is not behind that.
 * Nothing is locked if it returns 0 (this node has no writers) or NULL (it has no apply worker).
 */
Datum
quorum_hold_tables(PG_FUNCTION_ARGS)
{
	int			level;
	int			count;
	HeldTable  *tables = read_tables(PG_GETARG_ARRAYTYPE_P(2), &count);

	if (!join_apply_worker())
		PG_RETURN_NULL();
	watch_origin((uint32) PG_GETARG_INT32(0));
	if (node_is_copying())
		PG_RETURN_INT64(0);		/* the timer ends this session, so that none pile up */
	level = NewGUCNestLevel();
	set_for_now("lock_timeout", psprintf("%d", PG_GETARG_INT32(3)));
	set_for_now("deadlock_timeout", NO_LOOK_FOR_DEADLOCKS);
	watch_connection();
	(void) read_wait_until_applied((uint64) PG_GETARG_INT64(1), LOG_PATIENCE_MS);
	if (count > 0 && tables[0].only_waits)
		await_holders(tables, count);
	else
	{
		replicated_schemas_take_turn(ShareLock);
		(void) replicated_schemas_lock(RowExclusiveLock);
		lock_tables(tables, count);
	}
	disable_timeout(CLIENT_CONNECTION_CHECK_TIMEOUT, false);
	AtEOXact_GUC(true, level);
	PG_RETURN_INT64((int64) turn_chosen_index());
}
