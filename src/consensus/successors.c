/*
 * successors.c
 *	  Keeps failover short: some replica stays close to the writer, and that one takes over.
 *
 * The decisions are made by flow_rule.c and successor_rule.c.  This file gives them the nodes'
 * reports, and carries the decisions out.
 *
 * Process: consensus worker.  Locks: those of known_nodes.h and flow_control.h.
 */
#include "postgres.h"

#include "base/node/config.h"
#include "base/util/wait.h"
#include "consensus/flow_rule.h"
#include "consensus/reports.h"
#include "consensus/stall_rule.h"
#include "consensus/successor_rule.h"
#include "consensus/successors.h"
#include "consensus/worker_internal.h"
#include "ipc/flow/flow_control.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "ipc/status/node_readiness.h"

#define READ_HANGS_MS 3000		/* longer than the default of quorum.lock_grace_period */
#define RETREAT_AFTER_MS 2000	/* disks tend to fill together: let the others notice theirs */
#define LOG_INTERVAL_MS 60000

typedef struct MemberFlow
{
	uint32		node_id;
	uint64		incarnation;
	FlowReplica replica;
} MemberFlow;

static FlowLog flow_log;
static MemberFlow member_flows[QUORUM_MAX_MEMBERS]; /* by position in worker.config */

/* ---- reports ---- */

/* False: the node has not said lately how far it has applied. */
static bool
find_report(uint32 node_id, KnownNode *node)
{
	return known_nodes_find(node_id, node) && known_node_is_fresh(node) &&
		node->report.has_applied_index;
}

static bool
could_lead(const MemberConfigItem *member)
{
	return member != NULL && member->is_voter && !member->is_witness;
}

static uint64
own_applied_index(void)
{
	return turn_is_initialised() ? turn_applied_index() : 0;
}

/* ---- flow control ---- */

void
successors_note_chosen(const PaxosChosen *chosen, size_t count)
{
	for (size_t i = 0; i < count; i++)
		flow_log_add(&flow_log, chosen[i].value->length,
					 chosen[i].value->id.origin == worker.journal_identity.node_id);
}

static void
note_report(MemberFlow *flow, uint32 node_id, uint64 incarnation, FlowReport *report)
{
	if (flow->node_id != node_id || flow->incarnation != incarnation)
		*flow = (MemberFlow) {.node_id = node_id, .incarnation = incarnation};

	/* A few bytes of DDL can take seconds.  That speed would throttle the writes that follow. */
	report->is_blocked |= worker.last_ddl_index > flow->replica.last.applied_index;
	flow_replica_note(&flow->replica, &flow_log, report);
}

/* Returns whether the member could take over, once it has caught up. */
static bool
follow_other(MemberFlow *flow, const MemberConfigItem *member)
{
	KnownNode	node;
	FlowReport	report;

	if (!find_report(member->node_id, &node) || !report_says_applying(&node.report))
	{
		*flow = (MemberFlow) {0};
		return false;
	}
	report = (FlowReport) {
		.said_ms = node.report.said_us / 1000,
		.applied_index = node.report.applied_index,
		.streamed_index = node.report.streamed_index,
		.lag_ms = reports_lag_of(&node),
		.round_trip_ms = reports_round_trip_ms(member->node_id),
		.is_blocked = node.report.blocked_by != 0,
		.batch_work = node.report.batch.work,
		.entry_bytes = node.report.batch.entry_bytes
	};
	note_report(flow, member->node_id, node.report.incarnation, &report);
	return could_lead(member) && !node.report.has_quarantine;
}

/* Returns the milliseconds that a read would have to wait here, as far as that can be told. */
static int64
follow_self(MemberFlow *flow)
{
	FlowReport	report = {
		.said_ms = (int64) worker_now_ms(),
		.applied_index = own_applied_index(),
		.lag_ms = reports_own_lag_ms(),
		.is_blocked = QuorumShmem->apply_blocked_by != 0
	};

	note_report(flow, worker.journal_identity.node_id, worker.incarnation, &report);
	if (report.lag_ms < SUCCESSOR_LAG_MS)
		return report.lag_ms;
	return Max(report.lag_ms, (int64) (flow->replica.backlog_s * 1000));
}

/*
 * The age of the entries from before this worker's start is not known, nor is their cost.  So the
 * node is not current until it has applied what was committed when it first heard a quorum.
 */
static bool
has_caught_up_once(const PaxosStatus *status)
{
	static bool has_goal = false;
	static uint64 goal_index;

	if (!has_goal && status->has_quorum)
	{
		has_goal = true;
		goal_index = Max(status->chosen_slot, status->leader_chosen_slot);
	}
	return has_goal && own_applied_index() >= goal_index;
}

static void
log_throttling(void)
{
	static Deadline next_message = 0;
	char		node_name[NAMEDATALEN];
	double		rate;
	uint32		node_id;

	if (!flow_control_is_active(&rate, &node_id) || !interval_is_due(&next_message, LOG_INTERVAL_MS))
		return;
	shmem_member_name(node_id, node_name, sizeof(node_name));
	ereport(LOG,
			(errmsg("flow control is delaying commits because no replica keeps up"),
			 rate == 0 ?
			 errdetail("Large transactions wait for the fastest replica, node \"%s\".", node_name) :
			 errdetail("The fastest replica, node \"%s\", allows %.0f bytes of log per second.",
					   node_name, rate),
			 errhint("See apply_backlog in quorum.nodes, and quorum.max_apply_lag.")));
}

void
successors_control_flow(const PaxosStatus *status)
{
	const FlowReplica *replicas[QUORUM_MAX_MEMBERS] = {0};
	uint32		replica_ids[QUORUM_MAX_MEMBERS] = {0};
	int			count = 0;
	int			limiting = 0;
	FlowLimit	limit;
	FlowState	state = {.node_count = worker.config.member_count};

	flow_log_mark(&flow_log, delivery_last(), (int64) worker_now_ms());
	for (int i = 0; i < worker.config.member_count; i++)
	{
		const MemberConfigItem *member = &worker.config.members[i];
		const FlowReplica *replica = &member_flows[i].replica;

		if (member->node_id == worker.journal_identity.node_id)
		{
			int64		read_wait_ms = follow_self(&member_flows[i]);

			/* A deadline, so that the node also stops being current if this worker hangs. */
			if (has_caught_up_once(status))
				state.current_until_us = deadline_in_ms(READ_HANGS_MS - read_wait_ms);
		}
		else if (follow_other(&member_flows[i], member))
		{
			replica_ids[count] = member->node_id;
			replicas[count++] = replica;
		}
		state.nodes[i].node_id = member->node_id;
		state.nodes[i].backlog_us =
			replica->is_known && replica->backlog_s >= 0 ? (int64) (replica->backlog_s * 1e6) : -1;
	}
	state.best_index = flow_rule_best_index(replicas, count, quorum_max_apply_lag_ms, &limiting);
	limit = flow_rule_limit(&flow_log, replicas, count, quorum_max_apply_lag_ms, &limiting);
	state.rate = limit.rate;
	state.least_bytes = limit.least_bytes;
	state.limiting_node_id = replica_ids[limiting];
	state.streams_lag = flow_rule_streams_lag(replicas, count, quorum_max_apply_lag_ms, worker.last_streamed_index);
	flow_control_publish(&state);
	log_throttling();
}

/* ---- who leads ---- */

/* With needs_proof, the result has only the nodes that have shown that they can commit. */
static Succession
look_at(const PaxosStatus *status, bool needs_proof)
{
	static Successor others[PAXOS_MAX_MEMBERS];
	NodeProblems problems;
	Succession	now = {
		.now_ms = (int64) worker_now_ms(),
		.election_timeout_ms = quorum_election_timeout_ms,
		.applied_index = own_applied_index(),
		.lag_ms = reports_own_lag_ms(),
		.others = others
	};

	node_problems_get(&problems);
	now.rank = problems_rank(&problems);
	now.cannot_serve = problems_find_obstacle(&problems) >= 0;
	for (uint32 p = 0; p < status->peer_count; p++)
	{
		const PaxosPeerStatus *peer = &status->peers[p];
		KnownNode	node;
		NodeReadiness verdict;

		if (!peer->link_up || !could_lead(member_config_find(&worker.config, peer->node_id)) ||
			!find_report(peer->node_id, &node) ||
			(needs_proof && node.report.proof != PROOF_GIVEN))
			continue;
		verdict = node_readiness(&node.report);
		others[now.other_count++] = (Successor) {
			.node_id = peer->node_id,
			.is_healthy = verdict.obstacle == NULL,
			.applied_index = node.report.applied_index,
			.lag_ms = reports_lag_of(&node),
			.heard_ms = node.said_at / 1000,
			.rank = verdict.rank
		};
	}
	return now;
}

static Succession
look_around(const PaxosStatus *status)
{
	return look_at(status, false);
}

/*
 * This turns false before the core would campaign.  As long as it is true a lagging node is not
 * held back, so that it can still be named in a switchover.
 */
bool
successors_note_leader(const PaxosStatus *status)
{
	uint64		max_wait_ms = (uint64) quorum_election_timeout_ms / 2;

	if (status->role == PAXOS_LEADER)
		return true;
	for (uint32 p = 0; p < status->peer_count; p++)
		if (status->peers[p].node_id == status->leader_id)
			return status->peers[p].link_up &&
				worker_now_ms() - status->peers[p].last_contact_ms < max_wait_ms;
	return false;
}

bool
successors_hold_back(const PaxosStatus *status)
{
	static CampaignHold hold;
	Succession	now = look_around(status);
	uint32		heard_leader_id = successors_note_leader(status) ? status->leader_id : 0;

	/* A campaign that has begun goes on: in a switchover the old leader is waiting for it. */
	return successor_rule_holds_back(&hold, &now, heard_leader_id) && status->role == PAXOS_FOLLOWER;
}

bool
successors_switch_over(const PaxosStatus *status)
{
	Succession	now = look_around(status);
	uint32		target_id = successor_rule_target(&now);

	return (target_id != 0 && worker_transfer(target_id)) || worker_transfer(0);
}

/* An election needs the journals of a majority.  Without them, this leader at least serves reads. */
static bool
successor_could_be_elected(const PaxosStatus *status)
{
	uint32		count = 0;

	if (!commit_watch_journal_is_slow())
		return true;
	for (uint32 p = 0; p < status->peer_count; p++)
	{
		KnownNode	node;

		count += status->peers[p].is_voter && status->peers[p].link_up &&
			known_nodes_find(status->peers[p].node_id, &node) && known_node_is_fresh(&node) &&
			node.report.proof == PROOF_GIVEN;
	}
	return count >= status->quorum_size;
}

void
successors_retreat(const PaxosStatus *status)
{
	static Retreat retreat;
	static uint64 served_ms = 0;	/* when this node last could serve, or did not lead */
	static bool has_tried = false;	/* to switch over, since then */
	NodeProblems problems;
	int			obstacle;		/* the ProblemKind that keeps this leader from serving */
	Succession	now;
	uint32		target_id;
	char		node_name[NAMEDATALEN];

	node_problems_get(&problems);
	obstacle = problems_find_obstacle(&problems);
	if (obstacle < 0 || status->role != PAXOS_LEADER)
	{
		served_ms = worker_now_ms();
		has_tried = false;
		return;
	}
	if (worker_now_ms() - served_ms < RETREAT_AFTER_MS || status->transfer_to != 0 ||
		(!commit_watch_is_stalled() && (!status->leader_is_ready || status->config_is_pending)) ||
		!successor_could_be_elected(status))
		return;
	now = look_at(status, true);
	target_id = successor_rule_retreat(&retreat, &now);
	if (target_id == 0)
		return;

	/*
	 * A switchover needs no write on this node.  But it cannot begin while the entries that this leader
	 * has adopted, or a change of members, wait for its journal.  The others then elect a successor.
	 */
	if (!(has_tried && commit_watch_is_stalled()) && worker_transfer(target_id))
	{
		has_tried = true;
		shmem_member_name(target_id, node_name, sizeof(node_name));
		ereport(LOG,
				(errmsg("switching over to node \"%s\", because this node %s",
						node_name, problem_kinds[obstacle].text),
				 errdetail("The check found that %s.", problems.details[obstacle]),
				 errhint("%s", problem_kinds[obstacle].remedy)));
	}
	else if (commit_watch_is_stalled())
	{
		paxos_set_may_lead(worker.core, false); /* until the new role is published */
		ereport(LOG,
				(errmsg("stepping down, because this node cannot commit and could not switch over"),
				 errdetail("The check found that %s.", problems.details[PROBLEM_CANNOT_COMMIT]),
				 errhint("%s", problem_kinds[PROBLEM_CANNOT_COMMIT].remedy)));
	}
}

static bool
takes_writes(const PaxosStatus *status)
{
	return own_applied_index() >= status->adopted_slot && !leader_term_is_elsewhere();
}

void
successors_pass_on(const PaxosStatus *status)
{
	static uint64 term = 0;
	static bool has_begun;
	static TermStart start;
	Succession	now;
	uint32		target_id;
	char		node_name[NAMEDATALEN];

	if (status->role != PAXOS_LEADER || !status->leader_is_ready)
		return;
	if (term != status->ballots_won)
	{
		term = status->ballots_won;
		has_begun = false;
		start = (TermStart) {0};
	}

	/* Once it has begun it has sessions to lose, so it stays even if it has to wait later. */
	has_begun |= takes_writes(status);
	if (has_begun)
		return;
	now = look_around(status);
	target_id = successor_rule_pass_on(&start, &now, status->adopted_slot);
	if (target_id == 0 || !worker_transfer(target_id))
		return;
	shmem_member_name(target_id, node_name, sizeof(node_name));
	ereport(LOG,
			(errmsg("switching over to node \"%s\", because this node has not applied the log",
					node_name),
			 errdetail("This node has applied the log up to index %llu of %llu.",
					   (unsigned long long) now.applied_index,
					   (unsigned long long) status->chosen_slot)));
}
