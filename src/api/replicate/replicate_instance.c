/*
 * replicate_instance.c
 *	  quorum.replicate_instance(), which replicates all databases of the server.
 *
 * The work takes several transactions in each database, so the caller's backend has workers do it
 * (schema/databases/database_job.h), and writes nothing itself.  A database is adopted in two
 * entries.  The first, in quorum.database, gives it a tag, and gives the other nodes an empty copy.
 * The second, in the database itself, is that of quorum.replicate_database().  If the second does
 * not follow, a third one undoes the first (instance_upkeep.c).
 *
 * Locks: the adoptions lock in the caller; the stage lock and those of replicate_schema.c in workers.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/tuplestore.h"

#include "api/replicate/adopt.h"
#include "api/replicate/instance_upkeep.h"
#include "api/replicate/other_copies.h"
#include "api/replicate/replicate_schema.h"
#include "api/replicate/schema_check.h"
#include "base/catalog/adoption_state.h"
#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/node/upkeep_request.h"
#include "base/util/attempt.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "base/util/worker_step.h"
#include "ipc/proposals/turn.h"
#include "schema/databases/database_changes.h"
#include "schema/databases/database_extension.h"
#include "schema/databases/database_stage.h"
#include "schema/databases/database_job.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

#define SLOT_TIMEOUT_MS 30000

PG_FUNCTION_INFO_V1(quorum_replicate_instance);

/* What the workers are told. */
typedef struct Adoption
{
	Oid			database;
	NameData	name;			/* under which the other nodes were examined */
	bool		overwrite;
	bool		has_extension;
	int			discarding_count;
	uint32		discarding_nodes[QUORUM_MAX_MEMBERS];
} Adoption;

#define JOB ((const Adoption *) database_job_argument)

/* ---- in workers ---- */

static void
begin_instance(void)
{
	writer_act_as_client();
	adopt_prepare_tables();
	worker_begin_transaction();
	if (!database_capture_is_complete())
		replicate_database(JOB->overwrite);
	worker_commit_transaction();

	worker_begin_transaction();
	if (!instance_is_replicated())
		database_change(&(DatabaseRecord) {.action = DATABASE_INSTANCE});
	worker_commit_transaction();
}

static void
cancel_adoption(void)
{
	instance_cancel_adoption(JOB->database);
	instance_untag_released(JOB->database);
}

/* The database may have the extension from an earlier cluster, or from its template. */
static void
remove_old_state(void)
{
	worker_begin_transaction();
	if (!in_quorum_database())
		database_set_stage(MyDatabaseId, STAGE_RELEASED);
	worker_commit_transaction();
	database_extension_remove();
}

static void
begin_adoption(void)
{
	DatabaseRecord record = {.action = DATABASE_BEGIN_ADOPTION};
	NodeStatus *status = palloc(sizeof(NodeStatus));

	writer_act_as_client();
	worker_begin_transaction();
	adoption_block_joins();
	LockSharedObject(DatabaseRelationId, JOB->database, 0, AccessShareLock);
	record.tag = instance_new_tag();
	record.name = NameStr(JOB->name);
	if (get_database_oid(record.name, true) != JOB->database)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_DATABASE), errmsg("the database was dropped or renamed")));
	record.options = database_options(JOB->database, true);
	database_change(&record);

	/* The rows will not be in the log, so no earlier copy of this server can join by the log. */
	shmem_get_status(status);
	if (status->member_count == 1)
		adoption_set_index(turn_applied_index());
	worker_commit_transaction();
}

/* DDL that began before the tag was there holds no lock that replicate_database() waits for. */
static void
await_open_transactions(void)
{
	VirtualTransactionId *transactions;
	int			count;

	StartTransactionCommand();
	transactions = GetCurrentVirtualXIDs(InvalidTransactionId, false, false,
										 PROC_IS_AUTOVACUUM | PROC_IN_VACUUM, &count);
	for (int i = 0; i < count; i++)
		(void) VirtualXactLock(transactions[i], true);
	CommitTransactionCommand();
}

static void
end_adoption(void)
{
	DatabaseRecord record = {.action = DATABASE_END_ADOPTION};

	await_open_transactions();
	writer_act_as_client();
	adopt_prepare_tables();

	worker_begin_transaction();
	database_stage_lock(MyDatabaseId);
	if (database_stage(MyDatabaseId) != STAGE_ADOPTING)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the adoption of the database was canceled")));
	replicate_database(true);	/* the other nodes' copies are new */
	record.tag = own_database_tag();
	for (int i = 0; i < JOB->discarding_count; i++)
		record.discarding_nodes = lappend_int(record.discarding_nodes, (int) JOB->discarding_nodes[i]);
	database_change(&record);
	worker_commit_transaction();
}

/* ---- in the caller ---- */

static void
run(Oid database, void (*function) (void), const Adoption *adoption)
{
	ErrorData  *error = database_job_run(&(DatabaseJob) {
		database, function, adoption, sizeof(Adoption), SLOT_TIMEOUT_MS
	});

	AcceptInvalidationMessages();
	InvalidateCatalogSnapshot();
	if (error != NULL)
		ereport(ERROR,
				(errcode(error->sqlerrcode),
				 errmsg_internal("%s", error->message),
				 error->detail != NULL ? errdetail_internal("%s", error->detail) : 0,
				 error->hint != NULL ? errhint("%s", error->hint) : 0));
}

static bool
is_replicated(Oid database)
{
	return tagged_database_by_oid(database) != NULL && !database_adoption_is_open(database) &&
		database_stage(database) != STAGE_RELEASED;
}

/* Ends what an earlier attempt has left.  That may turn out to have succeeded. */
static void
settle(const Adoption *adoption)
{
	if (tagged_database_by_oid(adoption->database) != NULL && !is_replicated(adoption->database))
		run(InvalidOid, cancel_adoption, adoption);
}

/* Has the extension removed, if the adoption has failed before it could set the tag. */
static void
release_untagged(void)
{
	worker_begin_transaction();
	LockSharedObject(DatabaseRelationId, JOB->database, 0, AccessShareLock);
	if (get_database_name(JOB->database) != NULL && tagged_database_by_oid(JOB->database) == NULL &&
		database_stage(JOB->database) == STAGE_NONE)
		database_set_stage(JOB->database, STAGE_RELEASED);
	worker_commit_transaction();
}

static void
adopt(void *argument)
{
	Adoption   *adoption = argument;
	ListCell   *cell;

	foreach(cell, other_copies_to_discard(NameStr(adoption->name), adoption->overwrite))
		adoption->discarding_nodes[adoption->discarding_count++] = (uint32) lfirst_int(cell);
	run(adoption->database, remove_old_state, adoption);
	run(adoption->database, database_extension_prepare, adoption);
	adoption->has_extension = true;
	run(InvalidOid, begin_adoption, adoption);
	run(adoption->database, end_adoption, adoption);
}

static void
add_row(ReturnSetInfo *result, const char *name, const char *problem)
{
	Datum		values[] = {CStringGetTextDatum(name), BoolGetDatum(problem == NULL),
							problem != NULL ? CStringGetTextDatum(problem) : (Datum) 0};
	bool		nulls[] = {false, false, problem == NULL};

	tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
}

/* Returns why the database stays local, or NULL. */
static const char *
replicate_one(const char *name, bool overwrite)
{
	Adoption	adoption = {.database = get_database_oid(name, true), .overwrite = overwrite};
	ErrorData  *error;

	/* Where this node has only received an empty copy, settle() gives the name back or frees it. */
	settle(&adoption);
	adoption.database = get_database_oid(name, true);
	if (tagged_database_by_oid(adoption.database) != NULL)
		return NULL;
	if (!OidIsValid(adoption.database))
		return "this node does not have the database";
	namestrcpy(&adoption.name, name);
	error = attempt_try(adopt, &adoption, true);
	if (error == NULL)
		return NULL;
	if (error->sqlerrcode == ERRCODE_READ_ONLY_SQL_TRANSACTION)
		ReThrowError(error);	/* it concerns the whole call */
	if (adoption.has_extension && tagged_database_by_oid(adoption.database) == NULL)
		run(InvalidOid, release_untagged, &adoption);
	settle(&adoption);
	if (is_replicated(adoption.database))
		return NULL;			/* the error came after the entry was proposed */
	ereport(WARNING,
			(errcode(error->sqlerrcode),
			 errmsg("database \"%s\" stays local: %s", name, error->message),
			 error->detail != NULL ? errdetail_internal("%s", error->detail) : 0,
			 error->hint != NULL ? errhint("%s", error->hint) : 0));
	return error->message;
}

static void
check_caller(void)
{
	NodeIdentity identity;

	if (!in_home_database())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("quorum.replicate_instance() can be called only in database \"%s\"", quorum_database)));

	/* The workers would wait for this transaction's locks, and commit whatever becomes of it. */
	if (IsTransactionBlock() || TransactionIdIsValid(GetTopTransactionIdIfAny()))
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("quorum.replicate_instance() cannot run inside a transaction block")));
	require_membership(&identity);
	gate_check_may_write();
	writer_check();
	if (writer_is_multi_primary())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the whole instance can be replicated only in single-primary mode"),
				 errhint("Call quorum.set_writes('leader') first.")));
	require_started_node();
}

/* A database that another one is replacing has a name of ours meanwhile. */
static const char candidates_query[] =
	"SELECT datname, datallowconn AND datconnlimit <> -2 FROM pg_database"
	" WHERE datname NOT IN (current_database(), 'template0')"
	" AND datname !~ '^pg_quorum_(dropped|replaced)_[0-9]+$' ORDER BY 1";

Datum
quorum_replicate_instance(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	bool		overwrite = !PG_ARGISNULL(0) && PG_GETARG_BOOL(0);
	List	   *candidates;

	check_caller();
	InitMaterializedSRF(fcinfo, 0);
	(void) instance_lock_adoptions(true);
	upkeep_request_at_end();
	run(InvalidOid, begin_instance, &(Adoption) {.overwrite = overwrite});
	add_row(result, quorum_database, NULL);
	candidates = schema_query_texts(candidates_query, InvalidOid);
	for (int i = 0; i < list_length(candidates); i += 2)
	{
		const char *name = list_nth(candidates, i);

		if (((char *) list_nth(candidates, i + 1))[0] == 't' || is_replicated(get_database_oid(name, true)))
			add_row(result, name, replicate_one(name, overwrite));
		else
		{
			ereport(WARNING, (errmsg("database \"%s\" stays local: it does not accept connections", name)));
			add_row(result, name, "it does not accept connections");
		}
	}
	return (Datum) 0;
}
