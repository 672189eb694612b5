/*
 * ddl_scope.c
 *	  Finds the databases and roles that a statement changes; see the header.
 *
 * The roles that a statement only uses are noted with its other names (definitions/used_names.c).  A
 * new role, a password, a setting or a comment needs no more than that: no other DDL reads them, and
 * PostgreSQL's row locks order their own changes.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "catalog/catalog.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_shdepend.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "utils/acl.h"

#include "schema/capture/ddl_scope.h"
#include "schema/replay/ddl_adapt.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/commit/ddl_commit_locks.h"

int64
ddl_scope_shared_rows(void)
{
	int64		rows = 0;

	FOREACH_WRITTEN(written)
		if (written_relid(written) != SharedDependRelationId && IsSharedRelation(written_relid(written)))
			rows += written->tuples_inserted + written->tuples_updated + written->tuples_deleted;
	return rows;
}

static void
change_roles(const List *roles)
{
	ListCell   *cell;

	foreach(cell, roles)
		ddl_commit_changes_role(get_rolespec_oid(lfirst_node(RoleSpec, cell), true));
}

/* For CREATE ROLE, `role` is NULL. */
static void
note_role_options(const RoleSpec *role, const List *options)
{
	ListCell   *cell;

	foreach(cell, options)
	{
		const DefElem *option = lfirst_node(DefElem, cell);
		const char *name = option->defname;
		bool		is_about_logins = strcmp(name, "password") == 0 || strcmp(name, "validUntil") == 0 ||
			strcmp(name, "canlogin") == 0 || strcmp(name, "connectionlimit") == 0;

		if (strcmp(name, "rolemembers") == 0 || strcmp(name, "adminmembers") == 0)
			change_roles((List *) option->arg);
		else if (role != NULL && !is_about_logins)
			ddl_commit_changes_role(get_rolespec_oid(role, true));
	}
}

/* Returns false if the statement is not about roles, or if its reach is unknown. */
static bool
note_roles(const DdlStatement *statement)
{
	Node	   *node = statement->node;
	ListCell   *cell;

	switch (nodeTag(node))
	{
		case T_CreateRoleStmt:
			note_role_options(NULL, ((CreateRoleStmt *) node)->options);
			return true;
		case T_AlterRoleStmt:
			note_role_options(((AlterRoleStmt *) node)->role, ((AlterRoleStmt *) node)->options);
			return true;
		case T_GrantRoleStmt:
			change_roles(((GrantRoleStmt *) node)->grantee_roles);
			return ((GrantRoleStmt *) node)->behavior != DROP_CASCADE;
		case T_DropRoleStmt:
			foreach(cell, statement->effects.dropped_objects)
				if (((ObjectAddress *) lfirst(cell))->classId == AuthIdRelationId)
					ddl_commit_changes_role(((ObjectAddress *) lfirst(cell))->objectId);

			/* Another transaction could create a role that IF EXISTS has skipped. */
			return !((DropRoleStmt *) node)->missing_ok || list_length(((DropRoleStmt *) node)->roles) == 1;
		case T_CommentStmt:
			return ((CommentStmt *) node)->objtype == OBJECT_ROLE;
		default:
			return IsA(node, AlterRoleSetStmt);
	}
}

void
ddl_scope_note(const DdlStatement *statement, int64 shared_rows_before)
{
	List	   *databases = ddl_database_names(statement->node);
	ListCell   *cell;

	foreach(cell, databases)
		ddl_commit_changes_database(get_database_oid(*(char **) lfirst(cell), true));
	if (databases != NIL || note_roles(statement))
		return;
	ddl_commit_changes_database(MyDatabaseId);

	/* For example, it has renamed a role, or it has run the script of an extension that creates one. */
	if (ddl_scope_shared_rows() != shared_rows_before || !written_counts_are_reliable())
		ddl_commit_changes_anything();
}
