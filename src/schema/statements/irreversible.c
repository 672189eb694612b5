/*
 * irreversible.c
 *	  Judges a statement that cannot be rolled back before it runs.
 *
 * These statements delete or copy files, or change a slot on a publisher.  A refusal at COMMIT would
 * restore only the catalogs, so every rule that COMMIT applies to them is applied here first.
 * replica/subscriptions/statements.c adds what a subscription that follows the leader needs.
 *
 * The other statements that cannot run in a transaction block need nothing here.  ALTER SYSTEM writes
 * no catalog, so COMMIT never refuses it.  VACUUM, CLUSTER, REINDEX and CONCURRENTLY consist of
 * transactions that can each roll back, and leave at most an invalid index, as after any error.
 *
 * Process: client backend.  Locks: none.
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"

#include "base/node/config.h"
#include "base/node/identity.h"
#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "transaction/capture/checks/state_guard.h"
#include "transaction/sessions/writer.h"

static bool
is_irreversible(const Node *statement)
{
	ListCell   *cell;

	switch (nodeTag(statement))
	{
		case T_CreatedbStmt:
		case T_DropdbStmt:
		case T_CreateTableSpaceStmt:
		case T_DropTableSpaceStmt:
		case T_CreateSubscriptionStmt:
		case T_AlterSubscriptionStmt:
		case T_DropSubscriptionStmt:
			return true;
		case T_AlterDatabaseStmt:
			foreach(cell, ((const AlterDatabaseStmt *) statement)->options)
				if (strcmp(lfirst_node(DefElem, cell)->defname, "tablespace") == 0)
					return true;
			return false;
		default:
			return false;
	}
}

/* Our workers' connections prevent a plain DROP DATABASE, but WITH (FORCE) ends them. */
static void
protect_home_database(const char *name)
{
	Oid			database = get_database_oid(name, true);

	if (strcmp(name, quorum_database) == 0 && OidIsValid(database) && database != MyDatabaseId &&
		identity_exists())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot drop database \"%s\" on a member of a cluster", name),
				 errdetail("The setting quorum.database names that database."),
				 errhint("Call quorum.leave_cluster() in that database first.")));
}

void
irreversible_utility(UtilityCall *call)
{
	const Node *statement = call->statement->utilityStmt;

	/* In a read-only transaction, the server refuses all of these statements itself. */
	if (is_irreversible(statement) && IsTransactionState() && !XactReadOnly && !am_apply_worker)
	{
		if (IsA(statement, DropdbStmt))
			protect_home_database(((const DropdbStmt *) statement)->dbname);

		/* These refuse any transaction that has an ID: in a rejoin, and if our tables are damaged. */
		(void) GetCurrentTransactionId();
		writer_xact(XACT_EVENT_PRE_COMMIT);
		state_guard_xact(XACT_EVENT_PRE_COMMIT);
	}
	utility_goes_on(call);
}
