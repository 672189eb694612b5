/*
 * database_changes.c
 *	  Creates, renames, drops and adopts databases as the log says; see the header and the README.
 *
 * Each change commits with the position row, so it takes effect exactly once.  Replicas may run it
 * tentatively and roll back.  So nothing here deletes files; the worker "quorum databases" does.
 *
 * Locks: those on the shared catalogs; the stage lock of the database; SHARE on a template.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_subscription.h"
#include "commands/dbcommands.h"
#include "commands/tablespace.h"
#include "mb/pg_wchar.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "base/catalog/instance.h"
#include "base/catalog/own_database.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/upkeep_request.h"
#include "base/util/catalog_scan.h"
#include "base/util/internal_query.h"
#include "base/util/run_sql.h"
#include "schema/common/schema_tables.h"
#include "schema/databases/database_changes.h"
#include "schema/databases/database_sessions.h"
#include "schema/databases/database_stage.h"
#include "tables/apply_internal.h"
#include "transaction/commit/ddl_commit_locks.h"

#define SUFFIX_ROOM 16

typedef struct Change
{
	const DatabaseRecord *record;
	bool		is_replayed;	/* PostgreSQL has not run the statement in this transaction */
	bool		is_own;			/* this node is the origin */
} Change;

/* ---- rows of pg_database ---- */

static Oid
find_tagged(uint32 tag)
{
	const TaggedDatabase *database = tagged_database_by_tag(tag);

	if (database == NULL || database->is_dropped)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_DATABASE),
				 errmsg("replicated database with tag %u does not exist on this node", tag)));
	return database->oid;
}

/* ALTER DATABASE would refuse while sessions are connected.  They end in own_database_check_name(). */
static void
rename_database(Oid database, const char *name, const char *more_assignments)
{
	Oid			types[] = {OIDOID, TEXTOID};
	Datum		values[] = {ObjectIdGetDatum(database), CStringGetTextDatum(name)};

	(void) sql_execute(psprintf("UPDATE pg_database SET datname = $2%s WHERE oid = $1", more_assignments),
					   (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT,
					   .parameters = {2, types, values}});
	CommandCounterIncrement();
}

/* Frees the name, and all that would keep DROP ROLE from succeeding. */
static void
mark_dropped(Oid database, uint32 tag)
{
	database_stage_lock(database);
	rename_database(database, psprintf(DROPPED_PREFIX "%u", tag),
					", datallowconn = false, datistemplate = false, datacl = NULL,"
					" datdba = " CppAsString2(BOOTSTRAP_SUPERUSERID));
	DropSetting(database, InvalidOid);
	dropDatabaseDependencies(database);
	database_set_stage(database, STAGE_DROPPED);
	database_set_dropped(database);
}

/* The database that has the name on this node, which must be a local one; or InvalidOid. */
static Oid
find_local(const char *name)
{
	Oid			database = get_database_oid(name, true);

	if (OidIsValid(database) &&
		(strcmp(name, quorum_database) == 0 ||
		 (tagged_database_by_oid(database) != NULL && database_stage(database) != STAGE_RELEASED)))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_DATABASE),
				 errmsg("database \"%s\" already exists", name)));
	return database;
}

static void
keep_as_local(Oid database, const char *name)
{
	int			length = pg_mbcliplen(name, (int) strlen(name), NAMEDATALEN - SUFFIX_ROOM);
	char	   *new_name = psprintf("%.*s_local", length, name);

	for (int i = 1; OidIsValid(get_database_oid(new_name, true)); i++)
		new_name = psprintf("%.*s_local%d", length, name, i);
	rename_database(database, new_name, "");
	ereport(WARNING,
			(errmsg("local database \"%s\" was renamed to \"%s\"", name, new_name),
			 errdetail("A replicated database has the same name.")));
}

static void
free_name(const char *name)
{
	Oid			database = find_local(name);

	if (OidIsValid(database))
		keep_as_local(database, name);
}

void
database_refuse_subscriptions(Oid database)
{
	if (CountDBSubscriptions(database) > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("database \"%s\" is being used by logical replication subscription",
						get_database_name(database)),
				 errhint("Drop the subscription first.")));
}

/* ---- CREATE DATABASE ---- */

static List *
parse_options(const List *texts)
{
	List	   *options = NIL;

	for (int i = 0; i < list_length(texts); i += 2)
	{
		char	   *name = list_nth(texts, i);
		char	   *value = list_nth(texts, i + 1);

		/* A missing tablespace is a reason to refuse the statement, but none to stop apply. */
		if (strcmp(name, "tablespace") == 0 && !apply_is_tentative &&
			!OidIsValid(get_tablespace_oid(value, true)))
			continue;
		options = lappend(options, makeDefElem(name, strcmp(name, "connection_limit") == 0 ?
											   (Node *) makeInteger(pg_strtoint32(value)) :
											   (Node *) makeString(value), -1));
	}
	return options;
}

static Oid
find_template(const DatabaseRecord *record)
{
	return record->template_tag != 0 ? find_tagged(record->template_tag) :
		get_database_oid("template0", false);
}

/*
 * All earlier entries are applied here, and the origin has let nobody into the template since its
 * own copy.  So both copies have the same rows.
 */
static void
copy_template(const DatabaseRecord *record)
{
	Oid			template = find_template(record);
	CreatedbStmt *statement = makeNode(CreatedbStmt);

	statement->dbname = pstrdup(record->name);
	statement->options = lappend(parse_options(record->options),
								 makeDefElem("template", (Node *) makeString(get_database_name(template)), -1));
	LockSharedObject(DatabaseRelationId, template, 0, ShareLock);
	database_end_and_await_sessions(template);
	database_directories_copy(template, createdb(make_parsestate(NULL), statement));
	CommandCounterIncrement();

	/*
	 * Release our lock and that of createdb().  If the template is the entry's own database, another
	 * worker may have to connect before this transaction can commit.
	 */
	UnlockSharedObject(DatabaseRelationId, template, 0, ShareLock);
	UnlockSharedObject(DatabaseRelationId, template, 0, ShareLock);
}

static void
create(const Change *change)
{
	const DatabaseRecord *record = change->record;
	Oid			database;

	if (change->is_replayed)
	{
		free_name(record->name);
		copy_template(record);
	}
	database = get_database_oid(record->name, false);
	if (!change->is_replayed && record->template_tag != 0)
		database_directories_copy(find_template(record), database);
	database_set_tag(database, record->tag, true);
	if (record->template_tag == 0 || database_stage(find_template(record)) == STAGE_NEEDS_EXTENSION)
		database_set_stage(database, STAGE_NEEDS_EXTENSION);

	/* As in database_properties_let_members_connect(). */
	internal_query_run(psprintf("GRANT CONNECT ON DATABASE %s TO quorum_peer, quorum_admin",
								quote_identifier(record->name)));
}

/* ---- adoption ---- */

/* A replica's own database keeps this name until it is known whether the adoption succeeds. */
static char *
name_while_replaced(uint32 tag)
{
	return psprintf(REPLACED_PREFIX "%u", tag);
}

static Oid
find_replaced(uint32 tag)
{
	Oid			database = get_database_oid(name_while_replaced(tag), true);

	return tagged_database_by_oid(database) == NULL || database_stage(database) == STAGE_RELEASED ?
		database : InvalidOid;
}

/* The stage records that we have closed it.  Without that, it is never taken to be empty. */
static void
set_aside(Oid database, uint32 tag)
{
	HeapTuple	row = catalog_scan_object(DatabaseRelationId, database, NULL);
	bool		closes = ((Form_pg_database) GETSTRUCT(row))->datallowconn &&
		database_stage(database) == STAGE_NONE;

	rename_database(database, name_while_replaced(tag), closes ? ", datallowconn = false" : "");
	if (closes)
		database_set_stage(database, STAGE_REPLACED);
}

static void
reopen(Oid replaced)
{
	if (database_stage(replaced) != STAGE_REPLACED)
		return;
	rename_database(replaced, get_database_name(replaced), ", datallowconn = true");
	database_set_stage(replaced, STAGE_NONE);
}

void
database_settle_replaced(Oid replaced, const char *old_name, bool drops)
{
	if (drops)
	{
		uint32		tag = instance_new_tag();	/* only a tagged database can be marked */

		database_end_all_sessions(replaced);
		database_set_tag(replaced, tag, false);
		mark_dropped(replaced, tag);
	}
	else
	{
		reopen(replaced);
		keep_as_local(replaced, old_name);
	}
}

static void
begin_adoption(const Change *change)
{
	const DatabaseRecord *record = change->record;
	Oid			database = find_local(record->name);
	bool		is_source = change->is_own && OidIsValid(database);

	if (!is_source)
	{
		if (OidIsValid(database))
			set_aside(database, record->tag);
		copy_template(record);
		database = get_database_oid(record->name, false);
	}
	database_set_tag(database, record->tag, false);
	database_set_stage(database, is_source ? STAGE_ADOPTING : STAGE_RECEIVING);
}

static void
end_adoption(const DatabaseRecord *record)
{
	Oid			database = find_tagged(record->tag);
	Oid			replaced = find_replaced(record->tag);
	bool		is_listed = list_member_int(record->discarding_nodes, (int) shmem_node_id());
	bool		may_discard = record->options != NIL;

	database_set_stage(database, STAGE_NONE);
	if (!OidIsValid(replaced))
		return;

	/* It may have been written between the leader's look and its closing, so a worker looks again. */
	if (is_listed && !may_discard && database_stage(replaced) == STAGE_REPLACED)
		upkeep_request_at_end();
	else
		database_settle_replaced(replaced, get_database_name(database), is_listed && may_discard);
}

/* The source keeps its tag for as long as a restart could replay entries that have it. */
static void
cancel_adoption(const DatabaseRecord *record)
{
	Oid			database = find_tagged(record->tag);
	Oid			replaced = find_replaced(record->tag);
	const char *name = get_database_name(database);

	if (database_stage(database) == STAGE_ADOPTING)
		database_set_stage(database, STAGE_RELEASED);
	else if (database_stage(database) == STAGE_RECEIVING)
	{
		mark_dropped(database, record->tag);
		if (OidIsValid(replaced))
		{
			reopen(replaced);
			rename_database(replaced, name, "");
		}
	}
}

/* ---- all actions ---- */

static void
make_change(void *argument)
{
	const Change *change = argument;
	const DatabaseRecord *record = change->record;

	/* After a power cut, the other databases' entries would be replayed without this one. */
	ForceSyncCommit();
	switch (record->action)
	{
		case DATABASE_INSTANCE:
			instance_set_replicated(true);
			upkeep_request_at_end();
			return;
		case DATABASE_CREATE:
			create(change);
			return;
		case DATABASE_RENAME:
			if (change->is_replayed)
			{
				free_name(record->name);
				rename_database(find_tagged(record->tag), record->name, "");
			}
			return;
		case DATABASE_DROP:
			if (apply_is_tentative)
				database_refuse_subscriptions(find_tagged(record->tag));
			mark_dropped(find_tagged(record->tag), record->tag);
			return;
		case DATABASE_BEGIN_ADOPTION:
			begin_adoption(change);
			return;
		case DATABASE_END_ADOPTION:
			end_adoption(record);
			return;
		case DATABASE_CANCEL_ADOPTION:
			cancel_adoption(record);
			return;
	}
	writeset_malformed("unknown change of a database");
}

/* The catalogs of the database in which the command runs play no part, so DDL there need not wait. */
static void
note_commit_scope(const DatabaseRecord *record)
{
	if (record->action == DATABASE_CREATE)
	{
		HeapTuple	row = catalog_scan_object(DatabaseRelationId, get_database_oid(record->name, false), NULL);

		ddl_commit_uses_database(find_template(record));
		ddl_commit_uses_role(((Form_pg_database) GETSTRUCT(row))->datdba);
	}
	else if (record->action == DATABASE_RENAME || record->action == DATABASE_DROP)
		ddl_commit_changes_database(find_tagged(record->tag));
	else
		ddl_commit_changes_anything();
}

void
database_change(const DatabaseRecord *record)
{
	note_commit_scope(record);
	schema_do_own_work(make_change, &(Change) {.record = record, .is_own = true});
	database_record_capture(record);
}

void
database_change_apply(WriteSetReader *reader, uint64 tag, uint32 origin_node)
{
	DatabaseRecord record;

	database_record_read(reader, tag, &record);
	schema_do_own_work(make_change, &(Change) {.record = &record, .is_replayed = true,
					   .is_own = origin_node == shmem_node_id()});
}

void
database_change_locally(const DatabaseRecord *record)
{
	schema_do_own_work(make_change, &(Change) {.record = record, .is_replayed = true});
}

static void
release_all(void *unused)
{
	ListCell   *cell;

	instance_set_replicated(false); /* so that no stage refers to this cluster's log */
	foreach(cell, tagged_databases())
	{
		const TaggedDatabase *database = lfirst(cell);

		if (database->is_dropped && !database_stage_lock_dropped(database->oid))
			continue;
		if (!database->is_dropped && database_adoption_is_open(database->oid))
			cancel_adoption(&(DatabaseRecord) {.tag = database->tag});
		if (tagged_database_by_oid(database->oid)->is_dropped)
		{
			database_set_stage(database->oid, STAGE_DROPPED);
			continue;
		}
		database_end_workers(database->oid);
		database_stage_lock(database->oid);
		database_set_tag(database->oid, 0, false);
		database_set_stage(database->oid, STAGE_RELEASED);
	}
}

void
databases_leave_cluster(void)
{
	if (instance_is_replicated())
		schema_do_own_work(release_all, NULL);
}
