/*
 * instance_copy.c
 *	  Copies the roles and the tagged databases from a donor; see the header.
 *
 * Must never drop a local database, nor change the list of databases without logging it.
 *
 * Locks: those of the statements on roles and databases; none while a database worker copies.
 */
#include "postgres.h"

#include "access/xact.h"

#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/config.h"
#include "base/util/internal_query.h"
#include "base/util/worker_step.h"
#include "replica/resync/dead_files.h"
#include "replica/resync/former_databases.h"
#include "replica/resync/instance_copy.h"
#include "schema/common/schema_tables.h"
#include "schema/databases/database_changes.h"
#include "schema/databases/database_stage.h"
#include "schema/dump/copy_steps.h"
#include "schema/dump/schema_copy.h"
#include "tables/definitions/table_dependents.h"
#include "transaction/remote/catalog_difference.h"

/* The first attempt, one without the rows that are here, and one without the definitions. */
#define MOST_ATTEMPTS 3

static bool is_pending = false;
static bool may_drop_local_objects = false;
static TaskOutcome (*try_to_delegate) (void) = NULL;

/* ---- the donor's list ---- */

static const DatabaseRecord *
find_record(const List *records, uint32 tag)
{
	ListCell   *cell;

	foreach(cell, records)
		if (((const DatabaseRecord *) lfirst(cell))->tag == tag)
			return lfirst(cell);
	return NULL;
}

IncomingInstance *
instance_copy_receive(SnapshotReceiver *receiver)
{
	WriteSetReader *reader = &receiver->reader;
	IncomingInstance *instance = palloc0(sizeof(IncomingInstance));

	instance->snapshot_handle = writeset_read_u32(reader);
	while (reader->data.cursor < reader->data.len)
	{
		DatabaseRecord *record = palloc0(sizeof(DatabaseRecord));

		record->action = DATABASE_CREATE;
		record->tag = writeset_read_u32(reader);
		record->name = writeset_read_text(reader);
		for (uint64 count = 2 * (uint64) writeset_read_u32(reader); count > 0; count--)
			record->options = lappend(record->options, writeset_read_text(reader));
		if (record->tag == 0 || find_record(instance->databases, record->tag) != NULL ||
			record->name[0] == '\0' || strlen(record->name) >= NAMEDATALEN)
			snapshot_malformed("A database has an impossible tag or name.");
		instance->databases = lappend(instance->databases, record);
	}
	return instance;
}

/* ---- step 1 ---- */

static void
change(DatabaseAction action, uint32 tag, const char *name)
{
	database_change_locally(&(DatabaseRecord) {.action = action, .tag = tag, .name = name});
}

/* Frees the tag of a database that is dropped or released here, because the cluster may use it. */
static void
give_other_tag(void *argument)
{
	TaggedDatabase *database = argument;

	if (database->is_dropped && !database_stage_lock_dropped(database->oid))
		return;
	database->tag = instance_new_tag();
	database_set_tag(database->oid, database->tag, false);
	if (database->is_dropped)
		database_set_dropped(database->oid);
}

/* Afterwards the database has the donor's name, or a name that no other database will need. */
static void
sort_out_database(TaggedDatabase *here, const DatabaseRecord *there)
{
	const char *name = NameStr(here->name);

	if (here->is_dropped || database_stage(here->oid) == STAGE_RELEASED)
	{
		if (there != NULL)
			schema_do_own_work(give_other_tag, here);
		return;
	}

	/* This node has missed the end of an adoption.  It keeps whatever copy it had before. */
	if (database_adoption_is_open(here->oid))
	{
		ereport(LOG, (errmsg("resync ends the adoption of database \"%s\"", name)));
		change(there != NULL ? DATABASE_END_ADOPTION : DATABASE_CANCEL_ADOPTION, here->tag, NULL);
	}
	else if (there == NULL)
	{
		ereport(LOG, (errmsg("resync drops database \"%s\", which the cluster no longer has", name)));

		/* It may come from an interrupted copy of a later state.  The log will then create it again. */
		schema_do_own_work(give_other_tag, here);
		change(DATABASE_DROP, here->tag, NULL);
	}
	if (there != NULL && strcmp(name, there->name) != 0)
	{
		ereport(LOG, (errmsg("resync renames database \"%s\" to \"%s\"", name, there->name)));
		change(DATABASE_RENAME, here->tag, psprintf("pg_quorum_renamed_%u", here->tag));
	}
}

/* The scripts have the other properties of a database. */
static void
set_allow_connections(void *argument)
{
	const DatabaseRecord *there = argument;
	const char *allows = "true";

	for (int i = 0; i < list_length(there->options); i += 2)
		if (strcmp(list_nth(there->options, i), "allow_connections") == 0 &&
			strcmp(list_nth(there->options, i + 1), "false") == 0)
			allows = "false";
	internal_query_run(psprintf("UPDATE pg_database SET datallowconn = %s WHERE oid = %u AND datallowconn <> %s",
								allows, tagged_database_by_tag(there->tag)->oid, allows));
	CommandCounterIncrement();
}

/* Returns true if it has created the database. */
static bool
provide_database(DatabaseRecord *there)
{
	TaggedDatabase *here = tagged_database_by_tag(there->tag);

	if (here == NULL)
	{
		ereport(LOG, (errmsg("resync creates database \"%s\"", there->name)));
		database_change_locally(there);
		return true;
	}
	if (strcmp(NameStr(here->name), there->name) != 0)
		change(DATABASE_RENAME, there->tag, there->name);
	schema_do_own_work(set_allow_connections, there);
	return false;
}

/* Returns the donor's databases in the order in which they are to be copied. */
static List *
install_roles_and_databases(const SnapshotReceiver *receiver, const IncomingInstance *instance)
{
	List	   *tags = NIL;
	List	   *order = NIL;
	ListCell   *cell;

	/* First, so that the owners of objects in those databases do not pass for this node's own roles. */
	foreach(cell, instance->databases)
		tags = lappend_oid(tags, ((const DatabaseRecord *) lfirst(cell))->tag);
	former_databases_take_back(tags);
	instance_mark_unfinished(receiver->demand == NULL || receiver->demand->may_drop_local_objects);
	schema_copy_install_roles(receiver->schemas);
	change(DATABASE_INSTANCE, 0, NULL);
	foreach(cell, tagged_databases())
	{
		TaggedDatabase *here = lfirst(cell);

		sort_out_database(here, find_record(instance->databases, here->tag));
	}

	/* The attempt fails if a database is dropped before its turn.  The newest are the likeliest to be. */
	foreach(cell, instance->databases)
		order = provide_database(lfirst(cell)) ? lcons(lfirst(cell), order) : lappend(order, lfirst(cell));
	ForceSyncCommit();
	return order;
}

/* ---- step 2 ---- */

static Oid
find_database(uint32 tag)
{
	const TaggedDatabase *database;

	copy_transaction_begin();
	database = tagged_database_by_tag(tag);
	copy_transaction_commit();
	if (database == NULL)
		elog(ERROR, "the database with tag %u has gone while it was copied", tag);
	return database->oid;
}

static const DatabaseTask *
try_database(const SnapshotReceiver *receiver, const DatabaseRecord *database, bool is_trial)
{
	DatabaseTask *task = database_task_new(TASK_COPY, find_database(database->tag), database->name);
	TaskOutcome outcome;

	/* A database may be replaced only under the mark, which keeps this node out of service. */
	Assert(is_trial || is_pending);
	task->copy = (CopyOrder) {
		.snapshot_handle = receiver->instance->snapshot_handle,
		.is_trial = is_trial,
		.is_demanded = receiver->demand != NULL,
		.may_drop_local_objects = table_dependents_may_drop()
	};
	strlcpy(task->copy.donor_name, receiver->donor->node_name, sizeof(task->copy.donor_name));
	strlcpy(task->copy.conninfo, receiver->donor->conninfo, sizeof(task->copy.conninfo));
	strlcpy(task->copy.database, database->name, sizeof(task->copy.database));
	outcome = try_to_delegate();
	if (outcome == TASK_NO_SLOT)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("no background worker is free to copy database \"%s\"", database->name),
				 errhint("Raise max_worker_processes, and restart the server.")));
	if (outcome != TASK_FINISHED)
		ereport(ERROR,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("the worker that copies database \"%s\" has exited", database->name),
				 errhint("See the server log.")));
	return task;
}

/* The worker remembers what not to keep, so it retries at once, while it is still running. */
static uint64
copy_database(const SnapshotReceiver *receiver, const DatabaseRecord *database, bool is_trial)
{
	for (int attempt = 1;; attempt++)
	{
		const DatabaseTask *task = try_database(receiver, database, is_trial);

		if (task->error.sqlerrcode == 0)
			return task->position;
		if (!task->error.is_remedied || attempt == MOST_ATTEMPTS)
			ereport(ERROR,
					(errcode(task->error.sqlerrcode), errmsg_internal("%s", task->error.text)));
	}
}

/* ---- the checks before step 1 ---- */

static const char extensions_query[] =
	"SELECT string_agg(extname, E'\\n') FROM pg_extension WHERE extname <> 'pg_quorum' AND extnamespace NOT IN"
	" (SELECT objoid FROM pg_seclabel WHERE provider = '" LOCAL_OBJECT_PROVIDER "'"
	"  AND classoid = 'pg_namespace'::regclass)";

/* The peer role can log in to the donor's database, and this server has its extensions. */
static void
check_donors_database(const Donor *home, const char *name)
{
	Donor	   *donor = memcpy(palloc(sizeof(Donor)), home, sizeof(Donor));
	PeerConnection *peer;
	const char *extensions;
	const char *missing;

	strlcpy(donor->database, name, sizeof(donor->database));
	peer = snapshot_connect(donor);
	extensions = peer_query(peer, extensions_query, 0, NULL)->rows[0][0];
	peer_close(peer);
	missing = extensions != NULL ? internal_query_value(missing_packages_query, TEXT_PARAMETER(extensions)) : NULL;
	if (missing != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this server does not have the package of extension %s", missing),
				 errdetail("Database \"%s\" uses it.", name[0] != '\0' ? name : quorum_database),
				 errhint("Install the package on this node.")));
}

void
instance_copy_check(const SnapshotReceiver *receiver, const IncomingInstance *instance)
{
	List	   *existing = NIL;
	ListCell   *cell;

	/* The node is out of service already, and each moment gives the donor time to drop a database. */
	if (is_pending)
		return;
	check_donors_database(receiver->donor, "");
	foreach(cell, instance->databases)
	{
		DatabaseRecord *there = lfirst(cell);
		const TaggedDatabase *here = tagged_database_by_tag(there->tag);

		check_donors_database(receiver->donor, there->name);
		if (here != NULL && !here->is_dropped && database_stage(here->oid) == STAGE_NONE)
			existing = lappend(existing, there);
	}
	copy_transaction_commit();
	dead_files_end_copy();
	foreach(cell, existing)
		(void) copy_database(receiver, lfirst(cell), true);
	dead_files_begin_copy();
	copy_transaction_begin();
}

/* ---- steps 1 and 2 ---- */

void
instance_copy_others(const SnapshotReceiver *receiver, IncomingInstance *instance)
{
	List	   *order = install_roles_and_databases(receiver, instance);
	ListCell   *cell;

	may_drop_local_objects = instance_mark_allows_drops();
	is_pending = true;			/* first, since a commit can raise an error after it has succeeded */
	copy_transaction_commit();
	dead_files_end_copy();
	foreach(cell, order)
	{
		uint64		index = copy_database(receiver, lfirst(cell), false);

		instance->highest_index = Max(instance->highest_index, index);
	}
	dead_files_begin_copy();
	copy_transaction_begin();
}

/* ---- the mark ---- */

void
instance_copy_unmark(const IncomingInstance *instance)
{
	Assert(is_pending);
	instance_mark_copied(instance->highest_index);
}

void
instance_copy_note_commit(void)
{
	is_pending = false;
}

bool
instance_copy_is_pending(void)
{
	return is_pending;
}

bool
instance_copy_may_drop_local_objects(void)
{
	return is_pending && may_drop_local_objects;
}

void
instance_copy_init(TaskOutcome (*delegate) (void))
{
	try_to_delegate = delegate;
	worker_begin_transaction();
	is_pending = instance_copy_is_unfinished();
	may_drop_local_objects = is_pending && instance_mark_allows_drops();
	worker_commit_transaction();
}
