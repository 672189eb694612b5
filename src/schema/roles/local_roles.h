/*
 * local_roles.h
 *	  Keeps replicated statements from taking over a role that this node has for itself.
 *
 * A role is local if it was created with quorum.ddl = 'local', or before the node joined.  The cluster
 * may come to need its name.  The local role is then renamed, and keeps its attributes, memberships
 * and objects.
 *
 * Where capture is complete, each local role has the label of base/catalog/local_objects.h.  So a
 * resync knows that a role without one, which the donor lacks, was dropped while this node was away.
 */
#ifndef QUORUM_LOCAL_ROLES_H
#define QUORUM_LOCAL_ROLES_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

/*
 * Apply worker, after ddl_adapt.c: frees the name that the statement needs, and removes from it the
 * roles that its user must not change here, that are missing, or that can only be disabled.  Stops it
 * if nothing is left to run.
 */
extern void local_roles_adapt_statement(DdlStatement *statement);

/*
 * The same before a script of schema_dump().  Returns those of its RawStmt that are to run.  If the
 * script is complete, this also resets what it is about to set (database_properties.h).
 */
extern List *local_roles_adapt_script(List *statements, const SchemaRecord *record);

/* Reports that a donor's local role has lost LOGIN on this node. */
extern void local_roles_warn_no_login(const char *name);

/* For schema_do_own_work(), after a complete script: drops the roles that it lacks, unless local. */
extern void local_roles_drop_obsolete(void *script);

/* The roles (Oid) of which a complete script may have left something as it was. */
extern List *local_roles_may_differ(void);

/* For schema_dump(): pg_dumpall's script without the local roles that this database does not use. */
extern char *local_roles_leave_out(const char *script);

/* For schema_dump(): comment lines that name the roles which this node uses in other databases. */
extern char *local_roles_describe(void);

#endif							/* QUORUM_LOCAL_ROLES_H */
