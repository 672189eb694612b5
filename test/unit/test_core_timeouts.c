/*
 * test_core_timeouts.c
 *	  What is not taken for silence of others, nor for loss: time in which the host was busy, and what still waits there for the network.
 */
#include "core_cluster.h"

#define TIMEOUT_MS 100			/* of node_settings() */
#define RESEND_MS 30
#define VALUE_BYTES 200000

static PaxosBallot
ballot_of(uint32_t id)
{
	return status_of(id).ballot;
}

/* All hosts write for so long, and hear nothing; `told`: and say so. */
static void
everybody_writes(uint64_t ms, bool told)
{
	cluster.now_ms += ms;
	for (uint32_t id = 1; id <= 3 && told; id++)
		paxos_was_busy(cluster.nodes[id].core, ms);
}

static void
busy_time_is_no_silence(void)
{
	PaxosBallot ballot;
	uint32_t	first;

	start_cluster(3, 64);
	first = run_until_leader();
	run(50);
	ballot = ballot_of(first);
	for (int i = 0; i < 5; i++)
	{
		everybody_writes(TIMEOUT_MS * 9 / 10, true);
		run(30);
	}
	ok(leader() == first && paxos_ballot_compare(ballot_of(first), ballot) == 0, "a leader whose host was busy leads on");
	everybody_writes(TIMEOUT_MS * 9 / 10 + 20, false);
	run(300);
	ok(paxos_ballot_compare(ballot_of(leader()), ballot) > 0, "if the host does not say so it takes itself for cut off");
	stop_cluster();
}

static void
a_busy_host_finds_out_that_it_is_alone(void)
{
	uint32_t	first;
	uint64_t	cut_at_ms;

	start_cluster(3, 64);
	first = run_until_leader();
	run(50);
	isolate(first, true);
	cut_at_ms = cluster.now_ms;
	while (status_of(first).role == PAXOS_LEADER && cluster.now_ms < cut_at_ms + 10 * TIMEOUT_MS)
	{
		run(1);
		cluster.now_ms += 9;
		paxos_was_busy(cluster.nodes[first].core, 9);
	}
	ok(cluster.now_ms - cut_at_ms <= 2 * TIMEOUT_MS + 30, "a leader that is cut off steps down within two election timeouts, however busy it is");
	stop_cluster();
}

static void
what_is_claimed_to_be_fresh_is(void)
{
	uint32_t	first;

	start_cluster(3, 64);
	first = run_until_leader();
	run(50);
	ok(status_of(first).quorum_is_fresh, "a quorum that answers is fresh");
	isolate(first, true);
	cluster.now_ms += 80;
	paxos_was_busy(cluster.nodes[first].core, 80);
	step(first, (PaxosEvent) {.type = PAXOS_EVENT_TICK});
	ok(status_of(first).role == PAXOS_LEADER && status_of(first).has_quorum && !status_of(first).quorum_is_fresh,
	   "after a time in which the host was busy it leads, but says of no quorum that it is fresh");
	stop_cluster();
}

/* Only what has really passed since the last step is excused. */
static void
a_host_cannot_excuse_more_than_has_passed(void)
{
	uint32_t	first;

	start_cluster(3, 64);
	first = run_until_leader();
	run(50);
	isolate(first, true);
	for (int i = 0; i < TIMEOUT_MS + 10; i++)
	{
		run(1);
		if (i < 20)
			paxos_was_busy(cluster.nodes[first].core, 1000000);
	}
	ok(status_of(first).role == PAXOS_LEADER, "twenty milliseconds are excused");
	run(30);
	ok(status_of(first).role != PAXOS_LEADER, "and not the hours that the host claims");
	stop_cluster();
}

/* One loop of `id` in a millisecond in which nothing arrives: its link to `peer` has taken nothing yet. */
static void
wait_for_link(uint32_t id, uint32_t peer, uint64_t ms)
{
	for (uint64_t i = 0; i < ms; i++)
	{
		cluster.now_ms++;
		step(id, (PaxosEvent) {.type = PAXOS_EVENT_TRAFFIC, .peer_id = peer});
		step(id, (PaxosEvent) {.type = PAXOS_EVENT_FLUSH});
	}
}

static void
what_waits_is_not_sent_again(void)
{
	uint32_t	first;
	uint32_t	follower;
	unsigned	accepts;
	unsigned	forwards;

	start_cluster(3, 64);
	first = run_until_leader();
	follower = first % 3 + 1;
	run_past_a_heartbeat(first);
	isolate(follower, true);
	propose(first, "a");
	run(3);
	accepts = cluster.nodes[first].sent[PAXOS_MESSAGE_ACCEPT];
	wait_for_link(first, follower, 3 * RESEND_MS);
	ok(cluster.nodes[first].sent[PAXOS_MESSAGE_ACCEPT] == accepts, "an ACCEPT that waits for a slow link is not sent again");
	run(2 * RESEND_MS);
	ok(cluster.nodes[first].sent[PAXOS_MESSAGE_ACCEPT] > accepts, "one that has left and is not answered is");
	isolate(follower, false);
	run(200);
	ok(same_log(first, follower), "and gets through in the end");

	run_past_a_heartbeat(leader());
	first = leader();
	follower = first % 3 + 1;
	cluster.cut[follower][first] = true;
	propose(follower, "b");
	step(follower, (PaxosEvent) {.type = PAXOS_EVENT_FLUSH});
	forwards = cluster.nodes[follower].sent[PAXOS_MESSAGE_FORWARD];
	wait_for_link(follower, first, 2 * RESEND_MS);
	ok(forwards > 0 && cluster.nodes[follower].sent[PAXOS_MESSAGE_FORWARD] == forwards, "nor is a forwarded proposal");
	cluster.cut[follower][first] = false;
	run(200);
	ok(times_effective(first, "b") == 1, "which takes effect once");
	stop_cluster();
}

static uint64_t
bytes_appended(const Node *node, size_t from)
{
	uint64_t	bytes = 0;

	for (size_t i = from; i < node->record_count; i++)
		bytes += node->records[i].value == NULL ? 0 : node->records[i].value->length;
	return bytes;
}

/* A leader that writes all of it at once would be silent for so long that it is deposed. */
static void
a_new_leader_adopts_in_parts(void)
{
	static char text[VALUE_BYTES];
	uint32_t	first;
	uint32_t	second = 0;
	uint64_t	most = 0;
	uint64_t	accepted;

	memset(text, 'x', sizeof(text) - 1);
	start_cluster(3, 64);
	first = run_until_leader();
	run(30);
	for (int i = 0; i < 30; i++)
		propose(1 + i % 3, text);
	run(2);
	for (uint32_t id = 1; id <= 3; id++)	/* the others accept, and nobody hears of it */
		cluster.cut[id][first] = true;
	run(5);
	stop_node(first);
	accepted = bytes_appended(&cluster.nodes[first % 3 + 1], 0);
	for (int i = 0; i < 2000 && leader() == 0; i++)
	{
		size_t		counts[4];

		for (uint32_t id = 1; id <= 3; id++)
			counts[id] = cluster.nodes[id].record_count;
		run(1);
		for (uint32_t id = 1; id <= 3; id++)
			if (cluster.nodes[id].core != NULL && status_of(id).role == PAXOS_LEADER)
			{
				uint64_t	bytes = bytes_appended(&cluster.nodes[id], counts[id]);

				second = id;
				most = bytes > most ? bytes : most;
			}
	}
	run(50);
	ok(accepted > 20 * VALUE_BYTES && cluster.nodes[second].delivered_count * VALUE_BYTES >= accepted, "a new leader takes over what was accepted");
	ok(most > VALUE_BYTES && most <= 3 * (1024 * 1024 + VALUE_BYTES), "about a megabyte at a time, of which a loop has up to three");
	stop_cluster();
}

int
main(void)
{
	busy_time_is_no_silence();
	a_busy_host_finds_out_that_it_is_alone();
	what_is_claimed_to_be_fresh_is();
	a_host_cannot_excuse_more_than_has_passed();
	what_waits_is_not_sent_again();
	a_new_leader_adopts_in_parts();
	return tap_done();
}
