/*
 * writeset_stubs.c
 *	  What the code of write sets needs in a test module.  From PostgreSQL 16 on, pg_quorum.so does
 *	  not export its symbols.
 */
#include "postgres.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/log_format.h"
#include "base/util/owner_privileges.h"
#include "base/util/session_settings.h"

bool		quorum_cluster_slots = false;

int
log_format_in_force(void)
{
	return LOG_FORMAT_NEWEST;
}

bool
log_format_is_known_before(int format)
{
	return LOG_FORMAT_NEWEST < format;
}

void
require_log_format(int format, const char *lack)
{
	(void) format;
	(void) lack;
}

void
require_started_node(void)
{
}

void
session_settings_remember(const char *name)
{
	(void) name;
}

uint32
own_database_tag(void)
{
	return 0;
}

bool
database_is_replicated(void)
{
	return false;
}

bool
replicated_schemas_exist(void)
{
	return false;
}

bool
schema_is_replicated(Oid schema)
{
	(void) schema;
	return false;
}

bool
relation_has_replicated_schema(Oid relid)
{
	(void) relid;
	return false;
}

void
owner_privileges_assume(OwnerPrivileges *saved, Oid owner)
{
	(void) saved;
	elog(ERROR, "the test module cannot run as role %u", owner);
}

void
owner_privileges_restore(const OwnerPrivileges *saved)
{
	(void) saved;
}

Oid
owner_privileges_failed_function(void)
{
	return InvalidOid;
}
