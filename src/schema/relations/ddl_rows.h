/*
 * ddl_rows.h
 *	  The values that ALTER TABLE gives to existing rows.
 *
 * If another node might compute a different value, it gets the origin's.  Replicas never run users'
 * code for this: the rows that it writes are in the log already, and a table's owner could use it to
 * stop apply.
 *
 * Process: the client backend that runs the statement.
 */
#ifndef QUORUM_DDL_ROWS_H
#define QUORUM_DDL_ROWS_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"


extern void ddl_rows_before(DdlStatement *statement);

/* Records the constants of new columns, or the tables that replicas must empty and receive again. */
extern void ddl_rows_after(DdlStatement *statement);

/*
 * Adds all rows of a table to the write set as insertions. The caller has locked out other writers.
 * is_decoded says whether logical decoding on the other nodes is to show the rows.
 */
extern void ddl_send_rows(Oid relid, uint64 table_id, bool is_decoded);

#endif							/* QUORUM_DDL_ROWS_H */
