/*
 * used_names.h
 *	  Refuses a COMMIT if another transaction has changed the meaning of a name in its DDL.
 *
 * Replicas look up a statement's names at the place of its COMMIT.  PostgreSQL's locks do not keep
 * their meaning until then: most objects can be renamed while they are in use, and a new object can
 * hide another on the search path.  Replicas would then change or use the wrong object.  The
 * comparison of definitions misses that if only rows differ, or if the origin's definition stayed
 * the same, as when it grants a privilege again.
 *
 * Process: client backends on the origin.
 */
#ifndef QUORUM_USED_NAMES_H
#define QUORUM_USED_NAMES_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

typedef struct StatementNames StatementNames;

/* Looks up the words of the record's text.  Before the statement runs, so that changes during it count. */
extern StatementNames *used_names_look_up(const DdlStatement *statement);

/* After a replicated statement: keeps those that it has used as names, and frees the rest. */
extern void used_names_note(StatementNames *names, const DdlStatement *statement);

/* Raises 40001.  The caller must keep other DDL from committing (confirm_serialize_commits()). */
extern void used_names_check(void);

#endif							/* QUORUM_USED_NAMES_H */
