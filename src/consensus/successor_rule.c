/*
 * successor_rule.c
 *	  See successor_rule.h.
 */
#include "consensus/successor_rule.h"

#include <stddef.h>

static bool
is_current(const Successor *node)
{
	return node->is_healthy && node->lag_ms < SUCCESSOR_LAG_MS;
}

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

		/* A lesser problem is not worth waiting for a node that lags. */
		if (now->cannot_serve ? other->is_healthy : is_current(other) && other->rank < now->rank)
			return true;
	}
	return false;
}

static bool
is_better(const Successor *node, const Successor *than)
{
	if (is_current(node) != is_current(than))
		return is_current(node);
	if (is_current(node) && node->rank != than->rank)
		return node->rank < than->rank;
	return node->applied_index > than->applied_index;
}

static const Successor *
best_successor(const Succession *now)
{
	const Successor *best = NULL;

	for (int i = 0; i < now->other_count; i++)
		if (now->others[i].is_healthy && (best == NULL || is_better(&now->others[i], best)))
			best = &now->others[i];
	return best;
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

/* Among equals the core knows better: it takes the one with the most log, then the nearest. */
uint32_t
successor_rule_target(const Succession *now)
{
	const Successor *best = best_successor(now);

	for (int i = 0; best != NULL && i < now->other_count; i++)
		if (!is_current(&now->others[i]) || now->others[i].rank != best->rank)
			return best->node_id;
	return 0;
}

/*
 * The role only goes to a node that can serve, so it stays put when all disks are full.  That node
 * must be current, because it would take no writes until it had caught up.  The pause is for
 * problems that leave a node with the role, and come back with it.
 */
uint32_t
successor_rule_retreat(Retreat *retreat, const Succession *now)
{
	const Successor *best = best_successor(now);
	int64_t		since_ms = now->now_ms - retreat->last_ms;

	if (!now->cannot_serve || best == NULL || !is_current(best) || since_ms < retreat->pause_ms)
		return 0;
	if (retreat->pause_ms == 0 || since_ms > 2 * RETREAT_LONGEST_PAUSE_MS)
		retreat->pause_ms = RETREAT_FIRST_PAUSE_MS;
	else if ((retreat->pause_ms *= 2) > RETREAT_LONGEST_PAUSE_MS)
		retreat->pause_ms = RETREAT_LONGEST_PAUSE_MS;
	retreat->last_ms = now->now_ms;
	return best->node_id;
}

uint32_t
successor_rule_pass_on(TermStart *start, const Succession *now, uint64_t needed_index)
{
	const Successor *best = most_advanced(now);

	if (start->max_wait_ms == 0)
	{
		start->max_wait_ms = 2 * now->election_timeout_ms;
		if (start->max_wait_ms < SUCCESSOR_TIMEOUT_MS)
			start->max_wait_ms = SUCCESSOR_TIMEOUT_MS;
		start->waits_since_ms = now->now_ms;
	}

	/*
	 * Only to a node that could take writes at once.  Apply goes on in any role, so nothing would
	 * be gained by passing the role among nodes that all lag.
	 */
	if (now->now_ms - start->waits_since_ms < start->max_wait_ms || best == NULL ||
		best->applied_index < needed_index || best->applied_index <= now->applied_index)
		return 0;

	/* A switchover that fails stops the log for an election timeout, so retry ever less often. */
	start->waits_since_ms = now->now_ms;
	start->max_wait_ms *= 2;
	return best->node_id;
}
