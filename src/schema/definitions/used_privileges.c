/*
 * used_privileges.c
 *	  The privileges that a transaction's DDL has read; see the header.
 *
 * Their committed state must be the same at COMMIT as before the statement.
 *
 * Locks: ACCESS SHARE on the catalogs, during each scan, and on the tables of a column GRANT until COMMIT.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_attribute.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_namespace.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "schema/common/ddl_targets.h"
#include "schema/definitions/named_objects.h"
#include "schema/definitions/used_privileges.h"

typedef enum PrivilegeKind
{
	PRIVILEGES_ON_COLUMNS,		/* of a relation, for these grantees */
	PRIVILEGES_OF_MEMBERS,		/* in a role, for these members */
	PRIVILEGES_BY_DEFAULT		/* on the new objects of a role, in these schemas */
} PrivilegeKind;

typedef struct UsedPrivileges
{
	PrivilegeKind kind;
	Oid			object;			/* the relation or role */
	List	   *among;			/* OIDs of the grantees, members or schemas */
	List	   *columns;		/* String; NIL for all */
	uint64		state;			/* see read_state() */
	TransactionId xid;			/* of the statement's subtransaction */
} UsedPrivileges;

/* In TopTransactionContext of that transaction. */
static List *used = NIL;
static LocalTransactionId used_by = InvalidLocalTransactionId;

/* ---- reading ---- */

static bool
is_granted_column(const UsedPrivileges *privileges, HeapTuple row)
{
	Relation	catalog;
	Datum		value;
	bool		is_null;
	Acl		   *acl;

	if (heap_attisnull(row, Anum_pg_attribute_attacl, NULL) ||
		(privileges->columns != NIL &&
		 !list_member(privileges->columns, makeString(NameStr(((Form_pg_attribute) GETSTRUCT(row))->attname)))))
		return false;
	catalog = table_open(AttributeRelationId, AccessShareLock);
	value = column_of_row(row, Anum_pg_attribute_attacl, RelationGetDescr(catalog), &is_null);
	table_close(catalog, AccessShareLock);
	acl = DatumGetAclP(value);
	for (int i = 0; i < ACL_NUM(acl); i++)
		if (list_member_oid(privileges->among, ACL_DAT(acl)[i].ai_grantee))
			return true;
	return false;
}

static bool
is_concerned(const UsedPrivileges *privileges, HeapTuple row)
{
	if (privileges->kind == PRIVILEGES_ON_COLUMNS)
		return is_granted_column(privileges, row);
	if (privileges->kind == PRIVILEGES_OF_MEMBERS)
		return list_member_oid(privileges->among, ((Form_pg_auth_members) GETSTRUCT(row))->member);
	return list_member_oid(privileges->among, ((Form_pg_default_acl) GETSTRUCT(row))->defaclnamespace);
}

static List *
rows_of(const UsedPrivileges *privileges, Snapshot snapshot)
{
	if (privileges->kind == PRIVILEGES_ON_COLUMNS)
		return catalog_scan_by_oid(AttributeRelationId, AttributeRelidNumIndexId, snapshot,
								   Anum_pg_attribute_attrelid, privileges->object);
	if (privileges->kind == PRIVILEGES_OF_MEMBERS)
		return catalog_scan_by_oid(AuthMemRelationId, AuthMemRoleMemIndexId, snapshot,
								   Anum_pg_auth_members_roleid, privileges->object);
	return catalog_scan_by_oid(DefaultAclRelationId, DefaultAclRoleNspObjIndexId, snapshot,
							   Anum_pg_default_acl_defaclrole, privileges->object);
}

/* A hash of the transactions that wrote the committed rows, so it changes with any of those rows. */
static uint64
read_state(const UsedPrivileges *privileges)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum privileges", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	Snapshot	snapshot = snapshot_without_own_changes();
	uint64		state = 0;
	ListCell   *cell;

	CHECK_FOR_INTERRUPTS();
	foreach(cell, rows_of(privileges, snapshot))
	{
		HeapTuple	row = lfirst(cell);

		if (is_concerned(privileges, row))
			state = hash_combine64(state, hash_bytes_uint32_extended(HeapTupleHeaderGetRawXmin(row->t_data), 0));
	}
	UnregisterSnapshot(snapshot);
	MemoryContextSwitchTo(old_context);
	MemoryContextDelete(context);
	return state;
}

static List *
look_up(PrivilegeKind kind, const List *objects, List *among, List *columns)
{
	List	   *result = NIL;
	ListCell   *cell;

	foreach(cell, objects)
	{
		UsedPrivileges *privileges = palloc(sizeof(UsedPrivileges));

		*privileges = (UsedPrivileges) {.kind = kind, .object = lfirst_oid(cell), .among = among, .columns = columns};
		privileges->state = read_state(privileges);
		result = lappend(result, privileges);
	}
	return result;
}

/* ---- statements ---- */

/* A missing role is left to the statement to report. */
static List *
role_oids(const List *roles)
{
	List	   *oids = NIL;
	ListCell   *cell;

	foreach(cell, roles)
	{
		const RoleSpec *role = lfirst_node(RoleSpec, cell);

		oids = lappend_oid(oids, role->roletype == ROLESPEC_PUBLIC ? ACL_ID_PUBLIC : get_rolespec_oid(role, true));
	}
	return oids;
}

static List *
option_list(const List *options, const char *name)
{
	ListCell   *cell;

	foreach(cell, options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			return (List *) lfirst_node(DefElem, cell)->arg;
	return NIL;
}

/* Revoking a privilege on a table also revokes it on all columns. */
static List *
revoked_columns(const GrantStmt *revoke)
{
	List	   *columns = NIL;
	ListCell   *cell;

	foreach(cell, revoke->privileges)
	{
		if (lfirst_node(AccessPriv, cell)->cols == NIL)
			return NIL;
		columns = list_concat(columns, lfirst_node(AccessPriv, cell)->cols);
	}
	return columns;
}

static List *
granted_relations(const GrantStmt *grant)
{
	List	   *relations = NIL;
	ListCell   *cell;
	ListCell   *row;

	foreach(cell, ddl_granted_objects(grant))
	{
		const ObjectAddress *object = lfirst(cell);

		if (object->classId == RelationRelationId)
			relations = lappend_oid(relations, object->objectId);
		else if (object->classId == NamespaceRelationId)
			foreach(row, catalog_scan_by_oid(RelationRelationId, InvalidOid, NULL, Anum_pg_class_relnamespace,
											 object->objectId))
				relations = lappend_oid(relations, ((Form_pg_class) GETSTRUCT((HeapTuple) lfirst(row)))->oid);
	}
	return relations;
}

static List *
look_up_columns(const GrantStmt *revoke)
{
	return look_up(PRIVILEGES_ON_COLUMNS, granted_relations(revoke), role_oids(revoke->grantees), revoked_columns(revoke));
}

static bool
grants_on_columns(const GrantStmt *grant)
{
	ListCell   *cell;

	foreach(cell, grant->is_grant && grant->objtype == OBJECT_TABLE ? grant->privileges : NIL)
		if (lfirst_node(AccessPriv, cell)->cols != NIL)
			return true;
	return false;
}

void
used_privileges_lock(DdlStatement *statement)
{
	const GrantStmt *grant = castNode(GrantStmt, statement->node);
	ListCell   *cell;

	if (!grants_on_columns(grant))
		return;
	if (grant->targtype == ACL_TARGET_OBJECT)
		foreach(cell, grant->objects)
			(void) RangeVarGetRelid(lfirst_node(RangeVar, cell), AccessShareLock, true);
	else
		foreach(cell, granted_relations(grant))
			LockRelationOid(lfirst_oid(cell), AccessShareLock);
}

static List *
look_up_members(const GrantRoleStmt *grant)
{
	List	   *roles = NIL;
	ListCell   *cell;

	foreach(cell, grant->granted_roles)
		if (lfirst_node(AccessPriv, cell)->priv_name != NULL)
			roles = lappend_oid(roles, get_role_oid(lfirst_node(AccessPriv, cell)->priv_name, true));
	return look_up(PRIVILEGES_OF_MEMBERS, roles, role_oids(grant->grantee_roles), NIL);
}

static List *
look_up_defaults(const AlterDefaultPrivilegesStmt *alter)
{
	List	   *roles = role_oids(option_list(alter->options, "roles"));
	List	   *schemas = NIL;
	ListCell   *cell;

	foreach(cell, option_list(alter->options, "schemas"))
		schemas = lappend_oid(schemas, get_namespace_oid(strVal(lfirst(cell)), true));

	/* A statement about a single row either writes it, or is not replicated. */
	if (list_length(roles) <= 1 && list_length(schemas) <= 1)
		return NIL;
	return look_up(PRIVILEGES_BY_DEFAULT, roles != NIL ? roles : list_make1_oid(GetUserId()),
				   schemas != NIL ? schemas : list_make1_oid(InvalidOid), NIL);
}

List *
used_privileges_look_up(Node *statement)
{
	/* GRANT writes the row of each column that it names, but REVOKE skips a column without privileges. */
	if (IsA(statement, GrantStmt) && !((GrantStmt *) statement)->is_grant &&
		((GrantStmt *) statement)->objtype == OBJECT_TABLE)
		return look_up_columns((GrantStmt *) statement);
	if (IsA(statement, GrantRoleStmt))
		return look_up_members((GrantRoleStmt *) statement);
	if (IsA(statement, AlterDefaultPrivilegesStmt))
		return look_up_defaults((AlterDefaultPrivilegesStmt *) statement);

	/* ALTER GROUP ... ADD USER and DROP USER */
	if (IsA(statement, AlterRoleStmt))
	{
		const AlterRoleStmt *alter = (AlterRoleStmt *) statement;
		List	   *members = option_list(alter->options, "rolemembers");

		if (members != NIL)
			return look_up(PRIVILEGES_OF_MEMBERS, role_oids(list_make1(alter->role)), role_oids(members), NIL);
	}
	return NIL;
}

void
used_privileges_note(const List *privileges)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);
	ListCell   *cell;

	if (used_by != LOCAL_XID(MyProc))
		used = NIL;
	used_by = LOCAL_XID(MyProc);
	foreach(cell, privileges)
	{
		UsedPrivileges *copy = palloc(sizeof(UsedPrivileges));

		*copy = *(UsedPrivileges *) lfirst(cell);
		copy->among = list_copy(copy->among);
		copy->columns = copyObject(copy->columns);
		copy->xid = GetCurrentTransactionId();
		used = lappend(used, copy);
	}
	MemoryContextSwitchTo(old_context);
}

/* ---- at COMMIT ---- */

void
used_privileges_check(void)
{
	ListCell   *cell;

	if (used_by != LOCAL_XID(MyProc))
		return;
	foreach(cell, used)
	{
		const UsedPrivileges *privileges = lfirst(cell);
		ObjectAddress object = {privileges->kind == PRIVILEGES_ON_COLUMNS ? RelationRelationId : AuthIdRelationId,
		privileges->object, 0};
		const char *description;

		if (!TransactionIdIsCurrentTransactionId(privileges->xid) || read_state(privileges) == privileges->state)
			continue;

		/* Once the object is dropped, its privileges do not matter. */
		description = getObjectDescription(&object, true);
		if (description != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("could not serialize access due to concurrent DDL"),
					 errdetail("Another transaction granted or revoked the same privileges of %s.", description),
					 errhint("Retry the transaction.")));
	}
}
