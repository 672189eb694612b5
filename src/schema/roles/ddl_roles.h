/*
 * ddl_roles.h
 *	  Statements on roles, which are replicated if the database is.
 *
 * Roles belong to the server, so another of its databases may have created them, or may need them.
 */
#ifndef QUORUM_DDL_ROLES_H
#define QUORUM_DDL_ROLES_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

/* On the origin, after CREATE or ALTER ROLE: replaces the password with the stored verifier. */
extern void ddl_hide_password(DdlStatement *statement);

/*
 * Does a superuser change only the password of a peer role, on a server that is in no cluster?  That
 * needs no log.  A backup may have an outdated password, and becomes a cluster only if its login works.
 */
extern bool ddl_prepares_first_node(const Node *statement);

/* Does the statement give its role, which must exist, the password verifier that it has already? */
extern bool ddl_sets_stored_password(const AlterRoleStmt *statement);

/* The role that the other nodes log in as here; NULL if this node does not know. */
extern char *ddl_login_of_peers(void);
extern bool ddl_is_login_of_peers(const char *role);

/* For a script: the bootstrap superuser and the login of the other nodes keep their passwords. */
extern void ddl_keep_own_password(Node *statement);

/*
 * Does the role exist here, and is it not a superuser if it is among the origin's ordinary roles?
 * Otherwise quorum_nobody owns its objects on this node.
 */
extern bool ddl_role_fits(const char *name, const List *ordinary_roles);

#endif							/* QUORUM_DDL_ROLES_H */
