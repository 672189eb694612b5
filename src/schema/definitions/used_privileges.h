/*
 * used_privileges.h
 *	  Refuses a COMMIT if another transaction has changed privileges that it found already as it wanted them.
 *
 * GRANT and REVOKE lock only the catalog rows that they write.  So if a part of the work is done
 * already, another transaction can undo that part and commit first.  The origin keeps the other's
 * result, but replicas run the statement later, and do all of it.  This concerns the privileges on
 * columns, role memberships and default privileges.  For all others, PostgreSQL always writes the row.
 *
 * Process: client backends on the origin.
 */
#ifndef QUORUM_USED_PRIVILEGES_H
#define QUORUM_USED_PRIVILEGES_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "schema/common/ddl_statement.h"

/*
 * Before GRANT.  A column privilege records the table's owner as its grantor, and a change of owner
 * rewrites those that it can see.  So each must wait for the other.  PostgreSQL takes this lock itself
 * from version 18 on, but not for ALL TABLES IN SCHEMA.
 */
extern void used_privileges_lock(DdlStatement *statement);

/* Before any statement: reads the privileges that it is about, for the next function. */
extern List *used_privileges_look_up(Node *statement);

/* After the statement, if it is replicated. */
extern void used_privileges_note(const List *privileges);

/* Raises 40001.  The caller must keep other DDL from committing (confirm_serialize_commits()). */
extern void used_privileges_check(void);

#endif							/* QUORUM_USED_PRIVILEGES_H */
