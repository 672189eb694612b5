/*
 * stale_rows.c
 *	  The marks of databases whose unlogged tables are yet to be emptied; see the header.
 *
 * A mark is an empty file whose name is the OID of the database.  Sessions look for it only when
 * the apply worker has counted another round of marks.
 *
 * Invariant: a mark is removed only under the lock, by a process that has found or left all tables
 * empty.  So no worker empties a table after a session has gone on to write it.
 *
 * Locks: a heavyweight lock on the database, then ACCESS SHARE on one table at a time.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/stratnum.h"
#include "access/xlog.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
#include "storage/lock.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"

#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/catalog_scan.h"
#include "base/util/wait.h"
#include "ipc/apply/worker_slots.h"
#include "transaction/sessions/stale_rows.h"

#define MARK_DIRECTORY QUORUM_DIRECTORY "/stale_rows"
#define MARK_LOCK 0x5155		/* a sub-ID that PostgreSQL itself never locks */
#define TIMEOUT_MS 30000
#define POLL_MS 10
#define START_INTERVAL_MS 1000

/* Starts at 1, because marks outlast a restart. */
static pg_atomic_uint32 *rounds_of_marks = NULL;
static uint32 checked_round = 0;

static void
initialize_shared(void)
{
	pg_atomic_init_u32(rounds_of_marks, 1);
}

const SharedArea stale_rows_area = {
	.name = "pg_quorum stale rows",
	.pointer = &rounds_of_marks,
	.size = sizeof(pg_atomic_uint32),
	.initialize = initialize_shared
};

/* ---- the tables ---- */

bool
table_is_emptied_at_failover(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_RELATION &&
		get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED &&
		relation_has_replicated_schema(relid) && !table_keeps_rows_local(relid);
}

static bool
has_pages(Oid relid)
{
	Relation	relation = try_relation_open(relid, AccessShareLock);
	bool		result = relation != NULL && RelationGetNumberOfBlocks(relation) > 0;

	if (relation != NULL)
		relation_close(relation, AccessShareLock);
	return result;
}

List *
unlogged_tables_with_rows(void)
{
	List	   *relids = NIL;
	ScanKeyData key;
	ListCell   *cell;

	if (!database_capture_is_complete())
		return NIL;
	ScanKeyInit(&key, Anum_pg_class_relpersistence, BTEqualStrategyNumber, F_CHAREQ,
				CharGetDatum(RELPERSISTENCE_UNLOGGED));
	foreach(cell, catalog_scan(RelationRelationId, InvalidOid, NULL, 1, &key))
	{
		Oid			relid = ((Form_pg_class) GETSTRUCT((HeapTuple) lfirst(cell)))->oid;

		if (table_is_emptied_at_failover(relid) && has_pages(relid))
			relids = lappend_oid(relids, relid);
	}
	return relids;
}

/* ---- the marks ---- */

static char *
path_of(Oid database)
{
	return psprintf(MARK_DIRECTORY "/%u", database);
}

static bool
is_marked(Oid database)
{
	return access(path_of(database), F_OK) == 0;
}

static void
mark(Oid database)
{
	int			file = BasicOpenFile(path_of(database), O_WRONLY | O_CREAT);

	if (file < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not create file \"%s\": %m", path_of(database))));
	close(file);
}

static void
unmark(Oid database)
{
	if (unlink(path_of(database)) != 0 && errno != ENOENT)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not remove file \"%s\": %m", path_of(database))));
	fsync_fname(MARK_DIRECTORY, true);
}

static void
unmark_dropped_databases(void)
{
	DIR		   *directory = AllocateDir(MARK_DIRECTORY);
	const struct dirent *entry;

	while ((entry = ReadDir(directory, MARK_DIRECTORY)) != NULL)
		if (OidIsValid(atooid(entry->d_name)) && get_database_name(atooid(entry->d_name)) == NULL)
			unmark(atooid(entry->d_name));
	FreeDir(directory);
}

void
stale_rows_mark_databases(void)
{
	ListCell   *cell;

	if (!instance_is_replicated())
		return;
	if (MakePGDirectory(MARK_DIRECTORY) != 0 && errno != EEXIST)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not create directory \"%s\": %m", MARK_DIRECTORY)));
	unmark_dropped_databases();
	foreach(cell, tagged_databases())
		mark(((TaggedDatabase *) lfirst(cell))->oid);
	fsync_fname(MARK_DIRECTORY, true);
	fsync_fname(QUORUM_DIRECTORY, true);
	pg_atomic_fetch_add_u32(rounds_of_marks, 1);
}

static LOCKTAG
mark_lock(void)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, DatabaseRelationId, MyDatabaseId, MARK_LOCK);
	return tag;
}

bool
stale_rows_lock(void)
{
	LOCKTAG		tag = mark_lock();

	(void) LockAcquire(&tag, ExclusiveLock, true, false);
	AcceptInvalidationMessages();
	return is_marked(MyDatabaseId);
}

void
stale_rows_unmark(void)
{
	unmark(MyDatabaseId);
}

/* ---- sessions ---- */

/* Removes the mark if no table has rows, and otherwise starts the worker now and then. */
static void
try_to_remove(Deadline *next_start)
{
	LOCKTAG		tag = mark_lock();

	if (LockAcquire(&tag, ExclusiveLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
		return;
	AcceptInvalidationMessages();
	if (unlogged_tables_with_rows() == NIL)
		unmark(MyDatabaseId);
	else if (interval_is_due(next_start, START_INTERVAL_MS))
		(void) worker_launch_evicting(WORKER_UNLOGGED_TABLES, workers_default_database, NULL);
	(void) LockRelease(&tag, ExclusiveLock, false);
}

static pg_noinline bool
await_removal(void)
{
	Deadline	deadline = deadline_in_ms(TIMEOUT_MS);
	Deadline	next_start = 0;

	while (is_marked(MyDatabaseId))
	{
		try_to_remove(&next_start);
		if (is_marked(MyDatabaseId) && !wait_until(deadline, POLL_MS, WAIT_TURN))
			return false;
	}
	return true;
}

pg_attribute_hot void
stale_rows_remove(int elevel)
{
	uint32		round = pg_atomic_read_u32(rounds_of_marks);

	if (likely(round == checked_round) || !IsTransactionState())
		return;
	if (own_database_tag() == 0 || RecoveryInProgress() || await_removal())
		checked_round = round;
	else
		ereport(elevel,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("could not empty the unlogged tables of this database after a failover"),
				 errdetail("The worker for that has not started, or has failed."),
				 errhint("See the server log, and check that max_worker_processes leaves room for it.")));
}

void
stale_rows_utility(UtilityCall *call)
{
	const CreatedbStmt *create = (const CreatedbStmt *) call->statement->utilityStmt;
	const char *template = "template1";
	bool		is_stale;
	ListCell   *cell;

	if (!IsA(create, CreatedbStmt) || !instance_is_replicated())
	{
		utility_goes_on(call);
		return;
	}
	foreach(cell, create->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "template") == 0 &&
			lfirst_node(DefElem, cell)->arg != NULL)
			template = defGetString(lfirst(cell));
	is_stale = is_marked(get_database_oid(template, true));
	utility_goes_on(call);
	if (!is_stale)
		return;
	CommandCounterIncrement();
	mark(get_database_oid(create->dbname, false));
	fsync_fname(MARK_DIRECTORY, true);
}
