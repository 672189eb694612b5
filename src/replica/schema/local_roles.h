/*
 * local_roles.h
 *	  Keeps replicated statements from taking over a role that this node has for itself.
 *
 * Roles belong to the server, so one that was created in another database is on that node only, and
 * the cluster may come to need its name.  The local role is then renamed, and keeps its attributes,
 * memberships and objects.
 */
#ifndef QUORUM_LOCAL_ROLES_H
#define QUORUM_LOCAL_ROLES_H

#include "postgres.h"

#include "replica/schema/ddl_record.h"

/*
 * Apply worker, after ddl_fit(): frees the name that the statement needs, and removes from it the
 * roles that its user must not change here.  Returns false if nothing is left to run.
 */
extern bool local_roles_fit_statement(Node *statement, const DdlRecord *record);

/* The same before a script of schema_dump().  Returns those of its RawStmt that are to run. */
extern List *local_roles_fit_script(List *statements, const SchemaRecord *record);

/* For schema_dump(): comment lines that name the roles which this node uses in other databases. */
extern char *local_roles_describe(void);

#endif							/* QUORUM_LOCAL_ROLES_H */
