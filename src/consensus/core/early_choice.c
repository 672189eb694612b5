/*
 * early_choice.c
 *	  Lets a distant follower learn that its proposal is chosen before the leader does, so that its
 *	  commit takes one round trip instead of two.
 *
 * Process: consensus worker, tests.  Every message here is optional: without it, the leader's
 * notice comes as usual.  A faulty clock can make a read stale, and nothing else.
 *
 * The leader tells the followers which acceptances it still waits for, and they send these to each
 * other.  With three voters, the leader's acceptance and the origin's are a majority.  But a holder
 * of a lease (follower_lease.c) must also know of the write, and the way from the origin through
 * the leader and the holder takes one and a half round trips.  So the origin warns the holders itself.
 *
 * Rules
 *	 1. The leader may vouch for an open slot that holds data.  The VOUCH says how many votes are
 *		missing for that slot and all before it, and names the voters that can give them.  It also
 *		names each holder that has not accepted the slot, with the incarnation that has the grant.
 *	 2. From then on, the leader gives no read index below that slot.  It gives none at all until
 *		the slot is chosen, because a slot that is only accepted may never be.
 *	 3. A named follower sends a VOTE to the other followers.  Like a REPORT, it says how far the
 *		log is accepted and durable there, in one ballot.
 *	 4. A follower that has accepted the slot takes the VOUCH as the leader's notice once it has the
 *		missing votes and a vote of each named holder, all in the ballot of the VOUCH.
 *	 5. An origin may announce a proposal to the other followers, in an INTENT.  One that answers
 *		with HOLD reads under no lease until it has delivered that proposal.
 *	 6. For the origin, a HOLD replaces the vote of a holder, but never a missing vote.  It counts
 *		only for the first slot that has the proposal, for the named incarnation, and for
 *		longest_lease_ms after the INTENT was sent.
 *	 7. If the proposal does not come, the hold ends when rule 6 no longer lets it count and one more
 *		lease has passed.  The reads that have met it then need the leader's answer.
 *	 8. None of these messages is sent to a node that may not know them.
 *
 * Proof that the slot is chosen.  A majority has accepted it and all open slots before it, durably
 * and in one ballot.  The leader does the counting, under the configuration of its delivered prefix.
 * Nothing is proposed after an open configuration, and the slot itself holds data, so that
 * configuration is in force for all these slots (proposer.c).  The follower's own configuration does
 * not matter, and neither learners nor witnesses are special.
 *
 * Proof that no read misses the slot once a client may have seen it.
 *	 - The leader's reads, and those that it answers for others, are covered by rule 2.
 *	 - A holder that the VOUCH does not name has reported the slot.  Or it gets its grant later, and
 *	   then only after it has accepted everything that is proposed.  So does a named holder that
 *	   restarts.
 *	 - A named holder that has voted is covered as by a REPORT.
 *	 - A named holder that has sent HOLD waits for the proposal, and so for this slot, by rules 5
 *	   and 6.  Each grant that it got without having the slot is older than the VOUCH, and so older
 *	   than the origin's last use of the HOLD.  By rule 7, it has expired when the hold ends.
 *	 - A later leader, after a failover or a switchover, has the promise of a voter that had accepted
 *	   the slot before.  It serves reads and grants leases only after it has delivered the slot.  So
 *	   it does not matter whether the sender of a VOUCH still leads, or still runs.
 *	 - An earlier leader's lease and grants had expired before this one could propose (lease.c).
 *
 * quorum.force_new_cluster() keeps what its node has accepted, whoever knew that it was chosen.
 *
 * The price is that the leader's readers wait for a follower's write, as the holders' readers do.
 * So the leader vouches only for a distant origin, and only while few slots are open.  An origin
 * announces its proposals only if the leader has vouched for its last one.
 */
#include "paxos_internal.h"

#include <string.h>

#define ROUNDING_MS 3			/* three clock readings are rounded down */

void
paxos_allow_early_choice(PaxosCore *core, uint32_t node_id, bool is_allowed)
{
	Peer	   *peer = config_peer(core, node_id);

	if (peer != NULL)
		peer->knows_early_choice = is_allowed;
}

static void
send_to_peer(PaxosCore *core, const Peer *peer, PaxosMessage *message)
{
	/* Rule 8.  A node of release 1.5 would close the link. */
	if (peer->knows_early_choice)
		core_send(core, peer->node_id, message);
}

static void
send_to_followers(PaxosCore *core, PaxosMessage *message)
{
	for (uint32_t i = 0; i < core->config.member_count; i++)
		if ((int) i != core->self_index && core->peers[i].node_id != core->leader_id)
			send_to_peer(core, &core->peers[i], message);
}

bool
early_choice_is_pending(const PaxosCore *core)
{
	/* Rules 2 and 5. */
	return is_leader(core) ? core->early.vouched_slot > core->chosen_slot : core->early.hold_count > 0;
}

/* ---- leader ---- */

static bool
is_worth_vouching(PaxosCore *core, const Slot *entry)
{
	const Peer *origin = config_peer(core, entry->value->id.origin);

	/* Rule 1.  A configuration has to wait until all grants have expired. */
	if (entry->value->kind != PAXOS_VALUE_DATA)
		return false;
	return origin != NULL && origin->knows_early_choice &&
		proposer_usual_round_trip_ms(origin) >= core->settings.distant_ms;
}

/* Rule 1.  `votes` has the members that have accepted this slot and all open ones before it. */
static void
vouch(PaxosCore *core, Slot *entry, uint32_t votes)
{
	uint32_t	missing_votes = config_quorum_size(core);
	uint32_t	voters = 0;
	uint32_t	holders = 0;
	PaxosMessage *message;

	for (uint32_t i = 0; i < core->config.member_count; i++)
	{
		const Peer *peer = &core->peers[i];

		if (peer->is_voter && (votes >> i & 1) == 0)
			voters |= 1u << i;
		else if (peer->is_voter && missing_votes > 0)
			missing_votes--;
		if (peer->grant.until_ms != 0 && peer->accepted_slot < entry->slot)
			holders |= 1u << i;
	}
	if (missing_votes == 0)
		voters = 0;

	/* Send it again when a REPORT shortens the list: the way through the leader may be faster. */
	if (entry->named_voters == voters && entry->named_holders == holders)
		return;
	entry->named_voters = (uint16_t) voters;
	entry->named_holders = (uint16_t) holders;

	/* Rule 2.  The host publishes the end of the lease before it sends the message. */
	core->early.vouched_slot = max_u64(core->early.vouched_slot, entry->slot);

	message = core_new_message(core, PAXOS_MESSAGE_VOUCH);
	message->ballot = core->ballot;
	message->first_slot = entry->slot;
	message->number = missing_votes;
	message->incarnation = core->settings.incarnation;
	message->durable_position = core->durable_position;
	for (uint32_t i = 0; i < core->config.member_count; i++)
		if (((voters | holders) >> i & 1) != 0)
			message->named[message->named_count++] = (PaxosNamedNode) {
				.node_id = core->peers[i].node_id,
				.is_voter = (voters >> i & 1) != 0,
				.is_holder = (holders >> i & 1) != 0,
				.incarnation = core->peers[i].grant.granted_incarnation
			};
	send_to_followers(core, message);
}

static void
vouch_for_open_slots(PaxosCore *core)
{
	uint32_t	votes = UINT32_MAX;

	/* Under many concurrent writes, the leader's readers would wait nearly all the time. */
	if (core->next_slot > core->chosen_slot + 1 + EARLY_SLOTS || follower_leases_are_crowded(core))
		return;
	for (PaxosSlot slot = core->chosen_slot + 1; slot < core->next_slot; slot++)
	{
		Slot	   *entry = window_get(core, slot);

		PAXOS_ASSERT(entry != NULL && ballot_equal(entry->proposed_ballot, core->ballot));
		votes &= entry->votes;

		/* The origin would need a third node's vote, so wait for this node's disk. */
		if (core->self_index < 0 || (votes >> core->self_index & 1) == 0)
			return;
		if (is_worth_vouching(core, entry))
			vouch(core, entry, votes);
	}
}

/* ---- origin ---- */

/* Rule 5.  Called whenever a proposal is forwarded. */
void
early_choice_announce(PaxosCore *core, uint64_t sequence)
{
	Intent	   *intent = &core->early.intents[sequence % EARLY_SLOTS];
	PaxosMessage *message;

	/* A proposal is announced only once, so every HOLD is younger than the time that is noted. */
	if (!core->early.announces || core->outstanding_count > EARLY_SLOTS || sequence <= intent->sequence)
		return;
	*intent = (Intent) {.sequence = sequence, .until_ms = core->now_ms + core->settings.longest_lease_ms};
	message = core_new_message(core, PAXOS_MESSAGE_INTENT);
	message->incarnation = core->settings.incarnation;
	message->number = sequence;
	send_to_followers(core, message);
}

static void
on_hold(PaxosCore *core, uint32_t from, const PaxosMessage *message)
{
	Intent	   *intent = &core->early.intents[message->number % EARLY_SLOTS];

	/* Rule 6.  Sequences start over when this node restarts. */
	if (message->origin_incarnation != core->settings.incarnation)
		return;
	if (message->number == intent->sequence && intent->holder_count < PAXOS_MAX_MEMBERS)
		intent->holders[intent->holder_count++] =
			(PaxosNamedNode) {.node_id = from, .incarnation = message->incarnation};
}

/* Does the proposal take effect in this slot?  This node has accepted everything up to it. */
static bool
is_first_slot_of(const PaxosCore *core, PaxosProposalId id, PaxosSlot slot)
{
	if (paxos_origins_is_duplicate(&core->origins, id))
		return false;
	for (PaxosSlot next = core->delivered_slot + 1; next <= slot; next++)
		if (proposal_id_equal(window_get(core, next)->value->id, id))
			return next == slot;
	return false;
}

/* Rule 6. */
static bool
has_hold(const PaxosCore *core, const PaxosNamedNode *holder, PaxosSlot slot)
{
	for (int i = 0; i < EARLY_SLOTS; i++)
	{
		const Intent *intent = &core->early.intents[i];
		PaxosProposalId id = {core->settings.node_id, core->settings.incarnation, intent->sequence};

		if (core->now_ms >= intent->until_ms)
			continue;
		if (!is_first_slot_of(core, id, slot))
			continue;
		for (uint32_t j = 0; j < intent->holder_count; j++)
			if (intent->holders[j].node_id == holder->node_id &&
				intent->holders[j].incarnation == holder->incarnation)
				return true;
	}
	return false;
}

/* ---- holder ---- */

/* Rule 7.  The origin's clock may be the slowest, and this one the fastest. */
static uint64_t
hold_duration_ms(const PaxosCore *core)
{
	uint64_t	lease_ms = core->settings.longest_lease_ms;
	uint64_t	counts_for_ms = lease_ms * 100 / (100 - 2 * core->settings.clock_drift_percent);

	return counts_for_ms + lease_ms + ROUNDING_MS;
}

/* Rule 5.  The host publishes the end of the lease before it sends the answer. */
static void
on_intent(PaxosCore *core, const Peer *origin, const PaxosMessage *message)
{
	EarlyChoice *early = &core->early;
	PaxosProposalId id = {origin->node_id, message->incarnation, message->number};
	PaxosMessage *answer;

	if (!core->wants_lease || early->hold_count == MAX_HOLDS || paxos_origins_is_duplicate(&core->origins, id))
		return;
	early->holds[early->hold_count++] =
		(Hold) {.id = id, .number = ++early->last_hold, .until_ms = core->now_ms + hold_duration_ms(core)};
	answer = core_new_message(core, PAXOS_MESSAGE_HOLD);
	answer->incarnation = core->settings.incarnation;
	answer->origin_incarnation = id.incarnation;
	answer->number = id.sequence;
	send_to_peer(core, origin, answer);
}

uint64_t
early_choice_newest_hold(const PaxosCore *core)
{
	return core->early.hold_count > 0 ? core->early.last_hold : 0;
}

bool
early_choice_holds_up_to(const PaxosCore *core, uint64_t number)
{
	return core->early.hold_count > 0 && core->early.holds[0].number <= number;
}

static void
remove_hold(EarlyChoice *early, uint32_t index)
{
	early->hold_count--;
	memmove(&early->holds[index], &early->holds[index + 1], (early->hold_count - index) * sizeof(Hold));
}

void
early_choice_delivered(PaxosCore *core, const Slot *entry)
{
	EarlyChoice *early = &core->early;

	if (entry->value->id.origin == core->settings.node_id)
		early->announces = early->vouchers[entry->slot % EARLY_SLOTS].slot == entry->slot;

	/* Rule 5. */
	for (uint32_t i = early->hold_count; i > 0; i--)
		if (proposal_id_equal(early->holds[i - 1].id, entry->value->id))
			remove_hold(early, i - 1);
}

/* Rule 7.  It needs no deadline, because a lease is renewed only by messages, and a flush follows those. */
static void
expire_holds(PaxosCore *core)
{
	while (core->early.hold_count > 0 && core->now_ms >= core->early.holds[0].until_ms)
	{
		remove_hold(&core->early, 0);
		reads_hold_expired(core);
	}
}

/* ---- any follower ---- */

/* Rule 3. */
static void
vote_if_named(PaxosCore *core, const Voucher *voucher)
{
	bool		is_named = false;
	PaxosMessage *vote;

	for (uint32_t i = 0; i < voucher->named_count; i++)
		is_named |= voucher->named[i].node_id == core->settings.node_id;
	if (!is_named || voucher->slot <= core->early.voted_slot)
		return;
	PAXOS_ASSERT(ballot_equal(core->leader_ballot, core->promised_ballot));
	vote = core_new_message(core, PAXOS_MESSAGE_VOTE);
	vote->ballot = core->leader_ballot;
	vote->accepted_slot = core->early.voted_slot = core->report_slot;
	vote->incarnation = core->settings.incarnation;
	vote->durable_position = core->durable_position;
	send_to_followers(core, vote);
}

static bool
has_vote(PaxosCore *core, uint32_t node_id, const Voucher *voucher)
{
	const Peer *peer = config_peer(core, node_id);

	if (node_id == core->settings.node_id)
		return true;			/* early_choice_advance() has checked it */
	return peer != NULL && peer->vote_slot >= voucher->slot && ballot_equal(peer->vote_ballot, voucher->ballot);
}

/* Rules 4 and 6. */
static bool
is_complete(PaxosCore *core, const Voucher *voucher)
{
	uint64_t	vote_count = 0;

	for (uint32_t i = 0; i < voucher->named_count; i++)
	{
		const PaxosNamedNode *node = &voucher->named[i];

		if (has_vote(core, node->node_id, voucher))
			vote_count += node->is_voter;
		else if (node->is_holder && !has_hold(core, node, voucher->slot))
			return false;
	}
	return vote_count >= voucher->missing_votes;
}

/* The caller goes on with learner_advance(). */
void
early_choice_advance(PaxosCore *core)
{
	for (int i = 0; i < EARLY_SLOTS; i++)
	{
		const Voucher *voucher = &core->early.vouchers[i];

		if (voucher->slot <= core->leader_chosen_slot)
			continue;

		/* Rules 3 and 4.  report_slot is about the ballot that this node follows. */
		if (!ballot_equal(voucher->ballot, core->leader_ballot))
			continue;
		if (voucher->slot > core->report_slot)
			continue;
		vote_if_named(core, voucher);
		if (is_complete(core, voucher))
			core->leader_chosen_slot = voucher->slot;
	}
}

/* A VOUCH may overtake its ACCEPT, so it is kept outside the window of slots. */
static void
on_vouch(PaxosCore *core, uint32_t from, const PaxosMessage *message)
{
	Voucher    *voucher = &core->early.vouchers[message->first_slot % EARLY_SLOTS];

	if (message->ballot.node_id != from)
		return;
	voucher->ballot = message->ballot;
	voucher->slot = message->first_slot;
	voucher->missing_votes = message->number;
	voucher->named_count = message->named_count;
	memcpy(voucher->named, message->named, sizeof(voucher->named));
}

void
early_choice_on_message(PaxosCore *core, uint32_t from, const PaxosMessage *message)
{
	Peer	   *peer = config_peer(core, from);

	if (peer == NULL)
		return;
	if (message->type == PAXOS_MESSAGE_VOUCH)
		on_vouch(core, from, message);
	else if (message->type == PAXOS_MESSAGE_INTENT)
		on_intent(core, peer, message);
	else if (message->type == PAXOS_MESSAGE_HOLD)
		on_hold(core, from, message);
	else
	{
		PAXOS_ASSERT(message->type == PAXOS_MESSAGE_VOTE);
		peer->vote_ballot = message->ballot;
		peer->vote_slot = message->accepted_slot;
	}
	early_choice_advance(core);
	learner_advance(core);
}

void
early_choice_flush(PaxosCore *core)
{
	if (is_leader(core))
		vouch_for_open_slots(core);
	expire_holds(core);
}
