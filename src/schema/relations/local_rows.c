/*
 * local_rows.c
 *	  Tables whose rows stay on each node; see the header.
 *
 * Locks: ACCESS EXCLUSIVE on a table whose label changes, and on its children.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "commands/seclabel.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "base/util/internal_query.h"
#include "base/util/run_sql.h"
#include "log/rows/table_rows.h"
#include "log/sequences/named_sequences.h"
#include "log/sequences/sequences.h"
#include "schema/common/ddl_effects.h"
#include "schema/common/schema_tables.h"
#include "schema/relations/local_rows.h"
#include "transaction/capture/capture.h"
#include "transaction/sessions/writer.h"

#define LABELED_TABLES \
	"SELECT objoid FROM pg_catalog.pg_seclabel" \
	" WHERE provider = '" CLUSTER_LABEL_PROVIDER "' AND label = '" LOCAL_ROWS_LABEL "'"

/* ---- the label ---- */

static bool
is_table(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return (kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE) &&
		get_rel_persistence(relid) != RELPERSISTENCE_TEMP;
}

static void
set_label(Oid relid, const char *label)
{
	ObjectAddress table = {RelationRelationId, relid, 0};

	SetSecurityLabel(&table, CLUSTER_LABEL_PROVIDER, label);
	CacheInvalidateRelcacheByRelid(relid);	/* the scope of its sequences is cached */
	CommandCounterIncrement();
}

/* ---- related tables ---- */

/* A labeled table, the other table, and the name of the foreign key, or NULL for inheritance. */
static const char neighbors_query[] =
	"SELECT l.objoid, CASE l.objoid WHEN one THEN other ELSE one END, name FROM (" LABELED_TABLES ") AS l"
	" JOIN (SELECT conrelid, confrelid, conname FROM pg_constraint WHERE contype = 'f'"
	"  UNION ALL SELECT inhrelid, inhparent, NULL FROM pg_inherits) AS link (one, other, name)"
	" ON l.objoid IN (one, other)";

static bool
has_replicated_rows(Oid relid)
{
	return is_table(relid) && get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT &&
		relation_has_replicated_schema(relid) && !table_keeps_rows_local(relid);
}

void
local_rows_check_neighbors(void)
{
	SqlResult	found;

	if (!replicated_schemas_exist() || tables_with_local_rows() == NIL)
		return;
	found = sql_execute(neighbors_query, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT});
	for (uint64 i = 0; i < found.row_count; i++)
	{
		Oid			local = (Oid) sql_number(&found, i, 0);
		Oid			other = (Oid) sql_number(&found, i, 1);
		const char *key = sql_text(&found, i, 2);

		if (!relation_has_replicated_schema(local) || !has_replicated_rows(other))
			continue;
		if (key != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("foreign key \"%s\" cannot connect local rows with replicated rows", key),
					 errdetail("Table \"%s\" keeps its rows local, and table \"%s\" does not, so the key "
							   "could not be enforced on the other nodes.",
							   get_rel_name(local), get_rel_name(other)),
					 errhint("Drop the foreign key. It can be added when both tables are of the same kind.")));
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a table and its partitions or children must all keep their rows local, or none"),
				 errdetail("Table \"%s\" keeps its rows local, and table \"%s\" does not.",
						   get_rel_name(local), get_rel_name(other)),
				 errhint("Call quorum.keep_rows_local() or quorum.replicate_rows() for the topmost parent, "
						 "or for a table before it is attached.")));
	}
}

/* ---- statements ---- */

static void
check_table(Oid relid)
{
	if (relation_has_replicated_schema(relid))
	{
		if (quorum_ddl == DDL_LOCAL)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot change whether the rows of table \"%s\" are replicated while "
							"quorum.ddl is \"local\"", get_rel_name(relid)),
					 errhint("Set quorum.ddl to \"replicated\".")));
	}
	else if (replicated_table_by_relid(relid) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is replicated individually", get_rel_name(relid)),
				 errhint("Call quorum.unreplicate() to stop replicating it.")));
	if (!owns_table(GetUserId(), relid))
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_TABLE, get_rel_name(relid));
}

/* The other nodes get this node's rows, and must not use their sequence values again after a failover. */
static void
send_sequences(Oid relid)
{
	ListCell   *cell;

	if (writer_is_multi_primary() || !relation_has_replicated_schema(relid))
		return;					/* in multi-primary mode they follow the table's rows */
	foreach(cell, sequences_of_table(relid))
	{
		StringInfoData bytes;

		initStringInfo(&bytes);
		if (named_sequence_put(&bytes, lfirst_oid(cell)))
			capture_add_rows(bytes.data, bytes.len);
		pfree(bytes.data);
	}
}

/* The server has labeled one table.  Its children follow, on each node that runs the statement. */
static void
label_family(const SecLabelStmt *statement)
{
	Oid			parent = RangeVarGetRelid(makeRangeVarFromNameList((List *) statement->object),
										  AccessExclusiveLock, false);
	ListCell   *cell;

	foreach(cell, find_all_inheritors(parent, AccessExclusiveLock, NULL))
	{
		Oid			relid = lfirst_oid(cell);

		if (!is_table(relid))
			continue;
		set_label(relid, statement->label);
		ddl_effects_note(RelationRelationId, relid);
		if (am_apply_worker)
			continue;
		check_table(relid);
		if (statement->label == NULL)
			send_sequences(relid);
	}
}

static bool
has_parent_with_local_rows(const CreateStmt *statement)
{
	ListCell   *cell;

	foreach(cell, statement->inhRelations)
		if (table_keeps_rows_local(RangeVarGetRelid(lfirst_node(RangeVar, cell), NoLock, true)))
			return true;
	return false;
}

/* Returns the schema in which the statement will create a table that inherits the label. */
static Oid
schema_of_heir(const Node *statement)
{
	const CreateStmt *create = (const CreateStmt *) statement;
	Oid			schema;

	if (!IsA(statement, CreateStmt) || !has_parent_with_local_rows(create))
		return InvalidOid;
	schema = RangeVarGetCreationNamespace(create->relation);

	/* IF NOT EXISTS leaves an existing table as it is. */
	if (isAnyTempNamespace(schema) || OidIsValid(get_relname_relid(create->relation->relname, schema)))
		return InvalidOid;
	return schema;
}

static bool
is_our_label(const Node *statement)
{
	const SecLabelStmt *label = (const SecLabelStmt *) statement;

	return IsA(statement, SecLabelStmt) && label->objtype != OBJECT_DATABASE &&
		label->provider != NULL && strcmp(label->provider, CLUSTER_LABEL_PROVIDER) == 0;
}

void
local_rows_utility(UtilityCall *call)
{
	const Node *statement = call->statement->utilityStmt;
	bool		is_label = is_our_label(statement);
	Oid			heir_schema;

	/* The foreign keys of CREATE TABLE come here as ALTER TABLE. */
	if (!(is_label || IsA(statement, CreateStmt) || IsA(statement, AlterTableStmt)) ||
		schema_at_own_work() || (!is_label && !in_quorum_database()))
	{
		utility_goes_on(call);
		return;
	}
	heir_schema = schema_of_heir(statement);
	utility_goes_on(call);
	if (!is_label && !OidIsValid(heir_schema) && !IsA(statement, AlterTableStmt))
		return;
	CommandCounterIncrement();
	if (is_label)
		label_family((const SecLabelStmt *) statement);
	else if (OidIsValid(heir_schema))
		set_label(get_relname_relid(((const CreateStmt *) statement)->relation->relname, heir_schema),
				  LOCAL_ROWS_LABEL);
	if (!am_apply_worker && in_quorum_database())
		local_rows_check_neighbors();
}

/* ---- copies ---- */

static const char names_query[] =
	"SELECT n.nspname, c.relname FROM pg_catalog.pg_class AS c"
	" JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace"
	" WHERE c.oid IN (" LABELED_TABLES ") AND $1::pg_catalog.text IN (n.nspname, '')"
	" AND NOT EXISTS (SELECT FROM pg_catalog.pg_seclabel AS l WHERE l.provider = '" LOCAL_OBJECT_PROVIDER "'"
	"  AND (l.classoid, l.objoid) IN ((c.tableoid, c.oid), (n.tableoid, n.oid)))";

List *
local_rows_list(const char *schema_name)
{
	return internal_query_texts(names_query, TEXT_PARAMETER(schema_name));
}

List *
local_rows_ask(PeerConnection *peer, const char *schema_name)
{
	PeerResult *found = peer_query(peer, names_query, 1, &schema_name);
	List	   *names = NIL;

	for (int i = 0; i < found->row_count; i++)
		names = lappend(lappend(names, found->rows[i][0]), found->rows[i][1]);
	return names;
}

void
local_rows_install(const char *schema_name, const List *names)
{
	List	   *wanted = NIL;
	ListCell   *cell;

	for (int i = 0; i < list_length(names); i += 2)
		wanted = lappend_oid(wanted, RangeVarGetRelid(makeRangeVar(list_nth(names, i), list_nth(names, i + 1), -1),
													  AccessShareLock, false));
	foreach(cell, list_difference_oid(tables_with_local_rows(), wanted))
		if (relation_has_replicated_schema(lfirst_oid(cell)) &&
			(schema_name[0] == '\0' || get_rel_namespace(lfirst_oid(cell)) == get_namespace_oid(schema_name, true)))
			set_label(lfirst_oid(cell), NULL);
	foreach(cell, wanted)
		if (!table_keeps_rows_local(lfirst_oid(cell)))
			set_label(lfirst_oid(cell), LOCAL_ROWS_LABEL);

	/* A node that missed quorum.keep_rows_local() keeps the rows that it has. */
	schema_tables_forget(wanted, NIL);
}

List *
local_rows_nonempty_tables(void)
{
	List	   *relids = NIL;
	ListCell   *cell;

	foreach(cell, tables_with_local_rows())
	{
		/* The lock keeps a table empty until the resync, which may drop it, has ended. */
		Relation	relation = try_table_open(lfirst_oid(cell), ShareLock);

		if (relation == NULL)
			continue;
		if (relation->rd_rel->relkind == RELKIND_RELATION && table_has_rows(relation))
			relids = lappend_oid(relids, lfirst_oid(cell));
		table_close(relation, NoLock);
	}
	return relids;
}
