/*
 * former_databases.c
 *	  Tags the databases of a former member again; see the header.
 *
 * Must never tag a database that the cluster has not replicated before.
 *
 * Locks: the stage lock of each database.
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "utils/lsyscache.h"

#include "base/catalog/instance.h"
#include "base/node/former_member.h"
#include "ipc/apply/rows_to_keep.h"
#include "replica/resync/former_databases.h"
#include "schema/common/schema_tables.h"
#include "schema/databases/database_extension.h"
#include "schema/databases/database_job.h"
#include "schema/databases/database_stage.h"

#define SLOT_TIMEOUT_MS 5000

static void
take_back(void *argument)
{
	const TaggedDatabase *database = argument;

	/* The copy expects ordinary tables, and the worker that makes them so may not have come yet. */
	if (database_stage(database->oid) == STAGE_RELEASED)
	{
		const ErrorData *error = database_job_run(&(DatabaseJob) {.database = database->oid,
												  .function = database_extension_remove,
												  .slot_timeout_ms = SLOT_TIMEOUT_MS});

		if (error != NULL)
			ereport(ERROR,
					(errcode(error->sqlerrcode),
					 errmsg_internal("database \"%s\": %s", get_database_name(database->oid), error->message)));
	}
	database_stage_lock(database->oid);
	database_set_tag(database->oid, database->tag, false);
	database_set_stage(database->oid, STAGE_NEEDS_EXTENSION);
}

void
former_databases_take_back(const List *donors_tags)
{
	const FormerMember *record = rows_to_keep_pending() ? former_member_get() : NULL;
	List	   *databases = record != NULL ? list_copy(record->databases) : NIL;
	List	   *tags = record != NULL ? list_copy(record->tags) : NIL;
	bool		takes_all = false;

	/*
	 * A database whose tag the donor lacks is dropped once it has that tag.  Only quorum.rejoin_cluster()
	 * asks for that, and only a tag in common shows that this is the cluster which the server has left.
	 */
	for (int i = 0; record != NULL && i < list_length(tags); i++)
		takes_all |= record->is_rejoining && list_member_oid(donors_tags, list_nth_oid(tags, i));
	for (int i = 0; i < list_length(tags); i++)
	{
		TaggedDatabase database = {.oid = list_nth_oid(databases, i), .tag = list_nth_oid(tags, i)};

		/* An earlier attempt may have taken it back, and dropped it. */
		if (database.tag != 0 && (takes_all || list_member_oid(donors_tags, database.tag)) &&
			get_database_name(database.oid) != NULL && tagged_database_by_oid(database.oid) == NULL &&
			tagged_database_by_tag(database.tag) == NULL)
			schema_do_own_work(take_back, &database);
	}
}
