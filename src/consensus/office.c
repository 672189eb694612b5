/*
 * office.c
 *	  Opens the office of the cluster's writer, and ends it (ipc/office.h).  Process: consensus worker.
 *
 * The office is the entry, not the ballot: who leads again before anybody else has opened one goes on as if nothing had been.  Who has led no more for two election
 * timeouts, without hearing of another one, lets its sessions go all the same: they could do nothing.
 *
 * Invariants
 *	 1. held_index is set only to an opening of this process that is the last one delivered, and applied here, in a ballot that this node leads and whose
 *		adopted entries are below it.
 *	 2. An opening that was given up (held_index went back to 0) is never held again.
 *
 * Locks: those of the lock manager's partitions, shared, when an office begins.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/lock.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "consensus/worker_internal.h"
#include "ipc/office.h"
#include "ipc/proposal_queue.h"
#include "ipc/turn.h"
#include "log/entries/writeset.h"

#define LOST_AFTER_ELECTIONS 2
#define LOST_AFTER_MS 4000			/* at least: a machine that is busy for a moment keeps its sessions */
#define LOOK_INTERVAL_MS 1000	/* for sessions that began while the last ones were ended */

static uint64 asked_sequence = 0;	/* of the opening that is under way; 0: none */
static PaxosBallot asked_ballot = {0};
static uint64 own_opening = 0;		/* the last one of this process that was delivered */
static uint64 last_held = 0;
static uint32 opened_by = 0;		/* node of the last one that was delivered; 0: not known */
static uint64 led_until_ms = 0;		/* when this node last led; while it holds the office */
static bool has_sessions = false;	/* of an office that was held, or given up; they are not marked yet */
static bool has_marked = true;	/* some session may have an outdated_pid, at first of the worker before */

/* ---- what the log says ---- */

void
office_note_entry(const Certifier *certifier, uint64 index, PaxosProposalId id)
{
	if (certifier_last_index(certifier, OFFICE_KEY, CERTIFIER_TABLE_ROW_EXCLUSIVE) != index)
		return;
	opened_by = id.origin;
	if (!worker.restoring && id.origin == worker.journal_identity.node_id && id.incarnation == worker.incarnation && id.sequence == asked_sequence)
	{
		own_opening = index;
		asked_sequence = 0;
	}
	pg_atomic_write_u64(&OfficeShmem->opened_index, index);
}

static bool
has_written(const Certifier *certifier, uint64 index, uint64 key)
{
	return certifier_last_index(certifier, key, CERTIFIER_TABLE_ROW_EXCLUSIVE) == index;
}

/* See transaction/capture/serializable.c.  Backends learn of the entry only after this. */
void
office_note_serial_order(const Certifier *certifier, uint64 index)
{
	static uint64 previous_index = 0;

	/* After a restart or a log snapshot, nothing is known about the entries in between. */
	if (index != previous_index + 1)
	{
		pg_atomic_write_u64(&OfficeShmem->ordered_since, 0);
		pg_atomic_write_u64(&OfficeShmem->ssi_since, 0);
	}
	previous_index = index;

	if (has_written(certifier, index, CERTIFIER_LOG_ORDER_KEY))
	{
		pg_atomic_write_u64(&OfficeShmem->order_requested_ms, office_now_ms());
		pg_atomic_write_u64(&OfficeShmem->ssi_since, 0);
		if (pg_atomic_read_u64(&OfficeShmem->ordered_since) == 0)
			pg_atomic_write_u64(&OfficeShmem->ordered_since, index);
	}
	else if (has_written(certifier, index, OFFICE_KEY) || has_written(certifier, index, CERTIFIER_RESUME_SSI_KEY))
	{
		pg_atomic_write_u64(&OfficeShmem->ordered_since, 0);
		pg_atomic_write_u64(&OfficeShmem->ssi_since, index);
	}
}

/* ---- sessions ---- */

/* Those that are to write no more. */
static void
mark_writers(void)
{
	for (int i = 0; i <= MaxBackends; i++)
	{
		OfficeSession *session = &OfficeShmem->sessions[i];
		uint32		pid = pg_atomic_read_u32(&session->pid);

		if (pid != 0 && pg_atomic_read_u32(&session->may_write) != 0)
			pg_atomic_write_u32(&session->outdated_pid, pid);
	}
	has_marked = true;
}

/* One that waits for the log's verdict hears it first. */
static void
end_marked_writers(void)
{
	has_marked = false;
	for (int i = 0; i <= MaxBackends; i++)
	{
		OfficeSession *session = &OfficeShmem->sessions[i];
		uint32		pid = pg_atomic_read_u32(&session->outdated_pid);

		if (pid == 0)
			continue;
		if (pid != pg_atomic_read_u32(&session->pid))
			pg_atomic_write_u32(&session->outdated_pid, 0);	/* it has ended */
		else
		{
			has_marked = true;
			if (pg_atomic_read_u32(&session->in_gate) == 0)
				office_end_session(session, (int) pid);
		}
	}
}

static bool
is_reader(int pid)
{
	for (int i = 0; i <= MaxBackends; i++)
		if ((int) pg_atomic_read_u32(&OfficeShmem->sessions[i].pid) == pid)
			return pg_atomic_read_u32(&OfficeShmem->sessions[i].may_write) == 0;
	return false;
}

/* An advisory lock that was taken while another node had the writer keeps nobody out there: its session must not go on believing in it. */
static void
end_readers_with_locks(void)
{
	LockData   *locks = GetLockStatusData();

	for (int i = 0; i < locks->nelements; i++)
	{
		const LockInstanceData *lock = &locks->locks[i];

		if (lock->locktag.locktag_type == LOCKTAG_ADVISORY && is_reader(lock->pid))
			(void) kill(lock->pid, SIGTERM);
	}
}

/* ---- offices ---- */

static bool
is_same(PaxosBallot a, PaxosBallot b)
{
	return a.round == b.round && a.node_id == b.node_id;
}

static void
propose_opening(const PaxosStatus *status)
{
	StringInfoData payload;
	uint64		sequence = proposal_next_sequence();

	initStringInfo(&payload);
	writeset_begin(&payload);
	writeset_put_certified_key(&payload, OFFICE_KEY, CERTIFIER_TABLE_ROW_EXCLUSIVE, 0);
	writeset_finish(&payload, status->delivered_slot, 0, 0, 1, 0);
	asked_sequence = sequence;
	asked_ballot = status->ballot;
	if (!worker_propose(PAXOS_VALUE_DATA, sequence, payload.data, payload.len))
		asked_sequence = 0;
	pfree(payload.data);
}

static void
take_office(void)
{
	end_readers_with_locks();
	last_held = own_opening;
	has_sessions = true;
	pg_atomic_write_u64(&OfficeShmem->held_index, own_opening);
	ereport(LOG, (errmsg("this node is now the primary, as of log index %llu", (unsigned long long) own_opening)));
}

/* Returns the office if this node has it now. */
static uint64
open_office(const PaxosStatus *status, uint64 opened)
{
	if (own_opening > last_held && own_opening == opened)
	{
		if (own_opening > status->adopted_slot && turn_applied_index() >= own_opening)
			take_office();
		else if (own_opening <= status->adopted_slot)
			own_opening = 0;	/* of an earlier ballot: something was adopted behind it */
	}
	else if (asked_sequence == 0 || !is_same(asked_ballot, status->ballot))
		propose_opening(status);
	return pg_atomic_read_u64(&OfficeShmem->held_index);
}

static void
lose_office(bool has_one_writer)
{
	has_sessions = false;
	pg_atomic_write_u64(&OfficeShmem->held_index, OFFICE_NONE);
	pg_memory_barrier();		/* before the look for sessions that are in the gate */
	ereport(LOG,
			(has_one_writer ? errmsg("this node is no longer the primary: terminating its sessions")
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

	if (pg_atomic_read_u32(&OfficeShmem->awaits_first_quorum) == value)
		return;
	pg_write_barrier();			/* may_write first */
	pg_atomic_write_u32(&OfficeShmem->awaits_first_quorum, value);
	ConditionVariableBroadcast(&OfficeShmem->changed);
}

static void
publish(uint32 writes, bool is_settled, bool was_overdue)
{
	bool		has_changed = pg_atomic_exchange_u32(&OfficeShmem->writes, writes) != writes;

	if (has_changed)
		shmem_wake_checker();	/* it records the mode for backups */
	has_changed |= pg_atomic_exchange_u32(&OfficeShmem->is_settled, is_settled ? 1 : 0) != (is_settled ? 1 : 0);
	if (has_changed || was_overdue)
		ConditionVariableBroadcast(&OfficeShmem->changed);
}

static uint64
longest_absence_ms(void)
{
	return Max(LOST_AFTER_MS, LOST_AFTER_ELECTIONS * (uint64) quorum_election_timeout_ms);
}

/* Where this node is not the writer, and another one is, or the cluster's has been lost. */
static void
mark_remaining_writers(bool has_lost_office, uint64 opened)
{
	static uint64 marked_for = 0;
	static uint64 next_look_ms = 0;
	bool		is_others = opened != 0 && opened_by != worker.journal_identity.node_id;
	uint64		now_ms = office_now_ms();

	if (!has_lost_office && !(is_others && (opened != marked_for || now_ms >= next_look_ms)))
		return;
	mark_writers();
	has_sessions = false;
	marked_for = opened;
	next_look_ms = now_ms + LOOK_INTERVAL_MS;
}

void
office_run(const PaxosStatus *status)
{
	uint64		now_ms = office_now_ms();
	uint64		held = pg_atomic_read_u64(&OfficeShmem->held_index);
	uint64		opened = pg_atomic_read_u64(&OfficeShmem->opened_index);
	bool		has_one_writer = worker.config.writes == WRITES_LEADER;
	bool		leads = has_one_writer && status->role == PAXOS_LEADER;
	bool		was_overdue = held != OFFICE_NONE && now_ms > pg_atomic_read_u64(&OfficeShmem->valid_until_ms);
	bool		is_lost;

	if (leads && status->has_quorum)
	{
		led_until_ms = now_ms;
		pg_atomic_write_u64(&OfficeShmem->valid_until_ms, now_ms + (uint64) quorum_election_timeout_ms / 2);
	}
	/* An abandoned commit ends the office but keeps the sessions, for the next one.  Without a quorum that never comes. */
	is_lost = (held != OFFICE_NONE && opened != held) ||
		(has_sessions && (!has_one_writer || now_ms - led_until_ms > longest_absence_ms()));
	if (is_lost)
	{
		lose_office(has_one_writer);
		held = OFFICE_NONE;
	}
	if (leads && held == OFFICE_NONE && members_accept_proposals(status))
		held = open_office(status, opened);
	publish_startup(members_await_first_quorum(status));
	publish(worker.config.writes, status->has_quorum && (status->role == PAXOS_LEADER ? held != OFFICE_NONE : leader_is_linked(status)),
			was_overdue && leads && status->has_quorum);
	if (has_one_writer && held == OFFICE_NONE)
		mark_remaining_writers(is_lost, opened);	/* after publish(): a session words its last message by the mode of writes */
	if (has_marked)
		end_marked_writers();
}

/* With the worker: its core is gone, and what its backends have proposed may be lost.  The marks of sessions stay for the next one. */
void
office_end(void)
{
	pg_atomic_write_u64(&OfficeShmem->held_index, OFFICE_NONE);
	pg_atomic_write_u32(&OfficeShmem->is_settled, 0);
	pg_atomic_write_u32(&OfficeShmem->awaits_first_quorum, 0);
	ConditionVariableBroadcast(&OfficeShmem->changed);
}
