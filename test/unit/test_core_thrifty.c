/*
 * test_core_thrifty.c
 *	  Members that a quorum can do without are asked a little later, and nobody waits for that.
 */
#include "core_cluster.h"

#define DELAY_MS 10
#define HELD_MS (4 * DELAY_MS)	/* of slots that are chosen in time */
#define PAUSE_MS 150			/* longer than an election timeout */

/* Their leader has node 3 to spare. */
static uint32_t
start_thrifty_cluster(uint32_t voters, uint32_t delay_ms)
{
	start_cluster(voters, 64);
	if (run_until_leader() != 1)
	{
		transfer(leader(), 1);
		run(200);
	}
	for (uint32_t id = 1; id <= voters; id++)
		paxos_set_spare_delay(cluster.nodes[id].core, delay_ms);
	run(PAUSE_MS);				/* what waited for the leader was asked of all */
	return leader();
}

static unsigned
accepts(void)
{
	return cluster.nodes[1].sent[PAXOS_MESSAGE_ACCEPT];
}

/* How long until the leader delivers a value. */
static int
commit_ms(void)
{
	size_t		count = cluster.nodes[1].delivered_count;
	int			ms = 0;

	propose(1, "value");
	for (; cluster.nodes[1].delivered_count == count && ms < 1000; ms++)
		run(1);
	return ms;
}

static void
spare_members_are_asked_later(void)
{
	unsigned	before;
	int			longest_ms = 0;

	ok(start_thrifty_cluster(3, DELAY_MS) == 1, "a thrifty leader");
	before = accepts();
	for (int i = 0; i < 100; i++)
	{
		int			ms = commit_ms();

		longest_ms = ms > longest_ms ? ms : longest_ms;
	}
	ok(longest_ms < 5, "no commit waits for the spare one");
	ok(accepts() - before >= 102 && accepts() - before <= 112, "it gets many slots with one message");
	run(HELD_MS + DELAY_MS);
	ok(same_log(1, 2) && same_log(1, 3), "and has all of them soon");
	stop_cluster();

	ok(start_thrifty_cluster(5, DELAY_MS) == 1, "one of five");
	before = accepts();
	(void) commit_ms();
	ok(accepts() - before == 2, "asks two of four at once");
	run(HELD_MS + DELAY_MS);
	ok(accepts() - before == 4, "and then the others");
	stop_cluster();
}

/* The first commit finds out. */
static void
nobody_waits_for_who_is_slow(void)
{
	int			first_ms;

	start_thrifty_cluster(3, DELAY_MS);
	isolate(2, true);
	first_ms = commit_ms();
	ok(first_ms > DELAY_MS && first_ms < 2 * DELAY_MS, "if one of the quorum is silent the spare one is asked after the delay");
	ok(commit_ms() < 5, "and from then on at once");
	isolate(2, false);
	run(PAUSE_MS);
	cluster.nodes[1].disk_is_held = true;
	propose(1, "by the others");
	run(2 * DELAY_MS);
	ok(status_of(1).chosen_slot > cluster.nodes[1].delivered_count, "if the leader's own disk is slow the others are a quorum");
	cluster.nodes[1].disk_is_held = false;
	stop_cluster();
}

/* Whenever that happens, while the spare one waits for slots that are chosen. */
static void
nobody_waits_for_who_falls_silent(void)
{
	int			longest_ms = 0;

	for (int after_ms = 0; after_ms < HELD_MS + DELAY_MS; after_ms++)
	{
		int			ms;

		start_thrifty_cluster(3, DELAY_MS);
		(void) commit_ms();
		run(after_ms);
		isolate(2, true);
		ms = commit_ms();
		longest_ms = ms > longest_ms ? ms : longest_ms;
		stop_cluster();
	}
	ok(longest_ms > DELAY_MS && longest_ms < DELAY_MS + 5, "a commit behind slots that are held back waits for the delay, and no longer");
}

static void
clients_of_a_spare_member_do_not_wait(void)
{
	unsigned	before;

	start_thrifty_cluster(3, DELAY_MS);
	propose(3, "of the spare one");
	run(DELAY_MS);
	ok(times_effective(3, "of the spare one") == 1, "who writes on the spare member has his answer within the delay");
	before = accepts();
	(void) commit_ms();
	ok(accepts() - before == 2, "and from then on all are asked at once");
	run(PAUSE_MS);
	before = accepts();
	(void) commit_ms();
	ok(accepts() - before == 1, "until nobody does for a while");
	run(HELD_MS + DELAY_MS);
	before = accepts();
	propose(1, "to be read");
	paxos_set_awaited(cluster.nodes[1].core, status_of(1).chosen_slot + 1);
	run(2);
	ok(accepts() - before == 2, "what a reader there waits for is sent at once");
	stop_cluster();
}

/* They say what is chosen, but bring no values. */
static void
heartbeats_do_not_put_it_off(void)
{
	int			first_ms;

	start_thrifty_cluster(3, 25);	/* a heartbeat comes each 20 ms */
	propose(1, "for all");
	run(110);
	ok(same_log(1, 3), "a spare member has its slots after the delay, though there are heartbeats meanwhile");
	isolate(2, true);
	first_ms = commit_ms();
	ok(first_ms > 20 && first_ms < 40, "and is asked if one of the quorum is silent");
	stop_cluster();
}

static unsigned
heartbeats_beside(bool commits)
{
	unsigned	before;
	uint64_t	end_ms;

	start_thrifty_cluster(3, DELAY_MS);
	before = cluster.nodes[1].sent[PAXOS_MESSAGE_HEARTBEAT];
	for (end_ms = cluster.now_ms + 400; cluster.now_ms < end_ms; run(1))
		if (commits)
			propose(1, "value");
	before = cluster.nodes[1].sent[PAXOS_MESSAGE_HEARTBEAT] - before;
	stop_cluster();
	return before;
}

static void
a_spare_member_is_left_alone(void)
{
	unsigned	idle = heartbeats_beside(false);

	ok(heartbeats_beside(true) == idle, "no message tells a spare member of chosen slots that it does not have yet");
}

static void
large_values_do_not_wait(void)
{
	static char text[20001];
	unsigned	before;

	memset(text, 'x', sizeof(text) - 1);
	start_thrifty_cluster(3, DELAY_MS);
	before = accepts();
	propose(1, text);
	run(2);
	ok(accepts() - before == 2, "a large value goes to all at once");
	run(HELD_MS + DELAY_MS);
	before = accepts();
	propose(1, text);
	propose(1, "small");
	run(2);
	ok(accepts() - before == 2, "also if a small one follows it");
	stop_cluster();
}

static void
who_is_far_away_is_not_waited_for(void)
{
	start_thrifty_cluster(3, DELAY_MS);
	cluster.farther_ms[2] = 7;
	run(100);					/* heartbeats find out */
	ok(commit_ms() < 5, "who is near is asked at once where the others are far away");
	stop_cluster();
}

/* Nothing is sent any more to a member that is removed, so it has to have the configuration that says so. */
static void
who_is_removed_hears_of_it(uint32_t voters)
{
	PaxosConfig config = make_config(3, 1);

	start_thrifty_cluster(3, DELAY_MS);
	if (voters == 3)
	{
		bootstrap_node(4, &config);
		propose_config(1, &config);
		run(PAUSE_MS);
	}
	config = make_config(voters, 0);
	propose_config(1, &config);
	run(10);
	ok(status_of(voters + 1).config.member_count == voters, voters == 3 ? "a removed learner hears of it at once" : "a removed voter hears of it at once");
	stop_cluster();
}

/* A node that hangs, or whose disk does. */
static void
who_is_silent_is_found_out_once(void)
{
	int			slow = 0;

	start_thrifty_cluster(3, DELAY_MS);
	cluster.nodes[2].loop_is_held = true;
	for (int i = 0; i < 500; i++)
		slow += commit_ms() >= DELAY_MS;
	ok(slow == 1, "one commit waits for a silent member, not one in each election timeout");
	cluster.nodes[2].loop_is_held = false;
	stop_cluster();
}

/* Node 2 answers one commit late. */
static void
stall_once(void)
{
	cluster.nodes[2].disk_is_held = true;
	(void) commit_ms();
	cluster.nodes[2].disk_is_held = false;
	run(5);
}

static unsigned
asked_at_once(void)
{
	unsigned	before = accepts();
	unsigned	count;

	(void) commit_ms();
	count = accepts() - before;
	run(HELD_MS + DELAY_MS);
	return count;
}

static void
one_late_answer_is_forgiven(void)
{
	start_thrifty_cluster(3, DELAY_MS);
	stall_once();
	ok(asked_at_once() == 1, "a member that was late once is counted on again when it has answered");
	stall_once();
	ok(asked_at_once() == 1, "also the next time, if it was in time between");
	stall_once();
	stall_once();
	ok(asked_at_once() == 2, "but not if it is late twice in a row");
	stop_cluster();
}

int
main(void)
{
	who_is_removed_hears_of_it(2);
	who_is_removed_hears_of_it(3);
	who_is_silent_is_found_out_once();
	one_late_answer_is_forgiven();
	spare_members_are_asked_later();
	nobody_waits_for_who_is_slow();
	nobody_waits_for_who_falls_silent();
	clients_of_a_spare_member_do_not_wait();
	heartbeats_do_not_put_it_off();
	a_spare_member_is_left_alone();
	large_values_do_not_wait();
	who_is_far_away_is_not_waited_for();
	return tap_done();
}
