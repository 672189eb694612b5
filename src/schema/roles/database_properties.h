/*
 * database_properties.h
 *	  What belongs to the database and to its roles, and is not replaced when objects are dropped and
 *	  created again: settings, limits, memberships, comments, labels and privileges.
 *
 * A script of schema_dump() only adds to these.  So before a node runs one, it resets them to what a
 * new server has, in the same transaction.  Otherwise a privilege that was revoked while the node was
 * away would come back with the next failover.
 */
#ifndef QUORUM_DATABASE_PROPERTIES_H
#define QUORUM_DATABASE_PROPERTIES_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/*
 * Does it set the connection limit, IS_TEMPLATE, or ALLOW_CONNECTIONS of a tagged database?  Its other
 * options are each node's own.
 */
extern bool database_properties_are_altered_by(const AlterDatabaseStmt *statement);

/*
 * In quorum.database: is the statement for all nodes?  If it should be, but capture is not complete,
 * this warns.
 */
extern bool database_properties_replicate(const AlterDatabaseStmt *statement);

/* Statements that give a database the properties of this one. */
extern char *database_properties_script(void);

/* The one among them that sets the connection limit, if there is a limit. */
extern char *database_properties_limit(void);

/* So that a REVOKE CONNECT FROM PUBLIC, which runs on all nodes, does not cut their links. */
extern void database_properties_let_members_connect(void);

/* Apply worker.  The roles in own_roles (Oid) keep all that they have. */
extern void database_properties_reset(const List *own_roles);

/* The same for default privileges, for schemas, and for the objects of PostgreSQL and pg_quorum. */
extern void database_properties_reset_definitions(const List *own_roles);

/* Removes the role from its groups, and its members from it. */
extern void database_properties_revoke_memberships(Oid role);

/* Applies an ALTER DATABASE or ALTER ROLE ... SET that the server could refuse.  False for others. */
extern bool database_properties_store_setting(Node *statement);

#endif							/* QUORUM_DATABASE_PROPERTIES_H */
