/*
 * leader_term.h
 *	  Decides which node may write in single-primary mode (quorum.set_writes('leader')).  The
 *	  decision rests on the log, not on a clock.
 *
 * A leader that has applied all entries that it adopted begins a term with an entry that changes
 * nothing and lists LEADER_TERM_KEY as written.  The term lasts until the next such entry.  Every
 * write set lists that key as read, based on the index that its node had applied at the start of the
 * pre-commit wait, and its transaction must have begun in the term current at that time.  So
 * certification rejects whatever an earlier leader's sessions still send.  Of two committed
 * transactions, either one saw the other, or both ran on one server, whose locks isolated them:
 *	 - The transactions of a term lie in the log between its first entry and the next term's.
 *	 - A transaction of the next term began after its node had applied that term's first entry, so it has seen
 *	   all transactions of earlier terms.
 *
 * A transaction that is abandoned after it was proposed loses its locks while its entry is still in
 * flight.  So it ends the term (leader_term_invalidate) before it releases them, and the leader begins
 * another.  Transactions that began in between cannot commit.  Later ones have seen the abandoned
 * entry, or else certification rejects that entry.
 *
 * Write sets list the key in multi-primary mode too, so that the first term after
 * quorum.set_writes('leader') rejects those that other nodes have in flight.
 *
 * Process: the consensus worker begins and ends terms (consensus/leader_term.c), and client backends
 * check them (transaction/sessions/writer.c).
 *
 * Locks: only that of the condition variable.  The consensus worker writes the fields of LeaderTerm,
 * except that a backend that abandons a transaction resets held_index and may increment
 * abandoned_ssi_count.
 */
#ifndef QUORUM_LEADER_TERM_H
#define QUORUM_LEADER_TERM_H

#include "postgres.h"

#include "port/atomics.h"
#include "storage/condition_variable.h"

#include "base/util/compat.h"
#include "base/util/shared_area.h"
#include "log/entries/certifier.h"

#define LEADER_TERM_KEY CERTIFIER_OFFICE_KEY	/* a certified key that belongs to no table */
#define NO_LEADER_TERM UINT64CONST(0)

/* No consensus worker has read the log since the server started. */
#define LEADER_TERM_WRITES_UNKNOWN PG_UINT32_MAX

/*
 * A client session in the cluster's database, indexed by backend number.  The backend sets the
 * first three fields and the consensus worker the last; leader_term_end_session() clears the first two.
 * Each slot has its own cache line, because local transactions write to it too.
 */
typedef struct TermSession
{
	pg_atomic_uint32 pid;		/* 0 if the slot is free */
	pg_atomic_uint32 may_write;	/* 1: it was allowed to write, and is terminated when that ends */
	pg_atomic_uint32 in_precommit;	/* 1: in the pre-commit wait; not terminated until it has its outcome */

	/* Terminate this PID after its pre-commit wait, whichever node is then the primary. */
	pg_atomic_uint32 outdated_pid;
} pg_attribute_aligned(PG_CACHE_LINE_SIZE) TermSession;

typedef struct LeaderTerm
{
	pg_atomic_uint32 writes;	/* the current WritesMode, or LEADER_TERM_WRITES_UNKNOWN */
	pg_atomic_uint64 opened_index;	/* the first entry of the latest term delivered here */
	pg_atomic_uint64 held_index;	/* the first entry of this node's term, or NO_LEADER_TERM */
	pg_atomic_uint64 valid_until_ms;	/* monotonic time until which no other node can be primary */
	pg_atomic_uint32 is_settled;	/* 1: there is a quorum, and the leader is ready or reachable */
	pg_atomic_uint32 awaits_first_quorum;	/* 1: the node has just started */
	ConditionVariable changed;	/* broadcast when the fields above change */

	/* For transaction/capture/keys/serializable.c.  The consensus worker writes the first three. */
	pg_atomic_uint64 ordered_since; /* log order is in force from this request on, or 0 */
	pg_atomic_uint64 ssi_since; /* SSI alone is allowed from this entry on, or 0 */
	pg_atomic_uint64 order_requested_ms;	/* when the last request was delivered */
	pg_atomic_uint64 abandoned_ssi_count;	/* abandoned commits that relied on SSI alone */

	TermSession sessions[FLEXIBLE_ARRAY_MEMBER];
} LeaderTerm;

extern LeaderTerm *LeaderTermShmem;

extern const SharedArea leader_term_area;

/*
 * Consensus worker: cancels pending terminations, so that the session that makes this node leave or
 * continue alone survives.
 */
extern void leader_term_unmark_sessions(void);

/* Consensus worker: resets the state when the instance belongs to no cluster. */
extern void leader_term_forget(void);

/* Is the cluster in single-primary mode, and this node not the primary? */
extern bool leader_term_is_elsewhere(void);

/* The clock of valid_until_ms. */
extern uint64 leader_term_now_ms(void);

/* Terminates a session with 57P01.  Called by the consensus worker or the session itself. */
extern void leader_term_end_session(TermSession *session, int pid);

/* Terminates the other sessions that may write, when the primary leaves its cluster by force. */
extern void leader_term_end_other_writers(void);

/*
 * Marks all sessions as writers, when the server founds a cluster.  Those that reported a standby would
 * otherwise count as a follower's, and be terminated for their advisory locks.
 */
extern void leader_term_admit_sessions(void);

/*
 * Ends the given term.  Call when abandoning a transaction of that term whose entry may have left
 * this node, before its locks are released.
 */
extern void leader_term_invalidate(uint64 term);

#endif							/* QUORUM_LEADER_TERM_H */
