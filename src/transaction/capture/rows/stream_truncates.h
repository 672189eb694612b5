/*
 * stream_truncates.h
 *	  Tells the other nodes where logical decoding is to show a TRUNCATE, and with which tables.
 *
 * The write set has one operation per emptied table, and other nodes may apply it as DELETEs.  But a
 * consumer needs what the writer's WAL has: one record for the statement, with its partitioned
 * tables and its options, between the rows of BEFORE and AFTER TRUNCATE triggers.
 *
 * Process: client backend.  Nothing here has an effect unless markers_in_write_sets().
 */
#ifndef QUORUM_STREAM_TRUNCATES_H
#define QUORUM_STREAM_TRUNCATES_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "utils/relcache.h"

/* Around a TRUNCATE statement.  After an error, the abort does what the second would have to. */
extern void stream_truncates_begin(const TruncateStmt *statement);
extern void stream_truncates_end(void);

/* For OAT_TRUNCATE, which the server reports for each table, partitioned ones included. */
extern void stream_truncates_note_access(Oid relid);

/* The truncation of the table is being captured.  Returns whether an operation will announce it. */
extern bool stream_truncates_note_table(Relation relation, bool is_in_statement);

/* Before anything else is captured: announces the truncations that have happened by now. */
extern void stream_truncates_flush(void);

/* Before COMMIT.  A subscription truncates without a statement whose end would be seen. */
extern void stream_truncates_finish(void);

extern void stream_truncates_roll_back(SubTransactionId id);
extern void stream_truncates_forget(void);	/* at the end of the transaction */

#endif							/* QUORUM_STREAM_TRUNCATES_H */
