/*
 * ddl_sets.c
 *	  Keeps the set of objects that a statement reaches the same on all nodes; see the header.
 *
 * The list is among the record's constants.
 *
 * Locks: ACCESS EXCLUSIVE on the roles of REASSIGN OWNED and DROP OWNED, as for DROP ROLE.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/parsenodes.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/catalog_scan.h"
#include "schema/roles/ddl_sets.h"

/* Names of constants.  The first tells an empty list from a record of an earlier release. */
#define HAS_LIST		"objects listed"
#define LISTED_OBJECT	"object"

typedef struct SetMember
{
	char	   *identity;		/* the same on all nodes */
	Node	   *name;			/* as GRANT would name it */
	bool		is_local;
	bool		was_written;	/* by this transaction */
} SetMember;

/* A transaction that gives a role an object or a privilege holds a share lock on the role until COMMIT. */
void
ddl_sets_lock(DdlStatement *statement)
{
	Node	   *node = statement->node;
	List	   *roles = IsA(node, DropOwnedStmt) ? ((DropOwnedStmt *) node)->roles : castNode(ReassignOwnedStmt, node)->roles;
	ListCell   *cell;

	if (!database_is_replicated())	/* then these statements are local, or refused */
		return;
	foreach(cell, roles)
	{
		Oid			role = get_rolespec_oid(lfirst_node(RoleSpec, cell), true);

		if (OidIsValid(role) && has_privs_of_role(GetUserId(), role))	/* else the statement fails */
			LockSharedObject(AuthIdRelationId, role, 0, AccessExclusiveLock);
	}
}

/* With lengths instead of quotes, which depend on settings and on each version's keywords. */
static void
append_name(StringInfo identity, const char *schema, const char *name)
{
	appendStringInfo(identity, "%d:%s%d:%s", pg_mbstrlen(schema), schema, pg_mbstrlen(name), name);
}

/* The name of an array type is made up, and may differ between the nodes. */
static void
append_type(StringInfo identity, Oid type)
{
	Oid			element = get_element_type(type);
	HeapTuple	tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(OidIsValid(element) ? element : type));
	Form_pg_type form;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for type %u", type);
	form = (Form_pg_type) GETSTRUCT(tuple);
	append_name(identity, get_namespace_name(form->typnamespace), NameStr(form->typname));
	if (OidIsValid(element))
		appendStringInfoString(identity, "[]");
	ReleaseSysCache(tuple);
}

/* NULL if the statement does not cover this kind of relation. */
static SetMember *
relation_member(ObjectType type, char *schema, Form_pg_class form)
{
	const char	table_kinds[] = {RELKIND_RELATION, RELKIND_PARTITIONED_TABLE, RELKIND_VIEW,
								 RELKIND_MATVIEW, RELKIND_FOREIGN_TABLE, '\0'};
	StringInfoData identity;
	SetMember  *member;

	if (type == OBJECT_SEQUENCE ? form->relkind != RELKIND_SEQUENCE : strchr(table_kinds, form->relkind) == NULL)
		return NULL;
	member = palloc(sizeof(SetMember));
	initStringInfo(&identity);
	append_name(&identity, schema, NameStr(form->relname));
	member->identity = identity.data;
	member->name = (Node *) makeRangeVar(schema, pstrdup(NameStr(form->relname)), -1);
	member->is_local = object_is_local(RelationRelationId, form->oid);
	return member;
}

/* NULL if the statement does not cover this kind of routine. */
static SetMember *
routine_member(ObjectType type, char *schema, Form_pg_proc form)
{
	ObjectWithArgs *name;
	StringInfoData identity;
	SetMember  *member;

	if (type != OBJECT_ROUTINE && (type == OBJECT_PROCEDURE) != (form->prokind == PROKIND_PROCEDURE))
		return NULL;
	name = makeNode(ObjectWithArgs);
	name->objname = list_make2(makeString(schema), makeString(pstrdup(NameStr(form->proname))));
	initStringInfo(&identity);
	append_name(&identity, schema, NameStr(form->proname));
	for (int i = 0; i < form->pronargs; i++)
	{
		name->objargs = lappend(name->objargs, makeTypeNameFromOid(form->proargtypes.values[i], -1));
		append_type(&identity, form->proargtypes.values[i]);
	}
	member = palloc(sizeof(SetMember));
	member->identity = identity.data;
	member->name = (Node *) name;
	member->is_local = object_is_local(ProcedureRelationId, form->oid);
	return member;
}

static List *
members_in_schema(ObjectType type, char *schema)
{
	bool		are_relations = type == OBJECT_TABLE || type == OBJECT_SEQUENCE;
	Oid			catalog = are_relations ? RelationRelationId : ProcedureRelationId;
	List	   *members = NIL;
	ListCell   *cell;

	foreach(cell, catalog_scan_by_oid(catalog, InvalidOid, NULL, get_object_attnum_namespace(catalog),
									  get_namespace_oid(schema, true)))
	{
		HeapTuple	tuple = lfirst(cell);
		SetMember  *member = are_relations ? relation_member(type, schema, (Form_pg_class) GETSTRUCT(tuple)) :
			routine_member(type, schema, (Form_pg_proc) GETSTRUCT(tuple));

		if (member == NULL)
			continue;
		member->was_written = TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data));
		members = lappend(members, member);
	}
	return members;
}

static List *
members_of(const GrantStmt *grant)
{
	List	   *members = NIL;
	ListCell   *cell;

	foreach(cell, grant->objects)
		members = list_concat(members, members_in_schema(grant->objtype, strVal(lfirst(cell))));
	return members;
}

static bool
is_only_for_columns(const GrantStmt *grant)
{
	ListCell   *cell;

	foreach(cell, grant->privileges)
		if (lfirst_node(AccessPriv, cell)->cols == NIL)
			return false;
	return grant->privileges != NIL;
}

void
ddl_sets_note(DdlStatement *statement)
{
	const GrantStmt *grant = castNode(GrantStmt, statement->node);
	List	   *members;
	ListCell   *cell;

	if (grant->targtype != ACL_TARGET_ALL_IN_SCHEMA)
		return;
	ddl_record_add_constant(&statement->record, CONSTANTS_GRANTED, HAS_LIST, "");
	members = members_of(grant);
	foreach(cell, members)
	{
		const SetMember *member = lfirst(cell);

		/* The statement rewrote the catalog row of each object that it reached, or else its columns' rows. */
		if (member->was_written || is_only_for_columns(grant))
			ddl_record_add_constant(&statement->record, CONSTANTS_GRANTED, LISTED_OBJECT, member->identity);
	}
}

void
ddl_sets_adapt(DdlStatement *statement)
{
	GrantStmt  *grant = castNode(GrantStmt, statement->node);
	List	   *objects = ddl_record_constants(&statement->record, CONSTANTS_GRANTED, LISTED_OBJECT);
	const char **listed;
	int			count = 0;
	List	   *members;
	List	   *names = NIL;
	ListCell   *cell;

	if (grant->targtype != ACL_TARGET_ALL_IN_SCHEMA ||
		ddl_record_constant(&statement->record, CONSTANTS_GRANTED, HAS_LIST) == NULL)
		return;
	listed = palloc(list_length(objects) * sizeof(char *));
	foreach(cell, objects)
		listed[count++] = lfirst(cell);
	qsort(listed, count, sizeof(char *), pg_qsort_strcmp);

	members = members_of(grant);
	foreach(cell, members)
	{
		const SetMember *member = lfirst(cell);

		if (member->is_local || bsearch(&member->identity, listed, count, sizeof(char *), pg_qsort_strcmp) != NULL)
			names = lappend(names, member->name);
	}

	/* Usually nothing was added.  Then the statement stays, since PostgreSQL 18 locks each named object. */
	if (list_length(names) == list_length(members))
		return;
	grant->objects = names;
	if (names != NIL)			/* an empty list is allowed only for schemas */
		grant->targtype = ACL_TARGET_OBJECT;
}
