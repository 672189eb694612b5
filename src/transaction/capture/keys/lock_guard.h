/*
 * lock_guard.h
 *	  quorum.require_lock(): the transaction commits only if no earlier log entry has acquired or
 *	  released the lock.  Runs in client backends.
 *
 * The key of the lock's row is certified with the transaction, as if a foreign key referenced it.
 * Renewing the lock does not conflict with that; acquiring or releasing it does.  So no clock is
 * involved and no row is locked, and a holder that stalls in its transaction blocks nobody.  A
 * transaction with a guard is proposed even if it changed nothing that is replicated.  Otherwise a
 * partitioned node could write a local table after the lock has passed to another holder.
 */
#ifndef QUORUM_LOCK_GUARD_H
#define QUORUM_LOCK_GUARD_H

#include "postgres.h"

#include "base/util/compat.h"

/* The lock is no longer held with this token, so the client must not retry. */
#define ERRCODE_STALE_TOKEN MAKE_SQLSTATE('Q', '0', '0', '0', '1')

/* Records that the lock whose key has this hash was held with the token at log index `base`. */
extern void lock_guard_add(const char *name, int64 token, uint64 hash, uint64 base, uint64 table_id,
						   Oid relid, Oid index);

/* Does this transaction have a guard?  One from a savepoint that was rolled back may count. */
extern bool lock_guard_exists(void);

/* After a conflict on this key: raises SQLSTATE Q0001 if the key belongs to a guard. */
extern void lock_guard_report(uint64 hash);

/* At the end of the transaction. */
extern void lock_guard_forget(void);

/* Raises SQLSTATE Q0001. */
pg_noreturn extern void report_stale_lock(const char *name, int64 token);

#endif							/* QUORUM_LOCK_GUARD_H */
