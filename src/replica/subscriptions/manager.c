/*
 * manager.c
 *	  The worker "quorum subscriptions", which removes, takes over and adopts subscriptions.
 *
 * The apply worker starts it when the leader term changes or another process asks for it.  It exits
 * after one round, because a subscription's own workers need its place among max_worker_processes.
 * It writes as a client does, and never contacts a publisher.
 *
 * Locks: see local_copy.c.  Each subscription has its own transaction, with a lock timeout.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_subscription.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "port/atomics.h"
#include "postmaster/bgworker.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "storage/spin.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/wait.h"
#include "base/util/worker_cleanup.h"
#include "base/util/worker_step.h"
#include "ipc/apply/worker_slots.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/turn.h"
#include "replica/subscriptions/local_copy.h"
#include "replica/subscriptions/manager.h"
#include "replica/subscriptions/registry.h"
#include "replica/subscriptions/subscriptions.h"
#include "transaction/sessions/writer.h"

#define POLL_MS 20
#define ELECTION_WAIT_MS 2000
#define RETRY_MS 500			/* after a conflict or a change of the term */
#define RECHECK_MS 5000			/* of what an administrator has to change first */
#define MAX_FAILED_GROUPS 64	/* a group that is forgotten only fails once more */

typedef struct FailedGroup
{
	Oid			subscription;
	Oid			table;
	XLogRecPtr	lsn;
} FailedGroup;

typedef struct ManagerShared
{
	pg_atomic_uint64 due;		/* a Deadline for the next round */
	pg_atomic_uint32 adoptions;
	slock_t		mutex;			/* for the rest */
	uint32		failure_count;
	FailedGroup failures[MAX_FAILED_GROUPS];	/* a ring */
} ManagerShared;

static ManagerShared *shared = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u64(&shared->due, NO_DEADLINE);
	pg_atomic_init_u32(&shared->adoptions, 0);
	SpinLockInit(&shared->mutex);
}

const SharedArea subscriptions_area = {
	.name = "pg_quorum subscriptions",
	.pointer = &shared,
	.size = sizeof(ManagerShared),
	.initialize = initialize_shared
};

void
subscriptions_count_adoption(void)
{
	pg_atomic_fetch_add_u32(&shared->adoptions, 1);
}

uint32
subscriptions_adoption_count(void)
{
	return pg_atomic_read_u32(&shared->adoptions);
}

void
subscriptions_note_failed_group(Oid subscription, Oid table, XLogRecPtr lsn)
{
	SpinLockAcquire(&shared->mutex);
	shared->failures[shared->failure_count++ % MAX_FAILED_GROUPS] = (FailedGroup) {subscription, table, lsn};
	SpinLockRelease(&shared->mutex);
}

XLogRecPtr
subscriptions_failed_group_lsn(Oid subscription, Oid table)
{
	XLogRecPtr	lsn = InvalidXLogRecPtr;

	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < MAX_FAILED_GROUPS; i++)
		if (shared->failures[i].subscription == subscription && shared->failures[i].table == table)
			lsn = Max(lsn, shared->failures[i].lsn);
	SpinLockRelease(&shared->mutex);
	return lsn;
}

static void
schedule(int delay_ms)
{
	uint64		wanted = (uint64) deadline_in_ms(delay_ms);
	uint64		due = pg_atomic_read_u64(&shared->due);

	while (wanted < due && !pg_atomic_compare_exchange_u64(&shared->due, &due, wanted))
		;
}

void
subscriptions_request_manager(int delay_ms)
{
	schedule(delay_ms);
	shmem_wake_apply();
}

/* ---- in the apply worker ---- */

/* Spares a cluster without subscriptions the process. */
static bool
may_have_subscriptions(void)
{
	MemoryContext context = CurrentMemoryContext;
	bool		may_have = true;

	StartTransactionCommand();
	if (ConditionalLockRelationOid(SubscriptionRelationId, AccessShareLock))
	{
		Relation	catalog = table_open(SubscriptionRelationId, NoLock);

		may_have = RelationGetNumberOfBlocks(catalog) > 0 || registry_is_replicated();
		table_close(catalog, NoLock);
	}
	CommitTransactionCommand();
	MemoryContextSwitchTo(context);
	return may_have;
}

static void
start_manager(void)
{
	static BackgroundWorkerHandle *handle = NULL;
	static bool has_complained = false;
	MemoryContext context;
	pid_t		pid;
	bool		has_started;

	pg_atomic_write_u64(&shared->due, NO_DEADLINE);
	if (handle != NULL && GetBackgroundWorkerPid(handle, &pid) != BGWH_STOPPED)
	{
		schedule(RETRY_MS);
		return;
	}
	if (handle != NULL)
		pfree(handle);
	handle = NULL;

	/* The postmaster starts it again only if it fails or is terminated. */
	context = MemoryContextSwitchTo(TopMemoryContext);
	has_started = worker_launch_evicting(WORKER_SUBSCRIPTIONS, InvalidOid, &handle);
	MemoryContextSwitchTo(context);
	if (!has_started)
		schedule(RETRY_MS);
	if (!has_started && !has_complained)
		ereport(LOG,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("could not start the worker that moves subscriptions to the leader"),
				 errdetail("All %d background workers are in use.", max_worker_processes),
				 errhint("Raise max_worker_processes, and restart the server.")));
	has_complained = !has_started;
}

void
subscriptions_follow(void)
{
	static uint64 seen_term_start = PG_UINT64_MAX;
	static uint64 seen_incarnation = 0;
	static bool was_applied = false;
	uint64		incarnation = *(volatile uint64 *) &QuorumShmem->identity.incarnation;
	uint64		term_start = pg_atomic_read_u64(&LeaderTermShmem->opened_index);
	bool		is_applied = turn_applied_index() >= term_start;
	Deadline	due;

	/*
	 * Look twice for each term.  A leftover copy may keep this node from applying earlier entries,
	 * such as DROP ROLE.  And only after applying them does it know all cluster subscriptions.
	 * In multi-primary mode, force_new_cluster() shows only as a restart of the consensus worker.
	 */
	if ((term_start != seen_term_start || is_applied != was_applied || incarnation != seen_incarnation) &&
		may_have_subscriptions())
		schedule(0);
	seen_incarnation = incarnation;
	seen_term_start = term_start;
	was_applied = is_applied;
	due = (Deadline) pg_atomic_read_u64(&shared->due);
	if (due != NO_DEADLINE && deadline_has_passed(due))
		start_manager();
}

long
subscriptions_timeout_ms(long timeout_ms)
{
	Deadline	due = (Deadline) pg_atomic_read_u64(&shared->due);

	if (due == NO_DEADLINE)
		return timeout_ms;
	return timeout_ms < 0 ? ms_until(due) : Min(timeout_ms, ms_until(due));
}

/* ---- steps, each in a transaction of its own ---- */

static SqlResult listed;		/* by the last list_...() step */
static ErrorData *last_error;	/* of the last step that failed */

static void
list_rows(const char *query)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

	listed = registry_query("%s", query);
	MemoryContextSwitchTo(context);
}

static void
remove_unwanted(const char *unused)
{
	registry_catch_up();
	local_copies_remove_unwanted();
}

static void
list_to_take_over(const char *unused)
{
	if (registry_is_replicated())
		list_rows(psprintf("SELECT id FROM quorum.subscription AS r WHERE %s", sql_runs_here()));
}

static void
take_over(const char *id)
{
	(void) local_copy_take_over(id);
}

static void
record_error(const char *id)
{
	char	   *text = quote_literal_cstr(last_error->message);
	SqlResult	row = registry_query("UPDATE quorum.subscription SET last_error = %s"
									 " WHERE id = '%s' AND last_error IS DISTINCT FROM %s RETURNING name",
									 text, id, text);

	if (row.row_count > 0)
		ereport(WARNING,
				(errcode(last_error->sqlerrcode),
				 errmsg("could not take over subscription \"%s\": %s", sql_text(&row, 0, 0),
						last_error->message),
				 last_error->hint != NULL ? errhint("%s", last_error->hint) : 0));
}

static void
list_own_subscriptions(const char *unused)
{
	list_rows("SELECT s.oid FROM pg_subscription AS s WHERE " IN_THIS_DATABASE " AND NOT " IS_COPY);
}

static void
adopt(const char *subid_text)
{
	Oid			subid = atooid(subid_text);

	if (!registry_can_adopt() || !registry_is_adoptable(subid) || !registry_is_streaming(subid))
		return;
	registry_replicate();
	LockSharedObject(SubscriptionRelationId, subid, 0, AccessExclusiveLock);
	if (!registry_is_adoptable(subid))
		return;
	registry_adopt(subid);
	ereport(LOG,
			(errmsg("making subscription \"%s\" follow the leader", get_subscription_name(subid, false))));
}

/* ---- one round ---- */

static int	next_round_ms = INT_MAX;

static void
repeat_after(int delay_ms)
{
	next_round_ms = Min(next_round_ms, delay_ms);
}

static bool
passes_by_itself(int sqlstate)
{
	return ERRCODE_TO_CATEGORY(sqlstate) == ERRCODE_TRANSACTION_ROLLBACK ||
		sqlstate == ERRCODE_READ_ONLY_SQL_TRANSACTION || sqlstate == ERRCODE_LOCK_NOT_AVAILABLE ||
		sqlstate == ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN || sqlstate == ERRCODE_QUERY_CANCELED;
}

/* Returns false after an error that an administrator should hear of, which is then in last_error. */
static bool
try_step(void (*step) (const char *), const char *argument)
{
	volatile bool is_fine = true;

	worker_assert_holds_nothing();
	PG_TRY();
	{
		worker_begin_transaction();
		step(argument);
		worker_commit_transaction();
	}
	PG_CATCH();
	{
		last_error = worker_recover(TopMemoryContext);
		is_fine = passes_by_itself(last_error->sqlerrcode);
		repeat_after(is_fine ? RETRY_MS : RECHECK_MS);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(TopMemoryContext);
	return is_fine;
}

static void
run_step(void (*step) (const char *), const char *argument)
{
	if (!try_step(step, argument))
		ereport(LOG,
				(errcode(last_error->sqlerrcode),
				 errmsg("could not make subscriptions follow the leader: %s", last_error->message),
				 last_error->detail != NULL ? errdetail_internal("%s", last_error->detail) : 0,
				 last_error->hint != NULL ? errhint("%s", last_error->hint) : 0));
}

static SqlResult
run_listing(void (*step) (const char *))
{
	listed = (SqlResult) {0};
	run_step(step, NULL);
	return listed;
}

static void
run_round(void)
{
	int64		term = current_term();
	SqlResult	rows;

	run_step(remove_unwanted, NULL);
	rows = run_listing(list_to_take_over);
	for (uint64 i = 0; i < rows.row_count; i++)
		if (!try_step(take_over, sql_text(&rows, i, 0)))
			run_step(record_error, sql_text(&rows, i, 0));
	if (term > 0)
	{
		rows = run_listing(list_own_subscriptions);
		for (uint64 i = 0; i < rows.row_count; i++)
			run_step(adopt, sql_text(&rows, i, 0));

		/* An upgrade, replicating its tables, or its start can make one of them adoptable at any time. */
		if (rows.row_count > 0)
			repeat_after(RECHECK_MS);
	}
	if (current_term() != term)
		repeat_after(0);
}

static bool
leader_is_known(void)
{
	return writer_is_multi_primary() || pg_atomic_read_u32(&LeaderTermShmem->is_settled) != 0;
}

void
quorum_subscriptions_main(Datum argument)
{
	Deadline	deadline = deadline_in_ms(ELECTION_WAIT_MS);

	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	worker_connect();
	SetConfigOption("lock_timeout", "2s", PGC_SUSET, PGC_S_OVERRIDE);
	while (!leader_is_known() && wait_until(deadline, POLL_MS, WAIT_WRITER))
		;
	if (!leader_is_known())
		repeat_after(RETRY_MS);
	run_round();
	if (next_round_ms != INT_MAX)
		subscriptions_request_manager(next_round_ms);
}
