/*
 * ddl_fit.c
 *	  Changes in a parsed statement of another node before it runs here; see the header.
 *
 * The origin has run it, so what it looked at need not be looked at again: that would run code of users (CHECK), or take long.  All of it is done at one place of the log,
 * so nothing is concurrent, except for the steps of concurrent_replay.h.  What only this node has, and what rests on something that is dropped, is dropped too.
 *
 * Locks: ACCESS SHARE on objects that DROP names.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/parsenodes.h"
#include "utils/acl.h"
#include "utils/guc.h"

#include "base/catalog/replicated_schemas.h"
#include "schema/common/ddl_effects.h"
#include "schema/common/ddl_session.h"
#include "schema/common/ddl_text.h"
#include "schema/common/security_labels.h"
#include "schema/replay/ddl_fit.h"
#include "schema/roles/ddl_roles.h"
#include "schema/roles/ddl_sets.h"
#include "tables/apply_internal.h"
#include "tables/table_definition.h"

/* ---- roles ---- */

/* CURRENT_USER and SESSION_USER are those of the origin: here both may be a superuser. */
static void
name_role(RoleSpec *role, const DdlRecord *record)
{
	if (role->roletype == ROLESPEC_CSTRING || role->roletype == ROLESPEC_PUBLIC)
		return;
	role->rolename = role->roletype == ROLESPEC_SESSION_USER ? record->session_role : record->role;
	role->roletype = ROLESPEC_CSTRING;
}

/* In a replicated database all nodes are to have the role.  While the statement can be refused, it is. */
static void
require_role(const RoleSpec *role, const DdlRecord *record)
{
	bool		is_of_script = record->statement == NULL;

	if (role->roletype == ROLESPEC_CSTRING && apply_is_tentative && !is_of_script && database_is_replicated())
		(void) get_role_oid(role->rolename, false);
}

static void
fit_owner(RoleSpec *role, const DdlRecord *record)
{
	if (role == NULL)
		return;
	name_role(role, record);
	require_role(role, record);
	if (role->roletype == ROLESPEC_CSTRING && !ddl_role_fits(role->rolename, record->ordinary_roles))
		role->rolename = GetUserNameFromId(role_of_nobody(), false);
}

/* Those that are here; false: there were some, and none is. */
static bool
fit_grantees(List **roles, const DdlRecord *record)
{
	List	   *found = NIL;
	ListCell   *cell;

	foreach(cell, *roles)
	{
		RoleSpec   *role = lfirst_node(RoleSpec, cell);

		name_role(role, record);
		if (role->roletype != ROLESPEC_CSTRING || OidIsValid(get_role_oid(role->rolename, true)))
			found = lappend(found, role);
	}
	if (found == NIL && *roles != NIL)
		return false;
	*roles = found;
	return true;
}

/* A policy is created or changed even if none of its roles exists here: later statements name it. */
static void
fit_policy_roles(List **roles, const DdlRecord *record)
{
	RoleSpec   *role;

	if (fit_grantees(roles, record))
		return;
	role = linitial_node(RoleSpec, *roles);
	role->rolename = GetUserNameFromId(role_of_nobody(), false);
	*roles = list_make1(role);
}

static bool
fit_grant(GrantStmt *statement, const DdlRecord *record)
{
	ListCell   *cell;

	if (statement->is_grant)
		foreach(cell, statement->grantees)
			require_role(lfirst_node(RoleSpec, cell), record);
	statement->grantor = NULL;	/* it can only be the role itself, which the origin has checked */
	return fit_grantees(&statement->grantees, record);
}

/* Who is no longer a member, or was never made one, is no reason to stop. */
static bool
fit_membership(GrantRoleStmt *statement, const DdlRecord *record)
{
	if (statement->grantor != NULL)
	{
		name_role(statement->grantor, record);
		if (!OidIsValid(get_role_oid(statement->grantor->rolename, true)))
			statement->grantor = NULL;
	}
	return fit_grantees(&statement->grantee_roles, record);
}

static void
fit_role(RoleSpec *role, const DdlRecord *record)
{
	if (role != NULL)
		name_role(role, record);
}

/* IN ROLE, ROLE and ADMIN of CREATE ROLE; the members in ALTER GROUP. */
static void
fit_role_options(const List *options, const DdlRecord *record)
{
	ListCell   *cell;
	ListCell   *role;

	foreach(cell, options)
	{
		Node	   *value = lfirst_node(DefElem, cell)->arg;

		if (value != NULL && IsA(value, List))
			foreach(role, (List *) value)
				name_role(lfirst_node(RoleSpec, role), record);
	}
}

/* Of those roles that are here, and are no superusers if they are none at the origin.  The statement may name none and mean its own role. */
static bool
fit_default_privileges(AlterDefaultPrivilegesStmt *statement, const DdlRecord *record)
{
	DefElem    *option = NULL;
	List	   *found = NIL;
	ListCell   *cell;

	foreach(cell, statement->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "roles") == 0)
			option = lfirst_node(DefElem, cell);
	if (option == NULL)
	{
		RoleSpec   *own = makeNode(RoleSpec);

		own->roletype = ROLESPEC_CURRENT_USER;
		own->location = -1;
		option = makeDefElem("roles", (Node *) list_make1(own), -1);
		statement->options = lappend(statement->options, option);
	}
	foreach(cell, (List *) option->arg)
	{
		RoleSpec   *role = lfirst_node(RoleSpec, cell);

		name_role(role, record);
		if (role->roletype == ROLESPEC_CSTRING && ddl_role_fits(role->rolename, record->ordinary_roles))
			found = lappend(found, role);
	}
	option->arg = (Node *) found;
	return found != NIL && fit_grant(statement->action, record);
}

static void
fit_schema(CreateSchemaStmt *statement, const DdlRecord *record)
{
	ListCell   *cell;

	/* A schema without a name gets that of its owner at the origin, who may be replaced here. */
	fit_role(statement->authrole, record);
	if (statement->schemaname == NULL && statement->authrole != NULL)
		statement->schemaname = statement->authrole->rolename;
	fit_owner(statement->authrole, record);
	foreach(cell, statement->schemaElts)
		if (IsA(lfirst(cell), GrantStmt) && !fit_grant(lfirst(cell), record))
			statement->schemaElts = foreach_delete_current(statement->schemaElts, cell);
}

static bool
fit_roles(Node *statement, const DdlRecord *record)
{
	ListCell   *cell;

	switch (nodeTag(statement))
	{
		case T_GrantStmt:
			return fit_grant((GrantStmt *) statement, record);
		case T_AlterDefaultPrivilegesStmt:
			return fit_default_privileges((AlterDefaultPrivilegesStmt *) statement, record);
		case T_CreatePolicyStmt:
			fit_policy_roles(&((CreatePolicyStmt *) statement)->roles, record);
			break;
		case T_AlterPolicyStmt:
			fit_policy_roles(&((AlterPolicyStmt *) statement)->roles, record);
			break;
		case T_GrantRoleStmt:
			return fit_membership((GrantRoleStmt *) statement, record);
		case T_DropOwnedStmt:
			return fit_grantees(&((DropOwnedStmt *) statement)->roles, record);
		case T_ReassignOwnedStmt:
			fit_owner(((ReassignOwnedStmt *) statement)->newrole, record);
			return fit_grantees(&((ReassignOwnedStmt *) statement)->roles, record);
		case T_CreateRoleStmt:
			fit_role_options(((CreateRoleStmt *) statement)->options, record);
			break;
		case T_AlterRoleStmt:
			fit_role(((AlterRoleStmt *) statement)->role, record);
			fit_role_options(((AlterRoleStmt *) statement)->options, record);
			break;
		case T_AlterRoleSetStmt:
			fit_role(((AlterRoleSetStmt *) statement)->role, record);
			break;
		case T_CreateUserMappingStmt:
			fit_role(((CreateUserMappingStmt *) statement)->user, record);
			break;
		case T_AlterUserMappingStmt:
			fit_role(((AlterUserMappingStmt *) statement)->user, record);
			break;
		case T_DropUserMappingStmt:
			fit_role(((DropUserMappingStmt *) statement)->user, record);
			break;
		case T_AlterOwnerStmt:
			fit_owner(((AlterOwnerStmt *) statement)->newowner, record);
			break;
		case T_CreateSchemaStmt:
			fit_schema((CreateSchemaStmt *) statement, record);
			break;
		case T_AlterTableStmt:
			foreach(cell, ((AlterTableStmt *) statement)->cmds)
				fit_owner(lfirst_node(AlterTableCmd, cell)->newowner, record);
			break;
		default:
			break;
	}
	return true;
}

/* ---- the database ---- */

/* It may be called otherwise here. */
static void
fit_database_name(Node *statement)
{
	char	   *name = get_database_name(MyDatabaseId);

	if (IsA(statement, AlterDatabaseSetStmt))
		((AlterDatabaseSetStmt *) statement)->dbname = name;
	else if (IsA(statement, AlterDatabaseStmt))
		((AlterDatabaseStmt *) statement)->dbname = name;
	else if (IsA(statement, AlterRoleSetStmt) && ((AlterRoleSetStmt *) statement)->database != NULL)
		((AlterRoleSetStmt *) statement)->database = name;
	else if (IsA(statement, GrantStmt) && ((GrantStmt *) statement)->objtype == OBJECT_DATABASE)
		((GrantStmt *) statement)->objects = list_make1(makeString(name));
	else if (IsA(statement, AlterOwnerStmt) && ((AlterOwnerStmt *) statement)->objectType == OBJECT_DATABASE)
		((AlterOwnerStmt *) statement)->object = (Node *) makeString(name);
	else if (IsA(statement, CommentStmt) && ((CommentStmt *) statement)->objtype == OBJECT_DATABASE)
		((CommentStmt *) statement)->object = (Node *) makeString(name);
	else if (IsA(statement, SecLabelStmt) && ((SecLabelStmt *) statement)->objtype == OBJECT_DATABASE)
		((SecLabelStmt *) statement)->object = (Node *) makeString(name);
}

/* ---- ALTER TABLE ---- */

static void
trust_constraint(Constraint *constraint)
{
	if ((constraint->contype == CONSTR_CHECK || constraint->contype == CONSTR_FOREIGN) && !constraint->skip_validation)
		constraint->skip_validation = constraint->initially_valid = true;
}

/* What the default gave there; without a value it gave NULL. */
static Node *
make_constant(const ColumnDef *column, char *value)
{
	A_Const    *constant = makeNode(A_Const);
	TypeCast   *cast = makeNode(TypeCast);

	constant->isnull = value == NULL;
	if (value != NULL)
	{
		constant->val.sval.type = T_String;
		constant->val.sval.sval = value;
	}
	constant->location = -1;
	cast->arg = (Node *) constant;
	cast->typeName = copyObject(column->typeName);
	cast->location = -1;
	return (Node *) cast;
}

static bool
find_constant(const DdlRecord *record, const char *column, char **value)
{
	ListCell   *cell;

	*value = ddl_record_constant(record, CONSTANTS_DEFAULTS, column);
	if (*value != NULL)
		return true;
	foreach(cell, record->nulls)
		if (strcmp(lfirst(cell), column) == 0)
			return true;
	return false;
}

/* The column is made with that constant as its default, and gets its own one right afterwards.  Returns the second command; NULL: there is none. */
static AlterTableCmd *
fit_new_column(ColumnDef *column, const DdlRecord *record)
{
	AlterTableCmd *command = NULL;
	ListCell   *cell;
	char	   *value;

	foreach(cell, column->constraints)
	{
		Constraint *constraint = lfirst_node(Constraint, cell);

		trust_constraint(constraint);
		if (constraint->contype != CONSTR_DEFAULT || !find_constant(record, column->colname, &value))
			continue;
		command = makeNode(AlterTableCmd);
		command->subtype = AT_ColumnDefault;
		command->name = column->colname;
		command->def = constraint->raw_expr;
		command->behavior = DROP_RESTRICT;
		constraint->raw_expr = make_constant(column, value);
	}
	return command;
}

static void
fit_alter_table(AlterTableStmt *statement, const DdlRecord *record)
{
	List	   *defaults = NIL;
	ListCell   *cell;

	foreach(cell, statement->cmds)
	{
		AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);
		AlterTableCmd *own_default = NULL;

		if (command->subtype == AT_AddConstraint)
			trust_constraint(castNode(Constraint, command->def));
		else if (command->subtype == AT_DetachPartition)
			castNode(PartitionCmd, command->def)->concurrent &= record->step == DDL_STEP_FIRST;
		else if (command->subtype == AT_DropColumn || command->subtype == AT_DropConstraint)
			command->behavior = DROP_CASCADE;
		else if (command->subtype == AT_AddColumn)
			own_default = fit_new_column(castNode(ColumnDef, command->def), record);
		if (own_default != NULL)
			defaults = lappend(defaults, own_default);
	}

	/*
	 * PostgreSQL runs each SET DEFAULT after all ADD COLUMN commands, in the order of the list.  Ours
	 * come first, so that one which the user wrote has the last word.
	 */
	statement->cmds = list_concat(defaults, statement->cmds);
}

/* ---- all ---- */

static bool
is_local_object(ObjectType type, Node *name)
{
	Relation	relation = NULL;
	Oid			schema;
	ObjectAddress object;

	if (ddl_is_relation(type))
	{
		Oid			relid = RangeVarGetRelid(makeRangeVarFromNameList(castNode(List, name)), NoLock, true);

		return OidIsValid(relid) && !relation_has_replicated_schema(relid);
	}
	object = get_object_address(type, name, &relation, AccessShareLock, true);
	if (relation != NULL)
		relation_close(relation, NoLock);
	schema = OidIsValid(object.objectId) ? ddl_schema_of(object.classId, object.objectId) : InvalidOid;
	return OidIsValid(schema) && !schema_is_replicated(schema);
}

/* In DROP IF EXISTS a, b, a name that meant nothing at the origin may be that of a local object here. */
static void
spare_local_objects(DropStmt *statement, const DdlRecord *record)
{
	int			level = NewGUCNestLevel();
	List	   *others = NIL;
	ListCell   *cell;

	ddl_session_assume(record, InvalidOid);
	ddl_session_name_user(record);
	foreach(cell, statement->objects)
		if (!is_local_object(statement->removeType, lfirst(cell)))
			others = lappend(others, lfirst(cell));
	AtEOXact_GUC(true, level);

	/* If a local object hides the replicated one, the comparison of the effects will report it. */
	if (others != NIL)
		statement->objects = others;
}

static void
fit_drop(DropStmt *statement, const DdlRecord *record)
{
	if (statement->missing_ok && list_length(statement->objects) > 1)
		spare_local_objects(statement, record);
	statement->concurrent = false;
	statement->behavior = DROP_CASCADE;
	statement->missing_ok = true;	/* an index may have failed here, a function over a temporary table was never made; the effects tell whether a table is missing */
}

/*
 * The name that the origin made up depends on its local indexes.  The effects list it, but they do not
 * tell the index of a partitioned table from those of its partitions.
 */
static void
name_index(IndexStmt *statement, const DdlRecord *record)
{
	const char *end = record->effects != NULL ? strchr(record->effects, '\n') : NULL;

	if (statement->idxname == NULL && end != NULL && end[1] == '\0' && record->effects[0] == '+')
		statement->idxname = pnstrdup(record->effects + 1, end - record->effects - 1);
}

bool
ddl_fit(Node *statement, const DdlRecord *record)
{
	if (!fit_roles(statement, record))
		return false;
	fit_database_name(statement);
	ddl_session_fit_current(statement, record);
	ddl_sets_fit(statement, record);
	switch (nodeTag(statement))
	{
		case T_SecLabelStmt:
			return security_labels_fit((SecLabelStmt *) statement, record);
		case T_DropRoleStmt:
			((DropRoleStmt *) statement)->missing_ok = true;
			break;
		case T_AlterTableStmt:
			fit_alter_table((AlterTableStmt *) statement, record);
			break;
		case T_DropStmt:
			fit_drop((DropStmt *) statement, record);
			break;
		case T_IndexStmt:
			((IndexStmt *) statement)->concurrent &= record->step == DDL_STEP_FIRST;
			name_index((IndexStmt *) statement, record);
			break;
		case T_RefreshMatViewStmt:
			((RefreshMatViewStmt *) statement)->concurrent = false;
			break;
		default:
			break;
	}
	return true;
}
