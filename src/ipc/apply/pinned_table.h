/*
 * pinned_table.h
 *	  Makes the apply worker keep the locks that row changes need on a table, while a session of its
 *	  lock group waits for a strong lock on it (schema/locks/held_tables.c).
 *
 * PostgreSQL queues a lock request after earlier waiters, even within a lock group.  That could
 * deadlock: the apply worker would wait for the session, the session for a committing transaction,
 * and that transaction for the entry that the apply worker is applying.  A lock that the worker
 * already holds is granted without queuing.
 */
#ifndef QUORUM_PINNED_TABLE_H
#define QUORUM_PINNED_TABLE_H

#include "postgres.h"

#include "base/util/shared_area.h"

/*
 * Client backend: call these before and after waiting for the lock, and the second also after an
 * error.  One table is pinned at a time.  The first returns without the pin if the apply worker
 * does not respond in time.
 */
extern void pinned_table_ask(Oid relid);
extern void pinned_table_let_go(void);

/* Apply worker, between entries. */
extern void pinned_table_follow(void);

extern const SharedArea pinned_table_area;

#endif							/* QUORUM_PINNED_TABLE_H */
