/*
 * concurrently.h
 *	  CREATE INDEX, DROP INDEX and DETACH PARTITION with CONCURRENTLY, on the node that runs them.
 *
 * PostgreSQL runs such a statement in several transactions.  Two of them change what users see, and each
 * of these is a log entry (DdlStep in ddl_record.h):
 *
 *						first step						last step
 *	CREATE INDEX		the index exists, invalid		it is valid (index_validity.c)
 *	DROP INDEX			the index is invalid			it is gone
 *	DETACH PARTITION	the detach is pending			the partition is detached
 *
 * So wherever the statement ends, by an error or by a failover, all nodes are left in the same one of these
 * states, and PostgreSQL's usual remedies work on the next leader.  concurrent_replay.h is the other side.
 *
 * Process: client backend.
 */
#ifndef QUORUM_CONCURRENTLY_H
#define QUORUM_CONCURRENTLY_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/plannodes.h"

#include "schema/common/ddl_record.h"

/* Does the statement say CONCURRENTLY, and is its relation in a replicated schema? */
extern bool is_concurrent_statement(Node *statement);

/* Before the statement runs.  concurrently_lock_step() may replace the text in its record. */
extern void concurrently_begin(Node *statement, DdlRecord *record);

/* Has the action called once, when the current transaction is about to commit.  NULL cancels that. */
extern void concurrently_at_commit(void (*action) (void *argument), void *argument);

/* Before a step is added to the write set: takes what locks it needs on the other nodes. */
extern void concurrently_lock_step(Node *statement, DdlStep step);

/* Replaces the row's `targets` in the last step, when the statement's names may be out of date. */
extern void concurrently_note_last_target(void);

/* In multi-primary mode, keeps the other nodes from writing to these tables (OIDs) until the commit. */
extern void concurrently_exclude_writers(const List *relids);

/* The tables (OIDs) whose writers must know of a pending detach. */
extern List *tables_concerned_by_detach(Oid parent, Oid partition);

/* Called by hooks.c at the events of each transaction. */
extern void concurrently_xact(XactEvent event);

#endif							/* QUORUM_CONCURRENTLY_H */
