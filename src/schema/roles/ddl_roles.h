/*
 * ddl_roles.h
 *	  Statements on roles, which travel if the database is replicated.  Roles belong to the server: another of its databases may have made them, or need them.
 */
#ifndef QUORUM_DDL_ROLES_H
#define QUORUM_DDL_ROLES_H

#include "postgres.h"

#include "nodes/parsenodes.h"

extern bool ddl_is_of_roles(Node *statement);

/*
 * Client backend, after the statement has run: its text, with what is stored for the role in place of the password.  `location` is where the text stands in what the client
 * has sent.
 */
extern char *ddl_text_of_role(Node *statement, const char *text, int location);

/* Does the statement give its role, which must exist, the password verifier that it has already? */
extern bool ddl_sets_stored_password(const AlterRoleStmt *statement);

/* The role that the other nodes log in as here; NULL if this node does not know. */
extern char *ddl_login_of_peers(void);
extern bool ddl_is_login_of_peers(const char *role);

/* From a script: the role by which the other nodes log in here keeps its password. */
extern void ddl_keep_own_password(Node *statement);

/* Is that role here, and no superuser if it is none at the origin?  Else what it has there belongs to quorum_nobody here. */
extern bool ddl_role_fits(const char *name, const List *ordinary_roles);

#endif							/* QUORUM_DDL_ROLES_H */
