/*
 * instance_upkeep.c
 *	  The worker "quorum databases", which finishes what database commands have left to do.
 *
 * On every node it removes dropped databases and the files of failed creations, and has the extension
 * installed, updated or removed as the stage of each database says.  On the leader it also cancels
 * adoptions that were interrupted.  It keeps no state, so it can be ended at any time.
 *
 * Must never remove a database or its tag while a restart could replay an entry with that tag.
 *
 * Locks: those of DROP DATABASE, on a database that the log no longer names.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "storage/procarray.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "api/replicate/instance_upkeep.h"
#include "api/replicate/other_copies.h"
#include "base/catalog/instance.h"
#include "base/node/upkeep_request.h"
#include "base/node/workers.h"
#include "base/util/wait.h"
#include "base/util/worker_step.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/turn.h"
#include "schema/common/schema_tables.h"
#include "schema/databases/database_changes.h"
#include "schema/databases/database_extension.h"
#include "schema/databases/database_files.h"
#include "schema/databases/database_sessions.h"
#include "schema/databases/database_stage.h"
#include "schema/databases/database_job.h"
#include "transaction/capture/capture.h"
#include "transaction/sessions/writer.h"

#define ADOPTIONS_LOCK 0x5141	/* a sub-ID that PostgreSQL itself never locks */
#define POSITION_TIMEOUT_MS 5000
#define POLL_MS 10
#define RETRY_MS 1000
#define RETRY_AFTER_FAILURE_MS 10000

static Oid	current_database = InvalidOid;

bool
instance_lock_adoptions(bool waits)
{
	LOCKTAG		tag;
	bool		is_locked;

	SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId, InvalidOid, ADOPTIONS_LOCK);
	is_locked = LockAcquire(&tag, ExclusiveLock, false, !waits) != LOCKACQUIRE_NOT_AVAIL;
	AcceptInvalidationMessages();
	return is_locked;
}

/* ---- steps ---- */

static void
report_lag(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_IN_USE),
			 errmsg("this node has not applied the log yet"),
			 errhint("Retry.")));
}

/*
 * A restart replays the log from the position row of quorum.database, so that must have passed the
 * database's last entry.  The caller's commit follows that row in the WAL.
 */
static void
await_home_position(Oid database)
{
	Deadline	deadline = deadline_in_ms(POSITION_TIMEOUT_MS);
	uint64		index = database_stage_index(database);

	while (index > 0 && !(turn_is_initialised() && turn_is_recorded(index)))
		if (!wait_until(deadline, POLL_MS, WAIT_TURN))
			report_lag();
}

static void
cancel_adoption(Oid database)
{
	writer_act_as_client();

	/* The transaction that ends the adoption holds the lock.  It may have left its entry behind. */
	database_stage_lock(database);
	gate_put_fence_of_nothing();
	if (!read_wait_until_applied(turn_chosen_index(), POSITION_TIMEOUT_MS))
		report_lag();
	AcceptInvalidationMessages();
	InvalidateCatalogSnapshot();
	if (database_adoption_is_open(database))
		database_change(&(DatabaseRecord) {.action = DATABASE_CANCEL_ADOPTION,
						.tag = tagged_database_by_oid(database)->tag});
}

void
instance_cancel_adoption(Oid database)
{
	worker_begin_transaction();
	cancel_adoption(database);
	worker_commit_transaction();
}

static void
remove_tag(void *database)
{
	database_set_tag(*(Oid *) database, 0, false);
}

static bool
is_released_with_tag(Oid database)
{
	return database_stage(database) == STAGE_RELEASED && tagged_database_by_oid(database) != NULL;
}

void
instance_untag_released(Oid database)
{
	worker_begin_transaction();
	if (is_released_with_tag(database))
	{
		await_home_position(database);
		database_stage_lock(database);
		if (is_released_with_tag(database))
		{
			database_end_workers(database);
			schema_do_own_work(remove_tag, &database);
		}
	}
	worker_commit_transaction();
}

/* This also drops the replication slots that the database has on this node. */
static void
drop_files(void *name)
{
	dropdb(name, true, true);
}

static void
run_job(Oid database, void (*function) (void))
{
	ErrorData  *error = database_job_run(&(DatabaseJob) {.database = database, .function = function});

	if (error != NULL)
		ereport(ERROR, (errcode(error->sqlerrcode), errmsg_internal("%s", error->message)));
}

/* The database is closed, so it stays as it is once its sessions have gone. */
static bool
is_empty(Oid database)
{
	int			sessions = 0;
	int			prepared = 0;
	ErrorData  *error;

	if (CountOtherDBBackends(database, &sessions, &prepared))
	{
		if (sessions > 0)
			database_report_in_use(database, false, sessions, prepared);
		return false;
	}
	error = database_job_run(&(DatabaseJob) {.database = database, .function = other_copy_check_empty});
	if (error != NULL && error->sqlerrcode != ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE)
		ereport(ERROR, (errcode(error->sqlerrcode), errmsg_internal("%s", error->message)));
	return error == NULL;
}

/* This node's own database, whose name an adoption takes.  Afterwards it is dropped if it is empty. */
static void
tend_replaced(void *argument)
{
	Oid			database = *(Oid *) argument;
	const char *name = get_database_name(database);
	const TaggedDatabase *adopted;
	bool		drops;

	if (name == NULL || strncmp(name, REPLACED_PREFIX, strlen(REPLACED_PREFIX)) != 0)
		return;
	database_end_all_sessions(database);
	adopted = tagged_database_by_tag((uint32) strtou64(name + strlen(REPLACED_PREFIX), NULL, 10));
	if (adopted != NULL && database_adoption_is_open(adopted->oid))
		return;

	/* The entry that has ended the adoption may have settled this database too. */
	database_stage_lock(database);
	if (database_stage(database) != STAGE_REPLACED)
		return;
	drops = is_empty(database);
	database_settle_replaced(database, adopted != NULL && !adopted->is_dropped ?
							 NameStr(adopted->name) : "replaced", drops);
}

static void
tend_database(void)
{
	Oid			database = current_database;
	const TaggedDatabase *tagged;
	DatabaseStage stage;

	worker_begin_transaction();
	tagged = tagged_database_by_oid(database);
	stage = database_stage(database);
	if (tagged != NULL && tagged->is_dropped)
	{
		database_end_all_sessions(database);
		await_home_position(database);
		database_stage_lock(database);
		schema_do_own_work(drop_files, pstrdup(NameStr(tagged->name)));
	}
	else if (stage == STAGE_REPLACED)
		schema_do_own_work(tend_replaced, &database);
	else if (database_adoption_is_open(database))
	{
		/* Until it ends, this node may become the leader. */
		upkeep_request(RETRY_MS);
		if (pg_atomic_read_u64(&LeaderTermShmem->held_index) != NO_LEADER_TERM && instance_lock_adoptions(false))
			cancel_adoption(database);
	}
	worker_commit_transaction();
	if (stage == STAGE_NEEDS_EXTENSION)
		run_job(database, database_extension_install);
	if (stage == STAGE_RELEASED)
	{
		instance_untag_released(database);
		run_job(database, database_extension_remove);
	}
}

static void
clean_up_files(void)
{
	if (!database_files_clean_up())
		upkeep_request(RETRY_MS);
}

/* ---- the process ---- */

static void
note_result(const ErrorData *error)
{
	bool		is_expected;

	if (error == NULL)
		return;

	/* Locks, worker slots, a lagging apply and a change of the leader need no attention. */
	is_expected = error->sqlerrcode == ERRCODE_OBJECT_IN_USE ||
		error->sqlerrcode == ERRCODE_CONFIGURATION_LIMIT_EXCEEDED ||
		error->sqlerrcode == ERRCODE_READ_ONLY_SQL_TRANSACTION ||
		ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_TRANSACTION_ROLLBACK;
	ereport(is_expected ? LOG : WARNING,
			(errcode(error->sqlerrcode),
			 errmsg("upkeep of databases is postponed: %s", error->message),
			 OidIsValid(current_database) ? errdetail("The database has OID %u.", current_database) : 0));
	upkeep_request(is_expected ? RETRY_MS : RETRY_AFTER_FAILURE_MS);
}

static void
make_pass(MemoryContext context)
{
	List	   *databases;
	ListCell   *cell;

	worker_begin_transaction();
	MemoryContextSwitchTo(context);
	databases = all_databases();
	worker_commit_transaction();
	MemoryContextSwitchTo(context);
	foreach(cell, databases)
	{
		current_database = lfirst_oid(cell);
		note_result(worker_try(tend_database, 0));
	}
	current_database = InvalidOid;
	note_result(worker_try_in_transaction(clean_up_files, 0));
}

static void
at_exit(int code, Datum argument)
{
	if (code != 0)
		upkeep_request(RETRY_AFTER_FAILURE_MS);
	upkeep_end();
}

void
quorum_instance_upkeep_main(Datum argument)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "quorum databases",
												  ALLOCSET_DEFAULT_SIZES);

	worker_accept_signals();
	if (!upkeep_begin())
		return;
	before_shmem_exit(at_exit, (Datum) 0);
	if (!upkeep_take_request())
		return;
	worker_connect();
	do
	{
		make_pass(context);
		MemoryContextReset(context);
	} while (upkeep_take_request());
}
