/*
 * schema_copy.c
 *	  Installs the donor's replicated schemas in an initial sync or a resync; see the header.
 *
 * The donor's half is in replica/resync/snapshot_send_schemas.c.
 *
 * Locks: those of DROP and CREATE.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/attempt.h"
#include "base/util/internal_query.h"
#include "ipc/apply/rows_to_keep.h"
#include "schema/common/ddl_record.h"
#include "schema/common/schema_script.h"
#include "schema/common/schema_tables.h"
#include "schema/definitions/toast_check.h"
#include "schema/dump/column_order.h"
#include "schema/dump/schema_apply.h"
#include "schema/dump/schema_copy.h"
#include "schema/dump/schema_dump.h"
#include "schema/dump/schema_rebuild.h"
#include "schema/dump/script_details.h"
#include "schema/dump/script_versions.h"
#include "schema/relations/local_rows.h"
#include "schema/roles/local_roles.h"
#include "transaction/remote/catalog_difference.h"

/* ---- asking the donor ---- */

static const char scripts_query[] = "SELECT schema_name, script FROM quorum.schema_scripts()";
static const char roles_query[] = "SELECT rolname FROM pg_catalog.pg_roles WHERE NOT rolsuper";

static bool
donor_is_complete(PeerConnection *peer)
{
	return peer_query(peer, "SELECT 1 FROM pg_catalog.pg_seclabel WHERE provider = '" CLUSTER_LABEL_PROVIDER "'"
					  " AND label = '" COMPLETE_LABEL "'", 0, NULL)->row_count > 0;
}

void
schema_copy_ask_ahead(PeerConnection *peer)
{
	peer_send_ahead(peer, scripts_query, 0, NULL);
	peer_send_ahead(peer, roles_query, 0, NULL);
}

List *
schema_copy_ask(PeerConnection *peer)
{
	PeerResult *found = peer_query(peer, scripts_query, 0, NULL);
	PeerResult *roles = peer_query(peer, roles_query, 0, NULL);
	List	   *ordinary_roles = NIL;
	List	   *schemas = NIL;

	for (int i = 0; i < roles->row_count; i++)
		ordinary_roles = lappend(ordinary_roles, roles->rows[i][0]);
	for (int i = 0; i < found->row_count; i++)
	{
		SchemaRecord *schema = palloc0(sizeof(SchemaRecord));
		const char *name = found->rows[i][0];

		schema->begins = true;
		schema->is_from_donor = true;
		schema->is_complete = name[0] == '\0' && donor_is_complete(peer);
		schema->schema_name = found->rows[i][0];

		/*
		 * Read the column order from the donor's catalog, which works with any release. The query
		 * uses the same snapshot as the script.
		 */
		schema->script = psprintf("%s\n%s", script_for_this_version(found->rows[i][1]),
								  peer_query(peer, column_order_query, 1, &name)->rows[0][0]);
		schema->ordinary_roles = ordinary_roles;
		schema->local_rows = local_rows_ask(peer, name);
		schemas = lappend(schemas, schema);
	}
	return schemas;
}

/* ---- installing ---- */

static bool
is_replicated_here(const char *name)
{
	Oid			schema = get_namespace_oid(name, true);

	return name[0] == '\0' ? database_is_replicated() : OidIsValid(schema) && schema_is_replicated(schema);
}

/* Names a few objects of the schema; NULL if it is empty. */
static char *
some_contents(const char *name)
{
	return internal_query_value(schema_contents_query, TEXT_PARAMETER(name));
}

/* Could the schema here equal the donor's? A new node may have joined with rows to keep. */
static bool
may_be_the_same(const char *name)
{
	return is_replicated_here(name) || (rows_to_keep_pending() && some_contents(name) != NULL);
}

/*
 * Column order can differ although the dumps are equal: a child's column was dropped and added
 * again meanwhile, or release 1.1 copied the child to one of the two nodes. In the second case this
 * node's values may be the right ones.
 */
static bool
has_other_column_order(const SchemaScript *theirs)
{
	List	   *relids = column_order_differences(column_orders_in(theirs->statements));
	ListCell   *cell;

	foreach(cell, relids)
		ereport(WARNING,
				(errmsg("resync replaces table \"%s\", whose columns are in another order on the donor",
						get_rel_name(lfirst_oid(cell))),
				 errhint("Unless the table was altered meanwhile, check that its values are in the right columns.")));
	return relids != NIL;
}

static bool
needs_rebuild(const SchemaRecord *record, const SchemaScript *theirs)
{
	char	   *own_script = schema_dump(record->schema_name);
	SchemaScript *ours = schema_script_parse(schema_dump_definitions(own_script));

	return !schema_script_is_same(ours, theirs) || has_other_column_order(theirs) ||
		toast_check_damaged(record->schema_name) != NIL || !schema_rebuild_may_keep();
}

void
schema_copy_try(const List *schemas, const CopyLocks *locks)
{
	Attempt		attempt;

	attempt_begin(&attempt);
	PG_TRY();
	{
		ListCell   *cell;

		(void) replicated_schemas_lock(RowExclusiveLock);
		foreach(cell, schemas)
		{
			const SchemaRecord *record = lfirst(cell);

			if (is_replicated_here(record->schema_name) &&
				needs_rebuild(record, schema_script_parse(schema_dump_definitions(record->script))))
				schema_rebuild_try(record, locks);
		}
	}
	PG_CATCH();
	{
		ReThrowError(attempt_failed(&attempt));
	}
	PG_END_TRY();
	attempt_take_back(&attempt);
}

/* Keeps the schema's tables if its definitions equal the donor's, and otherwise rebuilds it. */
static void
install(SchemaRecord *record, const CopyLocks *locks, LocalLoss allowed)
{
	const char *definitions = schema_dump_definitions(record->script);
	SchemaScript *theirs = schema_script_parse(definitions);
	SchemaRecord others = *record;

	if (needs_rebuild(record, theirs))
	{
		schema_rebuild(record, locks, true, allowed);
		return;
	}

	/*
	 * The definitions are equal, but roles, privileges and settings may still differ. Run the part
	 * of the script before the definitions, and the details that pg_dump leaves out.
	 */
	others.script = psprintf("%.*s%s", (int) (definitions - record->script), record->script,
							 script_details_only(theirs->statements));
	others.keeps_definitions = true;
	schema_apply_script(&others);
}

void
schema_copy_install(List *schemas, const CopyLocks *locks, LocalLoss allowed)
{
	ListCell   *cell;

	if (schemas == NIL && !replicated_schemas_exist())
		return;
	(void) replicated_schemas_lock(RowExclusiveLock);
	foreach(cell, schemas)
	{
		SchemaRecord *record = lfirst(cell);

		if (may_be_the_same(record->schema_name))
			install(record, locks, allowed);
		else
		{
			/* The schema is not replicated here yet, so its contents are local without a label. */
			if (allowed == LOCAL_LOSS_NONE && some_contents(record->schema_name) != NULL)
				schema_rebuild_refuse_drop(some_contents(record->schema_name));
			schema_rebuild(record, locks, false, allowed);
		}
		if (record->is_complete)
			schema_do_own_work(local_roles_drop_obsolete,
							   pnstrdup(record->script, schema_dump_definitions(record->script) - record->script));
		if (!is_replicated_here(record->schema_name))
			schema_apply_note(record->schema_name, true);
		local_rows_install(record->schema_name, record->local_rows);
	}
	schema_apply_forget_others(schemas);
	database_capture_set_complete(schemas != NIL && ((SchemaRecord *) linitial(schemas))->is_complete);
}

static bool
is_about_contents(Node *statement, const void *unused)
{
	return IsA(statement, SelectStmt) || IsA(statement, CreateSchemaStmt) || IsA(statement, DropStmt) ||
		IsA(statement, CreateExtensionStmt);
}

void
schema_copy_install_roles(const List *schemas)
{
	SchemaRecord roles;
	char	   *head;

	if (schemas == NIL || !((const SchemaRecord *) linitial(schemas))->is_complete)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the donor replicates the whole instance, but not all of quorum.database")));
	roles = *(const SchemaRecord *) linitial(schemas);
	head = pnstrdup(roles.script, schema_dump_definitions(roles.script) - roles.script);
	roles.script = schema_script_without(head, is_about_contents, NULL);
	roles.keeps_definitions = true;
	(void) replicated_schemas_lock(RowExclusiveLock);
	schema_apply_script(&roles);
}

Oid
schema_copy_take_table(const char *schema_name, const char *table_name, uint64 table_id, uint32 origin_node)
{
	Oid			schema = get_namespace_oid(schema_name, true);
	Oid			relid = OidIsValid(schema) && schema_is_replicated(schema) ?
		get_relname_relid(table_name, schema) : InvalidOid;

	if (OidIsValid(relid) && replicated_table_by_relid(relid) == NULL)
	{
		schema_table_empty(relid);
		replicated_table_note_copying(relid, table_id, origin_node, false);
	}
	return relid;
}
