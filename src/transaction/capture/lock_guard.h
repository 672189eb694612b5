/*
 * lock_guard.h
 *	  quorum.require_lock(): the transaction commits only if nobody takes the lock before it in the log.  Process: client backend.
 *
 * The lease's key is among those that the transaction is certified by, as if a foreign key pointed to it: who renews the lock does not disturb, who takes it or frees it does.  So
 * no clock has a part in it, and no row is locked here: a holder that sleeps in its transaction stands in nobody's way.  A transaction with a guard is proposed even if
 * it has changed nothing that is replicated; else one of a node that is cut off could write a local table while another node has given the lock away.
 */
#ifndef QUORUM_LOCK_GUARD_H
#define QUORUM_LOCK_GUARD_H

#include "postgres.h"

#include "base/util/compat.h"

#define ERRCODE_STALE_TOKEN MAKE_SQLSTATE('Q', '0', '0', '0', '1')	/* somebody else has it by now: trying again is wrong */

/* The lease with that key was held with the token up to the log index `base`. */
extern void lock_guard_add(const char *name, int64 token, uint64 hash, uint64 base, uint64 table_id, Oid relid, Oid index);

/* Is there one in this transaction?  Perhaps of a savepoint that was rolled back. */
extern bool lock_guard_exists(void);

/* The transaction lost by this key: raises Q0001 if it is a guard's. */
extern void lock_guard_report(uint64 hash);

/* At the end of the transaction. */
extern void lock_guard_forget(void);

/* Q0001, with a hint. */
pg_noreturn extern void report_stale_lock(const char *name, int64 token);

#endif							/* QUORUM_LOCK_GUARD_H */
