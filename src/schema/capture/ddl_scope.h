/*
 * ddl_scope.h
 *	  Tells COMMIT which databases and roles a statement changes (transaction/commit/ddl_commit_locks.h).
 *
 * Process: the client backend that runs the statement.
 */
#ifndef QUORUM_DDL_SCOPE_H
#define QUORUM_DDL_SCOPE_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

/* The rows that this transaction has written to shared catalogs, other than pg_shdepend. */
extern int64 ddl_scope_shared_rows(void);

/* After a replicated statement, with the result that the function above had before it. */
extern void ddl_scope_note(const DdlStatement *statement, int64 shared_rows_before);

#endif							/* QUORUM_DDL_SCOPE_H */
