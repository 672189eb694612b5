/*
 * proposal_queue_internal.h
 *	  The shared memory behind proposal_queue.h, for proposal_queue.c (slots, queue, verdicts) and turn.c (order of commits).
 */
#ifndef QUORUM_PROPOSAL_QUEUE_INTERNAL_H
#define QUORUM_PROPOSAL_QUEUE_INTERNAL_H

#include "postgres.h"

#include "storage/proc.h"
#include "storage/spin.h"
#include "utils/dsa.h"
#include "utils/timestamp.h"

#include "ipc/proposals/abort_marks.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"

#define NO_SLOT (-1)
typedef struct ProposalSlot
{
	ProposalState state;
	ProposalKind kind;
	uint64		incarnation;	/* of the worker that has proposed it; 0: not proposed */
	uint64		sequence;
	uint64		log_index;
	CertifierVerdict verdict;
	dsa_pointer payload;
	uint32		length;
	Size		memory;			/* that its payload may take until it is freed */
	int			pid;			/* of the backend that waits; 0: none */
	LocalTransactionId transaction; /* its, of which this is */
	Latch	   *latch;
	int64		queued_at;		/* monotonic_us() */
	bool		lost;
	bool		must_yield;
	bool		has_whole_table;	/* abandoned_commits.h */
	TransactionId xid;			/* of a write set */
	bool		in_doubt;		/* an error was raised: its locks may be gone at any moment */
	int			next;			/* in the list of queued ones (oldest first) or of free ones */
	int			previous;
} ProposalSlot;

/* The newest write set that was given up and may still take effect. */
typedef struct GivenUp
{
	uint64		sequence;		/* PROPOSED then; 0: what was is delivered */
	uint64		index;			/* up to there it may stand in the log */
} GivenUp;

typedef enum GivenUpKind
{
	GIVEN_UP_ANY = 0,
	GIVEN_UP_WHOLE_TABLE,
	GIVEN_UP_KINDS
} GivenUpKind;

/* An entry whose effect is in the tables. */
typedef struct CommittedEntry
{
	uint64		index;
	TransactionId xid;			/* of the backend that has committed it; invalid: a worker has; frozen: it was there at start */
} CommittedEntry;

#define COMMITTED_ENTRIES 1024	/* remembered; more than are let go at a time */

typedef struct ProposalQueue
{
	slock_t		mutex;
	int			slot_count;
	int			slots_used;		/* those behind have always been free, so no search looks at them */
	int			free_head;
	int			queue_head;
	int			queue_tail;
	int			queued_count;
	int			held_count;		/* slots that are not free */
	Size		payload_memory; /* sum of what the slots may take */
	uint64		next_sequence;

	/* The order of commits.  Every read looks at it, so it shares no cache line with the mutex. */
	bool		turn_initialised pg_attribute_aligned(PG_CACHE_LINE_SIZE);
	bool		turn_suspended;
	int			commit_window;	/* so far behind applied_index an entry may be committed */
	int			order_holders;	/* readers between turn_hold_order() and turn_release_order() */
	uint64		applied_index;
	uint64		open_index;		/* all in (applied_index, open_index] are committed, or their backends hold their locks */
	uint64		highest_granted;
	uint64		highest_committed;	/* by a backend */
	uint64		early_index;	/* see turn_note_early_commit() */
	uint64		told_index;		/* the last that a client of this node was told of, though it may be committed only later */
	uint64		failed_index;	/* the last that its backend gave up after it was chosen, or that may be missing since a crash */
	CommittedEntry committed[COMMITTED_ENTRIES];	/* at index % COMMITTED_ENTRIES */
	int			detached_waiting;	/* CHOSEN ones that are no write set: their backend waits for applied_index */
	GivenUp		given_up[GIVEN_UP_KINDS];
	uint64		given_up_xid;	/* see abandoned_commit_last_xid() */
	bool		position_valid;
	ItemPointerData position_tid;
	uint64		recorded_index; /* what the position row says */
	bool		record_is_wanted;	/* it is to say what is applied now */
	ItemPointerData ring_tids[COMMIT_WINDOW];	/* of quorum.position_ring; where a row was seen last */

	ProposalSlot slots[FLEXIBLE_ARRAY_MEMBER];
} ProposalQueue;

extern ProposalQueue *proposal_queue;

/* turn.c, under the mutex: may that index be committed now? */
extern bool turn_may_grant(uint64 index);

/* turn.c, under the mutex: the slot has become CHOSEN. */
extern void turn_note_chosen(uint64 index);

/* turn.c, under the mutex: what the slot holds is about to be free, or is no more.  Nobody may take its entry for one that was seen. */
extern void turn_close_before(uint64 index);

/* By backend id: the local transaction that may not submit any more, and what it stands in the way of.  Under the mutex. */
extern AbortMark *abort_marks;

/* Dense, so that the owner of the next turn is found within a few cache lines. */
extern uint64 *waiting_index;

/* Under the mutex: takes a free slot, with room for such a payload; NO_SLOT if either is missing. */
extern int	proposal_reserve_slot(Size length);

/* Under the mutex: the slot is QUEUED and becomes REJECTED; the caller sets its latch. */
extern void proposal_reject_queued(int slot);

/* Does its backend wait until this node has applied the entry, without committing it itself? */
static inline bool
proposal_awaits_apply(ProposalKind kind)
{
	return kind == PROPOSAL_DETACHED || kind == PROPOSAL_AT_ONCE || kind == PROPOSAL_MEMBER_CHANGE;
}

/* abandoned_commits.c, under the mutex: its backend is about to leave it. */
extern void abandoned_commit_note(const ProposalSlot *item);

/* Under the mutex: returns the payload that the caller is to free once the mutex is released; then it calls wait_queue_admit(). */
extern dsa_pointer proposal_free_slot(int slot);

#endif							/* QUORUM_PROPOSAL_QUEUE_INTERNAL_H */
