/*
 * lock_holders.h
 *	  Waits for the transactions that use a table, on behalf of another node's CONCURRENTLY statement.
 *
 * That statement holds locks on its own node, so it skips a transaction that may be waiting for it
 * (remote_waits.h).  When the statement then locks the table, that transaction gets the grace period.
 *
 * Process: a session of quorum.hold_tables().
 */
#ifndef QUORUM_LOCK_HOLDERS_H
#define QUORUM_LOCK_HOLDERS_H

#include "postgres.h"

#include "storage/lockdefs.h"

/* Like WaitForLockers(): nobody is aborted or queues behind the caller, and lock_timeout applies. */
extern void lock_holders_await(Oid relid, LOCKMODE mode);

#endif							/* QUORUM_LOCK_HOLDERS_H */
