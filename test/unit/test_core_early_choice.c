/*
 * test_core_early_choice.c
 *	  A follower's commit in one round trip: what it gains, and each rule of early_choice.c.
 *
 * A frame takes 10 ms and a heartbeat is sent every 20.  Node 1 leads, node 2 is the origin, and
 * node 3 is another follower.  To test a rule of a follower, it is isolated and gets only the
 * messages that the test makes up.
 */
#include "core_cluster.h"

#define LEASE_MS UINT64_C(100)
#define ONE_WAY_MS 10
#define LEADER 1
#define ORIGIN 2
#define THIRD 3

static const PaxosNamedNode origin_as_voter = {.node_id = ORIGIN, .is_voter = true};
static const PaxosNamedNode third_as_voter = {.node_id = THIRD, .is_voter = true};
static const PaxosNamedNode third_as_holder = {.node_id = THIRD, .is_holder = true, .incarnation = 1};

static PaxosBallot ballot;		/* the leader's */
static PaxosSlot slot;			/* the first free one after the start */

static void
allow(uint32_t id, uint32_t peer_id, bool is_allowed)
{
	paxos_allow_early_choice(cluster.nodes[id].core, peer_id, is_allowed);
}

/* In half round trips, rounded down: the nodes' loops add a few milliseconds. */
static uint64_t
trips_of_write(uint32_t id)
{
	int			before;
	uint64_t	began_ms;

	run(LEASE_MS);
	before = times_effective(id, "w");
	began_ms = cluster.now_ms;
	propose(id, "w");
	while (times_effective(id, "w") == before && cluster.now_ms < began_ms + 10 * LEASE_MS)
		run(1);
	return (cluster.now_ms - began_ms) / ONE_WAY_MS;
}

static void
start_with(PaxosConfig config, uint32_t lease_ms, uint32_t distant_ms)
{
	start_cluster(0, 64);
	cluster.lease_ms = lease_ms;
	cluster.distant_ms = distant_ms;
	for (uint32_t id = 1; id <= config.member_count; id++)
	{
		bootstrap_node(id, &config);
		cluster.farther_ms[id] = ONE_WAY_MS;
		paxos_set_may_lead(cluster.nodes[id].core, id == LEADER);
		paxos_set_wants_lease(cluster.nodes[id].core, !config.members[id - 1].is_witness);
		for (uint32_t peer_id = 1; peer_id <= config.member_count; peer_id++)
			allow(id, peer_id, true);
	}
	ok_quietly(run_until_leader() == LEADER, "node 1 leads");
	run(2 * LEASE_MS);
	trips_of_write(ORIGIN);		/* from now on it announces its proposals */
	run(LEASE_MS);
	ballot = status_of(LEADER).ballot;
	slot = status_of(LEADER).chosen_slot + 1;
}

static void
start(void)
{
	start_with(make_config(3, 0), LEASE_MS, ONE_WAY_MS);
}

static unsigned
sent_by_all(PaxosMessageType type)
{
	unsigned	count = 0;

	for (uint32_t id = 1; id <= CLUSTER_NODES; id++)
		count += cluster.nodes[id].sent[type];
	return count;
}

static bool
reads_locally(uint32_t id)
{
	return cluster.now_ms < cluster.nodes[id].read_state.lease_until_ms;
}

static void
begin_read(uint32_t id)
{
	step(id, (PaxosEvent) {.type = PAXOS_EVENT_READ, .read_id = 7});
}

static bool
read_has_seen(uint32_t id, PaxosSlot wanted)
{
	const Node *node = &cluster.nodes[id];

	return node->read_count == 1 && node->reads[0].ok && node->reads[0].read_index >= wanted;
}

/* ---- the gain ---- */

static void
round_trips(void)
{
	PaxosConfig with_witness = make_config(3, 0);

	start();
	ok(reads_locally(ORIGIN) && reads_locally(THIRD) && trips_of_write(ORIGIN) == 2,
	   "with leases, a follower commits in one round trip");
	ok(trips_of_write(THIRD) == 3 && trips_of_write(THIRD) == 2, "its first commit takes one and a half");
	ok(trips_of_write(LEADER) == 2, "the leader commits in one");
	stop_cluster();

	start_with(make_config(3, 0), 0, ONE_WAY_MS);
	ok(trips_of_write(THIRD) == 2, "without leases, a follower commits in one round trip");
	stop_cluster();

	with_witness.members[THIRD - 1].is_witness = true;
	start_with(with_witness, LEASE_MS, ONE_WAY_MS);
	ok(trips_of_write(ORIGIN) == 2, "so it does beside a witness");
	stop_cluster();

	start_with(make_config(3, 1), LEASE_MS, ONE_WAY_MS);
	ok(trips_of_write(ORIGIN) == 2, "and beside a learner with a lease");
	ok(trips_of_write(4) == 3 && trips_of_write(4) == 3, "a learner needs a voter's vote, and one and a half");
	stop_cluster();

	start_with(make_config(5, 0), LEASE_MS, ONE_WAY_MS);
	ok(trips_of_write(ORIGIN) == 3, "so does one of five voters");
	stop_node(THIRD);
	stop_node(4);
	run(2 * LEASE_MS);
	ok(trips_of_write(ORIGIN) == 3, "any voter's vote will do");
	stop_cluster();
}

static void
only_at_a_distance(void)
{
	start_with(make_config(3, 0), LEASE_MS, 3 * ONE_WAY_MS);
	ok(trips_of_write(ORIGIN) == 4, "a near follower waits for the leader's notice");
	ok(sent_by_all(PAXOS_MESSAGE_VOUCH) + sent_by_all(PAXOS_MESSAGE_VOTE) + sent_by_all(PAXOS_MESSAGE_INTENT) +
	   sent_by_all(PAXOS_MESSAGE_HOLD) == 0, "and no node sends any further message");
	stop_cluster();
}

static void
only_with_few_open_slots(void)
{
	bool		is_unbroken = true;

	start();
	for (int i = 0; i < 200; i++)
	{
		for (int client = 0; client < 5 && i % 10 == 0; client++)
			propose(ORIGIN, "a");
		run(1);
		is_unbroken &= reads_locally(LEADER);
	}
	ok(is_unbroken, "under many concurrent writes, the leader's readers do not wait");
	stop_cluster();
}

/* Rule 8. */
static void
older_release(void)
{
	unsigned	vouches;

	start();
	for (uint32_t id = LEADER; id <= ORIGIN; id++)
	{
		allow(id, THIRD, false);
		allow(THIRD, id, false);
	}
	ok(trips_of_write(ORIGIN) == 4, "with a holder of release 1.5, a commit takes two round trips as before");
	vouches = sent_by_all(PAXOS_MESSAGE_VOUCH);
	step(LEADER, (PaxosEvent) {.type = PAXOS_EVENT_LINK, .peer_id = ORIGIN, .link_up = true});
	trips_of_write(ORIGIN);
	ok(sent_by_all(PAXOS_MESSAGE_VOUCH) == vouches, "the node behind a new link may run that release");
	stop_cluster();
}

/* ---- the leader ---- */

/* Returns when the origin has acknowledged a write.  The leader does not hear that it is chosen. */
static void
write_behind_the_leader(void)
{
	propose(ORIGIN, "a");
	run(ONE_WAY_MS + 1);
	cluster.lost_types[LEADER] = 1u << PAXOS_MESSAGE_REPORT;
	for (int i = 0; i < 3 * ONE_WAY_MS && times_effective(ORIGIN, "a") == 0; i++)
		run(1);
	ok_quietly(times_effective(ORIGIN, "a") == 1 && status_of(LEADER).chosen_slot < slot, "the origin knows first");
}

/* Rule 2.  The reader has no lease unless it is the leader. */
static void
read_waits_for_the_vouched_slot(uint32_t voters, uint32_t lease_ms, uint32_t reader, const char *name)
{
	bool		has_waited;

	start_with(make_config(voters, 0), lease_ms, ONE_WAY_MS);
	paxos_set_wants_lease(cluster.nodes[THIRD].core, false);
	run(2 * LEASE_MS);
	write_behind_the_leader();
	begin_read(reader);
	run(2 * ONE_WAY_MS + 3);
	has_waited = cluster.nodes[reader].read_count == 0 && !reads_locally(LEADER);
	cluster.lost_types[LEADER] = 0;
	run(LEASE_MS / 2);
	ok(has_waited && read_has_seen(reader, slot), name);
	stop_cluster();
}

static void
probe_becomes_a_request(void)
{
	PaxosMessage probe = {.type = PAXOS_MESSAGE_READ_PROBE, .number = 1};

	start();
	write_behind_the_leader();
	probe.ballot = ballot;
	inject(THIRD, LEADER, &probe);
	cluster.lost_types[LEADER] = 0;
	run(LEASE_MS / 2);
	ok(cluster.nodes[LEADER].sent[PAXOS_MESSAGE_READ_ANSWER] == 1, "a probe that meets a vouched slot need not be repeated");
	stop_cluster();
}

static void
successor_has_the_write(void)
{
	start();
	write_behind_the_leader();
	stop_node(LEADER);
	paxos_set_may_lead(cluster.nodes[THIRD].core, true);
	begin_read(THIRD);
	ok(run_until_leader() == THIRD && delivered_text(THIRD, slot, "a"), "the next leader has a write that its predecessor never counted");
	run(LEASE_MS / 2);
	ok(read_has_seen(THIRD, slot), "and its readers see it");
	stop_cluster();
}

/* Rule 1.  Only a late promise can bring a configuration of another origin to a leader with grants. */
static void
no_vouch_for_a_configuration(void)
{
	PaxosConfig config = make_config(3, 0);
	uint8_t		bytes[64];
	PaxosMessageEntry entry = {.slot = 1, .ballot = {1, ORIGIN}, .kind = PAXOS_VALUE_CONFIG, .id = {ORIGIN, 1, 1}, .bytes = bytes};
	PaxosMessage promise = {.type = PAXOS_MESSAGE_PROMISE, .first_slot = 1, .resume_slot = 2, .incarnation = 1,
		.flag = true, .entry_count = 1, .entries = &entry};

	start_cluster(3, 64);
	isolate(THIRD, true);
	paxos_set_may_lead(cluster.nodes[ORIGIN].core, false);
	ok_quietly(run_until_leader() == LEADER, "node 1 leads");
	allow(LEADER, ORIGIN, true);
	isolate(THIRD, false);
	entry.length = (uint32_t) paxos_config_encode(&config, bytes, sizeof(bytes));
	promise.ballot = status_of(LEADER).ballot;
	inject(THIRD, LEADER, &promise);
	sync_node(LEADER);
	run(10);
	ok(status_of(LEADER).config.slot == 1 && sent_by_all(PAXOS_MESSAGE_VOUCH) == 0, "the leader vouches for no configuration");
	stop_cluster();
}

/* Rule 1.  The third node has the second of two open slots, but not the first. */
static void
votes_count_for_the_whole_prefix(void)
{
	start_with(make_config(5, 0), 0, ONE_WAY_MS);
	cluster.starved[THIRD] = cluster.starved[4] = cluster.starved[5] = true;
	propose(LEADER, "a");
	run(1);
	cluster.starved[THIRD] = false;
	propose(ORIGIN, "b");
	run(ONE_WAY_MS + 2);
	cluster.starved[THIRD] = true;
	run(6 * ONE_WAY_MS);
	ok(status_of(THIRD).accepted_slot == slot + 1 && status_of(ORIGIN).chosen_slot < slot,
	   "a vote after a gap does not count");
	stop_cluster();
}

/* ---- followers ---- */

static void
tell(uint32_t from, uint32_t to, PaxosMessage message)
{
	isolate(to, false);
	inject(from, to, &message);
	isolate(to, true);
}

/* The origin's second proposal, after that of start(). */
static const PaxosProposalId announced = {ORIGIN, 1, 2};
static const PaxosProposalId another = {THIRD, 1, 1};

static void
tell_accept(uint32_t to, PaxosSlot in_slot, PaxosProposalId id)
{
	PaxosMessageEntry entry = {.kind = PAXOS_VALUE_DATA, .id = id, .bytes = (const uint8_t *) "a", .length = 1};

	tell(LEADER, to, (PaxosMessage) {.type = PAXOS_MESSAGE_ACCEPT, .ballot = ballot, .first_slot = in_slot,
		 .entry_count = 1, .entries = &entry});
	sync_node(to);
}

static void
tell_chosen(uint32_t to, PaxosSlot up_to)
{
	tell(LEADER, to, (PaxosMessage) {.type = PAXOS_MESSAGE_HEARTBEAT, .ballot = ballot, .chosen_slot = up_to});
	step(to, (PaxosEvent) {.type = PAXOS_EVENT_FLUSH});
}

static void
tell_vouch(PaxosBallot in_ballot, PaxosSlot for_slot, uint64_t missing_votes, PaxosNamedNode third)
{
	tell(LEADER, ORIGIN, (PaxosMessage) {.type = PAXOS_MESSAGE_VOUCH, .ballot = in_ballot, .first_slot = for_slot,
		 .number = missing_votes, .named_count = 2, .named = {origin_as_voter, third}});
}

static void
tell_vote(PaxosBallot in_ballot, PaxosSlot up_to)
{
	tell(THIRD, ORIGIN, (PaxosMessage) {.type = PAXOS_MESSAGE_VOTE, .ballot = in_ballot, .accepted_slot = up_to});
}

static void
tell_hold(uint64_t incarnation, PaxosProposalId id)
{
	tell(THIRD, ORIGIN, (PaxosMessage) {.type = PAXOS_MESSAGE_HOLD, .incarnation = incarnation,
		 .origin_incarnation = id.incarnation, .number = id.sequence});
}

static void
start_and_announce(void)
{
	start();
	isolate(ORIGIN, true);
	propose(ORIGIN, "a");
	run(1);
}

static bool
origin_knows(PaxosSlot chosen)
{
	return status_of(ORIGIN).chosen_slot >= chosen;
}

/* Rules 3 and 4. */
static void
votes_are_checked(void)
{
	PaxosBallot later;

	start_and_announce();
	later = (PaxosBallot) {ballot.round + 1, LEADER};
	tell_accept(ORIGIN, slot, announced);
	tell_vouch(ballot, slot, 2, third_as_voter);
	ok(!origin_knows(slot), "a VOUCH alone chooses nothing");
	tell_vote(ballot, slot - 1);
	ok(!origin_knows(slot), "a vote for an earlier slot does not count");
	tell_vote(later, slot);
	ok(!origin_knows(slot), "nor does a vote in another ballot");
	tell_vouch(later, slot, 2, third_as_voter);
	ok(!origin_knows(slot), "nor a VOUCH in a ballot that this node does not follow");
	tell_vote(ballot, slot);
	tell_vouch(ballot, slot, 2, third_as_holder);
	ok(!origin_knows(slot), "nor the vote of a learner");
	tell_vouch(ballot, slot, 2, third_as_voter);
	ok(origin_knows(slot), "the missing votes choose the slot");
	stop_cluster();
}

static void
own_vote_is_durable(void)
{
	unsigned	votes;

	start_and_announce();
	votes = cluster.nodes[ORIGIN].sent[PAXOS_MESSAGE_VOTE];
	cluster.nodes[ORIGIN].disk_is_held = true;
	tell_vouch(ballot, slot, 1, third_as_voter);
	tell_accept(ORIGIN, slot, announced);
	tell_vouch(ballot, slot, 1, third_as_voter);
	ok(!origin_knows(slot) && cluster.nodes[ORIGIN].sent[PAXOS_MESSAGE_VOTE] == votes,
	   "an acceptance that is not durable is no vote");
	cluster.nodes[ORIGIN].disk_is_held = false;
	sync_node(ORIGIN);
	ok(origin_knows(slot) && cluster.nodes[ORIGIN].sent[PAXOS_MESSAGE_VOTE] == votes + 1, "it is one after the sync");
	stop_cluster();
}

/* Rule 6. */
static void
holds_are_checked(void)
{
	PaxosNamedNode third_as_both = {.node_id = THIRD, .is_voter = true, .is_holder = true, .incarnation = 1};

	start_and_announce();
	tell_accept(ORIGIN, slot, announced);
	tell_vouch(ballot, slot, 1, third_as_holder);
	ok(!origin_knows(slot), "the origin waits for a named holder");
	tell_hold(2, announced);
	ok(!origin_knows(slot), "a HOLD of another incarnation of the holder does not count");
	tell_hold(1, (PaxosProposalId) {ORIGIN, 0, announced.sequence});
	ok(!origin_knows(slot), "nor does one for an earlier incarnation of the origin");
	tell_hold(1, (PaxosProposalId) {ORIGIN, 1, announced.sequence + 4});
	ok(!origin_knows(slot), "nor one for another proposal");
	tell_vouch(ballot, slot, 2, third_as_both);
	tell_hold(1, announced);
	ok(!origin_knows(slot), "a HOLD replaces no missing vote");
	tell_vouch(ballot, slot, 1, third_as_both);
	ok(origin_knows(slot), "but it replaces a holder's");
	stop_cluster();
}

static void
hold_is_for_one_slot(PaxosProposalId next, bool is_delivered, const char *name)
{
	start_and_announce();
	tell_hold(1, announced);
	tell_accept(ORIGIN, slot, announced);
	if (is_delivered)
		tell_chosen(ORIGIN, slot);
	tell_accept(ORIGIN, slot + 1, next);
	tell_vouch(ballot, slot + 1, 1, third_as_holder);
	ok(!origin_knows(slot + 1), name);
	stop_cluster();
}

static void
hold_counts_for_one_lease(void)
{
	start_and_announce();
	run(LEASE_MS - 1);			/* the proposal is forwarded again meanwhile */
	tell_hold(1, announced);
	tell_accept(ORIGIN, slot, announced);
	tell_vouch(ballot, slot, 1, third_as_holder);
	ok(!origin_knows(slot), "a HOLD does not count a lease after the INTENT");
	stop_cluster();
}

static void
tell_intent(PaxosProposalId id)
{
	tell(id.origin, THIRD, (PaxosMessage) {.type = PAXOS_MESSAGE_INTENT, .incarnation = id.incarnation, .number = id.sequence});
}

static void
tell_grant(void)
{
	tell(LEADER, THIRD, (PaxosMessage) {.type = PAXOS_MESSAGE_HEARTBEAT, .ballot = ballot, .number = 1,
		 .holder_ms = cluster.now_ms + LEASE_MS});
}

/* Rule 5. */
static void
holder_waits_for_the_proposal(void)
{
	start();
	tell_intent((PaxosProposalId) {ORIGIN, 1, 1});
	ok(reads_locally(THIRD), "an INTENT for a delivered proposal is ignored");
	tell_intent(announced);
	ok(!reads_locally(THIRD) && cluster.nodes[THIRD].read_state.awaits_commit, "after a HOLD, backends do not use the lease");
	begin_read(THIRD);
	tell_intent((PaxosProposalId) {ORIGIN, 1, announced.sequence + 1});
	tell_accept(THIRD, slot, another);
	tell_chosen(THIRD, slot);
	ok(cluster.nodes[THIRD].read_count == 0, "a read waits, whatever else is chosen");
	tell_accept(THIRD, slot + 1, announced);
	tell_chosen(THIRD, slot + 1);
	ok(read_has_seen(THIRD, slot + 1), "it ends with the announced proposal, and waits for no later one");
	stop_cluster();
}

/* Rule 7.  The origin may use the HOLD for a lease, and a grant may be made just before that. */
static void
proposal_never_comes(void)
{
	start();
	tell_intent(announced);
	begin_read(THIRD);
	run(LEASE_MS + 1);			/* the clocks may drift by 1% each */
	tell_grant();
	run(LEASE_MS - 1);
	step(THIRD, (PaxosEvent) {.type = PAXOS_EVENT_FLUSH});
	ok(!reads_locally(THIRD), "a hold outlasts every grant that was made while it counted");
	run(10);
	ok(cluster.nodes[THIRD].read_count == 0, "a read that has met it still needs the leader's answer");
	tell_grant();
	ok(reads_locally(THIRD), "a later grant can be used");
	stop_cluster();
}

static void
holds_are_bounded(void)
{
	unsigned	before;

	start();
	before = cluster.nodes[THIRD].sent[PAXOS_MESSAGE_HOLD];
	for (uint64_t i = 0; i < 100; i++)
		tell_intent((PaxosProposalId) {ORIGIN, 1, UINT64_MAX - i});
	ok(cluster.nodes[THIRD].sent[PAXOS_MESSAGE_HOLD] == before + 16, "a holder answers only as many INTENTs as it can remember");
	stop_cluster();
}

int
main(void)
{
	round_trips();
	only_at_a_distance();
	only_with_few_open_slots();
	older_release();
	read_waits_for_the_vouched_slot(3, LEASE_MS, LEADER, "a read under the leader's lease waits for a vouched slot");
	read_waits_for_the_vouched_slot(3, 0, LEADER, "so does one that a round confirms");
	read_waits_for_the_vouched_slot(3, 0, THIRD, "and a follower's probe");
	read_waits_for_the_vouched_slot(5, LEASE_MS, THIRD, "and a follower's request");
	probe_becomes_a_request();
	successor_has_the_write();
	no_vouch_for_a_configuration();
	votes_count_for_the_whole_prefix();
	votes_are_checked();
	own_vote_is_durable();
	holds_are_checked();
	hold_is_for_one_slot(another, false, "a HOLD does not count for the slot after its proposal");
	hold_is_for_one_slot(announced, false, "nor for a second slot with that proposal");
	hold_is_for_one_slot(announced, true, "nor after the first has been delivered");
	hold_counts_for_one_lease();
	holder_waits_for_the_proposal();
	proposal_never_comes();
	holds_are_bounded();
	return tap_done();
}
