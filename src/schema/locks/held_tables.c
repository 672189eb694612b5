/*
 * held_tables.c
 *	  quorum.hold_tables(): locks tables here for a schema change on another node (cluster_locks.h).
 *	  quorum.check_marking() locks the copies of tables that are being marked in the same way.
 *
 * Process: a session that the origin has opened. Its transaction lasts until this node has applied
 * the origin's. Transactions that already use the tables may finish within the grace period. After
 * that the lock watcher aborts them, as it would if they blocked apply. Later ones queue behind
 * this session. The apply worker is not blocked, because this session joins its lock group.
 *
 * For marked tables and their copies, users' transactions get as long as they need (remote_waits.h).
 *
 * In a deadlock with a transaction that uses several of the tables, this session releases its table
 * locks and starts again, so that the user's transaction survives.  It cannot release those of an earlier
 * statement.  If one of them needs an upgrade and that deadlocks, the statement fails as on one server.
 *
 * No lock may be kept for a node that is gone. So the connection is checked even during lock waits.
 *
 * Locks: SHARE on the schema change lock (replicated_schemas_lock_ddl()); ROW EXCLUSIVE on
 * quorum.replicated_schema, like any schema change; the requested table locks.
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
#include "storage/sinvaladt.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/snapshot_progress.h"
#include "base/node/worker_type.h"
#include "base/util/attempt.h"
#include "base/util/compat.h"
#include "base/util/lock_timer.h"
#include "base/util/relation_name.h"
#include "base/util/short_locks.h"
#include "base/util/wait.h"
#include "ipc/apply/pinned_table.h"
#include "ipc/apply/rows_to_keep.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "schema/common/ddl_effects.h"
#include "schema/locks/held_tables.h"
#include "schema/locks/remote_waits.h"
#include "tables/definitions/table_dependents.h"
#include "tables/indexes/index_builder.h"
#include "transaction/capture/capture.h"

#define HOLDER_CHECK_MS 500		/* how often a wait looks for a deadlock across nodes */

#define CATCH_UP_WAIT_MS 2000		/* a node that is further behind is not waited for */
#define WORKER_RESTART_MS 2000	/* the postmaster restarts the apply worker after a second */
#define POLL_INTERVAL_MS 100
#define WATCH_INTERVAL_MS 500
#define MAX_IDLE_CHECKS 10
#define NO_DEADLOCK_TIMEOUT "2147483647"	/* our timer checks repeatedly instead */
#define MAX_DEADLOCKS 5			/* after that, the other transaction is aborted */

PG_FUNCTION_INFO_V1(quorum_hold_tables);

static uint32 origin = 0;		/* the node that opened this session */
static int	apply_pid = 0;		/* of the worker whose lock group it has joined */
static TimeoutId session_timer; /* fires for the rest of the session */
static Deadline grace_deadline;	/* when blocking transactions are aborted */
static bool yields_in_deadlock; /* is this session the one to give up its locks? */
static bool is_patient;			/* the current wait has no limit but lock_timeout */
static volatile sig_atomic_t yields_to_apply;	/* the timer has canceled that wait */

typedef struct HeldTable
{
	const char *schema_name;
	const char *name;
	LOCKMODE	mode;
	bool		only_waits;		/* only wait for the holders of conflicting locks */
	bool		with_dependents;	/* see HOLD_WITH_DEPENDENTS */
	bool		is_being_marked;
} HeldTable;

/*
 * A node that copies the tables applies nothing, so a lock would stay until the copy has ended.  But
 * the copy's workers and its pg_dump need that lock.  Such a node has no writers to hold off anyway.
 */
static bool
node_is_copying(void)
{
	return rows_to_keep_pending() || snapshot_attempt_is_running();
}

/*
 * Timer handler, run in signal context. Ends this session when its locks are useless or harmful:
 * the origin is lost (its processes may hang with their connections open), the apply worker has
 * restarted (it is then in another lock group, and would wait for us), the session has been idle
 * for long, or this node has begun a resync.
 */
static void
check_session_needed(void)
{
	static int	idle = 0;

	idle = MyProc != NULL && LOCAL_XID(MyProc) == InvalidLocalTransactionId ? idle + 1 : 0;
	if (known_node_is_lost(origin) || QuorumShmem->apply_pid != apply_pid || idle > MAX_IDLE_CHECKS ||
		node_is_copying())
		(void) kill(MyProcPid, SIGTERM);
}

static void
unpin_on_error(int code, Datum argument)
{
	pinned_table_let_go();
}

/* Safe in signal context, because the leader of a lock group keeps its PGPROC while it has members. */
static bool
apply_waits_for_same_lock(void)
{
	const volatile PGPROC *apply = MyProc->lockGroupLeader;
	const LOCK *lock = apply != NULL ? apply->waitLock : NULL;

	return lock != NULL && lock == MyProc->waitLock;
}

/* Timer handler, run in signal context while this session waits for a lock. */
static void
check_blockers(void)
{
	if (MyProc == NULL || *(LOCK *volatile *) &MyProc->waitLock == NULL)
		return;

	/*
	 * Stop a background index build that blocks us. Otherwise request a deadlock check. The process
	 * that detects a deadlock is the one that fails, so checking often spares the user's
	 * transaction.
	 */
	if (!index_builder_end_if_blocking() && yields_in_deadlock)
		CheckDeadLockAlert();
	if (!deadline_has_passed(grace_deadline))
		return;

	/* Apply has queued after us, in spite of the pin.  The log must not wait as long as we may, so queue again. */
	if (is_patient && apply_waits_for_same_lock())
	{
		yields_to_apply = true;
		InterruptPending = QueryCancelPending = true;
		SetLatch(MyLatch);
	}

	/* The grace period is over: have the lock watcher abort the transactions that block us. */
	pg_atomic_write_u32(&QuorumShmem->impatient_pid, (uint32) MyProcPid);
	shmem_wake_watcher();
}

/*
 * Joins the apply worker's lock group. Returns false if the worker is not running. Clients keep
 * writing while it restarts, so we wait for it, but only once in a session.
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
		deadline = deadline_in_ms(WORKER_RESTART_MS);
	while (apply_pid == 0)
	{
		int			pid = QuorumShmem->apply_pid;
		PGPROC	   *apply = pid != 0 ? BackendPidGetProc(pid) : NULL;

		if (apply != NULL && BecomeLockGroupMember(apply, pid))
			apply_pid = pid;
		else if (!wait_until(deadline, POLL_INTERVAL_MS, WAIT_READ))
			return false;
	}
	return true;
}

static void
set_for_now(const char *name, const char *value)
{
	(void) set_config_option(name, value, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
}

/*
 * Detects an origin that disappears without closing the connection, both during a lock wait and
 * between statements.
 */
static void
watch_connection(void)
{
	SetConfigOption("tcp_keepalives_idle", "1", PGC_USERSET, PGC_S_SESSION);
	SetConfigOption("tcp_keepalives_interval", "1", PGC_USERSET, PGC_S_SESSION);
	SetConfigOption("tcp_keepalives_count", "2", PGC_USERSET, PGC_S_SESSION);
	set_for_now("client_connection_check_interval", psprintf("%d", POLL_INTERVAL_MS));
	enable_timeout_after(CLIENT_CONNECTION_CHECK_TIMEOUT, POLL_INTERVAL_MS);
}

/* Starts the timer that runs until the session ends.  Any error stops it, and the origin goes on after a refused trial. */
static void
watch_origin(uint32 node_id)
{
	if (origin == 0)
	{
		origin = node_id;
		session_timer = RegisterTimeout(USER_TIMEOUT, check_session_needed);
	}
	if (!get_timeout_active(session_timer))
		enable_timeout_every(session_timer,
							 TimestampTzPlusMilliseconds(GetCurrentTimestamp(), WATCH_INTERVAL_MS),
							 WATCH_INTERVAL_MS);
}

/* Waits for the lock. After the grace period, the lock watcher decides about the blocking transactions. */
static void
lock_with_grace_period(Oid relid, LOCKMODE mode)
{
	if (ConditionalLockRelationOid(relid, mode))
		return;
	grace_deadline = deadline_in_ms(quorum_lock_grace_period_ms);
	PG_ENSURE_ERROR_CLEANUP(unpin_on_error, (Datum) 0);
	{
		pinned_table_ask(relid);
		remote_waits_set_patient(is_patient);
		lock_timer_start(check_blockers, POLL_INTERVAL_MS);
		LockRelationOid(relid, mode);
		lock_timer_stop();
		CHECK_FOR_INTERRUPTS(); /* the timer may have canceled the wait as it ended */
		remote_waits_set_patient(false);
	}
	PG_END_ENSURE_ERROR_CLEANUP(unpin_on_error, (Datum) 0);
	pinned_table_let_go();
}

/* Locks a table by name, because OIDs differ between nodes. */
static void
lock_table(const HeldTable *table)
{
	for (;;)
	{
		Oid			schema = get_namespace_oid(table->schema_name, true);
		Oid			relid = OidIsValid(schema) ? get_relname_relid(table->name, schema) : InvalidOid;

		if (!OidIsValid(relid))
			return;				/* not created here yet, or already dropped */
		is_patient = table->is_being_marked || relation_is_marked(relid);
		lock_with_grace_period(relid, table->mode);

		/* The table may have been renamed or replaced during the wait. If so, try again. */
		if (get_relname_relid(table->name, schema) == relid)
			return;
		UnlockRelationOid(relid, table->mode);
	}
}

/*
 * Once this session has stopped checking for deadlocks, it gets that error only if PostgreSQL refuses to queue
 * its request: a holder of the table waits for our weaker lock on it.  No retry would change that, and
 * the lock watcher helps only a process that waits.
 */
static bool
deserves_retry(int sqlstate)
{
	if (sqlstate == ERRCODE_T_R_DEADLOCK_DETECTED)
		return yields_in_deadlock;
	return sqlstate == ERRCODE_QUERY_CANCELED && yields_to_apply;
}

/*
 * Returns `count` if all tables are locked. After a deadlock, none of them is, and the result is
 * the position of the table that could not be locked.
 */
static int
lock_all_or_none(const HeldTable *tables, int count)
{
	Attempt		attempt;
	volatile int locked = 0;

	yields_to_apply = false;

	/* Use a subtransaction, whose rollback releases the locks taken so far. */
	attempt_begin(&attempt);
	PG_TRY();
	{
		while (locked < count)
			lock_table(&tables[locked++]);
		attempt_keep(&attempt);
	}
	PG_CATCH();
	{
		lock_timer_stop();
		if (!deserves_retry(geterrcode()))
			PG_RE_THROW();
		if (yields_to_apply)
			QueryCancelPending = false; /* a deadlock may have been reported first */
		FreeErrorData(attempt_failed_or_canceled(&attempt));
		locked--;
	}
	PG_END_TRY();
	return locked;
}

/* Locks all tables, retrying after deadlocks. Reorders the array. */
static void
lock_tables(HeldTable *tables, int count)
{
	set_for_now("deadlock_timeout", NO_DEADLOCK_TIMEOUT);
	for (int deadlocks = 0;; deadlocks++)
	{
		int			locked;
		HeldTable	missing;

		yields_in_deadlock = deadlocks < MAX_DEADLOCKS;
		locked = lock_all_or_none(tables, count);
		if (locked == count)
			return;

		/*
		 * Move the contended table to the front, so that we wait for it without holding the others.
		 */
		Assert(locked >= 0 && locked < count);
		missing = tables[locked];
		memmove(&tables[1], tables, (Size) locked * sizeof(HeldTable));
		tables[0] = missing;
	}
}

static bool
could_deadlock(VirtualTransactionId holder)
{
	const PGPROC *process = BackendIdGetProc(VXID_BACKEND_ID(holder));	/* NULL if it is prepared */
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum lock holder", ALLOCSET_SMALL_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	bool		result = process != NULL && may_wait_for_other_node(process->pid);

	MemoryContextSwitchTo(old_context);
	MemoryContextDelete(context);
	return result;
}

static void
await_transaction(void *holder)
{
	(void) VirtualXactLock(*(VirtualTransactionId *) holder, true);
}

/*
 * Like WaitForLockers(): it locks the holders' virtual transaction IDs, so that pg_blocking_pids() shows
 * the wait, and lock_timeout applies.  The other node's statement holds locks there, so this skips a
 * transaction that may be waiting for it (remote_waits.h).  When the statement then locks the table,
 * that transaction gets the grace period.
 */
static void
await_holders_of(Oid relid, LOCKMODE mode, bool only_users)
{
	VirtualTransactionId *holders;
	LOCKTAG		tag;
	int			count;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	holders = GetLockConflicts(&tag, mode, &count);
	for (int i = 0; i < count; i++)
	{
		Deadline	deadline = LockTimeout > 0 ? deadline_in_ms(LockTimeout) : NO_DEADLINE;
		const PGPROC *process = BackendIdGetProc(VXID_BACKEND_ID(holders[i]));

		/* A streaming worker, for one, may be applying the very transaction that waits here. */
		if (only_users && process != NULL && !process_works_for_user(process->pid))
			continue;
		while (!short_locks_probe(await_transaction, &holders[i], HOLDER_CHECK_MS, deadline))
			if (could_deadlock(holders[i]))
				break;
	}
}

/* Waits as CONCURRENTLY does: no transaction is aborted, and none queues behind this session. */
static void
await_holders(const HeldTable *tables, int count)
{
	set_for_now("deadlock_timeout", NO_DEADLOCK_TIMEOUT);
	for (int i = 0; i < count; i++)
	{
		Oid			relid = relation_in_schema(tables[i].schema_name, tables[i].name);
		bool		is_marked = relation_is_marked_or_suspended(relid);
		List	   *relids = list_make1_oid(relid);
		ListCell   *cell;

		foreach(cell, is_marked && tables[i].with_dependents ? table_dependents_list(relid) : NIL)
		{
			const ObjectAddress *object = lfirst(cell);

			relids = list_append_unique_oid(relids, ddl_relation_of(object->classId, object->objectId));
		}
		foreach(cell, list_delete_oid(relids, InvalidOid))
			await_holders_of(lfirst_oid(cell), tables[i].mode, is_marked);
	}
}

/* Parses the array that describe_tables() in cluster_locks.c builds. */
static HeldTable *
read_tables(ArrayType *array, int *count)
{
	Datum	   *texts;
	int			text_count;
	HeldTable  *tables;

	deconstruct_array(array, TEXTOID, -1, false, TYPALIGN_INT, &texts, NULL, &text_count);
	*count = text_count / 3;
	tables = palloc0((Size) *count * sizeof(HeldTable) + 1);
	for (int i = 0; i < *count; i++)
	{
		tables[i].schema_name = TextDatumGetCString(texts[3 * i]);
		tables[i].name = TextDatumGetCString(texts[3 * i + 1]);
		tables[i].mode = atoi(TextDatumGetCString(texts[3 * i + 2]));
		tables[i].with_dependents = strstr(TextDatumGetCString(texts[3 * i + 2]), HOLD_WITH_DEPENDENTS) != NULL;
		tables[i].only_waits = tables[i].mode < 0 && tables[i].mode >= -AccessExclusiveLock;
		if (tables[i].only_waits)
			tables[i].mode = -tables[i].mode;
		if (tables[i].mode < ShareLock || tables[i].mode > AccessExclusiveLock)
			ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
							errmsg("a table cannot be held in mode %d", tables[i].mode)));
	}
	return tables;
}

/* Sets up the session for its lock waits.  Returns the nest level of the settings, for end_waits(). */
static int
begin_waits(int timeout_ms)
{
	int			level = NewGUCNestLevel();

	set_for_now("lock_timeout", psprintf("%d", timeout_ms));
	watch_connection();
	return level;
}

static void
end_waits(int level)
{
	disable_timeout(CLIENT_CONNECTION_CHECK_TIMEOUT, false);
	AtEOXact_GUC(true, level);
}

bool
held_tables_block_writes(uint32 origin_id, int timeout_ms, const List *relids)
{
	HeldTable  *tables = palloc(list_length(relids) * sizeof(HeldTable));
	int			count = 0;
	int			level;
	ListCell   *cell;

	foreach(cell, relids)
	{
		const char *name = get_rel_name(lfirst_oid(cell));
		const char *schema_name = get_namespace_name(get_rel_namespace(lfirst_oid(cell)));

		if (name != NULL && schema_name != NULL)
			tables[count++] = (HeldTable) {schema_name, name, ShareRowExclusiveLock, .is_being_marked = true};
	}
	if (!join_apply_worker())
		return false;
	watch_origin(origin_id);
	level = begin_waits(timeout_ms);
	lock_tables(tables, count);
	end_waits(level);
	return true;
}

/*
 * The arguments are the origin's node ID, its applied index, the tables, and its lock_timeout.
 *
 * Returns this node's chosen index, which covers all writes that were committed here before the
 * locks were granted. Nothing is locked if it returns 0 (this node has no writers) or NULL (it has
 * no apply worker).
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
	level = begin_waits(PG_GETARG_INT32(3));

	/* Catch up with the origin if that is quick, so that the names mean the same tables here. */
	(void) read_wait_until_applied((uint64) PG_GETARG_INT64(1), CATCH_UP_WAIT_MS);
	if (count > 0 && tables[0].only_waits)
		await_holders(tables, count);
	else
	{
		/* These waits have no timer, so they need the server's own check for deadlocks. */
		replicated_schemas_lock_ddl(ShareLock);
		(void) replicated_schemas_lock(RowExclusiveLock);
		lock_tables(tables, count);
	}
	end_waits(level);
	PG_RETURN_INT64((int64) turn_chosen_index());
}
