/*
 * database_extension.c
 *	  The extension in other databases; see the header.
 *
 * Locks: the stage lock of the database; those of the statements.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "base/catalog/extension_version.h"
#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/workers.h"
#include "base/util/attempt.h"
#include "base/util/internal_query.h"
#include "base/util/worker_step.h"
#include "ipc/positions/position.h"
#include "ipc/positions/position_ring.h"
#include "schema/common/schema_tables.h"
#include "schema/databases/database_extension.h"
#include "schema/databases/database_stage.h"
#include "schema/dump/schema_apply.h"

static bool
has_extension(void)
{
	return OidIsValid(get_extension_oid("pg_quorum", true));
}

static void
run_if(bool (*is_needed) (void), void (*action) (void *unused))
{
	MemoryContext context = CurrentMemoryContext;

	worker_begin_transaction();
	if (is_needed())
	{
		database_stage_lock(MyDatabaseId);
		if (is_needed())
			schema_do_own_work(action, NULL);
	}
	worker_commit_transaction();
	MemoryContextSwitchTo(context);
}

/* ---- installing ---- */

static bool
needs_installation(void)
{
	const TaggedDatabase *database = tagged_database_by_oid(MyDatabaseId);

	return database != NULL && !database->is_dropped &&
		(!has_extension() || database_stage(MyDatabaseId) == STAGE_NEEDS_EXTENSION);
}

static void
install(void *unused)
{
	const TaggedDatabase *database = tagged_database_by_oid(MyDatabaseId);

	if (has_extension())
		internal_query_run("SET LOCAL client_min_messages = warning; ALTER EXTENSION pg_quorum UPDATE");
	else
	{
		/* In pg_catalog it depends on no schema that the database's owner could drop. */
		internal_query_run("CREATE EXTENSION pg_quorum SCHEMA pg_catalog");
		CommandCounterIncrement();

		/* A copy of template0 is empty on all nodes, and has refused writes until now. */
		if (database != NULL && database->is_created)
		{
			schema_apply_note("", true);
			database_capture_set_complete(true);
		}
	}
	if (database_stage(MyDatabaseId) == STAGE_NEEDS_EXTENSION)
		database_set_stage(MyDatabaseId, STAGE_NONE);
}

void
database_extension_install(void)
{
	static bool is_done = false;

	/* An update has a new process of its own. */
	if (!is_done && OidIsValid(workers_default_database))
		run_if(needs_installation, install);
	is_done = true;
}

static bool
is_outdated(void)
{
	return extension_age() == EXTENSION_OUTDATED;
}

static void
update(void *unused)
{
	ereport(LOG,
			(errmsg("updating extension \"pg_quorum\" in database \"%s\"", get_database_name(MyDatabaseId)),
			 errdetail("The library needs version %s or later.", PREVIOUS_RELEASE)));

	/* No further: the step to this release is the administrator's, as in a rolling upgrade. */
	internal_query_run("SET LOCAL client_min_messages = warning;"
					   " ALTER EXTENSION pg_quorum UPDATE TO '" PREVIOUS_RELEASE "'");
}

void
database_extension_update_outdated(void)
{
	run_if(is_outdated, update);
}

static bool
needs_preparation(void)
{
	if (!has_extension() && OidIsValid(get_namespace_oid("quorum", true)))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_SCHEMA),
				 errmsg("schema \"quorum\" already exists"),
				 errdetail("The extension pg_quorum needs that name."),
				 errhint("Rename the schema.")));
	return !in_quorum_database();
}

void
database_extension_prepare(void)
{
	run_if(needs_preparation, install);
}

/* ---- removing ---- */

static bool
needs_removal(void)
{
	return !in_quorum_database() && database_stage(MyDatabaseId) == STAGE_RELEASED;
}

static void
forget_tables(void)
{
	ListCell   *cell;

	foreach(cell, internal_query_oids("SELECT tgrelid FROM pg_trigger WHERE tgisinternal"
									  " AND tgname = '" CAPTURE_TRIGGER_NAME "'"))
	{
		LockRelationOid(lfirst_oid(cell), AccessExclusiveLock);
		replicated_table_drop_triggers(lfirst_oid(cell));
	}
	internal_query_run("DELETE FROM quorum.replicated_table; DELETE FROM quorum.table_health;"
					   " DELETE FROM quorum.check_result; DELETE FROM quorum.table_check");
	if (replicated_schemas_lock(RowExclusiveLock))
		internal_query_run("DELETE FROM quorum.replicated_schema");
	database_capture_set_complete(false);
	replicated_schemas_invalidate();
	replicated_tables_invalidate();
	position_reset();
	position_ring_forget(0);
}

static void
drop_extension(void *unused)
{
	internal_query_run("DROP EXTENSION pg_quorum");
}

static void
remove_state(void *unused)
{
	if (has_extension())
	{
		forget_tables();

		/* The extension stays, without any state, if a user's object depends on it. */
		(void) attempt_succeeds(drop_extension, NULL, ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST);
	}
	database_set_stage(MyDatabaseId, STAGE_NONE);
}

void
database_extension_remove(void)
{
	run_if(needs_removal, remove_state);
}
