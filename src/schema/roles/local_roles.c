/*
 * local_roles.c
 *	  Keeps replicated statements from taking over a role that this node has for itself.
 *
 * A CREATE ROLE or a rename in the log succeeded at its origin, so the cluster had no role of that
 * name, and one that exists here is local.  A script (replicate_database(), a join, a resync)
 * creates all roles of the cluster, and most of those that exist here are the same ones;
 * judge_role() tells them apart.
 *
 * A committed statement on roles must take effect here, or a role would keep what the cluster has taken
 * from it.  Nor must local roles and objects stop apply.  So the statement leaves out the roles that
 * this node lacks, and disables a role that it cannot drop.  During confirmation both are errors
 * instead, because the origin can still refuse the statement.
 *
 * Process: apply worker, except for local_roles_describe(), local_roles_leave_out() and
 * local_roles_warn_no_login().
 *
 * Locks: those of ALTER ROLE ... RENAME; database_state_lock_commits().
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "commands/defrem.h"
#include "commands/seclabel.h"
#include "commands/user.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
#include "utils/builtins.h"

#include "base/catalog/database_state.h"
#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/fixed_settings.h"
#include "base/util/internal_query.h"
#include "schema/common/extension_guard.h"
#include "schema/common/schema_script.h"
#include "schema/common/security_labels.h"
#include "schema/roles/database_properties.h"
#include "schema/roles/ddl_roles.h"
#include "schema/roles/local_roles.h"
#include "tables/apply_internal.h"
#include "tables/rows/large_object_apply.h"

/*
 * Is each role without a label one of the cluster's?  That holds from the first commit that brings the
 * cluster's roles, or a later attempt of a copy would take them for this node's own.  A copy in steps
 * completes capture with that commit (copy_steps.c), and a copy of the instance labels the instance.
 */
static bool
own_roles_have_labels(void)
{
	return database_capture_is_complete() || instance_is_replicated();
}

/* ---- freeing a name ---- */

/* Under another name pg_dump or the other nodes could not log in, or the library not find it. */
static bool
must_keep_name(const char *name)
{
	return get_role_oid(name, true) == BOOTSTRAP_SUPERUSERID || is_extension_role(name) ||
		ddl_is_login_of_peers(name);
}

/* Does a role have the name, or will one of the statements (RawStmt) create it? */
static bool
is_taken(const char *name, const List *statements)
{
	ListCell   *cell;

	foreach(cell, statements)
	{
		Node	   *statement = lfirst_node(RawStmt, cell)->stmt;

		if (IsA(statement, CreateRoleStmt) && strcmp(((CreateRoleStmt *) statement)->role, name) == 0)
			return true;
	}
	return OidIsValid(get_role_oid(name, true));
}

static void
rename_local_role(const char *name, const List *statements)
{
	char	   *new_name = makeObjectName(name, NULL, "local");

	for (int i = 1; is_taken(new_name, statements); i++)
		new_name = makeObjectName(name, NULL, psprintf("local%d", i));
	(void) RenameRole(name, new_name);
	CommandCounterIncrement();
	if (own_roles_have_labels())
		object_make_local(AuthIdRelationId, get_role_oid(new_name, false));
	ereport(WARNING,
			(errmsg("local role \"%s\" was renamed to \"%s\"", name, new_name),
			 errdetail("The cluster has a different role of that name."),
			 errhint("Use the new name in clients and in pg_hba.conf. "
					 "An MD5 password must be set again.")));
}

static void
warn_unchanged(const char *name)
{
	ereport(WARNING,
			(errmsg("replicated statement was not applied to local role \"%s\"", name),
			 errdetail("The role of that name on the other node is a different one."),
			 errhint("Give the two roles different names.")));
}

/* Returns false if the name stays taken. */
static bool
free_name(const char *name)
{
	if (!OidIsValid(get_role_oid(name, true)))
		return true;
	if (must_keep_name(name))
	{
		warn_unchanged(name);
		return false;
	}
	rename_local_role(name, NIL);
	return true;
}

/* ---- roles that the cluster has dropped ---- */

static bool
has_dependents(Oid role)
{
	return internal_query_texts("SELECT 1 FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass"
								" AND refobjid = $1 LIMIT 1", OID_PARAMETER(role)) != NIL;
}

/*
 * For a role that other databases or local objects need.  Its memberships have been revoked, so it
 * keeps only those objects and its privileges on them.
 */
static void
disable_role(Oid role)
{
	const char *name = GetUserNameFromId(role, false);

	internal_query_run(psprintf("ALTER ROLE %s NOLOGIN NOSUPERUSER NOCREATEDB NOCREATEROLE"
								" NOREPLICATION NOBYPASSRLS PASSWORD NULL", quote_identifier(name)));
	object_make_local(AuthIdRelationId, role);
	ereport(WARNING,
			(errmsg("could not drop role \"%s\", which the cluster no longer has", name),
			 errdetail("Objects on this node depend on the role. It is now a local role that "
					   "cannot log in, and has no memberships."),
			 errhint("Set quorum.ddl to \"local\", drop or reassign its objects, and drop the role.")));
}

/* Removes the roles that cannot be dropped here from the statement.  Returns false if none is left. */
static bool
adapt_drop(DropRoleStmt *statement)
{
	ListCell   *cell;

	/* Memberships go first, because from PostgreSQL 16 on they depend on their grantor. */
	foreach(cell, statement->roles)
	{
		const char *name = lfirst_node(RoleSpec, cell)->rolename;
		Oid			role = get_role_oid(name, false);

		/* The origin cannot have dropped its own bootstrap superuser. */
		if (role == BOOTSTRAP_SUPERUSERID)
		{
			warn_unchanged(name);
			statement->roles = foreach_delete_current(statement->roles, cell);
		}
		else
			database_properties_revoke_memberships(role);
	}
	foreach(cell, statement->roles)
	{
		Oid			role = get_rolespec_oid(lfirst_node(RoleSpec, cell), false);

		if (!has_dependents(role))
			continue;
		disable_role(role);
		statement->roles = foreach_delete_current(statement->roles, cell);
	}
	return statement->roles != NIL;
}

/* ---- statements in the log ---- */

static bool
is_left_out(const char *name)
{
	return !apply_is_tentative && name != NULL && !OidIsValid(get_role_oid(name, true));
}

/*
 * A statement that lacks privileges here is run again by a superuser, because its origin has
 * checked them.  But an ordinary user cannot have changed a superuser or the replication login
 * there without being a member of it, so the role of that name here is a different one.
 */
static bool
may_change(const char *name, const DdlRecord *record)
{
	Oid			role = name != NULL ? get_role_oid(name, true) : InvalidOid;
	Oid			user = get_role_oid(record->role, true);

	if (is_left_out(name))
		return false;
	if (record->role_is_superuser || !OidIsValid(role))
		return true;
	if (!superuser_arg(role) && !(has_rolreplication(role) && ddl_is_login_of_peers(name)))
		return true;
	if (OidIsValid(user) && !superuser_arg(user) && is_member_of_role(user, role))
		return true;
	warn_unchanged(name);
	return false;
}

/* Of a RoleSpec, or of the AccessPriv by which GRANT names a role.  NULL for PUBLIC. */
static const char *
name_in(Node *role)
{
	return IsA(role, AccessPriv) ? ((AccessPriv *) role)->priv_name : ((RoleSpec *) role)->rolename;
}

/* Returns false if no role is left. */
static bool
keep_changeable(List **roles, const DdlRecord *record)
{
	ListCell   *cell;

	foreach(cell, *roles)
		if (!may_change(name_in(lfirst(cell)), record))
			*roles = foreach_delete_current(*roles, cell);
	return *roles != NIL;
}

/* IN ROLE, ROLE and ADMIN of CREATE ROLE; the members in ALTER GROUP. */
static void
adapt_options(const List *options, const DdlRecord *record)
{
	ListCell   *cell;
	ListCell   *role;

	foreach(cell, options)
	{
		DefElem    *option = lfirst_node(DefElem, cell);
		List	   *roles = (List *) option->arg;

		if (roles == NIL || !IsA(roles, List))
			continue;
		if (strcmp(option->defname, "addroleto") == 0)
			(void) keep_changeable(&roles, record);
		foreach(role, roles)
			if (is_left_out(name_in(lfirst(role))))
				roles = foreach_delete_current(roles, role);
		option->arg = (Node *) roles;
	}
}

static bool
adapt_create(CreateRoleStmt *statement, const DdlRecord *record)
{
	adapt_options(statement->options, record);
	return free_name(statement->role);
}

static bool
adapt_alter(AlterRoleStmt *statement, const DdlRecord *record)
{
	adapt_options(statement->options, record);
	return may_change(statement->role->rolename, record);
}

static bool
adapt_setting(AlterRoleSetStmt *statement, const DdlRecord *record)
{
	if (statement->role != NULL && !may_change(statement->role->rolename, record))
		return false;
	return apply_is_tentative || !database_properties_store_setting((Node *) statement);
}

static bool
adapt_rename(const RenameStmt *statement, const DdlRecord *record)
{
	if (statement->renameType != OBJECT_ROLE)
		return true;
	if (!is_left_out(statement->subname))
		return may_change(statement->subname, record) && free_name(statement->newname);

	/* Even if the old name is missing here, later statements will mean the renamed role. */
	(void) free_name(statement->newname);
	return false;
}

void
local_roles_adapt_statement(DdlStatement *statement)
{
	const DdlRecord *record = &statement->record;
	Node	   *node = statement->node;

	if (IsA(node, CreateRoleStmt))
		statement->stop = !adapt_create((CreateRoleStmt *) node, record);
	else if (IsA(node, RenameStmt))
		statement->stop = !adapt_rename((RenameStmt *) node, record);
	else if (IsA(node, AlterRoleStmt))
		statement->stop = !adapt_alter((AlterRoleStmt *) node, record);
	else if (IsA(node, AlterRoleSetStmt))
		statement->stop = !adapt_setting((AlterRoleSetStmt *) node, record);
	else if (IsA(node, DropRoleStmt))
		statement->stop = !keep_changeable(&((DropRoleStmt *) node)->roles, record) ||
			(!apply_is_tentative && !adapt_drop((DropRoleStmt *) node));
	else if (IsA(node, GrantRoleStmt))
		statement->stop = !keep_changeable(&((GrantRoleStmt *) node)->granted_roles, record);
	else if (IsA(node, DropOwnedStmt))
		statement->stop = !keep_changeable(&((DropOwnedStmt *) node)->roles, record);
	else
		statement->stop = !keep_changeable(&castNode(ReassignOwnedStmt, node)->roles, record);
}

/* ---- scripts ---- */

/* Conditions on pg_shdepend AS s, which records what each role owns and has privileges on. */
#define THIS_DATABASE "(SELECT oid FROM pg_database WHERE datname = current_database())"
#define REPLICATED_DATABASES \
	"(SELECT " THIS_DATABASE " UNION ALL SELECT objoid FROM pg_shseclabel" \
	" WHERE classoid = 'pg_database'::regclass AND provider = '" CLUSTER_LABEL_PROVIDER "')"
#define IS_IN_REPLICATED_DATABASE \
	"(s.dbid IN " REPLICATED_DATABASES \
	" OR (s.classid = 'pg_database'::regclass AND s.objid IN " REPLICATED_DATABASES "))"
#define IS_ELSEWHERE \
	"(NOT " IS_IN_REPLICATED_DATABASE \
	" AND (s.dbid <> 0 OR s.classid IN ('pg_database'::regclass, 'pg_tablespace'::regclass)))"

/* In hex, because a name may contain a line break. */
#define COMMENT_ON_ROLE "'-- used elsewhere: ' || encode(textsend(r.rolname::text), 'hex') || E'\\n'"
#define ROLES_USED_ELSEWHERE \
	" FROM pg_roles AS r WHERE EXISTS (SELECT FROM pg_shdepend AS s WHERE s.refobjid = r.oid" \
	" AND s.refclassid = 'pg_authid'::regclass AND " IS_ELSEWHERE ")"

/* Directly or through a group; not through the roles of the extension, which every node has. */
static const char used_here_query[] =
	"SELECT 1 FROM pg_shdepend AS s WHERE s.refclassid = 'pg_authid'::regclass"
	" AND " IS_IN_REPLICATED_DATABASE " AND (s.refobjid = $1 OR s.refobjid IN"
	" (SELECT roleid FROM pg_auth_members WHERE member = $1"
	"  AND pg_get_userbyid(roleid) !~ '^quorum_')) LIMIT 1";

static const char groups_query[] =
	"SELECT pg_get_userbyid(roleid) FROM pg_auth_members WHERE member = $1";

typedef enum RoleVerdict
{
	ROLE_OF_CLUSTER,			/* the script makes it the same as on the other node */
	ROLE_CONFLICTS,				/* it is renamed */
	ROLE_LEFT_ALONE				/* it keeps its name, attributes and password */
} RoleVerdict;

char *
local_roles_describe(void)
{
	char	   *lines = internal_query_value("SELECT string_agg(" COMMENT_ON_ROLE ", '')"
											 ROLES_USED_ELSEWHERE, 0, NULL, NULL);

	return lines != NULL ? lines : pstrdup("");
}

static bool
lists_role(const List *roles, const char *name)
{
	ListCell   *cell;

	foreach(cell, roles)
		if (name_in(lfirst(cell)) != NULL && strcmp(name_in(lfirst(cell)), name) == 0)
			return true;
	return false;
}

static bool
alters_role(Node *statement, const char *name)
{
	return IsA(statement, AlterRoleStmt) &&
		lists_role(list_make1(((AlterRoleStmt *) statement)->role), name);
}

static bool
grants_role(Node *statement, const char *name)
{
	return IsA(statement, GrantRoleStmt) &&
		lists_role(((GrantRoleStmt *) statement)->granted_roles, name);
}

/* The role whose attributes, settings, comment, label or privileges a statement of pg_dumpall sets. */
static const char *
role_described_by(Node *statement)
{
	const char *name = NULL;

	if (IsA(statement, CreateRoleStmt))
		name = ((CreateRoleStmt *) statement)->role;
	else if (IsA(statement, AlterRoleStmt))
		name = ((AlterRoleStmt *) statement)->role->rolename;
	else if (IsA(statement, AlterRoleSetStmt) && ((AlterRoleSetStmt *) statement)->role != NULL)
		name = ((AlterRoleSetStmt *) statement)->role->rolename;
	else if (IsA(statement, CommentStmt) && ((CommentStmt *) statement)->objtype == OBJECT_ROLE)
		name = strVal(((CommentStmt *) statement)->object);
	else if (IsA(statement, SecLabelStmt) && ((SecLabelStmt *) statement)->objtype == OBJECT_ROLE)
		name = strVal(((SecLabelStmt *) statement)->object);
	else if (IsA(statement, GrantRoleStmt))
		name = name_in(linitial(((GrantRoleStmt *) statement)->grantee_roles));
	else if (IsA(statement, GrantStmt) && ((GrantStmt *) statement)->objtype == OBJECT_PARAMETER_ACL)
		name = name_in(linitial(((GrantStmt *) statement)->grantees));
	return name != NULL ? name : "";
}

static bool
concerns_one_of(Node *statement, const void *names)
{
	ListCell   *cell;

	foreach(cell, (const List *) names)
		if (strcmp(role_described_by(statement), lfirst(cell)) == 0 || grants_role(statement, lfirst(cell)))
			return true;
	return false;
}

/*
 * Privileges on the database itself do not count: the script leaves out those of local roles.  The
 * owner of a tagged database does, because it must exist before that database's own script can run.
 */
static const char unused_local_roles_query[] =
	"SELECT pg_get_userbyid(objoid) FROM pg_shseclabel"
	" WHERE classoid = 'pg_authid'::regclass AND provider = '" LOCAL_OBJECT_PROVIDER "'"
	" AND NOT EXISTS (SELECT FROM pg_shdepend AS s WHERE (s.refclassid, s.refobjid) = (classoid, objoid)"
	"  AND (s.dbid = " THIS_DATABASE " OR (s.deptype = 'o'"
	"   AND s.classid = 'pg_database'::regclass AND s.objid IN " REPLICATED_DATABASES ")))";

char *
local_roles_leave_out(const char *script)
{
	List	   *names = internal_query_texts(unused_local_roles_query, 0, NULL, NULL);

	return names != NIL ? schema_script_without(script, concerns_one_of, names) : pstrdup(script);
}

static bool
is_local_in_script(const char *name, const List *statements)
{
	ListCell   *cell;

	foreach(cell, statements)
		if (security_label_is_ours(lfirst_node(RawStmt, cell)->stmt) &&
			strcmp(role_described_by(lfirst_node(RawStmt, cell)->stmt), name) == 0)
			return true;
	return false;
}

static bool
has_password_of_script(const char *name, const List *statements)
{
	ListCell   *cell;

	foreach(cell, statements)
		if (alters_role(lfirst_node(RawStmt, cell)->stmt, name))
			return ddl_sets_stored_password((AlterRoleStmt *) lfirst_node(RawStmt, cell)->stmt);
	return false;
}

static bool
script_grants(const List *statements, const char *group, const char *member)
{
	ListCell   *cell;

	foreach(cell, statements)
	{
		Node	   *statement = lfirst_node(RawStmt, cell)->stmt;

		if (grants_role(statement, group) &&
			lists_role(((GrantRoleStmt *) statement)->grantee_roles, member))
			return true;
	}
	return false;
}

static bool
owns_replicated_table(Oid role)
{
	ListCell   *cell;

	foreach(cell, internal_query_texts("SELECT oid FROM pg_class WHERE relowner = $1 AND relkind IN ('r', 'p')",
									   OID_PARAMETER(role)))
		if (relation_has_replicated_schema(atooid(lfirst(cell))))
			return true;
	return false;
}

/*
 * Unless a label tells where a role came from, this asks what the cluster's role would gain by
 * becoming the one that is here.  If it gains nothing, the name decides, which is what an
 * administrator expects who has created the role on every node.
 */
static RoleVerdict
judge_role(const char *name, const List *statements, const SchemaRecord *record)
{
	Oid			role = get_role_oid(name, false);
	bool		is_superuser_only_here = !ddl_role_fits(name, record->ordinary_roles);
	bool		has_labels = record->is_complete && own_roles_have_labels();
	List	   *comment;
	ListCell   *cell;

	if (is_local_in_script(name, statements))
		return ROLE_LEFT_ALONE;
	if (must_keep_name(name))
		return is_superuser_only_here ? ROLE_LEFT_ALONE : ROLE_OF_CLUSTER;

	/* Whoever can log in as the one can log in as the other already. */
	if (has_password_of_script(name, statements))
		return ROLE_OF_CLUSTER;

	/* A role of the cluster that was demoted while this node was away is a superuser only here, too. */
	if (owns_replicated_table(role))
		return ROLE_OF_CLUSTER;
	if (has_labels ? object_is_local(AuthIdRelationId, role) : is_superuser_only_here)
		return ROLE_CONFLICTS;
	if (internal_query_texts(used_here_query, OID_PARAMETER(role)) != NIL)
		return ROLE_OF_CLUSTER;

	/* If the other node also uses it outside this database, each node has one for itself. */
	comment = internal_query_texts("SELECT " COMMENT_ON_ROLE ROLES_USED_ELSEWHERE " AND r.oid = $1",
								   OID_PARAMETER(role));
	if (comment != NIL && schema_script_find_mark(record->script, linitial(comment)) != NULL)
		return ROLE_LEFT_ALONE;
	if (has_labels)
		return ROLE_OF_CLUSTER;
	if (comment != NIL)
		return ROLE_CONFLICTS;

	foreach(cell, internal_query_texts(groups_query, OID_PARAMETER(role)))
		if (!script_grants(statements, lfirst(cell), name))
			return ROLE_CONFLICTS;
	return ROLE_OF_CLUSTER;
}

static List *
leave_alone(List *statements, const char *name, const SchemaRecord *record)
{
	bool		may_be_granted = ddl_role_fits(name, record->ordinary_roles);
	ListCell   *cell;

	foreach(cell, statements)
	{
		Node	   *statement = lfirst_node(RawStmt, cell)->stmt;

		if (alters_role(statement, name) || (!may_be_granted && grants_role(statement, name)))
			statements = foreach_delete_current(statements, cell);
	}
	ereport(LOG, (errmsg("local role \"%s\" keeps its attributes and its password", name)));
	return statements;
}

/* The roles of this node (Oid), without the predefined ones, that the script does not create. */
static List *
list_other_roles(const List *statements)
{
	List	   *others = NIL;
	ListCell   *cell;

	foreach(cell, internal_query_texts("SELECT oid FROM pg_authid WHERE rolname !~ '^pg_'", 0, NULL, NULL))
		others = lappend_oid(others, atooid(lfirst(cell)));
	foreach(cell, statements)
	{
		CreateRoleStmt *create = (CreateRoleStmt *) lfirst_node(RawStmt, cell)->stmt;

		if (IsA(create, CreateRoleStmt))
			others = list_delete_oid(others, get_role_oid(create->role, true));
	}
	return others;
}

/* Release 1.1 did not replicate a DROP ROLE from another database, so this may be a dropped role. */
static void
label_other_role(Oid role)
{
	if (object_is_local(AuthIdRelationId, role))
		return;
	object_make_local(AuthIdRelationId, role);
	if (database_is_replicated() && !database_capture_is_complete())
		ereport(WARNING,
				(errmsg("role \"%s\" is not a role of the cluster, and is now a local role",
						GetUserNameFromId(role, false)),
				 errdetail("It keeps its attributes, password and privileges on this node."),
				 errhint("If the role was dropped on another node, set quorum.ddl to \"local\" "
						 "and drop it here too.")));
}

/*
 * Until own_roles_have_labels(), a role that the cluster lacks may be a local one without
 * a label.  It gets its label now, and so is never dropped by mistake.
 */
static List *
list_own_roles(const List *statements)
{
	List	   *own = NIL;
	ListCell   *cell;

	foreach(cell, list_other_roles(statements))
	{
		Oid			role = lfirst_oid(cell);

		if (!own_roles_have_labels() || must_keep_name(GetUserNameFromId(role, false)))
			label_other_role(role);
		if (object_is_local(AuthIdRelationId, role))
			own = lappend_oid(own, role);
	}
	return own;
}

/* Completing a database of release 1.1 adds the missing roles, and changes none that exists. */
static List *
keep_missing_roles(List *statements)
{
	List	   *remaining = NIL;
	ListCell   *cell;

	foreach(cell, list_other_roles(statements))
		label_other_role(lfirst_oid(cell));
	foreach(cell, statements)
		if (!OidIsValid(get_role_oid(role_described_by(lfirst_node(RawStmt, cell)->stmt), true)))
			remaining = lappend(remaining, lfirst(cell));
	return remaining;
}

/*
 * The roles of the cluster come with the home database, and may have changed since a tagged database
 * was dumped.  So its script only adds the local roles of the other node that its objects need.
 */
static List *
keep_missing_local_roles(List *statements)
{
	List	   *remaining = NIL;
	ListCell   *cell;

	foreach(cell, statements)
	{
		Node	   *statement = lfirst_node(RawStmt, cell)->stmt;
		const char *name = role_described_by(statement);
		bool		is_of_database = IsA(statement, AlterRoleSetStmt) &&
			((AlterRoleSetStmt *) statement)->database != NULL;

		if (name[0] == '\0' || is_of_database ||
			(!OidIsValid(get_role_oid(name, true)) && is_local_in_script(name, statements)))
			remaining = lappend(remaining, lfirst(cell));
	}
	return remaining;
}

static List *
adapt_script_of_tagged_database(List *statements, const SchemaRecord *record)
{
	List	   *own = NIL;
	ListCell   *cell;

	if (record->is_complete && !record->was_replicated)
	{
		foreach(cell, list_other_roles(statements))
			if (object_is_local(AuthIdRelationId, lfirst_oid(cell)))
				own = lappend_oid(own, lfirst_oid(cell));
		database_properties_reset(own);
		if (!record->keeps_definitions)
			database_properties_reset_definitions(own);
	}
	return keep_missing_local_roles(statements);
}

void
local_roles_warn_no_login(const char *name)
{
	ereport(WARNING,
			(errmsg("local role \"%s\" of another node cannot log in here", name),
			 errdetail("The role was copied with that node's data, but is not a role of the cluster."),
			 errhint("If this node needs the login, set quorum.ddl to \"local\" and run ALTER ROLE ... LOGIN.")));
}

/* A donor sends a local role for the sake of its objects and privileges, not to let it in. */
static void
withhold_logins(const List *statements)
{
	ListCell   *cell;

	foreach(cell, statements)
	{
		AlterRoleStmt *alter = (AlterRoleStmt *) lfirst_node(RawStmt, cell)->stmt;
		ListCell   *option_cell;

		if (!IsA(alter, AlterRoleStmt) || OidIsValid(get_role_oid(alter->role->rolename, true)))
			continue;
		foreach(option_cell, alter->options)
		{
			DefElem    *option = lfirst_node(DefElem, option_cell);

			if (strcmp(option->defname, "canlogin") != 0 || !boolVal(option->arg) ||
				!is_local_in_script(alter->role->rolename, statements))
				continue;
			boolVal(option->arg) = false;
			local_roles_warn_no_login(alter->role->rolename);
		}
	}
}

static void
adopt_role(const char *name)
{
	ObjectAddress role = {AuthIdRelationId, get_role_oid(name, false), 0};

	SetSecurityLabel(&role, LOCAL_OBJECT_PROVIDER, NULL);
	CommandCounterIncrement();
}

List *
local_roles_adapt_script(List *statements, const SchemaRecord *record)
{
	List	   *remaining = list_copy(statements);
	List	   *conflicting = NIL;
	List	   *own = NIL;
	ListCell   *cell;

	if (record->is_from_donor)
		withhold_logins(statements);
	if (own_database_tag() != 0)
		return adapt_script_of_tagged_database(statements, record);
	if (record->is_complete && !database_capture_is_complete())
		database_state_lock_commits(ShareLock);
	if (record->was_replicated)
		return keep_missing_roles(statements);
	foreach(cell, statements)
	{
		CreateRoleStmt *create = (CreateRoleStmt *) lfirst_node(RawStmt, cell)->stmt;
		RoleVerdict verdict;

		if (!IsA(create, CreateRoleStmt) || !OidIsValid(get_role_oid(create->role, true)))
			continue;
		verdict = judge_role(create->role, statements, record);
		if (verdict == ROLE_OF_CLUSTER)
			adopt_role(create->role);
		else if (verdict == ROLE_CONFLICTS)
			conflicting = lappend(conflicting, create->role);
		else
		{
			remaining = leave_alone(remaining, create->role, record);
			own = lappend_oid(own, get_role_oid(create->role, false));
		}
	}

	/* Only now, because the verdict on a role depends on the names of its groups. */
	foreach(cell, conflicting)
		rename_local_role(lfirst(cell), statements);
	if (record->is_complete)
	{
		own = list_concat(own, list_own_roles(statements));
		database_properties_reset(own);
		if (!record->keeps_definitions)
			database_properties_reset_definitions(own);
	}
	return remaining;
}

List *
local_roles_may_differ(void)
{
	List	   *roles = internal_query_oids("SELECT r.oid" ROLES_USED_ELSEWHERE);
	ListCell   *cell;

	foreach(cell, list_other_roles(NIL))
	{
		Oid			role = lfirst_oid(cell);
		const char *name = GetUserNameFromId(role, false);

		if (object_is_local(AuthIdRelationId, role) || ddl_is_login_of_peers(name) ||
			(superuser_arg(role) && must_keep_name(name)))
			roles = lappend_oid(roles, role);
	}
	return roles;
}

void
local_roles_drop_obsolete(void *script)
{
	ListCell   *cell;

	if (own_database_tag() != 0)
		return;
	fix_text_settings();
	foreach(cell, list_other_roles(pg_parse_query(script)))
	{
		Oid			role = lfirst_oid(cell);
		const char *name = quote_identifier(GetUserNameFromId(role, false));

		if (object_is_local(AuthIdRelationId, role))
			continue;

		/* The resync replaces all large objects anyway, but only after the schema. */
		if (internal_query_texts("SELECT 1 FROM pg_shdepend WHERE classid = 'pg_largeobject'::regclass"
								 " AND dbid = " THIS_DATABASE " AND refobjid = $1 LIMIT 1",
								 OID_PARAMETER(role)) != NIL)
			large_object_unlink_all();
		database_properties_revoke_memberships(role);
		if (has_dependents(role))
		{
			disable_role(role);
			continue;
		}
		internal_query_run(psprintf("DROP ROLE %s", name));
		ereport(LOG, (errmsg("resync dropped role %s, which the cluster no longer has", name)));
	}
}
