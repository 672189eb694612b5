/*
 * sequence_commit.h
 *	  What the end of a transaction does about the sequences that it has used.
 *
 * Process: client backend, from the callbacks of commit_gate.c.
 */
#ifndef QUORUM_SEQUENCE_COMMIT_H
#define QUORUM_SEQUENCE_COMMIT_H

#include "postgres.h"

/*
 * Before COMMIT, when the write set is otherwise complete.  Adds what the log has to know about the
 * sequences, so a transaction that wrote nothing may have a write set afterwards.  has_entry: it needs an
 * entry in any case.
 */
extern void sequence_commit_prepare(bool has_entry);

/*
 * Before the final entry is proposed, if the transaction has renamed a role or schema.  Other
 * commits that move a sequence wait from here on, so call it after the confirmation of DDL.
 */
extern void sequence_commit_lock_names(void);

/* Before PREPARE TRANSACTION, which cannot write to the log. */
extern void sequence_commit_check_two_phase(void);

/* After COMMIT, and after an abort.  The transaction must still hold its locks. */
extern void sequence_commit_done(void);
extern void sequence_commit_abort(void);

#endif							/* QUORUM_SEQUENCE_COMMIT_H */
