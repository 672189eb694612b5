/*
 * ddl_targets.c
 *	  Finds the objects that a statement names, and checks what they depend on; see the header.
 *
 * Locks: ACCESS SHARE on catalogs, and on the named objects other than relations.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_opfamily.h"
#include "catalog/pg_parameter_acl.h"
#include "catalog/pg_publication.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/parsenodes.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "schema/common/ddl_effects.h"
#include "schema/common/ddl_targets.h"
#include "schema/common/ddl_text.h"
#include "transaction/capture/rows/large_objects.h"

/* ---- names ---- */

const RangeVar *
ddl_new_relation(Node *statement)
{
	if (IsA(statement, CreateStmt) || IsA(statement, CreateForeignTableStmt))
		return ((CreateStmt *) statement)->relation;
	if (IsA(statement, CreateTableAsStmt))
		return ((CreateTableAsStmt *) statement)->into->rel;
	if (IsA(statement, ViewStmt))
		return ((ViewStmt *) statement)->view;
	return IsA(statement, CreateSeqStmt) ? ((CreateSeqStmt *) statement)->sequence : NULL;
}

ObjectAddress
ddl_find_object(ObjectType type, Node *name, LOCKMODE mode)
{
	Relation	relation = NULL;
	ObjectAddress address = get_object_address(type, name, &relation, mode, true);

	if (relation != NULL)
		relation_close(relation, NoLock);
	return address;
}

static bool
find_object(ObjectType type, Node *name, ObjectAddress *address)
{
	*address = ddl_find_object(type, name, AccessShareLock);
	return OidIsValid(address->objectId);
}

/* ALTER TABLE may report nothing, and REFRESH CONCURRENTLY reports only its temporary tables. */
void
ddl_target_relation(DdlStatement *statement)
{
	Oid			relid = RangeVarGetRelid(statement->relation, NoLock, true);

	if (OidIsValid(relid))
		ddl_effects_note(RelationRelationId, relid);
}

/* Counts as a change of an object without a schema, which is replicated if the database is. */
void
ddl_target_database(DdlStatement *statement)
{
	ddl_effects_note(AuthMemRelationId, FirstNormalObjectId);
}

void
ddl_target_large_objects(DdlStatement *statement)
{
	if (large_objects_named_in(statement->node) != NIL && database_capture_is_complete())
		ddl_target_database(statement);
}

/* For COMMENT and SECURITY LABEL. */
void
ddl_target_object(DdlStatement *statement)
{
	Node	   *node = statement->node;
	ObjectType	type = IsA(node, CommentStmt) ? ((CommentStmt *) node)->objtype : castNode(SecLabelStmt, node)->objtype;
	Node	   *name = IsA(node, CommentStmt) ? ((CommentStmt *) node)->object : ((SecLabelStmt *) node)->object;
	ObjectAddress address;

	if (type != OBJECT_LARGEOBJECT && find_object(type, name, &address))
		ddl_effects_note(address.classId, address.objectId);
}

/* A change to an object that comes with the server, or with pg_quorum, belongs to the database. */
static void
note_own_or_builtin(const ObjectAddress *address)
{
	Oid			schema = ddl_schema_of(address->classId, address->objectId);

	if ((OidIsValid(schema) && schema < FirstNormalObjectId && !schema_is_replicated(schema)) ||
		(database_capture_is_complete() && schema == get_namespace_oid("quorum", false)))
		ddl_effects_note(AuthMemRelationId, FirstNormalObjectId);
	else
		ddl_effects_note(address->classId, address->objectId);
}

/* The server reports only the members of the family, which belong to no schema. */
void
ddl_target_operator_family(DdlStatement *statement)
{
	const AlterOpFamilyStmt *alter = castNode(AlterOpFamilyStmt, statement->node);
	List	   *name = lcons(makeString(alter->amname), list_copy(alter->opfamilyname));
	ObjectAddress address;

	if (find_object(OBJECT_OPFAMILY, (Node *) name, &address))
		note_own_or_builtin(&address);
}

/* ALTER ... DEPENDS ON EXTENSION writes only pg_depend, which the server does not report. */
void
ddl_target_dependent(DdlStatement *statement)
{
	const AlterObjectDependsStmt *alter = castNode(AlterObjectDependsStmt, statement->node);
	Relation	relation = NULL;
	ObjectAddress address;

	address = get_object_address_rv(alter->objectType, alter->relation, copyObject((List *) alter->object),
									&relation, AccessShareLock, false);
	if (relation != NULL)
		relation_close(relation, NoLock);
	ddl_effects_note(address.classId, address.objectId);
}

/* The server does not report ALTER PUBLICATION ... SET ALL TABLES or SET ALL SEQUENCES. */
void
ddl_target_publication(DdlStatement *statement)
{
	Oid			publication = get_publication_oid(castNode(AlterPublicationStmt, statement->node)->pubname, true);

	if (OidIsValid(publication))
		ddl_effects_note(PublicationRelationId, publication);
}

/* ---- GRANT ---- */

/*
 * An object without a schema is replicated if the database is, so a stand-in serves for most of
 * them.
 */
static bool
find_granted_without_schema(const GrantStmt *grant, Node *name, ObjectAddress *address)
{
	if (grant->objtype == OBJECT_DATABASE)
		ObjectAddressSet(*address, DatabaseRelationId, get_database_oid(strVal(name), true));
	else if (grant->objtype == OBJECT_FOREIGN_SERVER || grant->objtype == OBJECT_FDW ||
			 grant->objtype == OBJECT_LANGUAGE || grant->objtype == OBJECT_PARAMETER_ACL)
		ObjectAddressSet(*address, ParameterAclRelationId, FirstNormalObjectId);
	return OidIsValid(address->objectId);
}

static bool
find_granted(const GrantStmt *grant, Node *name, ObjectAddress *address)
{
	ObjectAddressSet(*address, InvalidOid, InvalidOid);
	if (grant->targtype == ACL_TARGET_ALL_IN_SCHEMA || grant->objtype == OBJECT_SCHEMA)
		ObjectAddressSet(*address, NamespaceRelationId, get_namespace_oid(strVal(name), true));
	else if (grant->objtype == OBJECT_TABLE || grant->objtype == OBJECT_SEQUENCE)
		ObjectAddressSet(*address, RelationRelationId, RangeVarGetRelid((RangeVar *) name, NoLock, true));
	else if (grant->objtype == OBJECT_TYPE || grant->objtype == OBJECT_DOMAIN)
		return find_object(OBJECT_TYPE, (Node *) makeTypeNameFromNameList((List *) name), address);
	else if (grant->objtype == OBJECT_FUNCTION || grant->objtype == OBJECT_PROCEDURE ||
			 grant->objtype == OBJECT_ROUTINE)
		return find_object(grant->objtype, name, address);
	else
		return find_granted_without_schema(grant, name, address);
	return OidIsValid(address->objectId);
}

List *
ddl_granted_objects(const GrantStmt *grant)
{
	List	   *objects = NIL;
	ListCell   *cell;

	foreach(cell, grant->targtype != ACL_TARGET_DEFAULTS ? grant->objects : NIL)
	{
		ObjectAddress *address = palloc(sizeof(ObjectAddress));

		if (find_granted(grant, lfirst(cell), address))
			objects = lappend(objects, address);
	}
	return objects;
}

void
ddl_target_granted(DdlStatement *statement)
{
	ListCell   *cell;

	foreach(cell, ddl_granted_objects(castNode(GrantStmt, statement->node)))
		note_own_or_builtin(lfirst(cell));
}

/* ---- SET SCHEMA ---- */

/* InvalidOid unless the extension is in a replicated schema. */
static Oid
schema_of_extension(const char *name)
{
	Oid			extension = get_extension_oid(name, true);
	Datum		schema;

	if (!OidIsValid(extension) ||
		!ddl_object_column(ExtensionRelationId, extension, Anum_pg_extension_extnamespace, &schema))
		return InvalidOid;
	return schema_is_replicated(DatumGetObjectId(schema)) ? DatumGetObjectId(schema) : InvalidOid;
}

/* Refuses to move an object into the replicated schemas, or out of them. */
void
ddl_check_move(DdlStatement *statement)
{
	const AlterObjectSchemaStmt *move = castNode(AlterObjectSchemaStmt, statement->node);
	Node	   *name = move->object;
	Oid			old_schema = InvalidOid;
	ObjectAddress address;

	/* An extension may move.  The server will report only its new schema, so note the old one. */
	if (move->objectType == OBJECT_EXTENSION)
	{
		statement->left_schema = schema_of_extension(strVal(name));
		return;
	}
	if (move->objectType == OBJECT_TYPE || move->objectType == OBJECT_DOMAIN)
		name = (Node *) makeTypeNameFromNameList((List *) name);
	if (move->relation != NULL)
		old_schema = get_rel_namespace(RangeVarGetRelid(move->relation, NoLock, true));
	else if (find_object(move->objectType, name, &address))
		old_schema = ddl_schema_of(address.classId, address.objectId);
	if (OidIsValid(old_schema) &&
		schema_is_replicated(old_schema) != schema_is_replicated(get_namespace_oid(move->newschema, true)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot move an object between a replicated schema and a local schema"),
				 errdetail("The other nodes have only what is in replicated schemas."),
				 errhint("Call quorum.replicate_schema() for both schemas first.")));
}

/* ---- replicated and local objects in one statement ---- */

static bool
find_named(Node *statement, Node *name, ObjectAddress *address)
{
	if (IsA(statement, GrantStmt))
		return find_granted((GrantStmt *) statement, name, address);
	return find_object(((DropStmt *) statement)->removeType, name, address);
}

static List *
names_in(Node *statement)
{
	if (IsA(statement, GrantStmt) && ((GrantStmt *) statement)->targtype != ACL_TARGET_DEFAULTS)
		return ((GrantStmt *) statement)->objects;
	if (IsA(statement, DropStmt) && !ddl_is_relation(((DropStmt *) statement)->removeType))
		return ((DropStmt *) statement)->objects;
	return NIL;
}

/* For GRANT and DROP.  A DROP of relations is split instead, by ddl_text_of_drop(). */
void
ddl_check_names(DdlStatement *statement)
{
	List	   *names = names_in(statement->node);
	bool		has_replicated = false;
	bool		has_others = false;
	ListCell   *cell;

	if (list_length(names) < 2)
		return;
	foreach(cell, names)
	{
		ObjectAddress address;
		Oid			schema = find_named(statement->node, lfirst(cell), &address) ?
			ddl_schema_of(address.classId, address.objectId) : InvalidOid;

		if (address.classId == DatabaseRelationId && instance_is_replicated())
		{
			has_replicated |= database_name_is_shared(address.objectId);
			has_others |= !database_name_is_shared(address.objectId);
		}
		has_replicated |= OidIsValid(schema) && schema_is_replicated(schema);
		has_others |= OidIsValid(schema) && !schema_is_replicated(schema);
	}
	if (has_replicated && has_others)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("one statement cannot name both replicated and local objects"),
				 errdetail("The statement also runs on the other nodes, which have only the replicated objects."),
				 errhint("Use separate statements for replicated and local objects.")));
}

/* A query of the parent also returns the rows of its children. */
static void
check_parent(const RangeVar *child_name, const RangeVar *parent_name)
{
	Oid			child = RangeVarGetRelid(child_name, NoLock, true);
	Oid			parent = RangeVarGetRelid(parent_name, NoLock, true);

	if (!OidIsValid(child) || !OidIsValid(parent) || isTempOrTempToastNamespace(get_rel_namespace(child)) ||
		relation_has_replicated_schema(child) == relation_has_replicated_schema(parent))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("\"%s\" and its parent \"%s\" must both be in replicated schemas, or neither",
					get_rel_name(child), get_rel_name(parent)),
			 errdetail("Otherwise the other nodes would not have all rows of the parent."),
			 errhint("Call quorum.replicate_schema() for both schemas.")));
}

/* A CreateForeignTableStmt begins with a CreateStmt. */
void
ddl_check_parents(DdlStatement *statement)
{
	const CreateStmt *create = (CreateStmt *) statement->node;
	ListCell   *cell;

	foreach(cell, create->inhRelations)
		check_parent(create->relation, lfirst_node(RangeVar, cell));
}

void
ddl_check_new_parents(DdlStatement *statement)
{
	ListCell   *cell;

	foreach(cell, castNode(AlterTableStmt, statement->node)->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);

		if (command->subtype == AT_AttachPartition)
			check_parent(castNode(PartitionCmd, command->def)->name, statement->relation);
		else if (command->subtype == AT_AddInherit)
			check_parent(statement->relation, castNode(RangeVar, command->def));
	}
}

void
ddl_check_event_trigger(DdlStatement *statement)
{
	char		fires = castNode(AlterEventTrigStmt, statement->node)->tgenabled;

	if (fires == TRIGGER_FIRES_ALWAYS || fires == TRIGGER_FIRES_ON_REPLICA)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("event triggers in a replicated database can fire only on the origin node"),
				 errdetail("The changes that the trigger makes there are replicated to all nodes."),
				 errhint("Use ALTER EVENT TRIGGER ... ENABLE.")));
}

void
ddl_check_owned(DdlStatement *statement)
{
	if (!database_is_replicated())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot run DROP OWNED or REASSIGN OWNED on objects in replicated schemas"),
				 errdetail("The role may own different objects on the other nodes."),
				 errhint("First drop or reassign the role's objects in replicated schemas by name.")));
}

const char *
ddl_extension_in(Node *statement)
{
	if (IsA(statement, CreateExtensionStmt))
		return ((CreateExtensionStmt *) statement)->extname;
	if (IsA(statement, AlterExtensionStmt))
		return ((AlterExtensionStmt *) statement)->extname;
	if (IsA(statement, AlterExtensionContentsStmt))
		return ((AlterExtensionContentsStmt *) statement)->extname;
	if (IsA(statement, DropStmt) && ((DropStmt *) statement)->removeType == OBJECT_EXTENSION)
		return strVal(linitial(((DropStmt *) statement)->objects));
	return NULL;
}

/* ---- roles ---- */

static void
note_owner(DdlRecord *record, const RoleSpec *role)
{
	Oid			role_id = role != NULL ? get_rolespec_oid(role, true) : InvalidOid;

	if (OidIsValid(role_id) && !superuser_arg(role_id))
		record->ordinary_roles = lappend(record->ordinary_roles, GetUserNameFromId(role_id, false));
}

/* A replica must not give the objects of an ordinary role to a superuser of the same name. */
void
ddl_note_new_owners(DdlStatement *statement)
{
	Node	   *node = statement->node;
	DdlRecord  *record = &statement->record;
	ListCell   *cell;
	ListCell   *role;

	if (IsA(node, AlterOwnerStmt))
		note_owner(record, ((AlterOwnerStmt *) node)->newowner);
	else if (IsA(node, CreateSchemaStmt))
		note_owner(record, ((CreateSchemaStmt *) node)->authrole);
	else if (IsA(node, ReassignOwnedStmt))
		note_owner(record, ((ReassignOwnedStmt *) node)->newrole);
	else if (IsA(node, AlterTableStmt))
		foreach(cell, ((AlterTableStmt *) node)->cmds)
			note_owner(record, lfirst_node(AlterTableCmd, cell)->newowner);
	else
	{
		/* Without FOR ROLE, the default privileges are those of the current role. */
		record->ordinary_roles = superuser() ? NIL : list_make1(record->role);
		foreach(cell, castNode(AlterDefaultPrivilegesStmt, node)->options)
			if (strcmp(lfirst_node(DefElem, cell)->defname, "roles") == 0)
				foreach(role, (List *) lfirst_node(DefElem, cell)->arg)
					note_owner(record, lfirst_node(RoleSpec, role));
	}
}

/* ---- dependencies ---- */

List *
ddl_dependencies_of(const ObjectAddress *object, Snapshot snapshot)
{
	List	   *edges = catalog_scan_dependencies(object, snapshot);
	Oid			class_id = object->classId;
	ListCell   *cell;

	/* Defaults and the members of an operator family are noted under the OID of their owner. */
	if (class_id == AttrDefaultRelationId)
		class_id = RelationRelationId;
	else if (class_id != OperatorFamilyRelationId)
		return edges;
	foreach(cell, catalog_scan_dependents(class_id, object->objectId))
	{
		HeapTuple	row = lfirst(cell);
		Form_pg_depend edge = (Form_pg_depend) GETSTRUCT(row);

		if (TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row->t_data)))
			edges = list_concat(edges, catalog_scan_dependencies(&(ObjectAddress) {edge->classid, edge->objid, 0}, snapshot));
	}
	return edges;
}

pg_noreturn static void
refuse_dependency(const ObjectAddress *object, const ObjectAddress *needed)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s is in a replicated schema and cannot depend on %s",
					getObjectDescription(object, false), getObjectDescription(needed, false)),
			 errdetail("The other nodes have only what is in replicated schemas, and extensions."),
			 errhint("Call quorum.replicate_schema() for schema \"%s\" first.",
					 get_namespace_name(ddl_schema_of(needed->classId, needed->objectId)))));
}

pg_noreturn static void
refuse_local_dependency(const ObjectAddress *object, const ObjectAddress *needed)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s cannot depend on %s", getObjectDescription(object, false), getObjectDescription(needed, false)),
			 errdetail("A replicated object cannot depend on an object that exists only on this node."),
			 errhint("Set quorum.ddl to \"local\" to keep both objects on this node only.")));
}

static bool
check_dependencies_of(const ObjectAddress *object)
{
	bool		is_permanent = true;
	ListCell   *cell;

	foreach(cell, catalog_scan_dependencies(object, NULL))
	{
		Form_pg_depend form = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(cell));
		ObjectAddress needed = {form->refclassid, form->refobjid, 0};
		Oid			schema = needed.objectId >= FirstNormalObjectId ?
			ddl_schema_of(needed.classId, needed.objectId) : InvalidOid;

		/* A local relation can be in a replicated schema, so its schema does not decide. */
		if (needed.classId == RelationRelationId && object_is_local(needed.classId, needed.objectId))
			refuse_local_dependency(object, &needed);
		if (!OidIsValid(schema) || schema_is_replicated(schema) || IsToastNamespace(schema))
			continue;

		/* The schema is not replicated.  That is allowed for an extension, which all nodes install. */
		if (isTempOrTempToastNamespace(schema))
			is_permanent = false;
		else if (!OidIsValid(getExtensionOfObject(needed.classId, needed.objectId)))
			refuse_dependency(object, &needed);
	}
	return is_permanent;
}

bool
ddl_check_dependencies(const List *objects)
{
	ListCell   *cell;
	bool		are_permanent = true;

	foreach(cell, objects)
		are_permanent &= check_dependencies_of(lfirst(cell));
	return are_permanent;
}
