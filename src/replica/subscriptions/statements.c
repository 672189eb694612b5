/*
 * statements.c
 *	  Records what a client's statements do to cluster subscriptions, in the same transaction.
 *
 * The server runs CREATE, ALTER and DROP SUBSCRIPTION on the local copy, which is first made valid.
 * The rows name tables and owners, so renaming or dropping those changes the rows as well.
 *
 * Process: client backend.  Locks: ACCESS EXCLUSIVE on the subscription of a statement.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_subscription.h"
#include "catalog/pg_subscription_rel.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "replication/walreceiver.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/compat_replication.h"
#include "replica/subscriptions/local_copy.h"
#include "replica/subscriptions/manager.h"
#include "replica/subscriptions/registry.h"
#include "replica/subscriptions/subscriptions.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

#define AFTER_ABORT_MS 1000		/* an abandoned commit is usually applied by then */

/* Of the current transaction. */
static bool has_subscription_statement = false;
static bool may_move_origins = false;
static SqlResult origins_before;

/* ---- statements on subscriptions ---- */

/* NULL: the statement is not about a subscription. */
static const char *
subscription_name_in(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_CreateSubscriptionStmt:
			return ((CreateSubscriptionStmt *) statement)->subname;
		case T_AlterSubscriptionStmt:
			return ((AlterSubscriptionStmt *) statement)->subname;
		case T_DropSubscriptionStmt:
			return ((DropSubscriptionStmt *) statement)->subname;
		case T_RenameStmt:
			return ((RenameStmt *) statement)->renameType == OBJECT_SUBSCRIPTION ?
				strVal(((RenameStmt *) statement)->object) : NULL;
		case T_AlterOwnerStmt:
			return ((AlterOwnerStmt *) statement)->objectType == OBJECT_SUBSCRIPTION ?
				strVal(((AlterOwnerStmt *) statement)->object) : NULL;
		case T_CommentStmt:
			return ((CommentStmt *) statement)->objtype == OBJECT_SUBSCRIPTION ?
				strVal(((CommentStmt *) statement)->object) : NULL;
		default:
			return NULL;
	}
}

static void
report_elsewhere(const char *name, const char *node_name)
{
	char	   *leader = writer_address();

	if (writer_is_multi_primary())
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("subscription \"%s\" runs on node \"%s\"", name, node_name),
				 errdetail("In multi-primary mode, a subscription stays on its node."),
				 errhint("Connect to that node, or call quorum.set_writes('leader').")));
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("subscription \"%s\" follows the leader, and this node does not lead", name),
			 leader != NULL ? errdetail("The leader is %s.", leader) : 0,
			 errhint("Connect to the leader.")));
}

static SqlResult
find_by_name(const char *name)
{
	return registry_query("SELECT id, node_name, (%s)::int FROM quorum.subscription AS r WHERE name = %s",
						  sql_runs_here(), quote_literal_cstr(name));
}

/*
 * Afterwards the name is free, or is that of a valid copy or of the node's own subscription.  A
 * statement must never act on an outdated copy: DROP SUBSCRIPTION would drop the slot in use.
 */
static void
prepare_name(const char *name)
{
	Oid			subid = get_subscription_oid(name, true);
	SqlResult	row;

	if (OidIsValid(subid))
	{
		SubscriptionRole role = registry_role_of(subid);

		if (role.id == NULL && !role.is_duplicate)
			return;
	}
	else if (!registry_is_replicated() || find_by_name(name).row_count == 0)
		return;
	registry_catch_up();
	row = find_by_name(name);
	if (row.row_count > 0 && sql_number(&row, 0, 2) == 0)
		report_elsewhere(name, sql_text(&row, 0, 1));
	local_copies_remove_unwanted();
	if (row.row_count > 0)
		(void) local_copy_take_over(sql_text(&row, 0, 0));
}

/* Returns NULL if the statement is going to fail, or to find nothing. */
static Subscription *
lock_subscription(const char *name, char **id)
{
	for (;;)
	{
		Subscription *subscription;
		SubscriptionRole role;
		Oid			subid;

		prepare_name(name);
		subid = get_subscription_oid(name, true);
		if (!OidIsValid(subid))
			return NULL;
		subscription = GetSubscription(subid, true);
		if (subscription != NULL && !has_privs_of_role(GetUserId(), subscription->owner))
			return NULL;
		LockSharedObject(SubscriptionRelationId, subid, 0, AccessExclusiveLock);

		/* The manager may have replaced or adopted it in the meantime. */
		role = registry_role_of(subid);
		*id = role.id;
		if (get_subscription_oid(name, true) == subid && !role.is_duplicate &&
			(role.id == NULL || role.term == current_term()))
			return GetSubscription(subid, false);
		CHECK_FOR_INTERRUPTS();
	}
}

static WalReceiverConn *
connect_to_publisher(const Subscription *subscription, const char *conninfo, char **error)
{
#if PG_VERSION_NUM >= 160000
	bool		needs_password = subscription->passwordrequired && !superuser_arg(subscription->owner);
#endif

	load_file("libpqwalreceiver", false);
#if PG_VERSION_NUM >= 170000
	return walrcv_connect(conninfo, true, true, needs_password, subscription->name, error);
#elif PG_VERSION_NUM >= 160000
	return walrcv_connect(conninfo, true, needs_password, subscription->name, error);
#else
	return walrcv_connect(conninfo, true, subscription->name, error);
#endif
}

/* Returns why the slot may still exist, or NULL. */
static char *
drop_slot(WalReceiverConn *connection, const char *slot)
{
	char	   *command = psprintf("DROP_REPLICATION_SLOT %s WAIT", quote_identifier(slot));
	WalRcvExecResult *result = walrcv_exec(connection, command, 0, NULL);

	if (result->status == WALRCV_OK_COMMAND || result->sqlstate == ERRCODE_UNDEFINED_OBJECT)
		return NULL;
	return result->err;
}

/*
 * The server has dropped the slots of unfinished table syncs by their local names, which misses those
 * from before a failover.  It cannot take that back, so a failure here is only a warning.
 */
static void
drop_sync_slots(const Subscription *subscription, const char *conninfo, const List *slots)
{
	char	   *why_unconnected = NULL;
	WalReceiverConn *connection;

	if (slots == NIL)
		return;
	connection = connect_to_publisher(subscription, conninfo, &why_unconnected);
	PG_TRY();
	{
		ListCell   *cell;

		foreach(cell, slots)
		{
			char	   *why_not = connection != NULL ? drop_slot(connection, lfirst(cell)) : why_unconnected;

			if (why_not != NULL)
				ereport(WARNING,
						(errmsg("could not drop replication slot \"%s\" on publisher: %s",
								(char *) lfirst(cell), why_not),
						 errhint("If the slot exists, drop it there with pg_drop_replication_slot().")));
		}
	}
	PG_FINALLY();
	{
		if (connection != NULL)
			walrcv_disconnect(connection);
	}
	PG_END_TRY();
}

static bool
is_true_of(Oid subid, const char *condition)
{
	return registry_query("SELECT FROM pg_subscription AS s WHERE s.oid = %u AND %s",
						  subid, condition).processed > 0;
}

static void
after_statement_on_own(Oid subid, bool is_new, bool has_new_tables)
{
	char	   *name = get_subscription_name(subid, false);

	if (!in_home_database() && (is_new || has_new_tables))
		ereport(WARNING,
				(errmsg("subscription \"%s\" does not follow the leader", name),
				 errdetail("Only subscriptions in database \"%s\" do. This one writes replicated tables "
						   "only while this node is the leader.", quorum_database)));
	if (!in_home_database() || !registry_is_installed())
		return;
	if (is_true_of(subid, IS_DUPLICATE))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("subscription \"%s\" would share its replication slot with a subscription that "
						"follows the leader", name),
				 errhint("Use another slot, or first set slot_name = NONE for the other subscription.")));
	if (registry_can_adopt() && registry_is_replicated() && registry_is_adoptable(subid))
	{
		/* Otherwise the manager adopts it once it streams.  A refused COMMIT would leave the new slot. */
		if (is_new ? pg_atomic_read_u32(&QuorumShmem->may_write) != 0 : registry_is_streaming(subid))
			registry_adopt(subid);
	}
	else if (has_new_tables && !writer_is_multi_primary() && is_true_of(subid, HAS_REPLICATED_TABLE))
		ereport(WARNING,
				(errmsg("subscription \"%s\" does not follow the leader", name),
				 errdetail("Only a subscription on the leader does, if it writes only replicated tables, "
						   "uses neither two_phase nor a foreign server, and all nodes run pg_quorum 1.2.")));
}

static void
after_statement_on_copy(const char *id, const Subscription *before, const char *conninfo, bool has_new_tables)
{
	Oid			subid = before->oid;

	if ((has_new_tables && is_true_of(subid, HAS_LOCAL_TABLE)) || !is_true_of(subid, HAS_MOVABLE_OPTIONS))
	{
		/* One that was created without connecting, as by a dump, shows only now what it is for. */
		if (registry_query("SELECT FROM quorum.subscription_progress"
						   " WHERE id = '%s' AND (NOT " IS_MAIN_PROGRESS " OR lsn <> '0/0')", id).processed > 0)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("subscription \"%s\" follows the leader, so it cannot write local tables or "
							"use two_phase or a foreign server", before->name),
					 errdetail("Neither the rows of a local table nor prepared transactions survive a failover, "
							   "and the cluster can record only a connection string."),
					 errhint("Replicate the tables, or use a separate subscription.")));
		(void) registry_forget(id, subid);
		after_statement_on_own(subid, false, true);
		return;
	}
	registry_record_definition(id, subid);
	drop_sync_slots(before, conninfo, registry_record_tables(id, subid));
}

static bool
may_create_subscriptions(void)
{
#if PG_VERSION_NUM >= 160000
	return has_privs_of_role(GetUserId(), ROLE_PG_CREATE_SUBSCRIPTION);
#else
	return superuser();
#endif
}

static void
run_on_subscription(const UtilityCall *call, const char *name)
{
	Node	   *statement = call->statement->utilityStmt;
	Subscription *before = NULL;
	char	   *id = NULL;
	const char *conninfo = NULL;
	int64		inserted_before;
	bool		has_new_tables;

	has_subscription_statement = true;
	if (IsA(statement, CreateSubscriptionStmt))
	{
		prepare_name(name);

		/* Do this first, because an error after the statement leaves its slot on the publisher. */
		if (registry_can_adopt() && !XactReadOnly && may_create_subscriptions())
			registry_replicate();
	}
	else
		before = lock_subscription(name, &id);

	if (before != NULL && id != NULL)
	{
		gate_check_may_write(); /* at COMMIT, the publisher's slot may be gone already */

		/* This may read the catalog row, which the statement can drop. */
		conninfo = SubscriptionConninfo(before);
	}
	if (IsA(statement, RenameStmt))
		prepare_name(((RenameStmt *) statement)->newname);
	inserted_before = written_rows_of(SubscriptionRelRelationId).inserted;
	utility_goes_on(call);
	CommandCounterIncrement();
	has_new_tables = written_rows_of(SubscriptionRelRelationId).inserted != inserted_before;
	if (IsA(statement, CreateSubscriptionStmt))
		after_statement_on_own(get_subscription_oid(name, false), true, has_new_tables);
	else if (before == NULL)
		return;
	else if (IsA(statement, DropSubscriptionStmt))
		drop_sync_slots(before, conninfo, id != NULL ? registry_forget(id, before->oid) : NIL);
	else if (id != NULL)
		after_statement_on_copy(id, before, conninfo, has_new_tables);
	else
		after_statement_on_own(before->oid, false, has_new_tables);
}

/* ---- statements on the recorded tables and owners ---- */

/* A statement that is not replicated concerns only the subscriptions that run on this node. */
static const char *
sql_is_concerned(void)
{
	return capture_changes_schema() ? "true" : sql_runs_here();
}

static void
run_table_rename(const UtilityCall *call)
{
	SqlResult	before = registry_query("SELECT jsonb_agg(t) FROM (SELECT DISTINCT c.oid, n.nspname, c.relname"
										" FROM quorum.subscription_progress AS p"
										" JOIN pg_namespace AS n ON n.nspname = p.schema_name"
										" JOIN pg_class AS c ON c.relnamespace = n.oid"
										"  AND c.relname = p.table_name) AS t");

	utility_goes_on(call);
	if (sql_text(&before, 0, 0) == NULL)
		return;
	(void) registry_query("UPDATE quorum.subscription_progress AS p"
						  " SET schema_name = n.nspname, table_name = c.relname"
						  " FROM jsonb_to_recordset(%s) AS t (oid oid, nspname name, relname name)"
						  " JOIN pg_class AS c ON c.oid = t.oid"
						  " JOIN pg_namespace AS n ON n.oid = c.relnamespace, quorum.subscription AS r"
						  " WHERE p.schema_name = t.nspname AND p.table_name = t.relname AND r.id = p.id"
						  " AND (n.nspname, c.relname) <> (t.nspname, t.relname) AND %s",
						  quote_literal_cstr(sql_text(&before, 0, 0)), sql_is_concerned());
}

static void
run_drop(const UtilityCall *call)
{
	utility_goes_on(call);
	if (capture_changes_schema() || written_rows_of(SubscriptionRelRelationId).deleted > 0)
		registry_forget_dropped_tables(sql_is_concerned());
}

static void
record_owner(const char *old_name, const char *new_name)
{
	(void) registry_query("UPDATE quorum.subscription AS r"
						  " SET owner = a.rolname, owner_is_superuser = a.rolsuper FROM pg_authid AS a"
						  " WHERE a.rolname = %s AND r.owner = %s AND %s"
						  " AND (r.owner, r.owner_is_superuser) <> (a.rolname, a.rolsuper)",
						  quote_literal_cstr(new_name), quote_literal_cstr(old_name), sql_is_concerned());
}

static bool
sets_superuser(const AlterRoleStmt *statement)
{
	ListCell   *cell;

	foreach(cell, statement->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "superuser") == 0)
			return true;
	return false;
}

static void
run_on_roles(const UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;
	ListCell   *cell;

	utility_goes_on(call);
	CommandCounterIncrement();
	if (IsA(statement, RenameStmt))
		record_owner(((RenameStmt *) statement)->subname, ((RenameStmt *) statement)->newname);
	else if (IsA(statement, ReassignOwnedStmt))
		foreach(cell, ((ReassignOwnedStmt *) statement)->roles)
			record_owner(get_rolespec_name(lfirst(cell)),
						 get_rolespec_name(((ReassignOwnedStmt *) statement)->newrole));
	else
		record_owner(get_rolespec_name(((AlterRoleStmt *) statement)->role),
					 get_rolespec_name(((AlterRoleStmt *) statement)->role));
}

static void
refuse_if_owner_at_home(const char *role)
{
	SqlResult	owned = registry_query("SELECT subname FROM pg_subscription"
									   " WHERE subdbid = %u AND subowner = %u LIMIT 1",
									   get_database_oid(quorum_database, true), get_role_oid(role, true));

	if (owned.row_count > 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("this change of role \"%s\" can be made only in database \"%s\"",
						role, quorum_database),
				 errdetail("The role owns subscription \"%s\" of that database.", sql_text(&owned, 0, 0)),
				 errhint("Connect to that database, and run the statement again.")));
}

/* A session in a tagged database cannot update the rows that name the owners. */
static void
run_on_roles_elsewhere(const UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;
	ListCell   *cell;

	if (IsA(statement, RenameStmt))
		refuse_if_owner_at_home(((RenameStmt *) statement)->subname);
	else if (IsA(statement, ReassignOwnedStmt))
		foreach(cell, ((ReassignOwnedStmt *) statement)->roles)
			refuse_if_owner_at_home(get_rolespec_name(lfirst(cell)));
	else
		refuse_if_owner_at_home(get_rolespec_name(((AlterRoleStmt *) statement)->role));
	utility_goes_on(call);
}

static bool
sets_unlogged(const AlterTableStmt *statement)
{
	ListCell   *cell;

	foreach(cell, statement->cmds)
		if (lfirst_node(AlterTableCmd, cell)->subtype == AT_SetUnLogged)
			return true;
	return false;
}

static void
run_making_local(const UtilityCall *call)
{
	utility_goes_on(call);
	CommandCounterIncrement();
	subscriptions_require_replicated_tables();
}

typedef void (*Tracker) (const UtilityCall *call);

/* NULL: the statement does not concern the tables and roles that the rows name. */
static Tracker
tracker_of(Node *statement)
{
	ObjectType	renamed;

	switch (nodeTag(statement))
	{
		case T_RenameStmt:
			renamed = ((RenameStmt *) statement)->renameType;
			if (renamed == OBJECT_ROLE)
				return run_on_roles;

			/* ALTER INDEX renames a table, too. */
			return renamed == OBJECT_TABLE || renamed == OBJECT_INDEX || renamed == OBJECT_SCHEMA ?
				run_table_rename : NULL;
		case T_AlterObjectSchemaStmt:
			return run_table_rename;
		case T_DropStmt:
			return ((DropStmt *) statement)->removeType != OBJECT_INDEX ? run_drop : NULL;
		case T_DropOwnedStmt:
			return run_drop;
		case T_AlterTableStmt:
			return sets_unlogged((AlterTableStmt *) statement) ? run_making_local : NULL;
		case T_SecLabelStmt:	/* as from quorum.keep_rows_local() */
			return ((SecLabelStmt *) statement)->objtype == OBJECT_TABLE ? run_making_local : NULL;
		case T_ReassignOwnedStmt:
			return run_on_roles;
		case T_AlterRoleStmt:
			return sets_superuser((AlterRoleStmt *) statement) ? run_on_roles : NULL;
		default:
			return NULL;
	}
}

static bool
is_client_of_cluster(void)
{
	return !am_apply_worker && !creating_extension && IsTransactionState() && !RecoveryInProgress() &&
		in_quorum_database();
}

void
subscriptions_utility(UtilityCall *call)
{
	const char *name = subscription_name_in(call->statement->utilityStmt);
	Tracker		tracker = tracker_of(call->statement->utilityStmt);

	if (name != NULL && is_client_of_cluster())
		run_on_subscription(call, name);
	else if (tracker != NULL && is_client_of_cluster() && registry_is_replicated())
		tracker(call);
	else if (tracker == run_on_roles && is_client_of_cluster() && !in_home_database() &&
			 quorum_ddl != DDL_LOCAL)
		run_on_roles_elsewhere(call);
	else
		utility_goes_on(call);
}

/* ---- origins that a user moves ---- */

/* For each valid copy: its OID, its id, and a text that changes when its origin moves or is dropped. */
static SqlResult
read_origins(void)
{
	return registry_query("SELECT c.subid, c.id, (o.roident, os.remote_lsn)::text"
						  " FROM quorum.subscription_copy AS c"
						  " LEFT JOIN pg_replication_origin AS o ON o.roname = 'pg_' || c.subid"
						  " LEFT JOIN pg_replication_origin_status AS os ON os.local_id = o.roident"
						  " WHERE c.term = " INT64_FORMAT " ORDER BY c.subid", current_term());
}

pg_attribute_hot void
subscriptions_note_function(Oid function)
{
	MemoryContext context;

	if ((function != F_PG_REPLICATION_ORIGIN_ADVANCE && function != F_PG_REPLICATION_ORIGIN_DROP) ||
		may_move_origins || !is_client_of_cluster() || !registry_is_installed() || IsInParallelMode())
		return;
	context = MemoryContextSwitchTo(TopTransactionContext);
	origins_before = read_origins();
	may_move_origins = true;
	MemoryContextSwitchTo(context);
}

static void
record_origin(Oid subid, const char *id)
{
	char	   *origin = psprintf("coalesce((SELECT remote_lsn FROM pg_replication_origin_status"
								  " WHERE external_id = 'pg_%u'), '0/0')", subid);
	char	   *differs = psprintf("id = '%s' AND " IS_MAIN_PROGRESS " AND lsn <> %s", id, origin);

	/* A running worker moves the origin and the row together, which only the lock shows for sure. */
	if (registry_query("SELECT FROM quorum.subscription_progress WHERE %s", differs).processed == 0)
		return;
	LockSharedObject(SubscriptionRelationId, subid, 0, AccessExclusiveLock);
	if (get_subscription_name(subid, true) != NULL)
		(void) registry_query("UPDATE quorum.subscription_progress SET lsn = %s WHERE %s", origin, differs);
}

/* Only those that this transaction has seen move: a new copy's origin is at 0 until a worker starts. */
static void
record_moved_origins(void)
{
	SqlResult	after = read_origins();

	for (uint64 i = 0; i < after.row_count; i++)
		for (uint64 j = 0; j < origins_before.row_count; j++)
			if (sql_number(&after, i, 0) == sql_number(&origins_before, j, 0) &&
				strcmp(sql_text(&after, i, 2), sql_text(&origins_before, j, 2)) != 0)
				record_origin((Oid) sql_number(&after, i, 0), sql_text(&after, i, 1));
}

/* ---- the end of the transaction ---- */

pg_attribute_hot void
subscription_statements_xact(XactEvent event)
{
	if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE)
	{
		if (may_move_origins)
			record_moved_origins();
		return;
	}

	/* The manager watches the node's own subscriptions, and repairs a copy after an abandoned commit. */
	if (has_subscription_statement)
		subscriptions_request_manager(event == XACT_EVENT_COMMIT ? 0 : AFTER_ABORT_MS);
	has_subscription_statement = may_move_origins = false;
}
