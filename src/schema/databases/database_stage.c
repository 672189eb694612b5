/*
 * database_stage.c
 *	  The label that holds a database's stage; see the header.
 *
 * Locks: those on pg_shseclabel; a heavyweight lock on a sub-ID of the database.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_database.h"
#include "commands/seclabel.h"
#include "storage/lmgr.h"

#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/node/upkeep_request.h"
#include "base/util/catalog_scan.h"
#include "ipc/proposals/turn.h"
#include "schema/databases/database_stage.h"
#include "transaction/capture/checks/catalog_rows.h"

#define STAGE_LOCK 0x5153		/* a sub-ID that PostgreSQL itself never locks */

static const char *const labels[] = {
	[STAGE_NONE] = NULL,
	[STAGE_NEEDS_EXTENSION] = "needs extension",
	[STAGE_ADOPTING] = "adopting",
	[STAGE_RECEIVING] = "receiving",
	[STAGE_RELEASED] = "released",
	[STAGE_REPLACED] = "replaced",
	[STAGE_DROPPED] = "dropped"
};

/* The label is one of the above, and a log index. */
static const char *
get_label(Oid database)
{
	ObjectAddress object = {DatabaseRelationId, database, 0};

	return GetSecurityLabel(&object, LOCAL_OBJECT_PROVIDER);
}

uint64
database_stage_index(Oid database)
{
	const char *label = get_label(database);

	return label != NULL ? strtou64(label + strcspn(label, "0123456789"), NULL, 10) : 0;
}

DatabaseStage
database_stage(Oid database)
{
	const char *label = get_label(database);

	for (int stage = STAGE_NONE + 1; label != NULL && stage < lengthof(labels); stage++)
		if (strncmp(label, labels[stage], strlen(labels[stage])) == 0)
			return (DatabaseStage) stage;
	return STAGE_NONE;
}

void
database_set_stage(Oid database, DatabaseStage stage)
{
	ObjectAddress object = {DatabaseRelationId, database, 0};
	uint64		index = instance_is_replicated() ? turn_chosen_index() : 0;
	CatalogBracket bracket;

	if (stage != STAGE_NONE)
		upkeep_request_at_end();
	catalog_bracket_open(&bracket);
	SetSecurityLabel(&object, LOCAL_OBJECT_PROVIDER,
					 stage != STAGE_NONE ? psprintf("%s " UINT64_FORMAT, labels[stage], index) : NULL);
	CommandCounterIncrement();
	catalog_bracket_close(&bracket);
}

void
database_stage_lock(Oid database)
{
	LockSharedObject(DatabaseRelationId, database, STAGE_LOCK, ExclusiveLock);
}

bool
database_stage_lock_dropped(Oid database)
{
	database_stage_lock(database);
	return tagged_database_by_oid(database) != NULL;
}

bool
database_adoption_is_open(Oid database)
{
	DatabaseStage stage = database_stage(database);

	return stage == STAGE_ADOPTING || stage == STAGE_RECEIVING;
}

void
databases_refuse_join_while_adopting(void)
{
	ListCell   *cell;

	foreach(cell, tagged_databases())
	{
		const TaggedDatabase *database = lfirst(cell);

		if (database_adoption_is_open(database->oid))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the cluster has not finished adopting database \"%s\"",
							NameStr(database->name)),
					 errhint("Retry when quorum.replicate_instance() has ended.")));
	}
}

List *
all_databases(void)
{
	List	   *databases = NIL;
	ListCell   *cell;

	foreach(cell, catalog_scan(DatabaseRelationId, DatabaseOidIndexId, NULL, 0, NULL))
		databases = lappend_oid(databases, ((Form_pg_database) GETSTRUCT((HeapTuple) lfirst(cell)))->oid);
	return databases;
}
