/*
 * follower_lease.c
 *	  The leader shares its lease (lease.c) with followers, which then read without a message.
 *
 * Process: consensus worker, tests.  A faulty clock can make a read stale or a write late, and
 * nothing else.
 *
 * Rules
 *	 1. A node that wants a lease puts its clock into each REPORT.
 *	 2. A HEARTBEAT grants it what is left of the leader's lease, as a time on that clock, but only
 *		if it has accepted everything that is proposed.
 *	 3. Until the grant has expired, the leader counts no slot as chosen that the holder has not
 *		accepted, and no configuration at all.
 *	 4. Until then the leader also promises no other ballot, and does not hand over.
 *	 5. The holder's read index is the last slot that it has reported as accepted.
 *
 * Proof.  During a grant a majority is bound: the leader by rule 4, and the others by lease.c.  So
 * no other ballot chooses anything.  In this ballot only the leader finds slots chosen, and no
 * client sees one earlier.  The holder has reported each of them: by rule 2 if it was proposed
 * before the grant, and otherwise by rule 3.  The holder's host publishes its state before it sends
 * a report, so the published index covers everything that any client has seen.  early_choice.c lets
 * followers find slots chosen too, and extends this proof.
 *
 * A successor needs no list of holders, because it is elected only after all grants have expired.
 * A leader that restarts keeps rule 4 by rule 3 of lease.c.
 *
 * By rule 2, a dead or lagging holder is not renewed, so it delays a write by at most one lease.
 * A holder that keeps up, but only slowly, would delay every write.  So one that is often much later
 * than both its distance and the majority explain gets no grant for a while.
 */
#include "paxos_internal.h"

#define ROUNDING_MS 3			/* three clock readings are rounded down */
#define PENALTY_LEASES 20		/* a holder that let a write wait in vain gets none for so long */
#define CROWDED_SLOTS 4			/* with so many open slots, nearly every read would meet a write */

/* A holder is late if it needs twice as long as expected, and so much more. */
#define LATE_MS 40

/* Three late acceptances in a row reach the limit, and so does a steady share of more than a fifth. */
#define LATE_POINTS 4
#define LATENESS_LIMIT (3 * LATE_POINTS)

/* So much of a duration on one clock has surely passed on any other. */
static uint64_t
safe_percent(const PaxosCore *core)
{
	return 100 - 2 * (uint64_t) core->settings.clock_drift_percent;
}

/* ---- holder ---- */

void
paxos_set_wants_lease(PaxosCore *core, bool wants_lease)
{
	core->wants_lease = wants_lease;
	if (!wants_lease)
		core->holds_until_ms = 0;
}

void
follower_lease_on_heartbeat(PaxosCore *core, const PaxosMessage *message)
{
	uint64_t	until_ms = min_u64(message->holder_ms, core->now_ms + core->settings.longest_lease_ms);

	if (until_ms == 0 || !core->wants_lease)
		return;

	/* The clock may have restarted with the node. */
	if (message->number != core->settings.incarnation)
		return;

	/* If this node has doubted its leader since the report, report_slot was reset. */
	acceptor_advance_report_slot(core);
	core->holds_until_ms = max_u64(core->holds_until_ms, until_ms);
}

void
follower_lease_fill_state(const PaxosCore *core, PaxosReadState *state)
{
	state->holds_until_ms = core->holds_until_ms;

	/*
	 * Rule 5.  A slot that is only accepted may never be chosen, so backends are not made to wait
	 * for it.  They ask the core, which also asks the leader (reads.c).
	 */
	if (core->holds_until_ms == 0 || core->report_slot > core->chosen_slot)
		return;
	state->chosen_slot = state->told_slot = core->chosen_slot;
	state->lease_until_ms = core->holds_until_ms;
}

PaxosSlot
follower_lease_read_index(const PaxosCore *core)
{
	return core->now_ms < core->holds_until_ms ? core->report_slot : 0;
}

/* ---- leader ---- */

static void
penalize(const PaxosCore *core, LeaseGrant *grant)
{
	grant->penalty_until_ms = core->now_ms + PENALTY_LEASES * (uint64_t) core->settings.lease_ms;
}

void
follower_leases_note_vote(PaxosCore *core, Slot *entry)
{
	if (core->now_ms < core->granted_until_ms && entry->majority_ms == 0 && config_is_quorum(core, entry->votes))
		entry->majority_ms = core->now_ms;
}

/* Called before the holder's vote is counted, so a holder that completes the majority is never late. */
static bool
is_late(const PaxosCore *core, const Peer *peer, const Slot *entry)
{
	uint64_t	expected_ms;

	if (entry->majority_ms == 0)
		return false;
	expected_ms = max_u64(proposer_usual_round_trip_ms(peer), entry->majority_ms - entry->proposed_ms);
	return core->now_ms - entry->proposed_ms > 2 * expected_ms + LATE_MS;
}

/* Only the oldest slot of a REPORT counts, so that one stall counts once. */
static void
judge_acceptance(PaxosCore *core, Peer *peer, const Slot *entry)
{
	LeaseGrant *grant = &peer->grant;

	if (entry == NULL || !ballot_equal(entry->proposed_ballot, core->ballot))
		return;

	/* The round trip says nothing about the time for a large value, and takes a while to measure. */
	if (entry->value->length >= LARGE_VALUE_BYTES || peer->round_trip_count < ROUND_TRIP_SAMPLES)
		return;
	if (!is_late(core, peer, entry))
	{
		grant->lateness -= grant->lateness > 0;
		return;
	}

	/* The count stays at the limit, so a node that is still slow loses its next lease at once. */
	grant->lateness = (uint32_t) min_u64(grant->lateness + LATE_POINTS, LATENESS_LIMIT);
	if (grant->lateness == LATENESS_LIMIT)
		penalize(core, grant);
}

void
follower_lease_on_report(PaxosCore *core, Peer *peer, const PaxosMessage *message)
{
	if (peer->grant.until_ms != 0 && message->accepted_slot > peer->grant.reported_slot)
		judge_acceptance(core, peer, window_get(core, peer->grant.reported_slot + 1));
	peer->grant.holder_ms = message->holder_ms;
	peer->grant.incarnation = message->incarnation;
	peer->grant.reported_slot = message->accepted_slot;
	peer->grant.asked_ms = core->now_ms;
	if (core->next_slot > core->chosen_slot + CROWDED_SLOTS)
		core->crowded_ms = core->now_ms;
}

bool
follower_leases_are_crowded(const PaxosCore *core)
{
	return is_within(core->crowded_ms, core->now_ms, core->settings.heartbeat_interval_ms);
}

static bool
may_grant(const PaxosCore *core, const LeaseGrant *grant)
{
	uint64_t	interval_ms = core->settings.heartbeat_interval_ms;

	if (grant->holder_ms == 0 || !is_within(grant->asked_ms, core->now_ms, 2 * interval_ms))
		return false;

	/* Rule 2. */
	if (grant->reported_slot + 1 < core->next_slot)
		return false;

	/* A sole voter leads again at once after a restart, when it has forgotten its grants. */
	if (config_quorum_size(core) == 1)
		return false;

	/* A configuration and a switchover wait for the grants to expire. */
	if (core->barrier_slot != 0 || core->transfer_to != 0)
		return false;

	/* The writers would pay more than the readers gain. */
	return core->now_ms >= grant->penalty_until_ms && !follower_leases_are_crowded(core);
}

void
follower_lease_grant(PaxosCore *core, Peer *peer, PaxosMessage *heartbeat)
{
	LeaseGrant *grant = &peer->grant;
	uint64_t	until_ms = may_grant(core, grant) ? lease_until_ms(core) : 0;
	uint64_t	left_ms;
	uint64_t	holder_now_ms;

	/* Writers need not wait for a node so distant that the grant would expire on the way. */
	if (until_ms <= core->now_ms + ROUNDING_MS + peer->round_trip_ms)
		return;

	/*
	 * The holder's clock shows at least holder_now_ms, because its stamp preceded the arrival of the
	 * report.  The rest of the leader's lease is already short enough for the slowest clock.
	 */
	left_ms = until_ms - core->now_ms;
	holder_now_ms = grant->holder_ms + (core->now_ms - grant->asked_ms) * safe_percent(core) / 100;
	heartbeat->holder_ms = holder_now_ms + left_ms - ROUNDING_MS;
	heartbeat->number = grant->incarnation;

	/* This clock may be the fastest, and the holder's the slowest. */
	grant->until_ms = max_u64(grant->until_ms, core->now_ms + left_ms * 100 / safe_percent(core));
	grant->slot = peer->accepted_slot;
	grant->granted_incarnation = max_u64(grant->granted_incarnation, grant->incarnation);

	/* Rule 4. */
	core->bound_to_none_ms = max_u64(core->bound_to_none_ms, grant->until_ms);
	core->granted_until_ms = max_u64(core->granted_until_ms, grant->until_ms);
}

/* Rule 3.  A configuration could remove a holder, or end the leader's lease early. */
bool
follower_leases_allow(const PaxosCore *core, const Slot *entry)
{
	for (uint32_t i = 0; i < core->config.member_count; i++)
	{
		const Peer *peer = &core->peers[i];

		if (peer->grant.until_ms == 0)
			continue;
		if (peer->accepted_slot < entry->slot || entry->value->kind == PAXOS_VALUE_CONFIG)
			return false;
	}
	return true;
}

void
follower_leases_expire(PaxosCore *core)
{
	if (core->now_ms < follower_leases_deadline(core))
		return;
	for (uint32_t i = 0; i < core->config.member_count; i++)
	{
		LeaseGrant *grant = &core->peers[i].grant;

		if (grant->until_ms == 0 || core->now_ms < grant->until_ms)
			continue;
		grant->until_ms = 0;

		/* Otherwise a holder with a crawling disk or a flapping link could delay every write. */
		if (core->peers[i].accepted_slot == grant->slot && grant->slot + 1 < core->next_slot)
			penalize(core, grant);
	}
	learner_advance(core);
}

uint64_t
follower_leases_deadline(const PaxosCore *core)
{
	uint64_t	deadline_ms = UINT64_MAX;

	for (uint32_t i = 0; i < core->config.member_count; i++)
		if (core->peers[i].grant.until_ms != 0)
			deadline_ms = min_u64(deadline_ms, core->peers[i].grant.until_ms);
	return deadline_ms;
}
