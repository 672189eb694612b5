/*
 * extension_guard.c
 *	  Keeps statements on other objects from dropping the extension or giving it away.
 *
 * All objects of the extension are in schema quorum, but PostgreSQL also makes the extension depend
 * on the schema that was current at CREATE EXTENSION, usually public.  The control file cannot name
 * pg_catalog instead, because CREATE EXTENSION ... SCHEMA and existing dumps would then fail.  So
 * the extension is moved to pg_catalog just before its schema is dropped.  Likewise it goes to the
 * bootstrap superuser just before DROP OWNED or REASSIGN OWNED of its owner.  Both happen in the
 * statement's transaction, and work for every version of the extension.
 *
 * Any other way of dropping it is an error while the node is a member of a cluster, as is dropping
 * or renaming the schema and the roles that the library finds by name.  Only the DROP EXTENSION of a
 * dump is skipped instead, so that the rest of the dump can be restored.
 *
 * Processes: client backends and apply workers.  Schema and owner may differ from node to node, so
 * each node decides by its own catalog.
 *
 * Locks: EXCLUSIVE on the extension when it is changed, and those of ALTER ... OWNER.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/service_tables.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/compat_settings.h"
#include "base/util/hook_call.h"
#include "base/util/internal_query.h"
#include "schema/common/ddl_effects.h"
#include "schema/common/extension_guard.h"
#include "schema/common/schema_tables.h"
#include "schema/common/security_labels.h"

/* Shared memory has no identity until the consensus worker has read the journal. */
static bool
is_member(void)
{
	return shmem_node_id() != 0 || identity_exists();
}

/* InvalidOid if this database does not have it. */
static Oid
our_extension(void)
{
	return get_extension_oid("pg_quorum", true);
}

/* ---- its schema ---- */

static Oid
schema_of_extension(Oid extension)
{
	Datum		schema;

	if (!ddl_object_column(ExtensionRelationId, extension, Anum_pg_extension_extnamespace, &schema))
		return InvalidOid;
	return DatumGetObjectId(schema);
}

/* ALTER EXTENSION SET SCHEMA would try to move the objects too. */
static void
move_to_catalog(Oid extension, Oid schema)
{
	/* Another session may be dropping the same schema. */
	LockDatabaseObject(ExtensionRelationId, extension, 0, ExclusiveLock);
	if (schema_of_extension(extension) == schema)
	{
		Relation	catalog = table_open(ExtensionRelationId, RowExclusiveLock);
		HeapTuple	tuple = get_catalog_object_by_oid(catalog, Anum_pg_extension_oid, extension);

		((Form_pg_extension) GETSTRUCT(tuple))->extnamespace = PG_CATALOG_NAMESPACE;
		CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
		table_close(catalog, RowExclusiveLock);

		/* pg_catalog is pinned, so no dependency on it is recorded. */
		(void) deleteDependencyRecordsForClass(ExtensionRelationId, extension,
											   NamespaceRelationId, DEPENDENCY_NORMAL);
		CommandCounterIncrement();
	}
}

static void
before_drop_schemas(Oid extension, const List *names)
{
	Oid			schema = schema_of_extension(extension);
	ListCell   *cell;

	if (!OidIsValid(schema) || schema == PG_CATALOG_NAMESPACE || !owns_schema(GetUserId(), schema))
		return;
	foreach(cell, names)
		if (get_namespace_oid(strVal(lfirst(cell)), true) == schema)
			move_to_catalog(extension, schema);
}

/* ---- its owner ---- */

static bool
role_owns(Oid role, Oid class_id, Oid object_id)
{
	Datum		owner;

	return ddl_object_column(class_id, object_id, get_object_attnum_owner(class_id), &owner) &&
		DatumGetObjectId(owner) == role;
}

/* Tables come first, because a sequence of a column can only follow its table. */
static const char change_owners_query[] =
	"SELECT string_agg(format('ALTER %s %s OWNER TO %I', o.type, o.identity, current_user), ';'"
	"                  ORDER BY o.type <> 'table')"
	" FROM pg_depend AS m JOIN pg_shdepend AS s USING (classid, objid),"
	"      pg_identify_object(m.classid, m.objid, 0) AS o"
	" WHERE m.refclassid = 'pg_extension'::regclass AND m.refobjid = $1 AND m.deptype = 'e'"
	"   AND s.dbid = (SELECT oid FROM pg_database WHERE datname = current_database())"
	"   AND s.deptype = 'o' AND s.refobjid = $2";

/* ALTER ... OWNER leaves the old owner in pg_init_privs, where REASSIGN OWNED would find it. */
static void
take_initial_privileges_from(Oid extension, Oid role)
{
	const char *query = "SELECT classid, objid, s.objsubid"
		" FROM pg_depend AS m JOIN pg_shdepend AS s USING (classid, objid)"
		" WHERE m.refclassid = 'pg_extension'::regclass AND m.refobjid = $1 AND m.deptype = 'e'"
		"   AND s.dbid = (SELECT oid FROM pg_database WHERE datname = current_database())"
		"   AND s.deptype = 'i' AND s.refobjid = $2";
	List	   *cells = internal_query_texts(query, 2, (Oid[]) {OIDOID, OIDOID},
											 (Datum[]) {ObjectIdGetDatum(extension), ObjectIdGetDatum(role)});

	for (int i = 0; i < list_length(cells); i += 3)
	{
		ObjectAddress object;

		ObjectAddressSubSet(object, atooid(list_nth(cells, i)), atooid(list_nth(cells, i + 1)),
							pg_strtoint32(list_nth(cells, i + 2)));
		replace_role_in_initial_privileges(&object, role, BOOTSTRAP_SUPERUSERID);
	}
}

static void
run_script(void *script)
{
	internal_query_run(script);
}

/* Objects that ALTER EXTENSION UPDATE added belong to the role that ran it. */
static void
take_extension_from(Oid extension, Oid role)
{
	Oid			types[2] = {OIDOID, OIDOID};
	Datum		values[2] = {ObjectIdGetDatum(extension), ObjectIdGetDatum(role)};
	char	   *script = internal_query_value(change_owners_query, 2, types, values);
	InternalIdentity saved;

	if (script == NULL && !role_owns(role, ExtensionRelationId, extension))
		return;

	LockDatabaseObject(ExtensionRelationId, extension, 0, ExclusiveLock);
	if (script != NULL)
		schema_do_own_work(run_script, script);
	take_initial_privileges_from(extension, role);
	if (role_owns(role, ExtensionRelationId, extension))
	{
		internal_identity_assume(&saved);
		change_owner_of_object(ExtensionRelationId, extension, BOOTSTRAP_SUPERUSERID);
		internal_identity_restore(&saved);
	}
	CommandCounterIncrement();
}

/* Before DROP OWNED or REASSIGN OWNED.  The server reports a role that the user may not name. */
static void
before_owned(Oid extension, const List *roles, bool drops)
{
	ListCell   *cell;

	foreach(cell, roles)
	{
		Oid			role = get_rolespec_oid(lfirst(cell), true);
		Oid			schema = schema_of_extension(extension);

		if (!OidIsValid(role) || role == BOOTSTRAP_SUPERUSERID ||
			!has_privs_of_role(GetUserId(), role))
			continue;

		/* An ordinary owner may have added a SECURITY DEFINER function of its own to the extension. */
		if (superuser_arg(role))
			take_extension_from(extension, role);
		if (drops && role_owns(role, NamespaceRelationId, schema))
			move_to_catalog(extension, schema);
	}
}

/* ---- names that the library looks up ---- */

bool
is_extension_role(const char *name)
{
	static const char *const names[] = {
		"quorum_admin", "quorum_client", "quorum_peer", "quorum_writer"
	};

	for (int i = 0; i < lengthof(names); i++)
		if (strcmp(name, names[i]) == 0)
			return true;
	return false;
}

static void
refuse_for_member(const char *action, const char *name)
{
	if (is_member())
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("cannot %s \"%s\" because pg_quorum requires it", action, name),
				 errdetail("This node is a member of a cluster."),
				 errhint("Call quorum.leave_cluster() on this node first.")));
}

static void
check_roles(const char *action, const List *roles)
{
	ListCell   *cell;

	foreach(cell, roles)
	{
		Oid			role = get_rolespec_oid(lfirst(cell), true);

		if (OidIsValid(role) && is_extension_role(GetUserNameFromId(role, false)))
			refuse_for_member(action, GetUserNameFromId(role, false));
	}
}

static void
check_rename(const RenameStmt *statement)
{
	if (statement->renameType == OBJECT_ROLE && is_extension_role(statement->subname))
		refuse_for_member("rename role", statement->subname);
	if (statement->renameType == OBJECT_SCHEMA && strcmp(statement->subname, "quorum") == 0 &&
		OidIsValid(our_extension()))
		refuse_for_member("rename schema", statement->subname);
}

/* ---- restores ---- */

/* The search path without the SET clauses of the functions that are running. */
static const char *
search_path_of_session(void)
{
	static const struct config_generic *setting = NULL;
	const char *path = namespace_search_path;

	if (setting == NULL)
		setting = find_builtin_setting("search_path", PGC_STRING);
	for (const GucStack *level = setting->stack; level != NULL; level = level->prev)
		if (level->state == GUC_SAVE)
			path = level->prior.val.stringval;
	return path;
}

/* Each script of pg_dump and pg_restore begins with these settings. */
bool
session_restores_dump(void)
{
	return !check_function_bodies && !am_apply_worker && search_path_of_session()[0] == '\0';
}

/*
 * A dump of a member has the extension too: it creates it if it is missing, comments on it, and with
 * --clean drops it first.  The extension must stay, and only its owner could run two of these.
 */
static bool
is_skipped_in_restore(Node *statement)
{
	Node	   *name = NULL;

	if (IsA(statement, DropStmt))
	{
		const DropStmt *drop = (DropStmt *) statement;

		if (drop->removeType == OBJECT_EXTENSION && drop->behavior == DROP_RESTRICT &&
			list_length(drop->objects) == 1)
			name = linitial(drop->objects);
	}
	else if (IsA(statement, CommentStmt) && ((CommentStmt *) statement)->objtype == OBJECT_EXTENSION &&
			 !superuser())
		name = ((CommentStmt *) statement)->object;
	return name != NULL && strcmp(strVal(name), "pg_quorum") == 0 && session_restores_dump() &&
		OidIsValid(our_extension()) && is_member();
}

/*
 * pg_dump --create and pg_dumpall also print our labels on databases, which must not be copied, and
 * pg_dumpall creates the roles that this server has from the extension.  --disable-triggers would
 * disable the trigger that restores the queues and keys.
 */
static bool
is_skipped_silently(Node *statement)
{
	if (IsA(statement, AlterTableStmt))
	{
		const RangeVar *table = ((AlterTableStmt *) statement)->relation;

		return table->schemaname != NULL && strcmp(table->schemaname, "quorum") == 0 &&
			strcmp(table->relname, SERVICE_DUMP_TABLE) == 0 && !IsBinaryUpgrade && !creating_extension &&
			session_restores_dump();
	}
	if (IsA(statement, SecLabelStmt))
		return ((SecLabelStmt *) statement)->objtype == OBJECT_DATABASE && !IsBinaryUpgrade &&
			security_label_is_ours(statement) && session_restores_dump();
	return IsA(statement, CreateRoleStmt) && is_extension_role(((CreateRoleStmt *) statement)->role) &&
		((CreateRoleStmt *) statement)->options == NIL && superuser() && !am_apply_worker &&
		OidIsValid(get_role_oid(((CreateRoleStmt *) statement)->role, true)) && instance_is_replicated();
}

/* ---- hooks ---- */

static void
protect_from(Node *statement)
{
	if (IsA(statement, RenameStmt))
		check_rename((RenameStmt *) statement);
	else if (IsA(statement, DropRoleStmt))
		check_roles("drop role", ((DropRoleStmt *) statement)->roles);
	else if (IsA(statement, DropStmt))
	{
		if (((DropStmt *) statement)->removeType == OBJECT_SCHEMA && OidIsValid(our_extension()))
			before_drop_schemas(our_extension(), ((DropStmt *) statement)->objects);
	}
	else if (IsA(statement, DropOwnedStmt) && OidIsValid(our_extension()))
	{
		check_roles("drop the privileges of role", ((DropOwnedStmt *) statement)->roles);
		before_owned(our_extension(), ((DropOwnedStmt *) statement)->roles, true);
	}
	else if (IsA(statement, ReassignOwnedStmt) && OidIsValid(our_extension()))
		before_owned(our_extension(), ((ReassignOwnedStmt *) statement)->roles, false);
}

void
extension_guard_utility(UtilityCall *call)
{
	/* The server refuses all of these statements in a read-only transaction. */
	if (IsTransactionState() && !XactReadOnly)
	{
		if (is_skipped_in_restore(call->statement->utilityStmt))
		{
			ereport(NOTICE,
					(errmsg("extension \"pg_quorum\" is in use by this cluster, skipping")));
			return;
		}
		if (is_skipped_silently(call->statement->utilityStmt))
			return;
		protect_from(call->statement->utilityStmt);
	}
	utility_goes_on(call);
}

/* DROP EXTENSION, and every cascade that reaches one of its objects. */
void
extension_guard_note_drop(Oid class_id, Oid object_id)
{
	if (class_id == ExtensionRelationId && object_id == our_extension() && in_quorum_database())
		refuse_for_member("drop extension", "pg_quorum");
}
