/*
 * member_settings.c
 *	  Keeps a member from starting again without its cluster; see the header.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/guc.h"

#include "base/node/config.h"
#include "base/node/identity.h"
#include "replica/config/member_settings.h"
#include "replica/config/next_start.h"
#include "replica/config/stored_config.h"

#define LIBRARIES "shared_preload_libraries"
#define DATABASE "quorum.database"

static const char *const guarded_settings[] = {LIBRARIES, DATABASE};

/* Would the server keep its cluster after these ConfigItems have changed postgresql.auto.conf? */
static bool
keeps_cluster(const char *name, List *changes)
{
	const char *value = next_start_value(next_start_settings(changes), name);

	return strcmp(name, LIBRARIES) == 0 ? lists_this_library(value) : strcmp(value, quorum_database) == 0;
}

const char *
member_settings_find_wrong(void)
{
	for (int i = 0; i < lengthof(guarded_settings); i++)
		if (!keeps_cluster(guarded_settings[i], NIL))
			return guarded_settings[i];
	return NULL;
}

/* The server itself refuses a role that lacks the privilege, and that error comes first. */
static bool
changes_setting(const VariableSetStmt *change, const char *name)
{
	if (change->kind == VAR_RESET_ALL)
		return superuser();
	return pg_strcasecmp(change->name, name) == 0 &&
		pg_parameter_aclcheck(name, GetUserId(), ACL_ALTER_SYSTEM) == ACLCHECK_OK;
}

static void
check_change(VariableSetStmt *change, const char *name)
{
	ConfigItem	item = {.name = name};

	if (!changes_setting(change, name))
		return;
	if (change->kind == VAR_SET_VALUE)
		item.value = ExtractSetVariableArgs(change);
	if (keeps_cluster(name, list_make1(&item)))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 strcmp(name, LIBRARIES) == 0 ?
			 errmsg("%s must contain pg_quorum on a member of a cluster", name) :
			 errmsg("%s must remain \"%s\" on a member of a cluster", name, quorum_database),
			 errdetail("After a restart, this server would look like a primary, and accept changes "
					   "that the other nodes never get."),
			 strcmp(name, LIBRARIES) == 0 ?
			 errhint("List each library as a value of its own, as in %s = 'pg_quorum', "
					 "'pg_stat_statements'. To remove pg_quorum, leave the cluster first.", name) :
			 errhint("Leave the cluster first.")));
}

void
member_settings_utility(UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;

	if (IsA(statement, AlterSystemStmt) && identity_exists())
		for (int i = 0; i < lengthof(guarded_settings); i++)
			check_change(((AlterSystemStmt *) statement)->setstmt, guarded_settings[i]);
	utility_goes_on(call);
}
