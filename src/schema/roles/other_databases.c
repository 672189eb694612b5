/*
 * other_databases.c
 *	  Refuses changes to roles, and to replicated databases, that are made from a local database.
 *
 * These are rows of shared catalogs, which a session in any database can write.  Only sessions in
 * replicated databases have a write set, so the change would be missing after a failover.  A tagged
 * database counts as local until its replication has begun.
 *
 * The rows decide, not the kind of statement: DROP OWNED, an extension's script or an UPDATE of
 * pg_authid change roles too, while most GRANTs concern no other node.  They are looked at after each
 * utility statement, after each query that writes a shared catalog, and at COMMIT, if the transaction's
 * counters show a write to such a catalog.
 *
 * Process: client backend.  Locks: ACCESS SHARE on the catalogs; those of database_state.h.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_parameter_acl.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_shdescription.h"
#include "catalog/pg_shseclabel.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/database_state.h"
#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "base/util/wait.h"
#include "schema/roles/database_properties.h"
#include "schema/roles/other_databases.h"
#include "transaction/capture/checks/complete.h"
#include "transaction/capture/rows/written_tables.h"

#define START_TIMEOUT_MS 30000
#define START_POLL_MS 20

typedef enum Subject
{
	SUBJECT_NONE,
	SUBJECT_ROLES,
	SUBJECT_DATABASE,			/* quorum.database */
	SUBJECT_TAGGED_DATABASE
} Subject;

/*
 * The others hold tablespaces, subscriptions and replication origins, which are each node's own, and
 * dependencies.  Most DDL writes pg_shdepend, so that is searched only after a direct change.
 */
static const Oid catalogs[] = {
	AuthIdRelationId, AuthMemRelationId, ParameterAclRelationId, DbRoleSettingRelationId,
	DatabaseRelationId, SharedDescriptionRelationId, SharedSecLabelRelationId
};

/* What earlier commands of the transaction wrote has been judged. */
static CommandId first_unchecked = FirstCommandId;

/* The transaction has made a change that a complete database would have refused or labeled. */
static bool relies_on_state = false;

/* The running statement is one of is_maintenance().  SET TABLESPACE commits after it has copied the files. */
static bool runs_maintenance = false;

/* ---- what was changed ---- */

static bool
may_have_written(void)
{
	FOREACH_WRITTEN(written)
		for (int i = 0; i < lengthof(catalogs); i++)
			if (written_relid(written) == catalogs[i])
				return true;
	return !written_counts_are_reliable();
}

static Oid
oid_in(TupleTableSlot *row, AttrNumber column)
{
	bool		is_null;

	return DatumGetObjectId(slot_getattr(row, column, &is_null));
}

static Subject
subject_of_object(Oid class_id, Oid object_id)
{
	if (class_id != DatabaseRelationId)
		return class_id == AuthIdRelationId ? SUBJECT_ROLES : SUBJECT_NONE;
	if (object_id == get_database_oid(quorum_database, true))
		return SUBJECT_DATABASE;

	/* The properties of this database will be copied when its replication begins. */
	if (object_id != MyDatabaseId && instance_is_replicated() && tagged_database_by_oid(object_id) != NULL)
		return SUBJECT_TAGGED_DATABASE;
	return SUBJECT_NONE;
}

static Subject
subject_of_row(Oid catalog, TupleTableSlot *row)
{
	switch (catalog)
	{
		case DatabaseRelationId:
			return subject_of_object(catalog, oid_in(row, Anum_pg_database_oid));
		case DbRoleSettingRelationId:
			if (!OidIsValid(oid_in(row, Anum_pg_db_role_setting_setdatabase)))
				return SUBJECT_ROLES;
			return subject_of_object(DatabaseRelationId, oid_in(row, Anum_pg_db_role_setting_setdatabase));
		case SharedDescriptionRelationId:	/* begins with the same two columns */
		case SharedSecLabelRelationId:
			return subject_of_object(oid_in(row, Anum_pg_shseclabel_classoid),
									 oid_in(row, Anum_pg_shseclabel_objoid));
		case SharedDependRelationId:
			if (OidIsValid(oid_in(row, Anum_pg_shdepend_dbid)))
				return subject_of_object(DatabaseRelationId, oid_in(row, Anum_pg_shdepend_dbid));
			return subject_of_object(oid_in(row, Anum_pg_shdepend_classid),
									 oid_in(row, Anum_pg_shdepend_objid));
		default:
			return SUBJECT_ROLES;
	}
}

/* A row version that only one of the snapshots sees was inserted or deleted between them. */
static Subject
subject_in_catalog(Oid catalog, Snapshot before, Snapshot after)
{
	Relation	relation = table_open(catalog, AccessShareLock);
	TableScanDesc scan = begin_table_scan(relation, SnapshotAny);
	TupleTableSlot *row = table_slot_create(relation, NULL);
	Subject		subject = SUBJECT_NONE;

	while (subject == SUBJECT_NONE && table_scan_getnextslot(scan, ForwardScanDirection, row))
		if (table_tuple_satisfies_snapshot(relation, row, before) !=
			table_tuple_satisfies_snapshot(relation, row, after))
			subject = subject_of_row(catalog, row);
	ExecDropSingleTupleTableSlot(row);
	table_endscan(scan);
	table_close(relation, AccessShareLock);
	return subject;
}

/* Looks at what the commands from `first` to just before `end` have written. */
static Subject
subject_of_commands(CommandId first, CommandId end, bool has_dependencies)
{
	Snapshot	latest = RegisterSnapshot(GetLatestSnapshot());
	SnapshotData before = *latest;
	SnapshotData after = *latest;
	Subject		subject = SUBJECT_NONE;

	before.curcid = first;
	after.curcid = end;
	if (has_dependencies)
		subject = subject_in_catalog(SharedDependRelationId, &before, &after);
	for (int i = 0; i < lengthof(catalogs) && subject == SUBJECT_NONE; i++)
		subject = subject_in_catalog(catalogs[i], &before, &after);
	UnregisterSnapshot(latest);
	return subject;
}

/* ---- the verdict ---- */

static DatabaseState
wait_for_state(void)
{
	Deadline	deadline = deadline_in_ms(START_TIMEOUT_MS);

	while (database_state() == DATABASE_UNKNOWN)
		if (!wait_until(deadline, START_POLL_MS, WAIT_TURN))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("could not determine whether database \"%s\" is replicated", quorum_database),
					 errdetail("The apply worker of pg_quorum has not started."),
					 errhint("See the server log. To make the change on this node only, "
							 "set quorum.ddl to \"local\".")));
	if (database_state() != DATABASE_COMPLETE)
		database_state_lock(RowExclusiveLock);
	return database_state();
}

static void
refuse_in_instance(Subject subject)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 subject == SUBJECT_ROLES ? errmsg("roles can be changed only from a replicated database") :
			 errmsg("a replicated database can be changed only from a replicated database"),
			 own_database_tag() != 0 ?
			 errdetail("The replication of database \"%s\" has not begun yet.", get_database_name(MyDatabaseId)) :
			 errdetail("Database \"%s\" is local to this node.", get_database_name(MyDatabaseId)),
			 errhint("Connect to a replicated database, such as \"%s\". To make the change on this node "
					 "only, set quorum.ddl to \"local\".", quorum_database)));
}

static void
report(Subject subject)
{
	DatabaseState state = wait_for_state();
	const char *name = quorum_database;
	bool		is_refused = state == DATABASE_COMPLETE;

	relies_on_state |= !is_refused;
	if (state == DATABASE_NOT_REPLICATED)
		return;
	if (!is_refused)
		complete_count_warning();
	if (subject == SUBJECT_ROLES)
		ereport(is_refused ? ERROR : WARNING,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 is_refused ? errmsg("roles can be changed only in database \"%s\"", name) :
				 errmsg("role change outside database \"%s\" is not replicated", name),
				 errdetail("Only changes that are made in that database reach the other nodes "
						   "of the cluster."),
				 errhint("createuser and dropuser cannot choose the database. Use SQL instead, as in: "
						 "psql -d \"%s\" -c \"CREATE USER name\" (or \"DROP USER name\"). "
						 "Or replicate all databases with quorum.replicate_instance(). "
						 "To change a role on this node only, set quorum.ddl to \"local\".", name)));
	else
		ereport(is_refused ? ERROR : WARNING,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 is_refused ? errmsg("database \"%s\" cannot be changed from another database", name) :
				 errmsg("change of database \"%s\" from another database is not replicated", name),
				 errdetail("Only changes that are made in that database reach the other nodes "
						   "of the cluster."),
				 errhint("Connect with psql -d \"%s\", and run the statement again. "
						 "To make the change on this node only, set quorum.ddl to \"local\".", name)));
}

/* Our own workers install the extension in a tagged database, and begin its replication. */
static bool
changes_are_replicated(void)
{
	if (own_database_tag() == 0)
		return in_home_database();
	return database_is_replicated() ||
		(MyBgworkerEntry != NULL && strcmp(MyBgworkerEntry->bgw_library_name, "pg_quorum") == 0);
}

static bool
has_written_elsewhere(void)
{
	return OidIsValid(MyDatabaseId) && TransactionIdIsValid(GetTopTransactionIdIfAny()) &&
		!IsInParallelMode() && !changes_are_replicated();
}

static void
judge(Subject subject)
{
	if (subject != SUBJECT_NONE && instance_is_replicated())
		refuse_in_instance(subject);
	else if (subject != SUBJECT_NONE)
		report(subject);
}

static void
check_changes(bool are_permitted, bool has_dependencies)
{
	CommandCounterIncrement();
	if (!are_permitted)
		judge(subject_of_commands(first_unchecked, GetCurrentCommandId(false), has_dependencies));
	first_unchecked = GetCurrentCommandId(false);
}

/*
 * The apply worker has not seen the uncommitted roles when it labeled the local ones, so the next
 * resync would drop them.
 */
static void
check_state_again(bool commits)
{
	if (commits)
		database_state_lock_commits(RowExclusiveLock);
	if (database_state() == DATABASE_COMPLETE)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("replication of database \"%s\" and the roles began during this transaction",
						quorum_database),
				 errdetail("The transaction has changed a role or that database on this node only."),
				 errhint("Run it again in that database, or with quorum.ddl set to \"local\".")));
}

/* ---- hooks ---- */

/* These change the row of a database in what is each node's own. */
static bool
is_maintenance(const Node *statement)
{
	if (IsA(statement, AlterDatabaseStmt))
		return !database_properties_are_altered_by((const AlterDatabaseStmt *) statement);
	return IsA(statement, AlterDatabaseRefreshCollStmt) || IsA(statement, CreatedbStmt) ||
		(IsA(statement, RenameStmt) && ((const RenameStmt *) statement)->renameType == OBJECT_DATABASE);
}

/* The label shows the role as local, and keeps a resync from dropping it. */
static void
label_local_role(const char *name)
{
	DatabaseState state = database_state();

	CommandCounterIncrement();
	if (state == DATABASE_COMPLETE || state == DATABASE_UNKNOWN || instance_is_replicated())
		object_make_local(AuthIdRelationId, get_role_oid(name, false));
	else if (!in_quorum_database())
		relies_on_state = true;
}

/* A new node gets the roles of an instance first, and captures nothing here until its copy has ended. */
static bool
awaits_copy_of_home(void)
{
	return !am_apply_worker && in_home_database() && !database_is_replicated() && instance_is_replicated();
}

static bool
copies_dependencies(const Node *statement)
{
	const CopyStmt *copy = (const CopyStmt *) statement;

	return IsA(statement, CopyStmt) && copy->is_from &&
		RangeVarGetRelid(copy->relation, NoLock, true) == SharedDependRelationId;
}

void
other_databases_utility(UtilityCall *call)
{
	const Node *statement = call->statement->utilityStmt;
	bool		is_local = quorum_ddl == DDL_LOCAL && !am_apply_worker;
	bool		is_permitted = is_local || is_maintenance(statement);
	bool		controls_transaction = IsA(statement, TransactionStmt);
	const char *new_role = IsA(statement, CreateRoleStmt) ? ((const CreateRoleStmt *) statement)->role : NULL;

	runs_maintenance = is_maintenance(statement);
	utility_goes_on(call);
	runs_maintenance = false;
	if (new_role != NULL && (is_local || awaits_copy_of_home()))
		label_local_role(new_role);
	if (controls_transaction || !has_written_elsewhere())
		return;
	if (may_have_written() || copies_dependencies(statement))
		check_changes(is_permitted, copies_dependencies(statement));
}

/*
 * A query is judged before its changes become visible, because it may have removed the row or the label
 * by which a replicated database is recognized.  Later, its rows would also pass as those of the next
 * utility statement, which may be permitted.
 */
void
other_databases_finish(QueryCall *call)
{
	CommandId	command = call->query->estate->es_output_cid;
	bool		is_shared = false;
	bool		has_dependencies = false;
	ListCell   *cell;

	query_goes_on(call);
	foreach(cell, call->query->estate->es_opened_result_relations)
	{
		Relation	table = ((ResultRelInfo *) lfirst(cell))->ri_RelationDesc;

		is_shared |= table->rd_rel->relisshared;
		has_dependencies |= RelationGetRelid(table) == SharedDependRelationId;
	}
	if (!is_shared || !has_written_elsewhere())
		return;
	if (quorum_ddl != DDL_LOCAL)
		judge(subject_of_commands(Min(first_unchecked, command), command + 1, has_dependencies));
	first_unchecked = Max(first_unchecked, command + 1);
}

pg_attribute_hot void
other_databases_xact(XactEvent event)
{
	if (event != XACT_EVENT_PRE_COMMIT && event != XACT_EVENT_PRE_PREPARE)
	{
		first_unchecked = FirstCommandId;
		relies_on_state = runs_maintenance = false;
		return;
	}
	if (has_written_elsewhere() && may_have_written())
		check_changes(quorum_ddl == DDL_LOCAL || runs_maintenance, false);
	if (relies_on_state)
		check_state_again(event == XACT_EVENT_PRE_COMMIT);
}
