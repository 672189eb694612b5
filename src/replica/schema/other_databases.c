/*
 * other_databases.c
 *	  Labels the roles that are created for this node alone, in any database.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "utils/acl.h"

#include "base/catalog/database_state.h"
#include "base/catalog/local_objects.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "replica/schema/other_databases.h"

/* The label shows the role as local, and keeps a resync from dropping it. */
static void
label_local_role(const char *name)
{
	DatabaseState state = database_state();

	CommandCounterIncrement();
	if (state == DATABASE_COMPLETE || state == DATABASE_UNKNOWN)
		object_make_local(AuthIdRelationId, get_role_oid(name, false));
}

void
other_databases_utility(UtilityCall *call)
{
	const Node *statement = call->statement->utilityStmt;
	bool		is_local = quorum_ddl == DDL_LOCAL && !am_apply_worker;
	const char *new_role = IsA(statement, CreateRoleStmt) ? ((const CreateRoleStmt *) statement)->role : NULL;

	utility_goes_on(call);
	if (is_local && new_role != NULL)
		label_local_role(new_role);
}

void
other_databases_init(void)
{
}
