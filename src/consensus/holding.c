/*
 * holding.c
 *	  Log holds in the consensus worker; see base/node/log_holds.h.
 *
 * A physical copy can follow the log if it gets a log snapshot at its own index, and the entries
 * after it.  A log snapshot can be advanced, but not taken back.  So quorum.hold_log() stops both
 * the compactor and the removal of segments.  Once the node is a member it has its log snapshot,
 * and only the segments are kept, until it has caught up.  A member that makes a logical copy gets
 * that second kind of hold without asking.
 *
 * Only the leader changes holds, by configuration entries.  But every node limits its own disk: it
 * ignores a hold for as long as that would keep more than its limit, or fill the disk (log_limits.c).
 *
 * Nothing that the consensus rests on depends on a hold.  Without one, a node copies the tables.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "base/node/config.h"
#include "consensus/holding.h"
#include "consensus/log_limits.h"
#include "consensus/worker_internal.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "log/entries/chosen_log.h"

#define MEMBER_HOLD_US USECS_PER_DAY
#define NEAR_END_ENTRIES 64

static uint64
megabytes(int setting)
{
	return (uint64) setting * 1024 * 1024;
}

/* ---- on every node ---- */

static bool
is_too_large(const LogHold *hold)
{
	return log_limits_exceeds_hold(trimming_bytes_from(hold->from_index));
}

HoldLimits
holding_limits(void)
{
	HoldLimits	limits = {PG_UINT64_MAX, PG_UINT64_MAX};

	for (int i = 0; i < worker.config.holds.count; i++)
	{
		const LogHold *hold = &worker.config.holds.items[i];

		if (hold->state != HOLD_ACTIVE || is_too_large(hold))
			continue;
		limits.first_kept = Min(limits.first_kept, hold->from_index);
		if (hold->awaits_clone)
			limits.newest_snapshot = Min(limits.newest_snapshot, hold->from_index - 1);
	}
	return limits;
}

void
holding_publish(void)
{
	PublishedHolds published = {.holds = worker.config.holds};

	for (int i = 0; i < published.holds.count; i++)
		if (published.holds.items[i].state == HOLD_ACTIVE)
			published.retained_bytes[i] = trimming_bytes_from(published.holds.items[i].from_index);
	log_holds_publish(&published);
}

/* ---- beginning a hold ---- */

static void
drop_hold(LogHolds *holds, LogHold *hold)
{
	holds->count--;
	memmove(hold, hold + 1, (holds->items + holds->count - hold) * sizeof(LogHold));
}

/* The active hold of that name, or else a new one from `from_index`.  NULL: there is no room. */
static LogHold *
find_or_begin(LogHolds *holds, const char *node_name, uint64 from_index)
{
	LogHold    *hold = log_holds_find(holds, node_name);

	if (hold != NULL && hold->state == HOLD_ACTIVE)
		return hold;
	if (hold == NULL && holds->count < MAX_LOG_HOLDS)
		hold = &holds->items[holds->count++];
	for (int i = 0; hold == NULL && i < holds->count; i++)
		if (holds->items[i].state != HOLD_ACTIVE)
			hold = &holds->items[i];
	if (hold == NULL)
		return NULL;
	*hold = (LogHold) {.from_index = from_index};
	strlcpy(hold->node_name, node_name, NAMEDATALEN);
	return hold;
}

/*
 * What a copy that begins now may lack.  It can be taken from any node that needs no clone itself,
 * so the slowest one counts, and it needs all chunks of the transactions that are being streamed.
 */
static uint64
first_index_for_clone(void)
{
	uint64		index = Min(delivery_state_index(), turn_is_initialised() ? turn_applied_index() : 0);

	for (int i = 0; i < worker.config.member_count; i++)
	{
		KnownNode	node;

		if (known_nodes_find(worker.config.members[i].node_id, &node) && known_node_is_fresh(&node) &&
			node.report.has_applied_index && (node.report.problems.kinds & PROBLEM_BIT(PROBLEM_NEEDS_CLONE)) == 0)
			index = Min(index, node.report.applied_index);
	}
	return Max(index + 1, chosen_log_first_held());
}

bool
holding_change(MemberConfig *config, const MemberChange *change)
{
	LogHold    *hold;

	if (change->kind == MEMBER_RELEASE_LOG)
	{
		hold = log_holds_find(&config->holds, change->node_name);
		if (hold != NULL)
			drop_hold(&config->holds, hold);
		return hold != NULL;
	}
	hold = find_or_begin(&config->holds, change->node_name, first_index_for_clone());
	if (hold == NULL)
		return false;
	hold->awaits_clone = true;
	hold->expires_at = GetCurrentTimestamp() + change->hold_us;
	return true;
}

/* The index of the member's copy is not known here, so a new hold keeps all that is left. */
void
holding_add_member(MemberConfig *config, const MemberConfigItem *member)
{
	LogHold    *hold;

	if (member->is_witness)
		return;
	hold = find_or_begin(&config->holds, member->node_name, chosen_log_first_held());
	if (hold == NULL)
		return;
	hold->awaits_clone = false;
	hold->node_id = member->node_id;
	hold->expires_at = Max(hold->expires_at, GetCurrentTimestamp() + MEMBER_HOLD_US);
}

/* ---- ending a hold ---- */

/* 0: not known. */
static uint64
delivered_by(const PaxosStatus *status, uint32 node_id)
{
	if (node_id == worker.journal_identity.node_id)
		return status->delivered_slot;
	for (uint32 p = 0; p < status->peer_count; p++)
		if (status->peers[p].node_id == node_id)
			return status->peers[p].delivered_slot;
	return 0;
}

/* The member follows the log, and the retention is ample for what it still lacks. */
static bool
has_caught_up(const PaxosStatus *status, uint32 node_id)
{
	uint64		delivered = delivered_by(status, node_id);

	if (delivered == 0 || delivered + 1 < chosen_log_first_held())
		return false;
	return delivered + NEAR_END_ENTRIES >= status->chosen_slot ||
		trimming_bytes_from(delivered + 1) <= log_limits_retention_bytes() / 2;
}

void
holding_drop_finished(MemberConfig *config, const PaxosStatus *status)
{
	for (int i = config->holds.count - 1; i >= 0; i--)
	{
		LogHold    *hold = &config->holds.items[i];
		bool		is_member = member_config_find(config, hold->node_id) != NULL;

		/* A member that is being rebuilt is removed first, and its successor needs the hold. */
		if (!is_member && hold->awaits_clone)
			hold->node_id = 0;
		else if (!is_member || has_caught_up(status, hold->node_id))
			drop_hold(&config->holds, hold);
	}
}

/* ---- the leader's round ---- */

/* A member that was away for too long, and now copies the tables. */
static bool
needs_hold(const PaxosStatus *status, const MemberConfigItem *member)
{
	KnownNode	node;

	return !member->is_witness && known_nodes_find(member->node_id, &node) &&
		known_node_is_fresh(&node) && node.report.copy_state == COPY_RUNNING &&
		node.report.chosen_index + 1 < chosen_log_first_held() &&
		!has_caught_up(status, member->node_id);
}

static LogHoldState
state_by_limits(const LogHold *hold)
{
	if (hold->state != HOLD_ACTIVE)
		return hold->state;
	if (is_too_large(hold))
		return HOLD_TOO_LARGE;
	return GetCurrentTimestamp() >= hold->expires_at ? HOLD_EXPIRED : HOLD_ACTIVE;
}

/* A learner's promotion ends its hold without a further entry, so wait for it while that is free. */
static bool
is_worth_ending(const LogHold *hold, const PaxosStatus *status)
{
	const MemberConfigItem *member = member_config_find(&worker.config, hold->node_id);

	return member != NULL && has_caught_up(status, hold->node_id) &&
		(member->is_voter || !member->as_voter ||
		 trimming_bytes_from(hold->from_index) > megabytes(quorum_log_keep_size_mb));
}

static void
report_lost(const LogHold *hold)
{
	ereport(WARNING,
			(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
			 errmsg("the log is no longer held for node \"%s\"", hold->node_name),
			 hold->state == HOLD_EXPIRED ? errdetail("The hold has expired.") :
			 errdetail("The log since index " UINT64_FORMAT " exceeds quorum.log_hold_size, or the "
					   "free disk space has fallen below the limit of the log retention.", hold->from_index),
			 errhint("Raise the limit, call quorum.hold_log() again, and take a new copy.")));
}

void
holding_run(const PaxosStatus *status)
{
	MemberConfig config;
	bool		is_changed = false;

	if (status->role != PAXOS_LEADER || !status->leader_is_ready || status->config_is_pending)
		return;
	config = worker.config;
	for (int i = 0; i < config.holds.count; i++)
	{
		LogHold    *hold = &config.holds.items[i];
		LogHoldState state = state_by_limits(hold);

		is_changed |= state != hold->state || is_worth_ending(hold, status);
		hold->state = state;
	}
	for (int i = 0; i < config.member_count && config.holds.count < MAX_LOG_HOLDS; i++)
	{
		const MemberConfigItem *member = &config.members[i];

		if (log_holds_find(&config.holds, member->node_name) == NULL && needs_hold(status, member))
		{
			holding_add_member(&config, member);
			is_changed = true;
		}
	}
	if (is_changed)
	{
		LogHolds	before = worker.config.holds;

		if (!members_propose_config(&config, proposal_next_sequence()))
			return;
		for (int i = 0; i < before.count; i++)
			if (config.holds.items[i].state != before.items[i].state)
				report_lost(&config.holds.items[i]);
	}
}
