/*
 * advisory_locks.h
 *	  Certifies the advisory locks of transactions that write replicated tables in multi-primary mode.
 *
 * Process: client backend.
 */
#ifndef QUORUM_ADVISORY_LOCKS_H
#define QUORUM_ADVISORY_LOCKS_H

#include "postgres.h"

#include "utils/snapshot.h"

/* May the session hold an advisory lock that has to be certified? */
extern bool advisory_locks_may_be_held(void);

/* If so, call this when a statement begins to read replicated tables, or only to insert into one. */
extern void advisory_locks_note_use(Snapshot snapshot, bool reads);

/* Likewise at COMMIT, if the transaction has written users' replicated tables. */
extern void advisory_locks_add_keys(void);
extern int	advisory_locks_most_keys(void);

/* Has the transaction listed a lock whose base is before that index? */
extern bool advisory_locks_precede(uint64 index);

/* Raises 40001 if the key with this hash is one of those. */
extern void advisory_locks_report(uint64 hash, uint64 winner_index);

#endif							/* QUORUM_ADVISORY_LOCKS_H */
