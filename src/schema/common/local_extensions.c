/*
 * local_extensions.c
 *	  Extensions in local schemas; see the header.
 *
 * Locks: ACCESS SHARE on the catalogs.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_foreign_data_wrapper.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_language.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "commands/proclang.h"
#include "foreign/foreign.h"

#include "base/catalog/local_objects.h"
#include "schema/common/ddl_effects.h"
#include "schema/common/local_extensions.h"
#include "schema/common/schema_script.h"

bool
object_is_of_local_extension(Oid class_id, Oid object_id)
{
	Oid			extension;
	Datum		value;

	if (class_id == ForeignServerRelationId &&
		ddl_object_column(class_id, object_id, Anum_pg_foreign_server_srvfdw, &value) &&
		object_is_of_local_extension(ForeignDataWrapperRelationId, DatumGetObjectId(value)))
		return true;
	extension = class_id == ExtensionRelationId ? object_id : getExtensionOfObject(class_id, object_id);
	return OidIsValid(extension) &&
		ddl_object_column(ExtensionRelationId, extension, Anum_pg_extension_extnamespace, &value) &&
		object_is_local(NamespaceRelationId, DatumGetObjectId(value));
}

static bool
is_local_schema(const char *name)
{
	return name != NULL && object_is_local(NamespaceRelationId, get_namespace_oid(name, true));
}

/* For the objects that have no schema, whose name is a single string. */
static bool
is_local_name(ObjectType type, Node *name)
{
	switch (type)
	{
		case OBJECT_SCHEMA:
			return is_local_schema(strVal(name));
		case OBJECT_EXTENSION:
			return strcmp(strVal(name), "plpgsql") == 0 ||
				object_is_of_local_extension(ExtensionRelationId, get_extension_oid(strVal(name), true));
		case OBJECT_LANGUAGE:
			return object_is_of_local_extension(LanguageRelationId, get_language_oid(strVal(name), true));
		case OBJECT_FDW:
			return object_is_of_local_extension(ForeignDataWrapperRelationId,
												get_foreign_data_wrapper_oid(strVal(name), true));
		case OBJECT_FOREIGN_SERVER:
			return object_is_of_local_extension(ForeignServerRelationId,
												get_foreign_server_oid(strVal(name), true));
		default:
			return false;
	}
}

/* pg_dump names one object in each GRANT or REVOKE, with its schema if it has one. */
static bool
is_local_grant(const GrantStmt *grant)
{
	Node	   *object = linitial(grant->objects);

	if (IsA(object, RangeVar))
		return is_local_schema(((RangeVar *) object)->schemaname);
	if (IsA(object, ObjectWithArgs))
		object = (Node *) ((ObjectWithArgs *) object)->objname;
	if (IsA(object, List))
		return list_length((List *) object) == 2 && is_local_schema(strVal(linitial((List *) object)));
	return is_local_name(grant->objtype, object);
}

static bool
is_local_statement(Node *statement, const void *unused)
{
	switch (nodeTag(statement))
	{
		case T_CreateExtensionStmt:
			return is_local_name(OBJECT_EXTENSION,
								 (Node *) makeString(((CreateExtensionStmt *) statement)->extname));
		case T_CreateForeignServerStmt:
			return is_local_name(OBJECT_FOREIGN_SERVER,
								 (Node *) makeString(((CreateForeignServerStmt *) statement)->servername));
		case T_CreateUserMappingStmt:
			return is_local_name(OBJECT_FOREIGN_SERVER,
								 (Node *) makeString(((CreateUserMappingStmt *) statement)->servername));
		case T_AlterOwnerStmt:
			return is_local_name(((AlterOwnerStmt *) statement)->objectType,
								 ((AlterOwnerStmt *) statement)->object);
		case T_CommentStmt:
			return is_local_name(((CommentStmt *) statement)->objtype, ((CommentStmt *) statement)->object);
		case T_GrantStmt:
			return is_local_grant((GrantStmt *) statement);
		default:
			return false;
	}
}

char *
local_extensions_leave_out(char *script)
{
	/* Every node has plpgsql, but pg_dump prints it only where it was dropped and created again. */
	if (local_schemas() == NIL && get_extension_oid("plpgsql", true) < FirstNormalObjectId)
		return script;
	return schema_script_without(script, is_local_statement, NULL);
}
