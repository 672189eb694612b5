/*
 * replicate_schema.c
 *	  quorum.replicate_schema(), quorum.replicate_database(), and the functions that undo them.
 *
 * The whole database is represented by an empty schema name, and by InvalidOid as schema OID.
 *
 * Runs in a client backend, on the primary in single-primary mode.  Must never miss a change
 * between the copy and the start of replication: the schema and its rows cannot change from before
 * they are read until the end of the transaction.
 *
 * The other nodes run the script from pg_dump, and receive the rows of each table (as with
 * quorum.replicate()) and the positions of sequences.  All this is one transaction, so an
 * interruption leaves nothing behind.  A single-node cluster adopts its database instead (adopt.c).
 *
 * Locks: SHARE ROW EXCLUSIVE on quorum.replicated_schema and on each table.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "api/marked_tables/table_copy.h"
#include "api/replicate/adopt.h"
#include "api/replicate/replaced_data.h"
#include "api/replicate/replicate_schema.h"
#include "api/replicate/schema_check.h"
#include "base/catalog/adoption_state.h"
#include "base/catalog/database_state.h"
#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/shmem.h"
#include "base/util/internal_query.h"
#include "log/sequences/interleaving.h"
#include "log/sequences/named_sequences.h"
#include "replica/subscriptions/subscriptions.h"
#include "schema/common/ddl_record.h"
#include "schema/common/ddl_wait.h"
#include "schema/common/schema_tables.h"
#include "schema/definitions/definition_check.h"
#include "schema/dump/column_order.h"
#include "schema/dump/schema_dump.h"
#include "schema/dump/script_details.h"
#include "schema/extensions/extension_limits.h"
#include "schema/locks/cluster_locks.h"
#include "schema/locks/ddl_locks.h"
#include "schema/relations/local_rows.h"
#include "schema/relations/view_rows.h"
#include "schema/roles/database_properties.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/rows/large_objects.h"
#include "transaction/remote/catalog_difference.h"
#include "transaction/remote/held_peers.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_replicate_schema);
PG_FUNCTION_INFO_V1(quorum_unreplicate_schema);
PG_FUNCTION_INFO_V1(quorum_replicate_database);
PG_FUNCTION_INFO_V1(quorum_unreplicate_database);

/* ---- queries ---- */

static Oid
to_oid(const ListCell *cell)
{
	return (Oid) strtoul(lfirst(cell), NULL, 10);
}

/* ---- checks ---- */

static Oid
find_schema(const char *name, bool is_replicated)
{
	Oid			schema = get_namespace_oid(name, false);

	if (IsCatalogNamespace(schema) || IsToastNamespace(schema) || isAnyTempNamespace(schema) ||
		strcmp(name, "information_schema") == 0 || strcmp(name, "quorum") == 0)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("schema \"%s\" cannot be replicated", name),
				 errdetail("The schema belongs to PostgreSQL or to pg_quorum.")));
	if (schema_is_replicated(schema) != is_replicated)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg(is_replicated ? "schema \"%s\" is not replicated" :
						"schema \"%s\" is already replicated", name)));
	return schema;
}

static void
check_member(const MemberState *member, const char *schema_name)
{
	char	   *why_not;
	PeerConnection *peer = member_connect(member, &why_not);
	PeerResult *answer;

	if (peer == NULL)
	{
		ereport(NOTICE,
				(errmsg("node \"%s\" cannot be reached and will receive the schema when it is back", member->node_name),
				 errdetail_internal("%s", why_not)));
		return;
	}
	answer = peer_query(peer, schema_contents_query, 1, &schema_name);
	peer_close(peer);
	if (answer->rows[0][0] != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 schema_name[0] == '\0' ? errmsg("the database of node \"%s\" is not empty", member->node_name) :
				 errmsg("schema \"%s\" of node \"%s\" is not empty", schema_name, member->node_name),
				 errdetail("Existing objects include: %s.", answer->rows[0][0]),
				 errhint("If that node has the current data, make the call there. Otherwise save what you "
						 "need of its objects, and drop them there. It then receives this node's.")));
}

static void
check_members(const char *schema_name)
{
	ListCell   *cell;

	foreach(cell, other_data_nodes())
		check_member(((PeerCall *) lfirst(cell))->member, schema_name);
}

/*
 * Rejects a partition or child table in a schema that is not replicated, because its rows would
 * stay on this node.  The reverse case is found as a dependency of the child on its parent.
 */
static void
check_children(Oid schema, const char *name)
{
	List	   *children = schema_query_texts("SELECT c.oid::regclass FROM pg_inherits AS i "
											  "JOIN pg_class AS p ON p.oid = i.inhparent "
											  "JOIN pg_class AS c ON c.oid = i.inhrelid"
									   " JOIN pg_namespace AS n ON n.oid = c.relnamespace "
									   "WHERE p.relnamespace = $1 AND c.relnamespace <> $1 "
									   "AND c.relpersistence <> 't'"
									   " AND n.nspname NOT IN (SELECT schema_name "
									   "FROM quorum.replicated_schema) LIMIT 1", schema);

	if (children != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("table \"%s\" belongs to one of schema \"%s\", and is in a schema that is "
						"not replicated", (char *) linitial(children), name),
				 errhint("Move the table to that schema with ALTER TABLE ... SET SCHEMA, and call "
						 "this function again.")));
}

/* ---- what the other nodes receive ---- */

static void
run_query(void *argument)
{
	internal_query_run(argument);
}

static void
set_complete(void *record)
{
	database_capture_set_complete(((SchemaRecord *) record)->is_complete);
}

static List *
lock_tables(Oid schema)
{
	List	   *tables = NIL;
	ListCell   *cell;

	foreach(cell, schema_query_texts("SELECT oid FROM pg_class "
									 "WHERE " IS_WANTED("relnamespace") " AND relkind = 'r' "
									 "ORDER BY oid", schema))
	{
		Relation	relation = try_table_open(to_oid(cell), ShareRowExclusiveLock);

		if (relation == NULL)
			continue;
		table_close(relation, NoLock);
		if (schema_table_has_rows(to_oid(cell)))
			tables = lappend_oid(tables, to_oid(cell));
	}
	return tables;
}

static DdlTable *
make_table(Oid relid, uint32 own_node_id)
{
	DdlTable   *table = palloc(sizeof(DdlTable));

	table->table_id = replicated_table_draw_id(own_node_id);
	table->schema_name = get_namespace_name(get_rel_namespace(relid));
	table->table_name = get_rel_name(relid);
	return table;
}

static void
put_schema(const SchemaRecord *record)
{
	StringInfoData bytes;

	initStringInfo(&bytes);
	schema_record_put(&bytes, record);
	capture_add_at(capture_place(), bytes.data, bytes.len);
	ddl_wait_at_commit();
	pfree(bytes.data);
}

typedef struct TableToCopy
{
	Oid			relid;
	uint64		table_id;
	uint32		own_node_id;
	uint64		row_count;
} TableToCopy;

static void
copy_table(void *argument)
{
	TableToCopy *table = argument;
	Relation	relation = table_open(table->relid, ShareRowExclusiveLock);

	table->row_count = table_copy_capture_rows(relation, table->table_id);
	table_close(relation, NoLock);
	replicated_table_note_copying(table->relid, table->table_id, table->own_node_id, true);
	table_copy_activate(table->relid, table->table_id, table->row_count);
}

static void
put_sequences(Oid schema)
{
	ListCell   *cell;

	foreach(cell, schema_query_texts("SELECT oid FROM pg_class "
									 "WHERE " IS_WANTED("relnamespace") " AND relkind = 'S'", schema))
	{
		StringInfoData bytes;

		initStringInfo(&bytes);
		if (named_sequence_put(&bytes, to_oid(cell)))
			capture_add_rows(bytes.data, bytes.len);
		pfree(bytes.data);
	}
}

/*
 * Sends the rows of materialized views, which pg_dump leaves empty.  The dump of a single schema
 * creates no extension, and hence none of an extension's views.
 */
static void
put_views(Oid schema)
{
	ListCell   *cell;

	foreach(cell, schema_query_texts("SELECT oid FROM pg_class "
									 "WHERE " IS_WANTED("relnamespace") " AND relkind = 'm'", schema))
		if (relation_has_replicated_schema(to_oid(cell)) &&
			!(OidIsValid(schema) && OidIsValid(getExtensionOfObject(RelationRelationId, to_oid(cell)))))
			view_rows_capture(to_oid(cell), false);
}

static void
copy_schema(Oid schema, SchemaRecord *record, List *relids)
{
	uint64		row_count = 0;
	ListCell   *cell;

	foreach(cell, relids)
		record->tables = lappend(record->tables, make_table(lfirst_oid(cell), shmem_node_id()));
	record->local_rows = local_rows_list(record->schema_name);
	capture_begin_table();
	put_schema(record);
	foreach(cell, relids)
	{
		DdlTable   *table = list_nth(record->tables, foreach_current_index(cell));
		TableToCopy copy = {lfirst_oid(cell), table->table_id, shmem_node_id(), 0};

		schema_do_own_work(copy_table, &copy);
		row_count += copy.row_count;
	}
	if (!record->was_replicated)
		definition_check_put_schema(record->schema_name);
	put_sequences(schema);
	if (record->is_complete)
		(void) large_objects_capture_all();
	if (!record->was_replicated)
		put_views(schema);
	ereport(NOTICE,
			(record->was_replicated ?
			 errmsg("the whole database is replicated from the commit of this transaction on") :
			 record->schema_name[0] == '\0' ?
			 errmsg("the database is replicated from the commit of this transaction on") :
			 errmsg("schema \"%s\" is replicated from the commit of this transaction on", record->schema_name),
			 errdetail("%d tables with " UINT64_FORMAT " rows were copied.", list_length(relids), row_count)));
}

static List *
list_ordinary_roles(void)
{
	return internal_query_texts("SELECT rolname FROM pg_roles WHERE NOT rolsuper", 0, NULL, NULL);
}

static bool
awaits_completion(void)
{
	return database_is_replicated() && !database_capture_is_complete();
}

/*
 * A transaction that wrote one of these tables takes the lock on the schemas at COMMIT, in order to
 * warn (complete.c).  So lock the tables first, or the two transactions would deadlock.
 */
static void
lock_for_completion(void)
{
	List	   *locks = NIL;
	ListCell   *cell;

	foreach(cell, replaced_data_tables())
	{
		TableLock  *lock = palloc(sizeof(TableLock));

		*lock = (TableLock) {.relid = lfirst_oid(cell), .mode = ShareRowExclusiveLock};
		locks = lappend(locks, lock);
	}
	cluster_locks_take(locks);
	foreach(cell, locks)
		LockRelationOid(((TableLock *) lfirst(cell))->relid, ShareRowExclusiveLock);
}

/* Sends what version 1.1 left out of a replicated database.  Writes to other tables continue. */
static void
complete_database(bool may_discard)
{
	SchemaRecord record = {.begins = true, .is_complete = true, .was_replicated = true, .schema_name = ""};
	List	   *relids = NIL;
	ListCell   *cell;

	extensions_check_supported();
	if (!may_discard)
		replaced_data_check(true);

	/* Large objects need their owners.  Roles that another node has already stay as they are. */
	record.script = psprintf("%s\n%s", schema_dump_roles(), database_properties_limit());
	record.ordinary_roles = list_ordinary_roles();
	schema_do_own_work(set_complete, &record);
	foreach(cell, replaced_data_tables())
		if (schema_table_has_rows(lfirst_oid(cell)) && replicated_table_by_relid(lfirst_oid(cell)) == NULL)
			relids = lappend_oid(relids, lfirst_oid(cell));
	copy_schema(InvalidOid, &record, relids);
}

static void
begin_replication(char *name, bool may_discard)
{
	SchemaRecord record = {.begins = true, .schema_name = name};
	bool		is_database = name[0] == '\0';
	Oid			schema = InvalidOid;

	if (TransactionIdIsValid(GetTopTransactionIdIfAny()))
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("schema replication must be started before the transaction changes anything"),
				 errdetail("pg_dump reads the schema, and sees only what is committed.")));
	schema_check_writer();
	if (is_database && adopt_in_this_transaction())
		return;
	if (is_database && awaits_completion())
		lock_for_completion();
	(void) replicated_schemas_lock(ShareRowExclusiveLock);
	if (is_database && awaits_completion())
	{
		complete_database(may_discard);
		return;
	}
	if (!is_database)
		schema = find_schema(name, false);
	else if (replicated_schemas_exist())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg(database_is_replicated() ? "the database is already replicated" :
						"some schemas of the database are already replicated"),
				 errhint("Call quorum.unreplicate_schema() on this node for any replicated schemas, drop "
						 "their copies on the other nodes, and call this function again.")));
	record.is_complete = is_database;
	if (record.is_complete)
		extensions_check_supported();
	schema_refuse_marked_tables(schema_marked_tables(schema));
	if (own_database_tag() == 0)	/* else the other nodes have just created the database */
		check_members(name);
	if (record.is_complete && !may_discard)
		replaced_data_check(false);
	(void) lock_tables(schema);
	if (is_database)
		database_properties_let_members_connect();
	script_details_check_triggers(name);
	record.script = psprintf("%s\n%s", schema_dump(name), column_order_statements(name));
	record.ordinary_roles = list_ordinary_roles();
	schema_do_own_work(run_query,
					   psprintf("INSERT INTO quorum.replicated_schema (schema_name) VALUES (%s)",
								quote_literal_cstr(name)));
	replicated_schemas_invalidate();
	schema_do_own_work(set_complete, &record);
	schema_check_objects(schema_objects(schema));
	local_rows_check_neighbors();
	if (is_database)
		schema_refuse_event_triggers(schema_replica_event_triggers());
	else
		check_children(schema, name);
	copy_schema(schema, &record, lock_tables(schema));
}

Datum
quorum_replicate_schema(PG_FUNCTION_ARGS)
{
	begin_replication(pstrdup(NameStr(*PG_GETARG_NAME(0))), false);
	PG_RETURN_VOID();
}

void
replicate_database(bool may_discard)
{
	database_state_lock(ShareLock);
	begin_replication(pstrdup(""), may_discard);
}

Datum
quorum_replicate_database(PG_FUNCTION_ARGS)
{
	replicate_database(PG_NARGS() > 0 && !PG_ARGISNULL(0) && PG_GETARG_BOOL(0));
	PG_RETURN_VOID();
}

/* ---- ending replication ---- */

static void
forget_table(void *argument)
{
	const ReplicatedTable *table = replicated_table_by_relid(*(Oid *) argument);
	uint64		table_id = table->table_id;
	StringInfoData control;

	initStringInfo(&control);
	writeset_put_table_forget(&control, table_id);
	replicated_table_forget_locally(table_id);
	interleaving_end(*(Oid *) argument);
	capture_add_control(control.data, control.len, table_id, *(Oid *) argument);
	pfree(control.data);
}

static void
end_replication(char *name, Oid schema)
{
	SchemaRecord record = {.begins = false, .schema_name = name, .script = ""};
	ListCell   *cell;

	cluster_locks_take(ddl_table_locks_of_schema(schema, ShareRowExclusiveLock));
	foreach(cell, lock_tables(schema))
	{
		Oid			relid = lfirst_oid(cell);

		if (replicated_table_by_relid(relid) != NULL)
			schema_do_own_work(forget_table, &relid);
	}
	put_schema(&record);
	schema_do_own_work(set_complete, &record);
	schema_do_own_work(run_query,
					   psprintf("DELETE FROM quorum.replicated_schema WHERE schema_name = %s",
								quote_literal_cstr(name)));
	replicated_schemas_invalidate();
	subscriptions_require_replicated_tables();
}

Datum
quorum_unreplicate_schema(PG_FUNCTION_ARGS)
{
	char	   *name = pstrdup(NameStr(*PG_GETARG_NAME(0)));
	Oid			schema;

	schema_check_writer();
	(void) replicated_schemas_lock(ShareRowExclusiveLock);
	schema = find_schema(name, true);
	if (database_is_replicated())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("schema \"%s\" is replicated with the database", name),
				 errhint("Call quorum.unreplicate_database() to stop replicating all schemas.")));
	end_replication(name, schema);
	PG_RETURN_VOID();
}

Datum
quorum_unreplicate_database(PG_FUNCTION_ARGS)
{
	if (instance_is_replicated())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot stop replicating one database of a replicated instance"),
				 errhint("Restore a dump into a database that was created with quorum.ddl set to \"local\".")));
	schema_check_writer();
	(void) replicated_schemas_lock(ShareRowExclusiveLock);
	if (adoption_is_unfinished())
	{
		adoption_cancel();
		subscriptions_require_replicated_tables();
		PG_RETURN_VOID();
	}
	if (!database_is_replicated())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the database is not replicated")));
	end_replication(pstrdup(""), InvalidOid);
	PG_RETURN_VOID();
}
