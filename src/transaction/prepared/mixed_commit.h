/*
 * mixed_commit.h
 *	  Commits a transaction that has both replicated and local changes, as three transactions of the
 *	  server.  The README explains why that is atomic.
 *
 * Process: any that commits through the gate (transaction/commit/commit_gate.c).
 */
#ifndef QUORUM_MIXED_COMMIT_H
#define QUORUM_MIXED_COMMIT_H

#include "postgres.h"

#include "access/xact.h"

#include "log/entries/prepared_verdicts.h"

/*
 * At PRE_COMMIT.  Raises 0A000 if we cannot commit the transaction this way; the server may object too.
 * is_for_key: nothing but an idempotency key is replicated.
 */
extern void mixed_commit_check(bool is_for_key);

/* Prepares the first transaction, whose entry has this ID, and starts the second. */
extern void mixed_commit_prepare(PreparedId id);

/* Commits the second transaction, and runs COMMIT PREPARED in the third, which the caller's commit ends. */
extern void mixed_commit_finish(void);

/* The entry may take effect, so an abort must leave the prepared transaction to the apply worker. */
extern void mixed_commit_abandon(void);

/* Does this event belong to the PREPARE or to the second transaction?  Then no step may see it. */
extern bool mixed_commit_hides_event(XactEvent event);

/* Has COMMIT PREPARED succeeded, while the steps have yet to hear of the commit? */
extern bool mixed_commit_is_done(void);

extern void mixed_commit_xact(XactEvent event);

#endif							/* QUORUM_MIXED_COMMIT_H */
