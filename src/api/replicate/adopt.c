/*
 * adopt.c
 *	  quorum.adopt_database(), and quorum.replicate_database() on a cluster of one.
 *
 * Runs in a client backend.  schema/dump/adoption.h describes the method.  The function does all
 * in the caller's transaction, and so locks every table.  The procedure first creates the triggers
 * in transactions of its own.  If it is interrupted they stay, and the next call does the rest.
 *
 * Locks: those of schema/dump/adoption.c, after one that keeps nodes from joining.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "storage/lmgr.h"
#include "tcop/pquery.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "api/replicate/adopt.h"
#include "api/replicate/adoption_check.h"
#include "api/replicate/schema_check.h"
#include "base/catalog/adoption_state.h"
#include "base/catalog/database_state.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/shmem.h"
#include "base/util/short_locks.h"
#include "base/util/worker_step.h"
#include "schema/common/schema_tables.h"
#include "schema/dump/adoption.h"
#include "transaction/capture/capture.h"

#define TABLES_PER_BATCH 16

PG_FUNCTION_INFO_V1(quorum_adopt_database);

/* ---- the transaction that adopts ---- */

/* Why the database cannot be adopted, for DETAIL; NULL if it can. */
static const char *
find_obstacle(void)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	int			member_count;

	shmem_get_status(status);
	member_count = status->member_count;
	pfree(status);
	if (replicated_schemas_exist())
		return "The database or some of its schemas are already replicated.";
	if (member_count != 1)
		return "The cluster has other members, which need the rows from the log.";
	return NULL;
}

/* Sets *adopted to the record, unless an obstacle has appeared. */
static void
adopt(void *adopted)
{
	SchemaRecord *record;
	StringInfoData bytes;

	adoption_block_joins();
	adoption_block_ddl();
	if (find_obstacle() != NULL)
		return;
	adoption_check_definitions();
	record = adoption_mark_database();
	initStringInfo(&bytes);
	schema_record_put(&bytes, record);
	capture_begin_table();
	capture_add_at(capture_place(), bytes.data, bytes.len);
	*(SchemaRecord **) adopted = record;
}

static char *
describe(const SchemaRecord *record)
{
	return psprintf("%d tables were adopted, and no rows were copied.", list_length(record->tables));
}

bool
adopt_in_this_transaction(void)
{
	SchemaRecord *record = NULL;
	Backoff		backoff = {0};

	if (find_obstacle() != NULL)
		return false;
	adoption_check_all();
	while (!short_locks_try(&backoff, adopt, (void *) &record))
		short_locks_back_off(&backoff);
	if (record == NULL)
		return false;
	ereport(NOTICE,
			(errmsg("the database is replicated from the commit of this transaction on"),
			 errdetail_internal("%s", describe(record))));
	return true;
}

/* ---- the procedure ---- */

static void
refuse_obstacle(void)
{
	const char *obstacle = find_obstacle();

	if (obstacle != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the database cannot be adopted"),
				 errdetail_internal("%s", obstacle),
				 errhint("Call quorum.replicate_database(), which blocks writes while it copies the rows.")));
}

static void
commit_and_begin(void)
{
	MemoryContext context = CurrentMemoryContext;

	if (ActivePortal != NULL)
	{
		SPI_commit();
		return;
	}
	worker_commit_transaction();
	worker_begin_transaction();
	MemoryContextSwitchTo(context);
}

/*
 * Commits, also after a failed attempt: CREATE INDEX CONCURRENTLY would wait for our snapshot while
 * we wait for its lock.
 */
static bool
try_and_commit(Backoff *backoff, void (*action) (void *argument), void *argument)
{
	bool		has_succeeded;

	EnsurePortalSnapshotExists();
	has_succeeded = short_locks_try(backoff, action, argument);
	commit_and_begin();
	if (!has_succeeded)
		short_locks_back_off(backoff);
	return has_succeeded;
}

typedef struct Batch
{
	List	   *tables;			/* Oid: all that are still to do */
	List	   *busy;			/* Oid: those of the first TABLES_PER_BATCH that were skipped */
} Batch;

/* Waits only for the first table, so it never holds one table while it waits for another. */
static void
create_some_triggers(void *argument)
{
	Batch	   *batch = argument;
	List	   *locked = NIL;
	ListCell   *cell;

	adoption_block_joins();
	adoption_block_ddl();		/* GRANT updates a table's row in pg_class without locking the table */
	refuse_obstacle();
	short_lock_relations(list_make1_oid(linitial_oid(batch->tables)), ShareRowExclusiveLock);
	batch->busy = NIL;
	for (int i = 0; i < Min(list_length(batch->tables), TABLES_PER_BATCH); i++)
	{
		Oid			relid = list_nth_oid(batch->tables, i);

		if (ConditionalLockRelationOid(relid, ShareRowExclusiveLock))
			locked = lappend_oid(locked, relid);
		else
			batch->busy = lappend_oid(batch->busy, relid);
	}

	/* Some may have been dropped or altered since they were listed. */
	foreach(cell, schema_tables_to_adopt(locked))
		adoption_create_triggers(lfirst_oid(cell));

	/* Do not hold the locks for a flush or a standby.  Triggers that a crash takes are made again. */
	(void) set_config_option("synchronous_commit", "off", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0, false);
}

static void
create_all_triggers(void)
{
	Batch		batch;

	EnsurePortalSnapshotExists();
	batch.tables = adoption_tables_without_triggers();
	while (batch.tables != NIL)
	{
		Backoff		backoff = {0};

		while (!try_and_commit(&backoff, create_some_triggers, &batch))
			;
		batch.tables = list_delete_first_n(batch.tables, Min(list_length(batch.tables), TABLES_PER_BATCH));
		batch.tables = list_concat(batch.tables, batch.busy);
	}
}

void
adopt_prepare_tables(void)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "quorum adoption", ALLOCSET_DEFAULT_SIZES);

	worker_begin_transaction();
	MemoryContextSwitchTo(context);
	if (find_obstacle() == NULL)
	{
		adoption_check_all();
		commit_and_begin();
		create_all_triggers();
	}
	worker_commit_transaction();
	MemoryContextDelete(context);
}

/* Another call may have finished the work. */
static void
adopt_or_refuse(void *adopted)
{
	schema_check_writer();
	database_state_lock(ShareLock);
	adopt(adopted);
	if (!database_capture_is_complete())
		refuse_obstacle();
}

Datum
quorum_adopt_database(PG_FUNCTION_ARGS)
{
	SchemaRecord *record = NULL;
	Backoff		backoff = {0};

	if (fcinfo->context == NULL || !IsA(fcinfo->context, CallContext) || ((CallContext *) fcinfo->context)->atomic)
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("quorum.adopt_database() cannot run inside a transaction block or a function"),
				 errdetail("The procedure commits after every few tables."),
				 errhint("Send the CALL as a statement of its own.")));
	if (SPI_connect_ext(SPI_OPT_NONATOMIC) != SPI_OK_CONNECT)
		elog(ERROR, "SPI_connect failed");
	if (!database_capture_is_complete())
	{
		schema_check_writer();
		refuse_obstacle();
		adoption_check_all();
		SPI_commit();
		do
			create_all_triggers();
		while (!try_and_commit(&backoff, adopt_or_refuse, (void *) &record));
	}
	if (record == NULL)
		ereport(NOTICE, (errmsg("the database is already replicated")));
	else
		ereport(NOTICE, (errmsg("the database is replicated"), errdetail_internal("%s", describe(record))));
	SPI_finish();
	PG_RETURN_VOID();
}
