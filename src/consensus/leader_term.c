/*
 * leader_term.c
 *	  Begins and ends this node's leader term as the primary (ipc/proposals/leader_term.h).
 *
 * Process: consensus worker.
 *
 * A term is identified by its first entry, not by a ballot.  A node that is
 * elected again before any other has opened a term just continues its own.  A node that has not led
 * with a quorum for two election timeouts terminates its sessions even if it knows of no new
 * primary, since they could do no work.
 *
 * Invariants
 *	 1. held_index is set only to a first entry that this process proposed, that is the last one
 *		delivered and is applied here, while this node leads a ballot whose adopted entries all
 *		precede it.
 *	 2. A term that has ended (held_index went back to 0) is never resumed.
 *
 * Locks: the lock manager's partition locks, in shared mode, when a term begins.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/lock.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "consensus/worker_internal.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/entries/writeset.h"

#define LOST_AFTER_ELECTIONS 2
#define LOST_AFTER_MS 4000			/* the minimum, so that a brief overload ends no sessions */
#define SCAN_INTERVAL_MS 1000	/* to catch sessions that began during the last scan */

static uint64 asked_sequence = 0;	/* of the first entry being proposed, or 0 */
static PaxosBallot asked_ballot = {0};
static uint64 own_first_entry = 0;	/* the latest delivered one of this process */
static uint64 last_held = 0;
static uint32 opened_by = 0;		/* origin of the latest term; 0 if unknown */
static uint64 led_until_ms = 0;		/* when this node last led with a quorum */
static bool has_sessions = false;	/* this node's term may have unmarked sessions */

/* Some session may have an outdated_pid, possibly set by the previous worker. */
static bool has_marked = true;

/* ---- delivered entries ---- */

void
leader_term_note_entry(const Certifier *certifier, uint64 index, PaxosProposalId id)
{
	if (certifier_last_index(certifier, LEADER_TERM_KEY, CERTIFIER_TABLE_ROW_EXCLUSIVE) != index)
		return;
	opened_by = id.origin;
	if (!worker.restoring && id.origin == worker.journal_identity.node_id &&
		id.incarnation == worker.incarnation && id.sequence == asked_sequence)
	{
		own_first_entry = index;
		asked_sequence = 0;
	}
	pg_atomic_write_u64(&LeaderTermShmem->opened_index, index);
}

static bool
has_written(const Certifier *certifier, uint64 index, uint64 key)
{
	return certifier_last_index(certifier, key, CERTIFIER_TABLE_ROW_EXCLUSIVE) == index;
}

/* See transaction/capture/keys/serializable.c.  Backends learn of the entry only after this. */
void
leader_term_note_serial_order(const Certifier *certifier, uint64 index)
{
	static uint64 previous_index = 0;

	/* After a restart or a log snapshot, nothing is known about the entries in between. */
	if (index != previous_index + 1)
	{
		pg_atomic_write_u64(&LeaderTermShmem->ordered_since, 0);
		pg_atomic_write_u64(&LeaderTermShmem->ssi_since, 0);
	}
	previous_index = index;

	if (has_written(certifier, index, CERTIFIER_LOG_ORDER_KEY))
	{
		pg_atomic_write_u64(&LeaderTermShmem->order_requested_ms, leader_term_now_ms());
		pg_atomic_write_u64(&LeaderTermShmem->ssi_since, 0);
		if (pg_atomic_read_u64(&LeaderTermShmem->ordered_since) == 0)
			pg_atomic_write_u64(&LeaderTermShmem->ordered_since, index);
	}
	else if (has_written(certifier, index, LEADER_TERM_KEY) || has_written(certifier, index, CERTIFIER_RESUME_SSI_KEY))
	{
		pg_atomic_write_u64(&LeaderTermShmem->ordered_since, 0);
		pg_atomic_write_u64(&LeaderTermShmem->ssi_since, index);
	}
}

/* ---- sessions ---- */

/* Marks all sessions that may write for termination. */
static void
mark_writers(void)
{
	for (int i = 0; i <= MaxBackends; i++)
	{
		TermSession *session = &LeaderTermShmem->sessions[i];
		uint32		pid = pg_atomic_read_u32(&session->pid);

		if (pid != 0 && pg_atomic_read_u32(&session->may_write) != 0)
			pg_atomic_write_u32(&session->outdated_pid, pid);
	}
	has_marked = true;
}

/*
 * Terminates the marked sessions.  One that is in the pre-commit wait is spared until it has its
 * outcome.
 */
static void
end_marked_writers(void)
{
	has_marked = false;
	for (int i = 0; i <= MaxBackends; i++)
	{
		TermSession *session = &LeaderTermShmem->sessions[i];
		uint32		pid = pg_atomic_read_u32(&session->outdated_pid);

		if (pid == 0)
			continue;
		if (pid != pg_atomic_read_u32(&session->pid))
			pg_atomic_write_u32(&session->outdated_pid, 0);	/* the session has ended */
		else
		{
			has_marked = true;
			if (pg_atomic_read_u32(&session->in_precommit) == 0)
				leader_term_end_session(session, (int) pid);
		}
	}
}

/* A session whose own call makes this node the primary is spared until its transaction ends. */
static void
end_if_reader(int pid)
{
	for (int i = 0; i <= MaxBackends; i++)
	{
		TermSession *session = &LeaderTermShmem->sessions[i];

		if ((int) pg_atomic_read_u32(&session->pid) != pid || pg_atomic_read_u32(&session->may_write) != 0)
			continue;
		if (pg_atomic_read_u32(&session->in_precommit) == 0)
			(void) kill(pid, SIGTERM);
		else
		{
			pg_atomic_write_u32(&session->outdated_pid, (uint32) pid);
			has_marked = true;
		}
	}
}

/*
 * Terminates read-only sessions that hold advisory locks.  A lock taken while another node was the
 * primary excluded no session there, so its holder must not go on relying on it.
 */
static void
end_readers_with_locks(void)
{
	LockData   *locks = GetLockStatusData();

	for (int i = 0; i < locks->nelements; i++)
	{
		const LockInstanceData *lock = &locks->locks[i];

		if (lock->locktag.locktag_type == LOCKTAG_ADVISORY && lock->pid != 0)
			end_if_reader(lock->pid);
	}
}

/* ---- terms ---- */

static bool
is_same_ballot(PaxosBallot a, PaxosBallot b)
{
	return a.round == b.round && a.node_id == b.node_id;
}

static void
propose_first_entry(const PaxosStatus *status)
{
	StringInfoData payload;
	uint64		sequence = proposal_next_sequence();

	initStringInfo(&payload);
	writeset_begin(&payload);
	writeset_put_certified_key(&payload, LEADER_TERM_KEY, CERTIFIER_TABLE_ROW_EXCLUSIVE, 0);
	writeset_finish(&payload, status->delivered_slot, 0, 0, 1, 0);
	asked_sequence = sequence;
	asked_ballot = status->ballot;
	if (!worker_propose(PAXOS_VALUE_DATA, sequence, payload.data, payload.len))
		asked_sequence = 0;
	pfree(payload.data);
}

static void
begin_term(void)
{
	end_readers_with_locks();
	last_held = own_first_entry;
	has_sessions = true;
	pg_atomic_write_u64(&LeaderTermShmem->held_index, own_first_entry);
	ereport(LOG, (errmsg("this node is now the primary, as of log index %llu", (unsigned long long) own_first_entry)));
}

/* Takes the next step toward a new term.  Returns its index once this node holds it. */
static uint64
open_term(const PaxosStatus *status, uint64 opened)
{
	if (own_first_entry > last_held && own_first_entry == opened)
	{
		if (own_first_entry > status->adopted_slot && turn_applied_index() >= own_first_entry)
			begin_term();
		else if (own_first_entry <= status->adopted_slot)
			own_first_entry = 0;	/* from an earlier ballot: adopted entries follow it */
	}
	else if (asked_sequence == 0 || !is_same_ballot(asked_ballot, status->ballot))
		propose_first_entry(status);
	return pg_atomic_read_u64(&LeaderTermShmem->held_index);
}

static void
lose_term(bool is_single_primary)
{
	has_sessions = false;
	pg_atomic_write_u64(&LeaderTermShmem->held_index, NO_LEADER_TERM);
	pg_memory_barrier();		/* before reading the sessions' in_precommit flags */
	ereport(LOG,
			(is_single_primary ? errmsg("this node is no longer the primary: terminating its sessions")
			 : errmsg("the cluster is now in multi-primary mode")));
}

static bool
leader_is_linked(const PaxosStatus *status)
{
	for (uint32 p = 0; p < status->peer_count; p++)
		if (status->peers[p].node_id == status->leader_id)
			return status->peers[p].link_up;
	return false;
}

/* Must precede publish(), or a login could slip through once the write mode is known. */
static void
publish_startup(bool awaits_first_quorum)
{
	uint32		value = awaits_first_quorum ? 1 : 0;

	if (pg_atomic_read_u32(&LeaderTermShmem->awaits_first_quorum) == value)
		return;
	pg_write_barrier();			/* QuorumShmem->may_write must be visible first */
	pg_atomic_write_u32(&LeaderTermShmem->awaits_first_quorum, value);
	ConditionVariableBroadcast(&LeaderTermShmem->changed);
}

static void
publish(uint32 writes, bool is_settled, bool was_overdue)
{
	bool		has_changed = pg_atomic_exchange_u32(&LeaderTermShmem->writes, writes) != writes;

	if (has_changed)
		shmem_wake_checker();	/* it records the mode for backups */
	has_changed |= pg_atomic_exchange_u32(&LeaderTermShmem->is_settled, is_settled ? 1 : 0) != (is_settled ? 1 : 0);
	if (has_changed || was_overdue)
		ConditionVariableBroadcast(&LeaderTermShmem->changed);
}

static uint64
longest_absence_ms(void)
{
	return Max(LOST_AFTER_MS, LOST_AFTER_ELECTIONS * (uint64) quorum_election_timeout_ms);
}

/*
 * Marks the sessions that may still write when this node has lost its term, and repeatedly while
 * another node is the primary.
 */
static void
mark_remaining_writers(bool has_lost_term, uint64 opened)
{
	static uint64 marked_for = 0;
	static uint64 next_scan_ms = 0;
	bool		is_others = opened != 0 && opened_by != worker.journal_identity.node_id;
	uint64		now_ms = leader_term_now_ms();

	if (!has_lost_term && !(is_others && (opened != marked_for || now_ms >= next_scan_ms)))
		return;
	mark_writers();
	has_sessions = false;
	marked_for = opened;
	next_scan_ms = now_ms + SCAN_INTERVAL_MS;
}

void
leader_term_run(const PaxosStatus *status)
{
	uint64		now_ms = leader_term_now_ms();
	uint64		held = pg_atomic_read_u64(&LeaderTermShmem->held_index);
	uint64		opened = pg_atomic_read_u64(&LeaderTermShmem->opened_index);
	bool		is_single_primary = worker.config.writes == WRITES_LEADER;
	bool		is_removed = pg_atomic_read_u32(&QuorumShmem->removed) != 0;
	bool		leads = is_single_primary && status->role == PAXOS_LEADER && !is_removed;
	bool		was_overdue = held != NO_LEADER_TERM && now_ms > pg_atomic_read_u64(&LeaderTermShmem->valid_until_ms);
	bool		is_replaced = commit_watch_is_stalled() && status->role != PAXOS_LEADER && status->leader_id != 0;
	bool		is_lost;

	if (leads && status->has_quorum)
	{
		led_until_ms = now_ms;
		pg_atomic_write_u64(&LeaderTermShmem->valid_until_ms, now_ms + (uint64) quorum_election_timeout_ms / 2);
	}

	/*
	 * An abandoned commit ends the term but keeps the sessions for the next one.  Without a quorum
	 * no next term comes, so the timeout applies to them too.  A removed node never sees the next term,
	 * and a stalled one may not, because delivery needs its journal.
	 */
	is_lost = (held != NO_LEADER_TERM && opened != held) ||
		(has_sessions && (!is_single_primary || is_removed || is_replaced || now_ms - led_until_ms > longest_absence_ms()));
	if (is_lost)
	{
		lose_term(is_single_primary);
		held = NO_LEADER_TERM;
	}
	if (leads && held == NO_LEADER_TERM && members_accept_proposals(status))
		held = open_term(status, opened);
	publish_startup(members_await_first_quorum(status));
	publish(worker.config.writes,
			status->has_quorum &&
			(status->role == PAXOS_LEADER ? held != NO_LEADER_TERM : leader_is_linked(status)),
			was_overdue && leads && status->has_quorum);

	/* This follows publish(), because a session's last message depends on the write mode. */
	if (is_single_primary && held == NO_LEADER_TERM)
		mark_remaining_writers(is_lost, opened);
	if (has_marked)
		end_marked_writers();
}

/*
 * Ends the term when the worker exits: the core is gone, and proposals of this node's backends may
 * be lost.  Sessions stay marked for the next worker.
 */
void
leader_term_end(void)
{
	pg_atomic_write_u64(&LeaderTermShmem->held_index, NO_LEADER_TERM);
	pg_atomic_write_u32(&LeaderTermShmem->is_settled, 0);
	pg_atomic_write_u32(&LeaderTermShmem->awaits_first_quorum, 0);
	ConditionVariableBroadcast(&LeaderTermShmem->changed);
}
