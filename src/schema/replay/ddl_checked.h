/*
 * ddl_checked.h
 *	  Keeps a replica from validating the constraints that the origin has validated.
 *
 * Validation runs users' functions.  What they write is in the log already, and one that fails on this
 * node alone would stop apply.
 *
 * Process: apply worker.
 */
#ifndef QUORUM_DDL_CHECKED_H
#define QUORUM_DDL_CHECKED_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

/* Before ALTER TABLE or ALTER DOMAIN.  Stops a statement that would do nothing but validate. */
extern void ddl_checked_begin(DdlStatement *statement);

/* After it: marks the constraints as valid, as they are on the origin. */
extern void ddl_checked_end(DdlStatement *statement);

/* After the last row of the transaction: validates the local foreign keys to tables that it has refilled. */
extern void ddl_checked_validate_local_keys(void);

#endif							/* QUORUM_DDL_CHECKED_H */
