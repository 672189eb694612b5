/*
 * database_guard.c
 *	  Refuses writes that a database could not replicate yet, or must not any more.
 *
 * A copy of template0 captures nothing until it has the extension.  A local copy of a replicated
 * template captures its rows until the triggers are removed, and its entries, having no tag, would be
 * applied in quorum.database.  Both states normally end before CREATE DATABASE returns.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/workers.h"
#include "schema/databases/database_guard.h"
#include "schema/databases/database_stage.h"
#include "schema/databases/database_job.h"
#include "transaction/capture/capture.h"

static bool
awaits_replication(void)
{
	const TaggedDatabase *database;

	if (own_database_tag() == 0 || am_apply_worker || database_job_argument != NULL ||
		MyBackendType == B_AUTOVAC_WORKER || proc_exit_inprogress || database_is_replicated())
		return false;
	database = tagged_database_by_oid(MyDatabaseId);
	return database != NULL && (database->is_created || database_stage(MyDatabaseId) == STAGE_RECEIVING);
}

static void
refuse_write(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("database \"%s\" does not accept writes yet", get_database_name(MyDatabaseId)),
			 errdetail("pg_quorum has not finished preparing the database on this node."),
			 errhint("Retry. If the error persists, see the server log, and check that "
					 "max_worker_processes leaves two slots free.")));
}

/* COMMIT would be too late: the extension may be there by then, and has not seen the statement. */
void
database_guard_utility(UtilityCall *call)
{
	if (IsTransactionState() && awaits_replication() &&
		GetCommandLogLevel(call->statement->utilityStmt) == LOGSTMT_DDL)
		refuse_write();
	utility_goes_on(call);
}

/* Otherwise a change of a shared catalog would get an error that does not tell the client to retry. */
pg_attribute_hot void
database_guard_finish(QueryCall *call)
{
	if (call->query->estate->es_opened_result_relations != NIL && awaits_replication())
		refuse_write();
	query_goes_on(call);
}

pg_attribute_hot void
database_guard_xact(XactEvent event)
{
	if ((event != XACT_EVENT_PRE_COMMIT && event != XACT_EVENT_PRE_PREPARE) ||
		!TransactionIdIsValid(GetTopTransactionIdIfAny()) || in_home_database())
		return;
	if (awaits_replication() || (!capture_is_empty() && !in_quorum_database() && instance_is_replicated()))
		refuse_write();
}
