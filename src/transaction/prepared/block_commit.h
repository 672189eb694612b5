/*
 * block_commit.h
 *	  Performs the COMMIT of a transaction block that may be mixed.
 *
 * Once the server has run a COMMIT statement, no exported function can turn the commit into a PREPARE.
 * So the utility hook commits such a block itself, as VACUUM commits its transactions, and leaves the
 * server an empty transaction.
 */
#ifndef QUORUM_BLOCK_COMMIT_H
#define QUORUM_BLOCK_COMMIT_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/parsenodes.h"

/* Returns false if the server is to run the statement.  `steps` is our transaction callback. */
extern bool block_commit(const TransactionStmt *statement, XactCallback steps);

/* Is that function running the steps of PRE_COMMIT? */
extern bool block_commit_is_running(void);

/* The same; if so, the caller must end the block. */
extern bool block_commit_take_block(void);

/* Has that function run the steps for this event already? */
extern bool block_commit_hides_event(XactEvent event);

#endif							/* QUORUM_BLOCK_COMMIT_H */
