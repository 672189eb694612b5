/*
 * test_core_membership.c
 *	  Configurations are entries of the log: nodes join as learners, become voters one by one, and leave.
 */
#include "core_cluster.h"

/* The configuration that a joiner is told: the one in force, and where it was chosen. */
static void
join(uint32_t id, uint32_t leader_id)
{
	PaxosConfig config = status_of(leader_id).config;

	bootstrap_node(id, &config);
}

static void
change(uint32_t leader_id, uint32_t voters, uint32_t learners)
{
	PaxosConfig config = make_config(voters, learners);

	propose_config(leader_id, &config);
	ok_quietly(!cluster.nodes[leader_id].refused, "the leader takes the configuration");
	run(200);
}

/* One of the two new voters dies `delay_ms` after the change was proposed, for good. */
static bool
writes_go_on_without(uint32_t victim, uint64_t delay_ms)
{
	PaxosConfig three = make_config(3, 0);
	bool		go_on;

	start_cluster(1, 16);
	run(5);
	change(1, 1, 2);
	join(2, 1);
	join(3, 1);
	run(200);
	propose_config(1, &three);
	run(delay_ms);
	stop_node(victim);
	propose(1, "meanwhile");
	run(20);
	go_on = status_of(1).voter_count == 3 && times_effective(1, "meanwhile") == 1;
	stop_cluster();
	return go_on;
}

static void
sole_voter_gains_two(void)
{
	PaxosConfig config = make_config(4, 0);
	bool		go_on = true;

	for (uint32_t victim = 2; victim <= 3; victim++)
		for (uint64_t delay_ms = 0; delay_ms < 12; delay_ms++)
			go_on &= writes_go_on_without(victim, delay_ms);
	ok(go_on, "one voter becomes three, and the death of a new one at no moment stops writes");

	start_cluster(1, 16);
	run(5);
	config.members[0].is_voter = false;
	propose_config(1, &config);
	ok(cluster.nodes[1].refused, "a sole voter is not replaced by three others");
	stop_cluster();

	start_cluster(3, 16);
	config = make_config(5, 0);
	propose_config(run_until_leader(), &config);
	ok(cluster.nodes[leader()].refused, "three voters do not gain two at once");
	stop_cluster();
}

static void
grow_from_one_to_three(void)
{
	PaxosConfig three_more = make_config(4, 0);

	start_cluster(1, 16);
	run(5);
	for (int i = 0; i < 50; i++)
	{
		propose(1, "old");
		run(1);
	}
	propose_config(1, &three_more);
	ok(cluster.nodes[1].refused, "a change of three voters at once is refused");
	change(1, 1, 1);
	ok(status_of(1).config.member_count == 2 && status_of(1).voter_count == 1, "a learner is a member, not a voter");
	join(2, 1);
	run(500);
	ok(same_log(1, 2) && status_of(2).role == PAXOS_LEARNER, "the learner gets everything by the log");
	isolate(2, true);
	propose(1, "without learner");
	run(20);
	ok(times_effective(1, "without learner") == 1, "no quorum needs a learner");
	isolate(2, false);
	run(200);
	change(1, 2, 0);
	ok(status_of(2).role == PAXOS_FOLLOWER && status_of(1).quorum_size == 2, "it becomes a voter");
	isolate(2, true);
	propose(1, "needs both");
	run(50);
	ok(times_effective(1, "needs both") == 0, "then its vote is needed");
	isolate(2, false);
	run(1000);
	ok(times_effective(1, "needs both") == 1 && same_log(1, 2), "and given");
	change(leader(), 2, 1);
	join(3, leader());
	run(500);
	change(leader(), 3, 0);
	ok(status_of(3).role != PAXOS_LEARNER && same_log(1, 2) && same_log(2, 3), "a third one joins in the same way");
	stop_node(leader());
	ok(run_until_leader() != 0, "the loss of one of three is survived");
	stop_cluster();
}

static void
one_change_at_a_time(void)
{
	PaxosConfig next = make_config(3, 1);
	uint32_t	first;

	start_cluster(3, 64);
	first = run_until_leader();
	run(20);
	propose(first, "before");
	propose_config(first, &next);
	ok(!cluster.nodes[first].refused && status_of(first).config_is_pending, "a configuration waits for the slots before it");
	propose(first, "behind");
	propose_config(first, &next);
	ok(cluster.nodes[first].refused, "a second one is refused meanwhile");
	ok(status_of(first).config.member_count == 3, "a configuration that is not delivered is not in force");
	run(100);
	ok(status_of(1).config.member_count == 4 && status_of(2).config.member_count == 4 && status_of(3).config.member_count == 4,
	   "it takes effect everywhere");
	ok(delivered_text(first, 1, "before") && delivered_text(first, 3, "behind"), "what came later waits behind it");
	propose_config(first % 3 + 1, &next);
	ok(cluster.nodes[first % 3 + 1].refused, "only a leader takes configurations");
	stop_cluster();
}

static void
removed_leader_steps_down(void)
{
	PaxosConfig rest = make_config(3, 0);
	uint32_t	first;
	uint32_t	next = 0;

	start_cluster(3, 64);
	first = run_until_leader();
	rest.members[first - 1] = rest.members[2];
	rest.member_count = 2;
	run(20);
	propose_config(first, &rest);
	run(1000);
	ok(status_of(first).role == PAXOS_LEARNER, "a leader that is no longer a member steps down");
	for (uint32_t id = 1; id <= 3; id++)
		if (id != first && status_of(id).role == PAXOS_LEADER)
			next = id;
	ok(next != 0 && status_of(next).voter_count == 2, "the others elect one of them");
	stop_cluster();
}

/*
 * It asks for a promise under a configuration that it has just learned, and that voter is further than it is: whoever knows more would follow it and
 * wait for ever.  Too rare for the simulator, which found it once (regressions.txt).
 */
static void
overtaken_leader_steps_down(void)
{
	PaxosMessage refusal = {.type = PAXOS_MESSAGE_REFUSAL, .flag = true};
	uint32_t	first;
	uint32_t	voter;

	start_cluster(3, 64);
	first = run_until_leader();
	voter = first % 3 + 1;
	propose(first, "before");
	run(50);
	refusal.ballot = status_of(first).ballot;
	refusal.promised = refusal.ballot;
	refusal.delivered_slot = status_of(first).delivered_slot;
	inject(voter, first, &refusal);
	run(2);
	ok(status_of(first).role == PAXOS_LEADER, "a voter that is not further than the leader is no reason to step down");
	refusal.delivered_slot = status_of(first).delivered_slot + 1;
	inject(voter, first, &refusal);
	run(2);
	ok(status_of(first).role != PAXOS_LEADER, "a leader that a voter has overtaken steps down");
	run_until_leader();
	propose(1, "after");
	run(500);
	ok(times_effective(1, "after") == 1, "and the cluster goes on");
	stop_cluster();
}

/*
 * The promises that made it leader are those of a majority of the configuration before.  Of neighbours all majorities meet, so it takes several
 * changes before that does harm; the rule is asked of each.
 */
static void
new_configuration_needs_promises(void)
{
	PaxosConfig both = make_config(2, 0);

	start_cluster(1, 64);
	run(5);
	change(1, 1, 1);
	join(2, 1);
	run(300);
	cluster.nodes[2].disk_is_held = true;
	propose_config(1, &both);
	run(10);
	propose(1, "behind it");
	run(100);
	ok(status_of(1).config.slot == 2 && status_of(1).quorum_size == 2, "one voter made itself and another one the voters");
	ok(status_of(1).role == PAXOS_LEADER && status_of(1).accepted_slot == 2, "it proposes nothing before the other one has promised");
	cluster.nodes[2].disk_is_held = false;
	run(50);
	ok(times_effective(1, "behind it") == 1 && same_log(1, 2), "then it goes on");
	stop_cluster();
}

static void
configuration_survives_a_restart(void)
{
	PaxosConfig next = make_config(3, 1);
	uint32_t	first;

	start_cluster(3, 16);
	first = run_until_leader();
	propose_config(first, &next);
	run(100);
	for (int i = 0; i < 60; i++)
	{
		propose(first, "x");
		run(1);
	}
	run(50);
	for (uint32_t id = 1; id <= 3; id++)
		stop_node(id);
	for (uint32_t id = 1; id <= 3; id++)
		start_node(id);
	run_until_leader();
	run(200);
	ok(status_of(1).config.member_count == 4 && status_of(3).config.slot == 1, "recovery finds the configuration in the log");
	stop_cluster();
}

/*
 * A voter that is not sure of its journal: it may have been away while most of the voters that it knows were replaced, so it has to hear of that, and
 * from a leader too.  Its vote counts for nothing meanwhile.
 */
static void
silent_voter_learns_and_does_not_vote(void)
{
	uint32_t	first;
	uint32_t	silent;
	uint32_t	other;

	start_cluster(3, 16);
	first = run_until_leader();
	silent = first % 3 + 1;
	other = silent % 3 + 1;
	stop_node(silent);
	for (int i = 0; i < 60; i++)
	{
		propose(first, "x");
		run(1);
	}
	run(100);
	start_node(silent);
	paxos_set_silent(cluster.nodes[silent].core, true);
	run(1500);
	ok(cluster.nodes[silent].delivered_count >= 60 && leader() == first, "a silent voter is taught beside a leader, and disturbs none");
	stop_node(other);
	run(1000);
	propose(first, "needs its vote");
	run(1000);
	ok(leader() == 0 && times_effective(first, "needs its vote") == 0, "it votes for nothing");
	paxos_set_silent(cluster.nodes[silent].core, false);
	ok(run_until_leader() != 0, "it votes when it may");
	run(1000);
	ok(times_effective(first, "needs its vote") == 1 && same_log(first, silent), "and what waited for it is chosen");
	stop_cluster();
}

int
main(void)
{
	grow_from_one_to_three();
	sole_voter_gains_two();
	one_change_at_a_time();
	removed_leader_steps_down();
	overtaken_leader_steps_down();
	new_configuration_needs_promises();
	configuration_survives_a_restart();
	silent_voter_learns_and_does_not_vote();
	return tap_done();
}
