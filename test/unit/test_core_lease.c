/*
 * test_core_lease.c
 *	  Reads without a round: what binds whom, and what would go wrong if it did not.
 *
 * A frame takes a millisecond; a heartbeat goes out each 20, an election timeout is 100 to 200, a lease 100.
 */
#include "core_cluster.h"

#define LEASE_MS 100

static uint32_t lease_ms = LEASE_MS;

static bool
has_lease(uint32_t id)
{
	return cluster.nodes[id].read_state.leads && cluster.now_ms < cluster.nodes[id].read_state.lease_until_ms;
}

/* All nodes start anew, with leases; node 1 leads. */
static void
start_with_leases(uint32_t voters)
{
	start_cluster(voters, 64);
	cluster.lease_ms = lease_ms;
	for (uint32_t id = 1; id <= voters; id++)
	{
		stop_node(id);
		start_node(id);
	}
	run_until_leader();
	run(50);
	if (leader() != 1)
	{
		transfer(leader(), 1);
		for (int i = 0; i < 100 && leader() != 1; i++)
			run(1);
	}
	run(50);
	if (leader() != 1)
		abort();
}

static void
link_to_leader_is_down(uint32_t id)
{
	step(id, (PaxosEvent) {.type = PAXOS_EVENT_LINK, .peer_id = 1, .link_up = false});
}

static void
lease_keeps_others_from_leading(void)
{
	uint64_t	cut_ms;
	bool		overlap = false;

	start_with_leases(3);
	ok(has_lease(1), "a leader that is answered has a lease");
	step(1, (PaxosEvent) {.type = PAXOS_EVENT_READ, .read_id = 7});
	ok(cluster.nodes[1].read_count == 1 && cluster.nodes[1].reads[0].ok, "and gives a read index at once");
	isolate(1, true);
	link_to_leader_is_down(2);
	link_to_leader_is_down(3);
	cut_ms = cluster.now_ms;
	for (int i = 0; i < 300 && (leader() == 1 || leader() == 0); i++)
	{
		run(1);
		overlap |= has_lease(1) && leader() > 1;
	}
	ok(!overlap && !has_lease(1) && leader() > 1, "nobody else leads before it is over");
	ok(cluster.now_ms - cut_ms < LEASE_MS + 40, "and somebody does soon after");
	stop_cluster();
}

static void
hand_over_does_not_wait(void)
{
	uint64_t	before_ms;

	start_with_leases(3);
	before_ms = cluster.now_ms;
	transfer(1, 2);
	for (int i = 0; i < 100 && leader() != 2; i++)
		run(1);
	ok(leader() == 2 && cluster.now_ms - before_ms < 20, "a hand-over waits for no lease");
	ok(!has_lease(1), "whose was over when the other was told");
	stop_cluster();
}

/* As where the nodes of a cluster are restarted one after the other. */
static void
hand_over_to_one_that_was_just_started(void)
{
	uint64_t	before_ms;

	start_with_leases(3);
	stop_node(2);
	start_node(2);
	run(25);					/* it is heard again */
	before_ms = cluster.now_ms;
	transfer(1, 2);
	run(3);
	cluster.cut[1][2] = true;	/* it is not asked again */
	for (int i = 0; i < LEASE_MS && leader() != 2; i++)
		run(1);
	ok(leader() == 2 && cluster.now_ms - before_ms <= LEASE_MS, "a node that was just started takes over as soon as it may, without being asked again");
	stop_cluster();
}

static bool
promises(uint32_t id, uint32_t to, PaxosBallot ballot)
{
	PaxosMessage prepare = {.type = PAXOS_MESSAGE_PREPARE, .ballot = ballot, .first_slot = 1000, .resume_slot = 1000};
	unsigned	before = cluster.nodes[id].sent[PAXOS_MESSAGE_PROMISE];

	inject(to, id, &prepare);
	sync_node(id);
	return cluster.nodes[id].sent[PAXOS_MESSAGE_PROMISE] > before;
}

static PaxosMessage
heartbeat_of(uint32_t id, uint64_t rounds_more, uint64_t sent_ms, uint64_t lease_ms)
{
	PaxosMessage heartbeat = {.type = PAXOS_MESSAGE_HEARTBEAT, .round = 1, .sent_ms = sent_ms,
		.lease_ms = lease_ms, .flag = true};

	heartbeat.ballot = (PaxosBallot) {status_of(1).ballot.round + rounds_more, id};
	return heartbeat;
}

static void
another_leader_does_not_set_free(void)
{
	PaxosMessage heartbeat;

	start_with_leases(3);
	heartbeat = heartbeat_of(3, 1, 5, LEASE_MS);
	run_past_a_heartbeat(1);
	cluster.cut[1][2] = true;
	inject(3, 2, &heartbeat);
	ok(status_of(2).leader_id == 3, "a voter follows the leader of a higher ballot");
	ok(!promises(2, 3, heartbeat.ballot), "but promises it nothing while it is bound to the one before");
	run(LEASE_MS / 2);
	inject(3, 2, &heartbeat);
	ok(!promises(2, 3, heartbeat.ballot), "however often it is asked");
	run(LEASE_MS / 2 + 5);
	ok(promises(2, 3, heartbeat.ballot), "until its time is over");
	stop_cluster();
}

static void
late_release_sets_nobody_free(void)
{
	PaxosMessage release;

	start_with_leases(3);
	run_past_a_heartbeat(1);
	release = heartbeat_of(1, 0, cluster.now_ms - 50, 0);
	inject(1, 2, &release);
	ok(!promises(2, 3, (PaxosBallot) {release.ballot.round + 1, 3}), "a release that a later heartbeat overtook is none");
	release.sent_ms = cluster.now_ms;
	inject(1, 2, &release);
	ok(promises(2, 3, (PaxosBallot) {release.ballot.round + 1, 3}), "the newest word of the leader counts");
	stop_cluster();
}

static void
early_prepare_is_answered_later(void)
{
	PaxosBallot ballot;
	unsigned	before;

	start_with_leases(3);
	ballot = (PaxosBallot) {status_of(1).ballot.round + 1, 3};
	run_past_a_heartbeat(1);
	cluster.cut[1][2] = true;
	before = cluster.nodes[2].sent[PAXOS_MESSAGE_PROMISE];
	ok(!promises(2, 3, ballot), "who is bound does not answer a prepare");
	run(LEASE_MS + 5);
	ok(cluster.nodes[2].sent[PAXOS_MESSAGE_PROMISE] > before, "but does when its time is over, without being asked again");
	stop_cluster();
}

/* The target hears of it, and is cut off; the leader goes on. */
static void
answers_from_before_a_hand_over(void)
{
	PaxosMessage report = {.type = PAXOS_MESSAGE_REPORT, .incarnation = 2};
	uint64_t	before_ms;

	lease_ms = 3 * LEASE_MS;	/* longer than a transfer may take */
	start_with_leases(3);
	report.ballot = status_of(1).ballot;
	report.lease_ms = lease_ms;
	isolate(2, true);
	cluster.cut[1][3] = true;
	run(40);
	before_ms = cluster.now_ms - 1;
	transfer(1, 2);
	run(1);
	ok(!has_lease(1), "a leader that hands over has no lease");
	cluster.nodes[1].deadline_ms = 0;
	for (int i = 0; i < 120 && status_of(1).transfer_to != 0; i++)
	{
		report.accepted_slot = report.delivered_slot = cluster.nodes[1].delivered_count;
		report.sent_ms = 0;
		inject(3, 1, &report);	/* so that it stays leader */
		run(1);
	}
	ok(status_of(1).role == PAXOS_LEADER && status_of(1).transfer_to == 0 && !has_lease(1), "the target does not come, and it goes on without one");
	report.sent_ms = before_ms;
	report.round = 1;
	inject(3, 1, &report);
	ok(!has_lease(1), "a late answer to a heartbeat from before is no lease");
	report.sent_ms = cluster.now_ms;
	run(2);
	report.lease_ms = 0;
	inject(3, 1, &report);
	ok(!has_lease(1), "nor is an answer that promises nothing");
	report.lease_ms = lease_ms;
	inject(3, 1, &report);
	ok(has_lease(1), "one to a later heartbeat is");
	stop_cluster();
	lease_ms = LEASE_MS;
}

/* After a crash a node need not know any more that the last of what it accepted is chosen. */
static void
forget_chosen_since(uint32_t id, size_t record)
{
	Node	   *node = &cluster.nodes[id];
	size_t		kept = record;

	for (size_t i = record; i < node->record_count; i++)
		if (node->records[i].type != PAXOS_RECORD_CHOSEN)
			node->records[kept++] = node->records[i];
	node->record_count = node->durable_count = kept;
}

/*
 * Voters 1 to 3 become five; 4 hears the leader, but gets no values yet.  Then 2 and 3 lose sight of 1, crash, and take the three for the configuration in force: of
 * those they are a majority, and one of them leads.  Node 4 hears it and follows; the old leader is not told.  What 4 promises decides whether the new leader gets
 * further while the old one has a lease.
 */
static void
leader_of_an_old_configuration(void)
{
	PaxosConfig config = make_config(3, 2);
	size_t		records[4];
	PaxosSlot	seen = 0;
	bool		was_stale = false;
	bool		was_followed = false;
	int			followed_at = 0;
	PaxosSlot	before;

	start_with_leases(3);
	propose_config(1, &config);
	run(20);
	bootstrap_node(4, &config);
	bootstrap_node(5, &config);
	run(200);
	for (uint32_t id = 2; id <= 3; id++)
		records[id] = cluster.nodes[id].record_count;
	cluster.starved[4] = true;
	config = make_config(4, 1);
	propose_config(1, &config);
	run(30);
	config = make_config(5, 0);
	propose_config(1, &config);
	run(30);
	before = cluster.nodes[1].delivered_count;
	for (uint32_t id = 2; id <= 3; id++)
	{
		stop_node(id);
		forget_chosen_since(id, records[id]);
		cluster.cut[1][id] = cluster.cut[id][1] = cluster.cut[5][id] = cluster.cut[id][5] = true;
		start_node(id);
	}
	ok(status_of(2).voter_count == 3 && status_of(3).voter_count == 3 && status_of(1).voter_count == 5, "two of five voters take themselves for two of three");
	for (int i = 0; i < 2000; i++)
	{
		run(1);
		for (uint32_t id = 2; id <= 3; id++)
		{
			if (i % 10 == 0 && status_of(id).role == PAXOS_LEADER)
				propose(id, "new");
			for (PaxosSlot slot = before + 1; slot <= cluster.nodes[id].delivered_count; slot++)
				if (delivered_text(id, slot, "new"))
					seen = slot;
		}
		if (status_of(4).leader_id == 2 || status_of(4).leader_id == 3)
		{
			followed_at = was_followed ? followed_at : i;
			cluster.cut[4][1] = was_followed = true;	/* node 1 is not told */
			cluster.starved[4] = false;
		}
		/* What it adopts is chosen a little later than 4 has answered it. */
		cluster.nodes[2].disk_is_held = (status_of(2).role == PAXOS_LEADER || status_of(3).role == PAXOS_LEADER) && (!was_followed || i < followed_at + 5);
		was_stale |= has_lease(1) && cluster.nodes[1].read_state.told_slot < seen;
	}
	ok(was_followed && seen > 0, "one of them leads, is followed by a voter that was bound to the old leader, and gets new values chosen");
	ok(!was_stale, "but not while the old leader has a lease");
	stop_cluster();
}

static void
sole_voter_starts_at_once(void)
{
	uint64_t	before_ms;

	start_with_leases(1);
	ok(has_lease(1), "a sole voter needs nobody");
	stop_node(1);
	before_ms = cluster.now_ms;
	start_node(1);
	run_until_leader();
	ok(cluster.now_ms - before_ms < 5, "and waits for nobody after a start");
	ok(!promises(1, 2, (PaxosBallot) {1000, 2}), "but promises no other for a while: it may be wrong about that");
	run(LEASE_MS + 2);
	ok(promises(1, 2, (PaxosBallot) {1000, 2}), "and then does");
	stop_cluster();
}

/*
 * Node 1 makes 2 and 3 voters in one step, and one of them takes over.  The third loses sight of
 * that leader, whose lease then rests on node 1 alone.  Node 1 crashes, and takes itself for the
 * sole voter again.  If it promised itself a ballot at once, it and the third would be a majority.
 */
static void
sole_voter_forgets_that_it_gained_two(void)
{
	PaxosConfig config = make_config(1, 2);
	size_t		records;
	bool		was_stale = false;

	lease_ms = 10 * LEASE_MS;
	start_with_leases(1);
	propose_config(1, &config);
	run(20);
	bootstrap_node(2, &config);
	bootstrap_node(3, &config);
	run(lease_ms + 50);
	records = cluster.nodes[1].record_count;
	config = make_config(3, 0);
	propose_config(1, &config);
	run(50);
	transfer(1, 2);
	run(50);
	cluster.cut[2][3] = cluster.cut[3][2] = true;
	run(lease_ms + 50);
	ok(leader() == 2 && has_lease(2), "the new leader has a lease by the word of the former sole voter");

	stop_node(1);
	forget_chosen_since(1, records);
	cluster.cut[1][2] = cluster.cut[2][1] = true;
	cluster.nodes[2].loop_is_held = true;	/* or it would step down before its lease ends */
	start_node(1);
	ok(status_of(1).voter_count == 1, "which has forgotten the other voters after a crash");
	propose(1, "new");
	for (uint32_t i = 0; i < 3 * lease_ms; i++)
	{
		run(1);
		/* It hears the third before it has the configuration, or it would step down for lack of contact. */
		cluster.nodes[1].disk_is_held = status_of(1).role == PAXOS_LEADER && i < 10;
		was_stale |= has_lease(2) && times_effective(1, "new") > 0;
	}
	ok(times_effective(1, "new") == 1, "new values are chosen without the leader");
	ok(!was_stale, "but not while it has a lease");
	stop_cluster();
	lease_ms = LEASE_MS;
}

static void
restarted_voter_waits(void)
{
	start_with_leases(3);
	cluster.cut[1][2] = true;
	stop_node(2);
	start_node(2);
	ok(!promises(2, 3, (PaxosBallot) {1000, 3}), "who was started promises nothing at once");
	run(LEASE_MS + 2);
	ok(promises(2, 3, (PaxosBallot) {1000, 3}), "but when nobody can have its word any more");
	stop_cluster();
}

int
main(void)
{
	lease_keeps_others_from_leading();
	hand_over_does_not_wait();
	hand_over_to_one_that_was_just_started();
	another_leader_does_not_set_free();
	late_release_sets_nobody_free();
	early_prepare_is_answered_later();
	answers_from_before_a_hand_over();
	leader_of_an_old_configuration();
	sole_voter_starts_at_once();
	sole_voter_forgets_that_it_gained_two();
	restarted_voter_waits();
	return tap_done();
}
