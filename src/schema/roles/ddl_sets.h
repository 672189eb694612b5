/*
 * ddl_sets.h
 *	  Statements that name a set of objects: GRANT or REVOKE ON ALL ... IN SCHEMA, REASSIGN OWNED
 *	  and DROP OWNED.
 *
 * A replica runs the statement at the place of its COMMIT.  By then, other transactions may have
 * added objects to the set, which the statement did not reach on the origin.
 */
#ifndef QUORUM_DDL_SETS_H
#define QUORUM_DDL_SETS_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"


/* On the origin, before REASSIGN OWNED or DROP OWNED: the roles gain no objects until COMMIT. */
extern void ddl_sets_lock(DdlStatement *statement);

/* On the origin, after GRANT or REVOKE: lists the objects that it reached in the record. */
extern void ddl_sets_note(DdlStatement *statement);

/* On a replica: restricts GRANT or REVOKE to the listed objects and to this node's local ones. */
extern void ddl_sets_adapt(DdlStatement *statement);

#endif							/* QUORUM_DDL_SETS_H */
