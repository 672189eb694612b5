/*
 * proposal_queue.h
 *	  Proposals on their way from client backends to the log, and the order of commits.
 *
 * A proposal lives in a slot of a fixed array.  States in the order in which they occur, with what leaves each:
 *
 *	 FREE		the backend whose turn it is takes it (wait_queue.h) -> QUEUED
 *	 QUEUED		consensus worker takes it -> PROPOSED; worker sees no quorum for a while -> REFUSED (25006);
 *				backend cancels -> FREE (nothing left this instance: plain cancel)
 *	 PROPOSED	learned, verdict apply -> CHOSEN; verdict reject, or a duplicate that took no effect -> REJECTED (40001);
 *				backend gives up (cancel, terminate, commit_timeout, error) -> FREE or ABANDONED (08007)
 *	 CHOSEN		it may be committed, and the backend takes that right -> GRANTED; backend gives up -> FREE (08007)
 *	 GRANTED	commit -> FREE, others may go; error -> FREE (08007)
 *	 REFUSED, REJECTED	backend -> FREE
 *	 ABANDONED	no backend owns it any more, but the consensus worker still reads the payload; it frees the slot
 *
 * Who owns an index stands in the log item (origin, incarnation, sequence) alone: a slot is found by its sequence.  An entry whose backend has
 * given up is the apply worker's.
 *
 * Transactions of this node commit side by side.  An entry need not wait for those before it whose backends live: all of them hold their locks at the same
 * moment, so none needs what another one changes.  It waits for all others: those of other nodes, those without effect, and those that were given up.
 *
 * Invariants
 *	 1. All up to applied_index is committed and visible.  All up to open_index is so too, or its backend lives, is CHOSEN or GRANTED, and holds its locks.
 *	 2. A backend is GRANTED only while its index is not above open_index, and not more than commit_window above applied_index.
 *	 3. Before the locks of a CHOSEN or GRANTED one can go without a commit, open_index is below its index: proposal_doubt(), proposal_abandon().
 *	 4. waiting_index[s] != 0 iff slot s is CHOSEN or GRANTED with that index, and a write set.
 *
 * What a crash leaves missing below a committed entry is independent of it, by 1 and 2, and is performed afterwards (position_ring.h).
 *
 * All of it under the queue's mutex; SetLatch is called after it is released.
 */
#ifndef QUORUM_PROPOSAL_QUEUE_H
#define QUORUM_PROPOSAL_QUEUE_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "storage/itemptr.h"
#include "storage/latch.h"

#include "base/util/compat.h"
#include "base/util/shared_area.h"
#include "log/entries/certifier.h"

typedef enum ProposalState
{
	PROPOSAL_FREE = 0,
	PROPOSAL_QUEUED,
	PROPOSAL_PROPOSED,
	PROPOSAL_CHOSEN,
	PROPOSAL_GRANTED,
	PROPOSAL_REJECTED,
	PROPOSAL_REFUSED,
	PROPOSAL_ABANDONED
} ProposalState;

typedef enum ProposalKind
{
	PROPOSAL_WRITE_SET,			/* payload is an encoded write set; the backend commits it */
	PROPOSAL_DETACHED,			/* payload is an encoded write set that apply workers perform, here too; the backend only waits */
	PROPOSAL_AT_ONCE,			/* the same, but it is small, and one of many: of the coordination services */
	PROPOSAL_MEMBER_CHANGE,		/* payload is a MemberChange; the consensus worker makes the configuration entry */
	PROPOSAL_PIECE,				/* payload is a piece (log/entries/chunk.h); it is done once it is chosen, and the backend may have several under way */
	PROPOSAL_NOTE				/* payload is an entry that nobody waits for */
} ProposalKind;

typedef struct ProposalOutcome
{
	ProposalState state;		/* CHOSEN, REJECTED or REFUSED; QUEUED or PROPOSED while still open */
	uint64		log_index;
	CertifierVerdict verdict;	/* REJECTED; reason CERTIFIER_APPLY: it stood in the way, or (with an index) the log has it by another one */
	uint64		incarnation;	/* of this node when it was proposed; 0: it was not */
	bool		lost;			/* the consensus worker that had proposed it is gone, or (a configuration) leads no more: the outcome will not be told */
	bool		must_yield;		/* CHOSEN: it holds what an earlier entry needs, so it can never have its turn */
} ProposalOutcome;

extern const SharedArea proposal_queue_area;

/* How many proposals this node has, in any state, until their backends have committed.  A hint. */
extern int	proposal_held_count(void);

/* ---- client backends ---- */

/*
 * Queues a payload (copied to shared memory) and returns the slot number.  If too many others wait for the quorum it waits for its turn, interruptibly
 * (wait_queue.h).  -1: the transaction is doomed (abort_marks.h), or this node has lost its quorum meanwhile.
 * *sequence, with the incarnation in which it was proposed (proposal_poll), is the token of the proposal.
 */
extern int	proposal_submit(ProposalKind kind, const char *payload, Size length, uint64 *sequence);

/* A PROPOSAL_NOTE, if there is room just now: never raises an error, so that it may be called in an abort. */
extern void proposal_submit_note(const char *payload, Size length);

/*
 * A PROPOSAL_NOTE that follows the local commit.  The first function waits for room as proposal_submit()
 * does, and returns false if the quorum is lost meanwhile.  The others cannot fail, and may find no note.
 */
extern bool proposal_prepare_note(const char *payload, Size length);
extern void proposal_send_prepared_note(void);
extern void proposal_drop_prepared_note(void);

extern void proposal_poll(int slot, ProposalOutcome *outcome);
extern bool proposal_take_turn(int slot);		/* CHOSEN, and may be committed -> GRANTED */
extern void proposal_doubt(int slot);			/* an error was raised: call it before the transaction aborts */
extern bool proposal_withdraw(int slot);		/* QUEUED -> FREE; false: it has left already */
extern void proposal_abandon(int slot);			/* PROPOSED, CHOSEN or GRANTED: the log decides without its backend */
extern void proposal_release(int slot);			/* REJECTED or REFUSED, or CHOSEN and no write set -> FREE */
extern void proposal_finish(int slot);			/* GRANTED, at XACT_EVENT_COMMIT: FREE, and its entry is applied */

/* ---- consensus worker ---- */
typedef struct QueuedProposal
{
	int			slot;
	ProposalKind kind;
	uint64		sequence;
	const char *payload;		/* in shared memory; valid until proposal_payload_done */
	Size		length;
} QueuedProposal;

#define PROPOSAL_BATCH 64			/* so many queued ones are proposed at once, whatever is in flight */

extern int	proposal_queued_count(void);
extern void proposal_queue_reset_owner(void);	/* worker started: what an earlier worker had PROPOSED is marked lost */
extern bool proposal_take_queued(QueuedProposal *proposal);	/* oldest QUEUED one -> PROPOSED; its payload stays until … */
extern void proposal_payload_done(int slot);	/* … here: the core has its copy */
extern int	proposal_count_at_once(void);	/* those that are PROPOSED, or CHOSEN and not applied here yet */
extern void proposal_put_back(int slot);		/* the core has no room, or it waits for more: QUEUED again, as the oldest */
extern void proposal_refuse_taken(int slot);	/* it cannot be proposed by this node: REFUSED */
extern uint64 proposal_next_sequence(void);		/* for the worker's own configuration entries */
extern void proposal_lose(uint64 sequence);		/* PROPOSED, a configuration whose leader was deposed: lost */
extern void proposal_refuse_queued(int older_than_ms);	/* all QUEUED ones that wait for longer */

/*
 * Entry `index` with that sequence of this node and incarnation was delivered; `apply`: it takes effect, else the verdict says why not.  Call in
 * log order, before chosen_index is published with publish_chosen_index.  True: a backend is to commit it.
 */
extern bool proposal_learned(uint64 sequence, uint64 index, bool apply, const CertifierVerdict *verdict);

/* So many have been learned by this worker, and so long they had waited for it since they were queued, in sum. */
extern void proposal_waits(uint64 *count, uint64 *waited_us);

#endif							/* QUORUM_PROPOSAL_QUEUE_H */
