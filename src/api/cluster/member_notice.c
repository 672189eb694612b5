/*
 * member_notice.c
 *	  Tells clients that this server is a member of a cluster; see the header.
 *
 * Process: client backend, in any database.  Never changes the outcome of a statement or a login.
 *
 * Locks: none.
 */
#include "postgres.h"
#undef ENABLE_GSS				/* libpq/libpq-be.h needs headers for it, and Port is the same without */

#include "libpq/libpq-be.h"
#include "miscadmin.h"

#include "api/cluster/member_notice.h"
#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"

/* quorumctl/membership/other_clusters.py has the same two texts. */
#define PROBE_NAME "quorumctl probe"
#define MEMBER_NOTICE "This server is a member of a pg_quorum cluster."

static bool
is_member(void)
{
	return identity_exists() && pg_atomic_read_u32(&QuorumShmem->removed) == 0;
}

void
member_notice_utility(UtilityCall *call)
{
	const Node *statement = call->statement->utilityStmt;

	utility_goes_on(call);
	if (IsA(statement, CreatedbStmt) && quorum_ddl != DDL_LOCAL && is_member() &&
		!instance_is_replicated())
		ereport(WARNING,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("database \"%s\" is not replicated, and stays on this node",
						((const CreatedbStmt *) statement)->dbname),
				 errdetail("pg_quorum replicates only database \"%s\". Clients that fail over to "
						   "another node will not find the new database there.", quorum_database),
				 errhint("Replicate all databases with quorum.replicate_instance(), or use a schema in "
						 "the replicated database instead. To create a database on "
						 "this node without this warning, set quorum.ddl to \"local\".")));
}

/*
 * A reinstalled machine has lost the peer role's password, and must still learn that its peers are a
 * cluster before it creates a second one.  Only clients that pg_hba.conf admits get this far.
 */
void
member_notice_message(ErrorData *error)
{
	if (error->elevel == FATAL && error->sqlerrcode == ERRCODE_INVALID_PASSWORD &&
		MyProcPort != NULL && MyProcPort->application_name != NULL &&
		strcmp(MyProcPort->application_name, PROBE_NAME) == 0 && is_member())
		error->hint = MemoryContextStrdup(error->assoc_context, MEMBER_NOTICE);
}
