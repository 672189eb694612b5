/*
 * successor_rule.c
 *	  See successor_rule.h.
 */
#include "consensus/successor_rule.h"

#include <stddef.h>

/*
 * A report never shows more than its node has applied by now.  So the healthy node that has applied
 * most sees nobody ahead, and the nodes cannot all wait for each other.  That node may be unable to
 * win all the same, which is why the wait is bounded.
 */
bool
successor_rule_holds_back(CampaignHold *hold, const Succession *now, uint32_t heard_leader_id)
{
	if (heard_leader_id != 0)
	{
		*hold = (CampaignHold) {.last_leader_id = heard_leader_id};
		return false;
	}
	if (!hold->is_leaderless)
	{
		hold->is_leaderless = true;
		hold->leaderless_since_ms = now->now_ms;
	}
	if (now->now_ms - hold->leaderless_since_ms >= SUCCESSOR_HOLD_ELECTIONS * now->election_timeout_ms)
		return false;

	for (int i = 0; i < now->other_count; i++)
	{
		const Successor *other = &now->others[i];

		/* The last report of a leader that has just died looks excellent. */
		if (other->node_id == hold->last_leader_id && other->heard_ms <= hold->leaderless_since_ms)
			continue;

		/* A clear lead, because nodes that overtake each other would restart each other's timers. */
		if (other->is_healthy && other->applied_index > now->applied_index &&
			other->lag_ms + SUCCESSOR_LAG_MS <= now->lag_ms)
			return true;
	}
	return false;
}

static bool
is_current(const Successor *node)
{
	return node->is_healthy && node->lag_ms < SUCCESSOR_LAG_MS;
}

static const Successor *
most_advanced(const Succession *now)
{
	const Successor *best = NULL;

	for (int i = 0; i < now->other_count; i++)
	{
		const Successor *other = &now->others[i];

		if (other->is_healthy && (best == NULL || other->applied_index > best->applied_index))
			best = other;
	}
	return best;
}

/* If all are current, the core knows better: it takes the one with the most log, then the nearest. */
uint32_t
successor_rule_target(const Succession *now)
{
	const Successor *best = most_advanced(now);

	for (int i = 0; best != NULL && i < now->other_count; i++)
		if (!is_current(&now->others[i]))
			return best->node_id;
	return 0;
}

uint32_t
successor_rule_pass_on(TermStart *start, const Succession *now, uint64_t needed_index)
{
	const Successor *best = most_advanced(now);

	if (start->patience_ms == 0)
	{
		start->patience_ms = 2 * now->election_timeout_ms;
		if (start->patience_ms < SUCCESSOR_PATIENCE_MS)
			start->patience_ms = SUCCESSOR_PATIENCE_MS;
		start->waits_since_ms = now->now_ms;
	}

	/*
	 * Only to a node that could take writes at once.  Apply goes on in any role, so nothing would
	 * be gained by passing the role among nodes that all lag.
	 */
	if (now->now_ms - start->waits_since_ms < start->patience_ms || best == NULL ||
		best->applied_index < needed_index || best->applied_index <= now->applied_index)
		return 0;

	/* A switchover that fails stops the log for an election timeout, so retry ever less often. */
	start->waits_since_ms = now->now_ms;
	start->patience_ms *= 2;
	return best->node_id;
}
