/*
 * ddl_locks.c
 *	  What a statement is about to lock; see the header.
 *
 * The modes are those that the server takes.  Where it depends on more than the names it is the strongest one.  Whoever may not change a table has nobody wait for it: his statement is
 * about to fail.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/parsenodes.h"
#include "parser/parse_type.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "log/rows/type_labels.h"
#include "schema/common/ddl_targets.h"
#include "schema/common/ddl_text.h"
#include "schema/locks/ddl_locks.h"

static Oid
relation_of(const RangeVar *name)
{
	return name != NULL ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;
}

/* ---- is it for all nodes? ---- */

static bool
has_relation_for_all(const RangeVar *name)
{
	Oid			relid = relation_of(name);

	return OidIsValid(relid) && relation_has_replicated_schema(relid);
}

static bool
is_made_for_all(const RangeVar *name, bool if_not_exists)
{
	Oid			schema = RangeVarGetCreationNamespace(name);

	return schema_is_replicated(schema) && !(if_not_exists && OidIsValid(get_relname_relid(name->relname, schema)));
}

static bool
drops_for_all(const DropStmt *statement)
{
	ListCell   *cell;

	if (!ddl_is_relation(statement->removeType))
		return true;
	foreach(cell, statement->objects)
		if (has_relation_for_all(makeRangeVarFromNameList(lfirst_node(List, cell))))
			return true;
	return false;
}

bool
ddl_is_for_all(Node *statement)
{
	const RangeVar *relation = ddl_relation_in(statement);

	if (relation != NULL)
		return has_relation_for_all(relation);
	switch (nodeTag(statement))
	{
		case T_CreateStmt:
		case T_CreateForeignTableStmt:
			return is_made_for_all(((CreateStmt *) statement)->relation, ((CreateStmt *) statement)->if_not_exists);
		case T_CreateTableAsStmt:
			return is_made_for_all(((CreateTableAsStmt *) statement)->into->rel, ((CreateTableAsStmt *) statement)->if_not_exists);
		case T_CreateSeqStmt:
			return is_made_for_all(((CreateSeqStmt *) statement)->sequence, ((CreateSeqStmt *) statement)->if_not_exists);
		case T_ViewStmt:
			return is_made_for_all(((ViewStmt *) statement)->view, false);
		case T_DropStmt:
			return drops_for_all((DropStmt *) statement);
		case T_CreateSchemaStmt:
			return !((CreateSchemaStmt *) statement)->if_not_exists || ((CreateSchemaStmt *) statement)->schemaname == NULL ||
				!OidIsValid(get_namespace_oid(((CreateSchemaStmt *) statement)->schemaname, true));
		case T_CreateExtensionStmt:
			return !((CreateExtensionStmt *) statement)->if_not_exists || !OidIsValid(get_extension_oid(((CreateExtensionStmt *) statement)->extname, true));
		default:
			return true;
	}
}

/* ---- tables ---- */

static List *
add_table(List *locks, Oid relid, LOCKMODE mode)
{
	char		kind = OidIsValid(relid) ? get_rel_relkind(relid) : '\0';
	TableLock  *lock;
	ListCell   *cell;

	if (kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX)
		return add_table(locks, IndexGetRelation(relid, true), mode);
	if (mode < ShareLock || (kind != RELKIND_RELATION && kind != RELKIND_PARTITIONED_TABLE) || !relation_has_replicated_schema(relid))
		return locks;
	foreach(cell, locks)
	{
		lock = lfirst(cell);
		if (lock->relid == relid)
		{
			lock->mode = Max(lock->mode, mode);
			return locks;
		}
	}
	lock = palloc(sizeof(TableLock));
	lock->relid = relid;
	lock->mode = mode;
	return lappend(locks, lock);
}

/* With its partitions and children. */
static List *
add_family(List *locks, Oid relid, LOCKMODE mode)
{
	ListCell   *cell;

	if (!OidIsValid(relid))
		return locks;			/* there is no default partition, say */
	foreach(cell, find_all_inheritors(relid, NoLock, NULL))
		locks = add_table(locks, lfirst_oid(cell), mode);
	return locks;
}

static bool
may_change(Oid relid)
{
	return OidIsValid(relid) && (owns_table(GetUserId(), relid) || owns_schema(GetUserId(), get_rel_namespace(relid)));
}

static List *
add_named(List *locks, const RangeVar *name, LOCKMODE mode)
{
	Oid			relid = relation_of(name);

	return may_change(relid) ? add_family(locks, relid, mode) : locks;
}

/* One that belongs to somebody else, who has allowed that. */
static List *
add_allowed(List *locks, const RangeVar *name, AclMode right)
{
	Oid			relid = relation_of(name);

	if (!OidIsValid(relid) || (pg_class_aclcheck(relid, GetUserId(), right) != ACLCHECK_OK &&
							   (right != ACL_REFERENCES || pg_attribute_aclcheck_all(relid, GetUserId(), right, ACLMASK_ANY) != ACLCHECK_OK)))
		return locks;
	return add_family(locks, relid, ShareRowExclusiveLock);
}

/* What does away with a foreign key takes triggers off both tables. */
static List *
add_neighbours(List *locks, Oid relid)
{
	Oid			type = OIDOID;
	Datum		value = ObjectIdGetDatum(relid);
	ListCell   *cell;

	foreach(cell, internal_query_texts("SELECT CASE conrelid WHEN $1 THEN confrelid ELSE conrelid END FROM pg_catalog.pg_constraint"
									   " WHERE contype = 'f' AND $1 IN (conrelid, confrelid)", 1, &type, &value))
		locks = add_table(locks, (Oid) strtoul(lfirst(cell), NULL, 10), AccessExclusiveLock);
	return locks;
}

static List *
add_referenced(List *locks, const Constraint *constraint)
{
	return constraint->contype == CONSTR_FOREIGN ? add_allowed(locks, constraint->pktable, ACL_REFERENCES) : locks;
}

static List *
add_referenced_by_column(List *locks, const ColumnDef *column)
{
	ListCell   *cell;

	foreach(cell, column->constraints)
		locks = add_referenced(locks, lfirst_node(Constraint, cell));
	return locks;
}

/* Another partition than the default one may take rows from that. */
static List *
add_default_partition(List *locks, Oid parent)
{
	return OidIsValid(parent) ? add_family(locks, get_default_partition_oid(parent), AccessExclusiveLock) : locks;
}

static List *
add_users_of_type(List *locks, Oid type, LOCKMODE mode)
{
	ListCell   *cell;

	if (OidIsValid(type) && owns_type(GetUserId(), type))
		foreach(cell, tables_that_use_type(type))
			locks = add_family(locks, lfirst_oid(cell), mode);
	return locks;
}

/* Those that store rows of a table or of its children, or values of a composite type. */
static List *
add_users_of_rows(List *locks, Oid relid)
{
	ListCell   *cell;

	foreach(cell, find_all_inheritors(relid, NoLock, NULL))
		locks = add_users_of_type(locks, get_rel_type_id(lfirst_oid(cell)), ShareLock);
	return locks;
}

/* ---- statements ---- */

static List *
add_of_command(List *locks, const AlterTableCmd *command, Oid relid)
{
	switch (command->subtype)
	{
		case AT_AddColumn:
			return add_referenced_by_column(add_users_of_rows(locks, relid), castNode(ColumnDef, command->def));
		case AT_AddConstraint:
			return add_referenced(locks, castNode(Constraint, command->def));
		case AT_DropColumn:
			return add_neighbours(add_users_of_rows(locks, relid), relid);
		case AT_DropConstraint:
		case AT_AlterColumnType:
			return add_neighbours(locks, relid);
		case AT_AttachPartition:
		case AT_DetachPartition:
			return add_default_partition(add_named(locks, castNode(PartitionCmd, command->def)->name, AccessExclusiveLock), relid);
		case AT_DetachPartitionFinalize:
			return add_named(add_neighbours(locks, relation_of(castNode(PartitionCmd, command->def)->name)),
							 castNode(PartitionCmd, command->def)->name, AccessExclusiveLock);
		default:
			return locks;
	}
}

static List *
locks_of_alter(const AlterTableStmt *statement)
{
	Oid			relid = relation_of(statement->relation);
	List	   *locks;
	ListCell   *cell;

	if (!may_change(relid))
		return NIL;
	locks = add_family(NIL, relid, AlterTableGetLockLevel(statement->cmds));
	foreach(cell, statement->cmds)
		locks = add_of_command(locks, lfirst_node(AlterTableCmd, cell), relid);
	return locks;
}

static List *
locks_of_create(const CreateStmt *statement)
{
	List	   *locks = NIL;
	ListCell   *cell;

	if (statement->partbound != NULL)
		foreach(cell, statement->inhRelations)
			locks = add_default_partition(locks, relation_of(lfirst_node(RangeVar, cell)));
	foreach(cell, statement->constraints)
		locks = add_referenced(locks, lfirst_node(Constraint, cell));
	foreach(cell, statement->tableElts)
		if (IsA(lfirst(cell), Constraint))
			locks = add_referenced(locks, lfirst(cell));
		else if (IsA(lfirst(cell), ColumnDef))
			locks = add_referenced_by_column(locks, lfirst(cell));
	return locks;
}

static List *
add_dropped(List *locks, const DropStmt *statement, Node *object)
{
	Oid			relid;
	Oid			schema;

	switch (statement->removeType)
	{
		case OBJECT_TABLE:
		case OBJECT_INDEX:
			relid = relation_of(makeRangeVarFromNameList((List *) object));
			return may_change(relid) ? add_neighbours(add_family(locks, relid, AccessExclusiveLock), relid) : locks;
		case OBJECT_TRIGGER:	/* the last name is its own */
		case OBJECT_RULE:
		case OBJECT_POLICY:
			return add_named(locks, makeRangeVarFromNameList(list_truncate(list_copy((List *) object), list_length((List *) object) - 1)), AccessExclusiveLock);
		case OBJECT_SCHEMA:
			schema = get_namespace_oid(strVal(object), true);
			return OidIsValid(schema) && owns_schema(GetUserId(), schema) ? list_concat(locks, ddl_table_locks_of_schema(schema, AccessExclusiveLock)) : locks;
		case OBJECT_TYPE:
		case OBJECT_DOMAIN:
			return add_users_of_type(locks, LookupTypeNameOid(NULL, castNode(TypeName, object), true), AccessExclusiveLock);
		default:
			return locks;
	}
}

static List *
locks_of_drop(const DropStmt *statement)
{
	List	   *locks = NIL;
	ListCell   *cell;

	foreach(cell, statement->objects)
		locks = add_dropped(locks, statement, lfirst(cell));
	return locks;
}

List *
ddl_table_locks_of_schema(Oid schema, LOCKMODE mode)
{
	Oid			type = OIDOID;
	Datum		value = ObjectIdGetDatum(schema);
	List	   *locks = NIL;
	ListCell   *cell;

	foreach(cell, internal_query_texts("SELECT oid FROM pg_catalog.pg_class WHERE relkind IN ('r', 'p') AND oid >= 16384 AND $1 IN (relnamespace, 0) ORDER BY oid", 1, &type, &value))
		locks = add_table(locks, (Oid) strtoul(lfirst(cell), NULL, 10), mode);
	return locks;
}

/* The labels of other providers need no lock that concerns writers. */
static List *
locks_of_label(const SecLabelStmt *statement)
{
	if (statement->objtype != OBJECT_TABLE || statement->provider == NULL ||
		strcmp(statement->provider, CLUSTER_LABEL_PROVIDER) != 0)
		return NIL;
	return add_named(NIL, makeRangeVarFromNameList((List *) statement->object), AccessExclusiveLock);
}

List *
ddl_table_locks(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_AlterTableStmt:
			return locks_of_alter((AlterTableStmt *) statement);
		case T_CreateStmt:
			return locks_of_create((CreateStmt *) statement);
		case T_DropStmt:
			return locks_of_drop((DropStmt *) statement);
		case T_SecLabelStmt:
			return locks_of_label((SecLabelStmt *) statement);
		case T_IndexStmt:
			return add_named(NIL, ddl_relation_in(statement), ShareLock);
		case T_CreateTrigStmt:
			return add_allowed(add_allowed(NIL, ddl_relation_in(statement), ACL_TRIGGER), ((CreateTrigStmt *) statement)->constrrel, ACL_TRIGGER);
		case T_RuleStmt:
		case T_CreatePolicyStmt:
		case T_AlterPolicyStmt:
		case T_RenameStmt:
		case T_AlterObjectSchemaStmt:
			return add_named(NIL, ddl_relation_in(statement), AccessExclusiveLock);
		case T_AlterEnumStmt:	/* what others write has the old label */
			if (((AlterEnumStmt *) statement)->oldVal == NULL)
				return NIL;
			return add_users_of_type(NIL, LookupTypeNameOid(NULL, makeTypeNameFromNameList(((AlterEnumStmt *) statement)->typeName), true), ShareLock);
		case T_AlterDomainStmt:
			return add_users_of_type(NIL, LookupTypeNameOid(NULL, makeTypeNameFromNameList(((AlterDomainStmt *) statement)->typeName), true), ShareLock);
		default:
			return NIL;
	}
}
