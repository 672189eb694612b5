/*
 * commit_watch.c
 *	  Finds out whether this node can commit, and reports the problem cannot_commit if not.
 *
 * stall_rule.c decides.  This file gives it the facts and runs its probes.  A probe needs what a
 * client's commit needs: a transaction ID and the WAL (wal_probe.c), the journal (syncing.c), and its
 * place in commit order.  It adds nothing to the log, so older members need not know of it.
 *
 * Process: consensus worker, which only watches: the compactor and the journal's thread wait for the
 * disks.  If this worker itself hangs on a disk, its heartbeats stop and the others hold an election.
 *
 * Locks: those of known_nodes.h and node_problems.h.
 */
#include "postgres.h"

#include "base/node/config.h"
#include "consensus/stall_rule.h"
#include "consensus/wal_probe.h"
#include "consensus/worker_internal.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "ipc/status/node_readiness.h"

/* Unlike a sync, one entry can rightly take long, so commit order gets this many timeouts more. */
#define COMMIT_ORDER_TIMEOUTS 3

static StallWatch watch;
static bool journal_is_slow = false;

/* What a probe last had to wait for, or lacked. */
static const char *cause = "commits do not finish";

/* A setting that tolerates a silent leader for long tolerates a stalled one too. */
static int64
timeout_ms(void)
{
	return quorum_stall_timeout_ms == 0 ? 0 : Max(quorum_stall_timeout_ms, quorum_election_timeout_ms);
}

static bool
leader_cannot_serve(const PaxosStatus *status)
{
	KnownNode	leader;

	return known_nodes_find(status->leader_id, &leader) && known_node_is_fresh(&leader) &&
		problems_find_obstacle(&leader.report.problems) >= 0;
}

static bool
replica_is_ahead(void)
{
	const NodeStatus *status = &QuorumShmem->status;	/* only this process writes it */

	for (int i = 0; i < status->member_count; i++)
		if (!status->members[i].is_witness && status->members[i].applied_index > turn_applied_index())
			return true;
	return false;
}

/*
 * Has the primary long been stuck at an entry that a replica has applied?  A wait for a lock does not
 * count: the lock watcher ends it, unless the holder is maintenance that an operator has begun.  In
 * multi-primary mode a switchover would help no client.
 */
static bool
commit_order_is_stuck(int64 now_ms)
{
	static uint64 last_progress = 0;
	static int64 moved_ms = 0;
	uint64		progress = 0;

	if (worker.leads && worker.config.writes == WRITES_LEADER && turn_is_initialised() &&
		turn_applied_index() < turn_chosen_index() && QuorumShmem->apply_blocked_by == 0 &&
		replica_is_ahead())
		progress = turn_applied_index() + pg_atomic_read_u64(&QuorumShmem->apply_steps);
	if (progress == 0 || progress != last_progress || timeout_ms() == 0)
		moved_ms = now_ms;
	last_progress = progress;
	return now_ms - moved_ms > COMMIT_ORDER_TIMEOUTS * timeout_ms();
}

static ProbeState
examine_probe(int64 now_ms, bool order_is_stuck)
{
	WalProbeState wal = wal_probe_state();
	bool		is_late = now_ms - watch.probe_began_ms > PROBE_PROMPT_MS;

	if (syncing_probe_is_waiting())
	{
		journal_is_slow |= is_late;
		cause = "a write to the journal does not finish in time";
		return PROBE_WAITING;
	}
	journal_is_slow &= is_late;

	/* A compactor that has other work says nothing about commits.  The probe passes, but late. */
	if (wal == WAL_PROBE_WAITING || (wal == WAL_PROBE_NOT_BEGUN && !is_late))
	{
		cause = "a write to the WAL does not finish in time";
		return PROBE_WAITING;
	}
	if (wal == WAL_PROBE_NO_XID)
		cause = "no transaction ID can be assigned";
	else if (order_is_stuck)
		cause = "commits wait for an entry that another node has applied long ago";
	else
		return PROBE_PASSED;
	return PROBE_FAILED;
}

void
commit_watch_run(const PaxosStatus *status)
{
	static uint64 last_commits = 0;
	uint64		commits = pg_atomic_read_u64(&QuorumShmem->counters.transactions_committed);
	StallFacts	facts = {
		.now_ms = (int64) worker_now_ms(),
		.timeout_ms = timeout_ms(),
		.leads = status->role == PAXOS_LEADER && status->voter_count > 1,
		.is_asked = leader_cannot_serve(status),
		.has_committed = commits != last_commits
	};
	bool		order_is_stuck = commit_order_is_stuck(facts.now_ms);

	last_commits = commits;
	if (watch.is_probing)
		facts.probe = examine_probe(facts.now_ms, order_is_stuck);
	if (stall_rule_step(&watch, &facts))
	{
		syncing_request_probe();
		wal_probe_request();
	}
	node_problem_set_or_clear(PROBLEM_CANNOT_COMMIT, watch.is_stalled ? cause : NULL);
	known_nodes_set_proof(watch.is_proven ? PROOF_GIVEN : PROOF_LACKING);
}

bool
commit_watch_is_stalled(void)
{
	return watch.is_stalled;
}

bool
commit_watch_journal_is_slow(void)
{
	return journal_is_slow;
}

void
commit_watch_end(void)
{
	node_problem_clear(PROBLEM_CANNOT_COMMIT);
	known_nodes_set_proof(PROOF_LACKING);
}
