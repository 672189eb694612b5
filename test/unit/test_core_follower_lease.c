/*
 * test_core_follower_lease.c
 *	  Follower leases: their cost for writes, and the schedules that are too rare for the simulator.
 *
 * A frame takes a millisecond, a heartbeat is sent every 20, and an election timeout is 100 to 200.
 * Node 1 leads, and node 3 is the holder.
 */
#include "core_cluster.h"

#define LEASE_MS UINT64_C(100)
#define HOLDER 3

static bool
holds_lease(void)
{
	return cluster.now_ms < cluster.nodes[HOLDER].read_state.holds_until_ms;
}

static bool
reads_locally(void)
{
	return cluster.now_ms < cluster.nodes[HOLDER].read_state.lease_until_ms;
}

static void
restart(uint32_t id)
{
	stop_node(id);
	start_node(id);
	paxos_set_wants_lease(cluster.nodes[id].core, id == HOLDER);
}

/* Of three nodes, those after the voters are learners. */
static void
start_with_voters(uint32_t voters)
{
	PaxosConfig config = make_config(voters, 3 - voters);

	start_cluster(0, 64);
	cluster.lease_ms = LEASE_MS;
	for (uint32_t id = 1; id <= 3; id++)
	{
		bootstrap_node(id, &config);
		paxos_set_may_lead(cluster.nodes[id].core, id == 1);
	}
	ok_quietly(run_until_leader() == 1, "node 1 leads");
	paxos_set_wants_lease(cluster.nodes[HOLDER].core, true);
	run(50);
	paxos_set_may_lead(cluster.nodes[2].core, true);
	run_past_a_heartbeat(1);
}

static uint64_t
time_of_write(const char *text)
{
	uint64_t	began_ms = cluster.now_ms;

	propose(1, text);
	while (times_effective(1, text) == 0 && cluster.now_ms < began_ms + 10 * LEASE_MS)
		run(1);
	return cluster.now_ms - began_ms;
}

/* This is the only message that reaches the isolated holder. */
static void
send_grant(uint64_t incarnation, uint64_t until_ms)
{
	PaxosMessage heartbeat = {.type = PAXOS_MESSAGE_HEARTBEAT, .ballot = status_of(1).ballot,
		.sent_ms = cluster.now_ms, .number = incarnation, .holder_ms = until_ms};

	isolate(HOLDER, false);
	inject(1, HOLDER, &heartbeat);
	isolate(HOLDER, true);
}

static void
idle_holder_keeps_its_lease(uint32_t voters, const char *name)
{
	bool		is_unbroken = true;

	start_with_voters(voters);
	for (uint64_t i = 0; i < 3 * LEASE_MS; i++)
	{
		run(1);
		is_unbroken &= reads_locally();
	}
	ok(is_unbroken, name);
	ok(cluster.nodes[HOLDER].read_state.holds_until_ms <= cluster.nodes[1].read_state.lease_until_ms - 20,
	   "a grant ends with the lease that the leader had before that heartbeat");
	ok(cluster.nodes[2].read_state.holds_until_ms == 0, "a node that does not ask gets no lease");
	paxos_set_wants_lease(cluster.nodes[HOLDER].core, false);
	run(1);
	ok(!holds_lease(), "a node can give its lease up at once");
	stop_cluster();
}

static void
sole_voter_grants_nothing(void)
{
	start_with_voters(1);
	ok(!holds_lease(), "a sole voter grants no lease");
	stop_cluster();
}

static void
read_that_meets_a_write(void)
{
	const Node *holder = &cluster.nodes[HOLDER];

	start_with_voters(3);
	propose(1, "a");
	run(3);
	ok(holds_lease() && !reads_locally(), "backends do not use the lease while a reported slot is open");
	cluster.cut[HOLDER][1] = true;
	step(HOLDER, (PaxosEvent) {.type = PAXOS_EVENT_READ, .read_id = 7});
	run(15);
	ok(holder->read_count == 1 && holder->reads[0].ok && delivered_text(1, holder->reads[0].read_index, "a"),
	   "a read ends when that slot is chosen, without the leader's answer");
	stop_cluster();
}

/* The holder answers heartbeats, but accepts nothing. */
static void
lagging_holder_delays_one_write(void)
{
	uint64_t	delay_ms;

	start_with_voters(3);
	cluster.starved[HOLDER] = true;
	delay_ms = time_of_write("a");
	ok(!holds_lease() && delay_ms <= LEASE_MS, "a write waits until a lagging holder's lease has expired");
	cluster.starved[HOLDER] = false;
	run(10 * LEASE_MS);
	ok(same_log(1, HOLDER) && !holds_lease(), "after catching up, the node gets no lease for a while");
	run(11 * LEASE_MS);
	ok(reads_locally(), "and then gets one again");
	stop_cluster();
}

/* Returns the time of a write while the disks of the nodes from first_id on need disk_ms. */
static uint64_t
write_with_slow_disks(uint32_t first_id, uint64_t disk_ms)
{
	int			before = times_effective(1, "w");
	uint64_t	took_ms = 0;

	run_past_a_heartbeat(1);
	propose(1, "w");
	for (uint64_t i = 0; i < LEASE_MS; i++)
	{
		for (uint32_t id = first_id; id <= HOLDER; id++)
			cluster.nodes[id].disk_is_held = i < disk_ms;
		took_ms += times_effective(1, "w") == before;
		run(1);
	}
	return took_ms;
}

/* Returns how many of so many writes have waited for the holder.  It is slow for every nth one. */
static int
count_delayed_writes(int count, int nth)
{
	int			delayed = 0;

	for (int i = 0; i < count; i++)
		delayed += write_with_slow_disks(HOLDER, i % nth == 0 ? 50 : 0) > 10;
	return delayed;
}

/* The holder accepts each write before its grant expires. */
static void
slow_holder_loses_its_lease(void)
{
	start_with_voters(3);
	run(2 * LEASE_MS);
	ok(count_delayed_writes(10, 1) == 3 && !holds_lease(), "a holder with a slow disk delays three writes, and loses its lease");
	run(20 * LEASE_MS);
	ok(reads_locally(), "it gets another one later");
	ok(count_delayed_writes(10, 1) == 1 && !holds_lease(), "and loses that with the first write if it is still slow");
	stop_cluster();

	start_with_voters(3);
	run(2 * LEASE_MS);
	ok(count_delayed_writes(36, 6) == 6 && holds_lease(), "a holder that is seldom late keeps its lease");
	for (int i = 0; i < 10; i++)
		write_with_slow_disks(1, 50);
	ok(holds_lease(), "so does one whose disk is as slow as the others");
	cluster.farther_ms[HOLDER] = 45;
	run(3 * LEASE_MS);
	ok(count_delayed_writes(10, 100) == 10 && holds_lease(), "and one that is only far away");
	stop_cluster();
}

static void
useless_leases_are_not_granted(void)
{
	start_with_voters(3);
	for (int i = 0; i < 20; i++)
	{
		for (int client = 0; client < 8; client++)
			propose(1, "a");
		run(10);
	}
	ok(!holds_lease(), "leases lapse under many concurrent writes");
	run(50);
	ok(reads_locally(), "and return after them");
	cluster.farther_ms[HOLDER] = LEASE_MS - 10;
	run(4 * LEASE_MS);
	ok(time_of_write("b") < 10, "a write does not wait for a node beyond the lease's reach");
	stop_cluster();
}

/* A load on node 2 waits for the servers that want a lease, whether they have one or not. */
static void
origin_knows_how_far_readers_are(void)
{
	static char chunk[20000];
	unsigned	heartbeats;
	PaxosSlot	before;

	memset(chunk, 'x', sizeof(chunk) - 1);
	start_with_voters(3);
	time_of_write("a");
	before = status_of(1).chosen_slot;
	cluster.nodes[HOLDER].disk_is_held = true;
	propose(2, chunk);
	run(2 * LEASE_MS);
	ok(status_of(2).chosen_slot == before + 1 && status_of(2).readers_slot == before && status_of(1).readers_slot == before,
	   "all nodes know that a reader lacks a chosen slot");
	run_past_a_heartbeat(1);
	heartbeats = cluster.nodes[1].sent[PAXOS_MESSAGE_HEARTBEAT];
	cluster.nodes[HOLDER].disk_is_held = false;
	run(5);
	ok(status_of(2).readers_slot == before + 1 && cluster.nodes[1].sent[PAXOS_MESSAGE_HEARTBEAT] == heartbeats + 1,
	   "the origin of a large value is told at once when the reader has it");
	isolate(HOLDER, true);
	run(2 * LEASE_MS);
	ok(status_of(2).readers_slot == 0, "a silent node does not count, nor does one that wants no lease");
	stop_cluster();
}

static void
switchover_waits_for_the_grants(void)
{
	uint64_t	began_ms;

	start_with_voters(3);
	began_ms = cluster.now_ms;
	transfer(1, 2);
	while (cluster.nodes[1].sent[PAXOS_MESSAGE_HAND_OVER] == 0 && cluster.now_ms < began_ms + 2 * LEASE_MS)
		run(1);
	ok(!holds_lease(), "the leader releases the voters only after its grants have expired");
	run(10);
	ok(leader() == 2 && cluster.now_ms - began_ms <= LEASE_MS + 10, "the switchover takes one lease");
	stop_cluster();
}

static void
removal_waits_for_the_grants(void)
{
	PaxosConfig without_holder = make_config(2, 0);

	start_with_voters(3);
	propose_config(1, &without_holder);
	for (uint64_t i = 0; i < LEASE_MS && status_of(1).config.member_count == 3; i++)
		run(1);
	ok(status_of(1).config.member_count == 2 && !holds_lease(), "a holder is removed when its lease has expired");
	stop_cluster();
}

static void
leader_binds_itself(void)
{
	PaxosMessage prepare = {.type = PAXOS_MESSAGE_PREPARE, .ballot = {1000, 2}, .first_slot = 1000, .resume_slot = 1000};

	start_with_voters(3);
	inject(2, 1, &prepare);
	sync_node(1);
	ok(cluster.nodes[1].sent[PAXOS_MESSAGE_PROMISE] == 0, "a leader promises nothing during its grants");
	stop_cluster();
}

/* The holder campaigns, which resets what it knows of its reports. */
static void
holder_doubts_its_leader(void)
{
	uint64_t	incarnation;

	start_with_voters(3);
	incarnation = cluster.nodes[HOLDER].incarnation;
	paxos_set_may_lead(cluster.nodes[HOLDER].core, true);
	propose(1, "a");
	run(3);
	isolate(HOLDER, true);
	send_grant(incarnation, cluster.now_ms + LEASE_MS);	/* this heartbeat does not bind the holder */
	step(HOLDER, (PaxosEvent) {.type = PAXOS_EVENT_LINK, .peer_id = 1, .link_up = false});
	run(LEASE_MS - 20);
	ok(status_of(HOLDER).role == PAXOS_CANDIDATE && times_effective(1, "a") == 1 && times_effective(HOLDER, "a") == 0,
	   "a holder campaigns without having heard that its last slot is chosen");
	ok(!reads_locally(), "it has dropped its lease");
	send_grant(incarnation, cluster.now_ms + 10);
	ok(holds_lease() && !reads_locally(), "under a late grant it still waits for that slot");
	stop_cluster();
}

static void
grants_are_checked(void)
{
	start_with_voters(3);
	isolate(HOLDER, true);
	restart(HOLDER);
	send_grant(cluster.nodes[HOLDER].incarnation - 1, cluster.now_ms + LEASE_MS);
	ok(!holds_lease(), "a grant to an earlier incarnation is ignored");
	send_grant(cluster.nodes[HOLDER].incarnation, UINT64_MAX);
	ok(cluster.nodes[HOLDER].read_state.holds_until_ms == cluster.now_ms + LEASE_MS, "no grant exceeds the longest lease");
	stop_cluster();
}

int
main(void)
{
	idle_holder_keeps_its_lease(3, "without writes, a voter's lease is unbroken");
	idle_holder_keeps_its_lease(2, "so is a learner's");
	sole_voter_grants_nothing();
	read_that_meets_a_write();
	lagging_holder_delays_one_write();
	slow_holder_loses_its_lease();
	useless_leases_are_not_granted();
	origin_knows_how_far_readers_are();
	switchover_waits_for_the_grants();
	removal_waits_for_the_grants();
	leader_binds_itself();
	holder_doubts_its_leader();
	grants_are_checked();
	return tap_done();
}
