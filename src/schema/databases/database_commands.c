/*
 * database_commands.c
 *	  The origin's side of the statements that change the list of databases.
 *
 * PostgreSQL itself runs CREATE DATABASE and RENAME, so their checks are its own.  DROP DATABASE
 * cannot be rolled back, so it is replaced by a change of catalog rows, and its checks are repeated
 * here.  The other forms of ALTER DATABASE are ordinary DDL (capture/ddl_capture.c).
 *
 * Locks: those that PostgreSQL takes on the database or the template, a little earlier.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_tablespace.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "commands/tablespace.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "storage/lmgr.h"
#include "storage/procarray.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/catalog_scan.h"
#include "base/util/internal_query.h"
#include "base/util/wait.h"
#include "ipc/proposals/leader_term.h"
#include "schema/databases/database_changes.h"
#include "schema/databases/database_commands.h"
#include "schema/databases/database_extension.h"
#include "schema/databases/database_sessions.h"
#include "schema/databases/database_stage.h"
#include "schema/databases/database_job.h"
#include "schema/replay/ddl_adapt.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

#define AFTER_COMMIT_TIMEOUT_MS 10000
#define TERM_TIMEOUT_MS 5000
#define POLL_MS 10

/* ---- common to all ---- */

/* The last option of that name with a value other than DEFAULT, or NULL. */
static char *
option_of(const List *options, const char *name)
{
	char	   *value = NULL;
	ListCell   *cell;

	foreach(cell, options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0 && lfirst_node(DefElem, cell)->arg != NULL)
			value = defGetString(lfirst(cell));
	return value;
}

/* Locks the database of that name, and returns its row.  NULL if there is none. */
static Form_pg_database
lock_database(const char *name, LOCKMODE mode)
{
	Oid			database;

	while (OidIsValid(database = get_database_oid(name, true)))
	{
		LockSharedObject(DatabaseRelationId, database, 0, mode);
		if (get_database_oid(name, true) == database)
			return (Form_pg_database) GETSTRUCT(catalog_scan_object(DatabaseRelationId, database, NULL));
		UnlockSharedObject(DatabaseRelationId, database, 0, mode);
	}
	return NULL;
}

static bool
is_owned(const FormData_pg_database *database)
{
	return has_privs_of_role(GetUserId(), database->datdba);
}

static bool
may_create_databases(void)
{
	HeapTuple	role = catalog_scan_object(AuthIdRelationId, GetUserId(), NULL);

	return superuser() || (role != NULL && ((Form_pg_authid) GETSTRUCT(role))->rolcreatedb);
}

/* Like CREATE INDEX CONCURRENTLY, these statements own their transaction. */
static void
commit_and_begin(void)
{
	if (ActiveSnapshotSet())
		PopActiveSnapshot();
	CommitTransactionCommand();
	StartTransactionCommand();
}

static void
check_may_replicate(const char *command)
{
	PreventCommandIfReadOnly(command);
	writer_check();
	gate_check_may_write();
	if (!in_quorum_database() || !database_is_replicated())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s cannot be replicated from database \"%s\"", command,
						get_database_name(MyDatabaseId)),
				 errdetail("The instance is replicated, but that database is not."),
				 errhint("Connect to database \"%s\". To create a database on this node only, set "
						 "quorum.ddl to \"local\".", quorum_database)));
}

/* The tag of a replicated database, or 0.  Refuses one that is between the two. */
static uint32
settled_tag(Oid database)
{
	const TaggedDatabase *tagged = tagged_database_by_oid(database);

	if (database_stage(database) == STAGE_REPLACED ||
		(tagged != NULL && (tagged->is_dropped || database_adoption_is_open(database) ||
							database_stage(database) == STAGE_RELEASED)))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("database \"%s\" is being %s by pg_quorum", get_database_name(database),
						tagged == NULL ? "replaced" : tagged->is_dropped ? "removed" : "adopted"),
				 errhint("Retry when that has ended.")));
	return tagged != NULL ? tagged->tag : 0;
}

static void
refuse_reserved_name(const char *name)
{
	if (strncmp(name, DROPPED_PREFIX, strlen(DROPPED_PREFIX)) == 0 ||
		strncmp(name, REPLACED_PREFIX, strlen(REPLACED_PREFIX)) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_RESERVED_NAME),
				 errmsg("database name \"%s\" is reserved", name),
				 errdetail("pg_quorum uses the prefixes \"%s\" and \"%s\".",
						   DROPPED_PREFIX, REPLACED_PREFIX)));
}

/* Before DROP and RENAME.  Returns false if the database is local, or does not exist. */
static bool
needs_replication(const char *name, const char *command)
{
	Oid			database = get_database_oid(name, true);

	/* WITH (FORCE) would end our workers there, and then succeed. */
	if (strcmp(name, quorum_database) == 0 && database != MyDatabaseId)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot drop or rename database \"%s\"", name),
				 errdetail("The setting quorum.database names that database.")));
	if (!OidIsValid(database) || settled_tag(database) == 0)
		return false;
	if (quorum_ddl == DDL_LOCAL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot drop or rename a replicated database while quorum.ddl is \"local\""),
				 errhint("Set quorum.ddl to \"replicated\" to change the database on all nodes.")));
	check_may_replicate(command);
	return true;
}

/*
 * Commits, and then waits for work that a single server would have done by now.  The statement has
 * succeeded, so a cancel only ends the wait.  The worker "quorum databases" does the work anyway.
 */
static void
commit_and_await(void (*wait) (Oid database), Oid database)
{
	commit_and_begin();
	HOLD_CANCEL_INTERRUPTS();
	wait(database);
	QueryCancelPending = false;
	RESUME_CANCEL_INTERRUPTS();
}

/* ---- CREATE DATABASE ---- */

static void
await_extension(Oid database)
{
	bool		is_local = database_stage(database) == STAGE_RELEASED;
	ErrorData  *error = database_job_run(&(DatabaseJob) {
		.database = database,
		.function = is_local ? database_extension_remove : database_extension_install,
		.slot_timeout_ms = AFTER_COMMIT_TIMEOUT_MS
	});

	if (error != NULL)
		ereport(WARNING,
				(errcode(error->sqlerrcode),
				 errmsg("the new database does not accept writes yet: %s", error->message),
				 errdetail("pg_quorum keeps trying to prepare the database in the background."),
				 error->hint != NULL ? errhint("%s", error->hint) : 0));
}

/* Returns 0 for template0, and refuses any other local database. */
static uint32
tag_of_template(Oid template)
{
	uint32		tag = settled_tag(template);

	if (tag == 0 && strcmp(get_database_name(template), "template0") != 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("template database \"%s\" is not replicated", get_database_name(template)),
				 errhint("Call quorum.replicate_instance(), or use template0. To create a "
						 "database on this node only, set quorum.ddl to \"local\".")));
	return tag;
}

/*
 * Returns the template with its lock, or InvalidOid if there is none.  If PostgreSQL is about to refuse
 * the statement for another reason, the template's sessions are left alone.
 */
static Oid
prepare_template(const CreatedbStmt *statement, bool is_local)
{
	const char *given = option_of(statement->options, "template");
	const char *name = given != NULL ? given : "template1";
	Form_pg_database template;

	while ((template = lock_database(name, ShareLock)) != NULL)
	{
		if (!may_create_databases() || (!template->datistemplate && !is_owned(template)) ||
			OidIsValid(get_database_oid(statement->dbname, true)))
			break;
		if (strcmp(name, quorum_database) == 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("source database \"%s\" is being accessed by other users", name),
					 errdetail("The workers of pg_quorum are always connected to quorum.database."),
					 errhint("Use another template, or copy the database with pg_dump.")));
		if (is_local)
			database_end_workers(template->oid);
		else
			(void) tag_of_template(template->oid);	/* refuses before the copy is made */
		if (is_local || database_vacate(template->oid, ShareLock, false))
			break;
	}
	return template != NULL ? template->oid : InvalidOid;
}

static void
replicate_creation(const CreatedbStmt *statement, Oid database, Oid template)
{
	static const char *const as_given[] = {"tablespace", "strategy"};
	HeapTuple	row = catalog_scan_object(DatabaseRelationId, database, NULL);
	Oid			owner = ((Form_pg_database) GETSTRUCT(row))->datdba;
	DatabaseRecord record = {.action = DATABASE_CREATE, .tag = instance_new_tag(),
		.template_tag = tag_of_template(template), .name = statement->dbname};

	if (object_is_local(AuthIdRelationId, owner))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("local role \"%s\" cannot own a replicated database",
						GetUserNameFromId(owner, false)),
				 errhint("Choose another owner, or set quorum.ddl to \"local\".")));

	/* Only template0 may have another locale on the other nodes. */
	record.options = database_options(database, record.template_tag == 0);
	for (int i = 0; i < lengthof(as_given); i++)
		if (option_of(statement->options, as_given[i]) != NULL)
			record.options = lappend(lappend(record.options, pstrdup(as_given[i])),
									 option_of(statement->options, as_given[i]));
	database_change(&record);
}

static void
create_database(const UtilityCall *call, const CreatedbStmt *statement)
{
	bool		is_local = quorum_ddl == DDL_LOCAL;
	Oid			template;
	Oid			database;

	PreventCommandIfReadOnly("CREATE DATABASE");
	PreventInTransactionBlock(call->context == PROCESS_UTILITY_TOPLEVEL, "CREATE DATABASE");
	refuse_reserved_name(statement->dbname);
	if (!is_local)
		check_may_replicate("CREATE DATABASE");
	template = prepare_template(statement, is_local);
	utility_goes_on(call);
	CommandCounterIncrement();
	database = get_database_oid(statement->dbname, false);
	if (!OidIsValid(template))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("the template database was created concurrently"),
				 errhint("Retry.")));
	if (!is_local)
		replicate_creation(statement, database, template);
	else if (tagged_database_by_oid(template) != NULL || database_stage(template) == STAGE_RELEASED)
		database_set_stage(database, STAGE_RELEASED);
	if (database_stage(database) != STAGE_NONE)
		commit_and_await(await_extension, database);
}

/* ---- ALTER DATABASE ---- */

static void
rename_database(const UtilityCall *call, const RenameStmt *statement)
{
	Form_pg_database database;
	uint32		tag;

	refuse_reserved_name(statement->newname);
	do
		database = lock_database(statement->subname, AccessExclusiveLock);
	while (needs_replication(statement->subname, "ALTER DATABASE") && database != NULL &&
		   is_owned(database) && may_create_databases() && database->oid != MyDatabaseId &&
		   !OidIsValid(get_database_oid(statement->newname, true)) &&
		   !database_vacate(database->oid, AccessExclusiveLock, false));
	utility_goes_on(call);
	CommandCounterIncrement();
	tag = settled_tag(get_database_oid(statement->newname, false));
	if (tag != 0)
		database_change(&(DatabaseRecord) {.action = DATABASE_RENAME, .tag = tag, .name = statement->newname});
}

/*
 * SET TABLESPACE stays on this node, but our workers must not make it fail.  They are left alone if
 * PostgreSQL is about to refuse the statement, or has nothing to do.
 */
static void
prepare_move(const UtilityCall *call, const AlterDatabaseStmt *statement)
{
	Oid			tablespace = get_tablespace_oid(option_of(statement->options, "tablespace"), true);
	Form_pg_database database;

	PreventCommandIfReadOnly("ALTER DATABASE");
	PreventInTransactionBlock(call->context == PROCESS_UTILITY_TOPLEVEL, "ALTER DATABASE SET TABLESPACE");
	if (list_length(statement->options) > 1 || !OidIsValid(tablespace) ||
		tablespace == GLOBALTABLESPACE_OID ||
		internal_query_value(psprintf("SELECT 1 WHERE has_tablespace_privilege(%u::oid, %u::oid, 'CREATE')",
									  GetUserId(), tablespace), 0, NULL, NULL) == NULL)
		return;
	database = lock_database(statement->dbname, AccessExclusiveLock);
	if (database != NULL && is_owned(database) && database->oid != MyDatabaseId &&
		database->dattablespace != tablespace && tagged_database_by_oid(database->oid) != NULL)
		database_end_workers(database->oid);
}

/*
 * Replicas find the target of GRANT, ALTER DATABASE ... SET and the like by its name.  So until the
 * commit it must not be renamed or dropped, or become local through a canceled adoption.
 */
static void
hold_names(const List *names)
{
	ListCell   *cell;

	foreach(cell, names)
	{
		Form_pg_database database = lock_database(*(char **) lfirst(cell), AccessShareLock);

		if (database != NULL && database->oid != MyDatabaseId)
			(void) settled_tag(database->oid);
	}
}

/* ---- DROP DATABASE ---- */

static void
await_removal(Oid database)
{
	Deadline	deadline = deadline_in_ms(AFTER_COMMIT_TIMEOUT_MS);

	while (!QueryCancelPending && wait_until(deadline, POLL_MS, WAIT_TURN))
	{
		InvalidateCatalogSnapshot();
		if (catalog_scan_object(DatabaseRelationId, database, NULL) == NULL)
			return;
	}
}

static bool
is_forced(const DropdbStmt *statement)
{
	ListCell   *cell;

	foreach(cell, statement->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "force") != 0)
			ereport(ERROR,
					(errcode(ERRCODE_SYNTAX_ERROR),
					 errmsg("unrecognized DROP DATABASE option \"%s\"", lfirst_node(DefElem, cell)->defname)));
	return statement->options != NIL;
}

static void
check_may_drop(const FormData_pg_database *database)
{
	int			slots;
	int			active_slots;

	if (!is_owned(database))
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_DATABASE, NameStr(database->datname));
	if (database->datistemplate)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("cannot drop a template database")));
	if (database->oid == MyDatabaseId)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot drop the currently open database")));
	if (ReplicationSlotsCountDBSlots(database->oid, &slots, &active_slots) && active_slots > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("database \"%s\" is used by an active logical replication slot",
						NameStr(database->datname))));
	database_refuse_subscriptions(database->oid);
}

/*
 * Terminating a client in its COMMIT ends the leader term (ipc/proposals/leader_term.h), and with it
 * this transaction's right to commit.  Returns false after beginning a transaction in the next term.
 */
static bool
vacate_in_one_term(Oid database, bool force)
{
	Deadline	deadline;

	if (!database_vacate(database, AccessExclusiveLock, force))
		return false;
	if (pg_atomic_read_u64(&LeaderTermShmem->held_index) == writer_term())
		return true;
	deadline = deadline_in_ms(TERM_TIMEOUT_MS);
	while (pg_atomic_read_u64(&LeaderTermShmem->held_index) == NO_LEADER_TERM &&
		   wait_until(deadline, POLL_MS, WAIT_WRITER))
		;
	commit_and_begin();
	PushActiveSnapshot(GetTransactionSnapshot());
	return false;
}

static void
drop_database(const UtilityCall *call, const DropdbStmt *statement)
{
	Form_pg_database database;
	int			sessions = 0;
	int			prepared = 0;

	PreventCommandIfReadOnly("DROP DATABASE");
	PreventInTransactionBlock(call->context == PROCESS_UTILITY_TOPLEVEL, "DROP DATABASE");
	do
	{
		database = lock_database(statement->dbname, AccessExclusiveLock);
		if (!needs_replication(statement->dbname, "DROP DATABASE"))
		{
			utility_goes_on(call);
			return;
		}
		if (database != NULL)	/* else it was created just now */
			check_may_drop(database);
	} while (database == NULL || !vacate_in_one_term(database->oid, is_forced(statement)));

	/* This waits for our workers to exit, and ends autovacuum. */
	if (CountOtherDBBackends(database->oid, &sessions, &prepared))
		database_report_in_use(database->oid, false, sessions, prepared);
	InvokeObjectDropHook(DatabaseRelationId, database->oid, 0);
	database_change(&(DatabaseRecord) {.action = DATABASE_DROP, .tag = settled_tag(database->oid)});
	commit_and_await(await_removal, database->oid);
}

/* ---- ALTER EXTENSION pg_quorum UPDATE ---- */

static void
update_other_databases(void)
{
	ListCell   *cell;

	foreach(cell, tagged_databases())
	{
		const TaggedDatabase *database = lfirst(cell);

		if (!database->is_dropped && database_stage(database->oid) == STAGE_NONE)
			database_set_stage(database->oid, STAGE_NEEDS_EXTENSION);
	}
}

/* ---- the hook ---- */

static bool
is_database_command(const Node *statement)
{
	if (IsA(statement, RenameStmt))
		return ((const RenameStmt *) statement)->renameType == OBJECT_DATABASE;
	if (IsA(statement, AlterExtensionStmt))
		return strcmp(((const AlterExtensionStmt *) statement)->extname, "pg_quorum") == 0 &&
			in_home_database();
	return IsA(statement, CreatedbStmt) || IsA(statement, DropdbStmt);
}

void
database_commands_utility(UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;
	List	   *names = ddl_database_names(statement);

	if ((names == NIL && !is_database_command(statement)) || am_apply_worker || IsBinaryUpgrade ||
		RecoveryInProgress() || !instance_is_replicated())
		utility_goes_on(call);
	else if (IsA(statement, CreatedbStmt))
		create_database(call, (const CreatedbStmt *) statement);
	else if (IsA(statement, DropdbStmt))
		drop_database(call, (const DropdbStmt *) statement);
	else if (IsA(statement, RenameStmt))
		rename_database(call, (const RenameStmt *) statement);
	else if (IsA(statement, AlterDatabaseStmt) &&
			 option_of(((const AlterDatabaseStmt *) statement)->options, "tablespace") != NULL)
	{
		prepare_move(call, (const AlterDatabaseStmt *) statement);
		utility_goes_on(call);
	}
	else if (names != NIL)
	{
		hold_names(names);
		utility_goes_on(call);
	}
	else
	{
		utility_goes_on(call);
		update_other_databases();
	}
}
