/*
 * local_data.c
 *	  quorum.local_data(), by which quorumctl looks into a database that allows no connections.
 *
 * Process: a client backend, and the database job that it starts.  Locks: those of the query.
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/inval.h"
#include "utils/syscache.h"

#include "base/util/internal_query.h"
#include "base/util/worker_step.h"
#include "schema/databases/database_job.h"
#include "transaction/remote/node_check.h"

#define SLOT_TIMEOUT_MS 5000

/* A job can only return an error, so this code marks the one that is its result. */
#define ERRCODE_OF_RESULT ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST

PG_FUNCTION_INFO_V1(quorum_local_data);

static void
raise_first_local_object(void)
{
	char	   *object;

	worker_begin_transaction();

	/*
	 * Several databases are replicated only in single-primary mode, where a failover empties unlogged tables
	 * too.  The caller sees the objects of the whole server in its own database.
	 */
	object = internal_query_value(
		"SELECT kind || ' ' || object FROM quorum.unreplicated_objects"
		" WHERE kind NOT IN ('database', 'role', 'tablespace', 'replication slot') AND reason <> 'unlogged'"
		" AND CASE WHEN rows_only THEN pg_catalog.pg_relation_size(objid) > 0 ELSE true END"
		" UNION ALL SELECT 'a quarantined table' FROM quorum.table_health WHERE quarantined_index IS NOT NULL",
		0, NULL, NULL);
	if (object != NULL)
		ereport(ERROR, (errcode(ERRCODE_OF_RESULT), errmsg_internal("%s", object)));
	worker_commit_transaction();
}

/* Apply or a resync may drop a database after the caller has listed it.  Nothing in it can be lost then. */
static bool
is_gone(Oid database)
{
	AcceptInvalidationMessages();
	return !SearchSysCacheExists1(DATABASEOID, ObjectIdGetDatum(database));
}

Datum
quorum_local_data(PG_FUNCTION_ARGS)
{
	DatabaseJob job = {
		.database = PG_GETARG_OID(0), .function = raise_first_local_object, .slot_timeout_ms = SLOT_TIMEOUT_MS
	};
	const ErrorData *error;

	require_shared_state();
	error = database_job_run(&job);
	if (error == NULL || is_gone(job.database))
		PG_RETURN_NULL();
	if (error->sqlerrcode != ERRCODE_OF_RESULT)
		ereport(ERROR,
				(errcode(error->sqlerrcode),
				 errmsg("could not examine the database with OID %u: %s", job.database, error->message),
				 error->hint != NULL ? errhint("%s", error->hint) : 0));
	PG_RETURN_TEXT_P(cstring_to_text(error->message));
}
