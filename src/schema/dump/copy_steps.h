/*
 * copy_steps.h
 *	  Divides a new node's initial sync into many transactions.
 *
 * One transaction could not lock thousands of tables, and would lose all its work in a crash.  The
 * first commit marks the database (base/catalog/unfinished_copy.h), and the last one removes the
 * mark.  In any other copy these functions never commit.
 *
 * Process: apply worker.  What is to outlive a step must not be in a transaction's memory.
 */
#ifndef QUORUM_COPY_STEPS_H
#define QUORUM_COPY_STEPS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* In the first transaction.  The schemas are the donor's, a list of SchemaRecord. */
extern void copy_steps_begin(const List *schemas);
extern void copy_steps_end(void);
extern bool copy_is_in_steps(void);

/* Counts an object that the transaction has locked.  True if it is time to commit. */
extern bool copy_step_is_full(void);

/*
 * Commits, and begins the next transaction.  The caller has one active snapshot, and no relation
 * or subtransaction open.  The current memory context stays.
 */
extern void copy_step_commit(void);

static inline void
copy_step_commit_if_full(void)
{
	if (copy_step_is_full())
		copy_step_commit();
}

/* The two halves of copy_step_commit(), for work that is done outside of a transaction. */
extern void copy_transaction_commit(void);
extern void copy_transaction_begin(void);

#endif							/* QUORUM_COPY_STEPS_H */
