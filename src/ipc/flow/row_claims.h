/*
 * row_claims.h
 *	  Claims: the hot rows (hot_keys.h) that this node's transactions are about to lock, or have locked.
 *	  The leader grants a row to one node at a time (consensus/claim_queue.h).
 *
 * A claim only delays a statement.  Certification does not know of it, so a claim that is lost, late or
 * granted twice costs a serialization failure and nothing else.
 *
 * Processes: client backends and the consensus worker.  Locks: one spinlock.
 */
#ifndef QUORUM_ROW_CLAIMS_H
#define QUORUM_ROW_CLAIMS_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "ipc/flow/claim_list.h"

extern const SharedArea row_claims_area;

/* ---- client backends ---- */

/* Is there a leader that answers claims? */
extern bool row_claims_are_served(void);

/*
 * Returns the ticket, or 0 if there is no room.  If a claim of that key lingers, the caller takes it over,
 * and *is_inherited is set.  The backend's latch is set when the state changes.
 */
extern uint64 row_claim_add(uint64 hash, bool *is_inherited);

/* Once the claim is held, *index covers what earlier holders have committed. */
extern ClaimState row_claim_state(uint64 ticket, uint64 *index);

/* Holds the claim without a grant: always, or only if this node holds the key already. */
extern void row_claim_seize(uint64 ticket, bool always);

/* Ends the claim.  If it is held, it first lingers for that long. */
extern void row_claim_drop(uint64 ticket, int linger_ms);

/* ---- consensus worker ---- */

extern void row_claims_set_served(bool is_served);

/* Lists the claims, without an index.  Returns whether they have changed since the last call. */
extern bool row_claims_list(ClaimList *list);

extern void row_claims_take_answer(const ClaimList *answer);

#endif							/* QUORUM_ROW_CLAIMS_H */
