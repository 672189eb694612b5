/*
 * lock_holders.h
 *	  Waits for the transactions that use a table, on behalf of another node's CONCURRENTLY statement.
 *
 * That statement holds locks on its own node, so a transaction here may be waiting for it, and no
 * server would detect the deadlock.  Such a cycle can leave this node only through replicated DDL or
 * through apply.  So we wait for neither, nor for those whom they block.  The statement meets them
 * when it takes its locks, where quorum.lock_grace_period ends any cycle.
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
