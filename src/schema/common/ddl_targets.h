/*
 * ddl_targets.h
 *	  Which objects a statement changes, and whether the other nodes have all that those depend on.
 *
 * Most functions are actions of statements/statement_kinds.c.  The checks fail with 0A000.
 *
 * Process: the client backend that runs the statement.
 */
#ifndef QUORUM_DDL_TARGETS_H
#define QUORUM_DDL_TARGETS_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "utils/snapshot.h"

#include "schema/common/ddl_statement.h"

/* The name of the table, view or sequence that the statement creates, or NULL. */
extern const RangeVar *ddl_new_relation(Node *statement);

/* Finds and locks a named object.  Its objectId is InvalidOid if it does not exist. */
extern ObjectAddress ddl_find_object(ObjectType type, Node *name, LOCKMODE mode);

/* What GRANT or REVOKE names (ObjectAddress *).  For ALL ... IN SCHEMA these are the schemas. */
extern List *ddl_granted_objects(const GrantStmt *grant);

/* These add the objects to the effects that the server does not report. */
extern void ddl_target_relation(DdlStatement *statement);
extern void ddl_target_object(DdlStatement *statement);
extern void ddl_target_granted(DdlStatement *statement);
extern void ddl_target_operator_family(DdlStatement *statement);
extern void ddl_target_dependent(DdlStatement *statement);
extern void ddl_target_publication(DdlStatement *statement);
extern void ddl_target_large_objects(DdlStatement *statement);
extern void ddl_target_database(DdlStatement *statement);

/* These refuse a statement that would not do the same on the other nodes. */
extern void ddl_check_move(DdlStatement *statement);
extern void ddl_check_names(DdlStatement *statement);
extern void ddl_check_parents(DdlStatement *statement);
extern void ddl_check_new_parents(DdlStatement *statement);
extern void ddl_check_event_trigger(DdlStatement *statement);
extern void ddl_check_owned(DdlStatement *statement);

/* Fills in DdlRecord.ordinary_roles. */
extern void ddl_note_new_owners(DdlStatement *statement);

/* The extension that the statement creates, changes or drops, or NULL. */
extern const char *ddl_extension_in(Node *statement);

/* The rows of pg_depend that say what an object among a statement's effects depends on.  The snapshot may be NULL. */
extern List *ddl_dependencies_of(const ObjectAddress *object, Snapshot snapshot);

/*
 * Refuses objects (ObjectAddress *) that depend on one which other nodes lack.  Returns false if one
 * depends on a temporary object, and so ends with the session.
 */
extern bool ddl_check_dependencies(const List *objects);

#endif							/* QUORUM_DDL_TARGETS_H */
