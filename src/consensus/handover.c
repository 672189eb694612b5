/*
 * handover.c
 *	  A leader that gives its office away: because somebody asked, because another node is to lead rather than this one, or because this process is to end.
 *
 * Process: consensus worker.  Must never decide who leads, nor when that is safe: the core does (transfer.c).
 *
 * A planned end of the server.  In a fast shutdown the postmaster sends SIGTERM to all backends and to this worker at the same moment, lets
 * nobody in, and waits until all are gone.  Client sessions end at once, so nothing new is proposed; what was proposed is chosen as ever.  The backends
 * of the streams from the other nodes stay until this worker has gone, for a bounded time (peer_stream.c), so that answers come in; and
 * it goes when another leader is heard.  In a smart shutdown the streams are the last to leave, and ask for the hand-over before they do;
 * if sessions keep it waiting, the leader switches over because it admits no client (self_check.c).
 *
 * Locks: none.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"

#include "base/node/config.h"
#include "consensus/reports.h"
#include "consensus/successors.h"
#include "consensus/worker_internal.h"
#include "ipc/status/config_digest.h"
#include "ipc/status/known_nodes.h"
#include "ipc/status/node_readiness.h"

#define FIRST_PATIENCE_MS 5000
#define LONGEST_PATIENCE_MS (10 * 60 * 1000)
#define CAUGHT_UP_ENTRIES 1000	/* a moment's work; whoever leads applies it before it serves */
#define CAUGHT_UP_MS 1000		/* a few entries may be long work, too */
#define LONGEST_FAREWELL_MS 8000	/* less than the streams stay, peer_stream.c */

static uint64 farewell_deadline_ms = 0; /* 0: this process is not to end */

/* A request is for this moment: if the core refuses it, whoever asked looks at the leader, and asks again. */
void
handover_on_request(const PaxosStatus *status)
{
	uint64		request;

	if (pg_atomic_read_u64(&QuorumShmem->transfer_request) == 0)
		return;
	request = pg_atomic_exchange_u64(&QuorumShmem->transfer_request, 0);
	if (request == 0 || status->role != PAXOS_LEADER)
		return;
	if (!(request == TRANSFER_TO_ANY ? successors_switch_over(status) : worker_transfer((uint32) request)))
		ereport(DEBUG1, (errmsg_internal("the leader cannot switch over now")));
}

/* ---- quorum.leader_priority ---- */

/* A node reports a difference only after it has lasted, which is too late for a handover. */
static bool
may_have_more_problems(const NodeReport *report, const NodeProblems *own)
{
	NodeProblems problems = {.kinds = report->problems.kinds};

	if (report->digest.count == 0)
		return true;
	problems.kinds |= config_digest_differences(&report->digest);
	return problems_rank(&problems) > problems_rank(own);
}

/* Whoever is to lead instead of this node, and could do so now; 0: nobody. */
static uint32
preferred_leader(const PaxosStatus *status)
{
	uint32		preferred = 0;
	int			priority = quorum_leader_priority;
	NodeProblems problems;

	node_problems_get(&problems);
	for (uint32 p = 0; p < status->peer_count; p++)
	{
		const PaxosPeerStatus *peer = &status->peers[p];
		const MemberConfigItem *member = member_config_find(&worker.config, peer->node_id);
		KnownNode	node;

		if (!peer->is_voter || member == NULL || member->is_witness || !peer->link_up || peer->delivered_slot + CAUGHT_UP_ENTRIES < status->chosen_slot ||
			!known_nodes_find(peer->node_id, &node) || !known_node_is_fresh(&node) || node.report.trouble != TROUBLE_NONE ||
			node.report.applied_index + CAUGHT_UP_ENTRIES < node.report.chosen_index || reports_lag_of(&node) >= CAUGHT_UP_MS ||
			node.own_priority <= priority || node_readiness(&node.report).obstacle != NULL ||
			may_have_more_problems(&node.report, &problems))
			continue;
		preferred = peer->node_id;
		priority = node.own_priority;
	}
	return preferred;
}

static bool
may_hand_over(const PaxosStatus *status)
{
	return status->role == PAXOS_LEADER && status->leader_is_ready && status->has_quorum && !status->config_is_pending && status->transfer_to == 0;
}

/*
 * The leader alone decides, and nobody campaigns for his own priority: so two nodes never fight for the office.  The other one has to be well for a while; and for twice as long each
 * time that the office soon came back, as from a node that can't hold it.
 */
void
handover_to_preferred(const PaxosStatus *status)
{
	static uint32 candidate = 0;
	static uint64 well_since_ms = 0;
	static uint64 patience_ms = FIRST_PATIENCE_MS;
	static uint64 handed_over_ms = 0;
	uint64		now_ms = worker_now_ms();
	uint32		preferred = may_hand_over(status) ? preferred_leader(status) : 0;
	char		node_name[NAMEDATALEN];

	known_nodes_set_priority(quorum_leader_priority);
	if (preferred != candidate)
		well_since_ms = now_ms;
	candidate = preferred;
	if (handed_over_ms != 0 && now_ms - handed_over_ms > LONGEST_PATIENCE_MS)
		patience_ms = FIRST_PATIENCE_MS;
	if (preferred == 0 || now_ms - well_since_ms < patience_ms)
		return;
	patience_ms = Min(2 * patience_ms, LONGEST_PATIENCE_MS);
	handed_over_ms = well_since_ms = now_ms;
	shmem_member_name(preferred, node_name, sizeof(node_name));
	if (worker_transfer(preferred))
		ereport(LOG, (errmsg("switching over to node \"%s\", which has a higher quorum.leader_priority", node_name)));
}

/* ---- the end of this process ---- */

static bool
has_successor(const PaxosStatus *status)
{
	return status->role != PAXOS_LEADER && status->leader_id != 0;
}

/* Somebody could take over, and somebody has to. */
static bool
must_hand_over(const PaxosStatus *status)
{
	return status->role == PAXOS_LEADER && status->voter_count > 1 && status->has_quorum;
}

static void
leave(const char *how)
{
	ereport(LOG, (errmsg("consensus worker ends%s", how)));
	proc_exit(1);				/* the postmaster starts it again, unless it is stopping */
}

/* Once in each turn after SIGTERM; does not return when it is time to go. */
void
handover_before_exit(const PaxosStatus *status)
{
	uint64		now_ms = worker_now_ms();

	if (farewell_deadline_ms == 0 && !must_hand_over(status))
		leave("");
	if (farewell_deadline_ms == 0)
		farewell_deadline_ms = now_ms + quorum_read_lease_ms +	/* the followers' leases expire first */
			Min(2 * (uint64) quorum_election_timeout_ms, LONGEST_FAREWELL_MS);
	if (has_successor(status))
		leave(" after handing the leadership over");
	if (now_ms >= farewell_deadline_ms)
		leave(", and the leadership could not be handed over in time");
	if (status->role == PAXOS_LEADER && status->transfer_to == 0)
		(void) successors_switch_over(status);
}
