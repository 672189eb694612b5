/*
 * lease.c
 *	  Reads on the leader without a round: what a node promises with its answer to a heartbeat, and how long the leader may rely on it.
 *
 * Process: consensus worker, tests.  Must never make a write depend on a clock: what is chosen rests on ballots alone.  A clock that lies can make a read stale, nothing
 * else.
 *
 * The idea (Gray and Cheriton 1989; Ongaro 2014, section 6.4.1): a heartbeat says for how long its answer is to bind.  Who answers promises no other ballot for so long, by
 * its own clock, and says so.  The leader serves reads for a little less than that, by its own clock, from the moment at which it sent the heartbeat.
 *
 * Rules.  L is lease_ms of the leader, LONGEST is longest_lease_ms, d is clock_drift_percent.
 *	 1. Whoever follows a HEARTBEAT promises no other ballot, its own included, until L after its arrival, voter or not.
 *	 2. That holds whatever becomes of link, leader or role.  Only a newer HEARTBEAT or HAND_OVER of the same ballot changes it.  sent_ms says which is newer; of the same
 *		millisecond a release is.
 *	 3. Who was started promises nobody anything for LONGEST: it may have been bound just before.  Exceptions: the first start of a journal, and a sole voter's
 *		promise to itself, unless it has accepted a configuration of three voters.
 *	 4. Who comes to follow a higher ballot promises nothing to anybody until the older promise has run out, not to the new leader either.  It may accept its values.
 *	 5. A PREPARE that comes too early is kept, and answered when it may be; so is a HAND_OVER.  Else they would come again after a resend interval, which may be long.
 *	 6. Who is bound says no to pre-votes, and campaigns when its time is over (election.c).  That is for speed alone.
 *	 7. A REPORT says for how long its sender is bound since the heartbeat that it answers.  A heartbeat in a frame of an older version binds nobody, and releases nobody.
 *	 8. The lease lasts as long as a majority, the leader included, is bound.  It is counted anew after each step, with the configuration in force.  There is none before the
 *		leader is ready, and none once it is no voter.  A sole voter's never ends.
 *	 9. Before HAND_OVER goes out the lease is over, and all are released.  If the leader goes on after all, only answers to later heartbeats count.
 *	10. The leader itself may promise another ballot at any time: it steps down in that very step, which ends the lease.
 *	11. The host publishes whatever ends a lease before any message of that step leaves (published_state.c).
 *	12. A reader looks at the lease, then at the index beside it, then at the clock (ipc/read_lease.h).
 *	13. That index covers what other nodes may know to be chosen (told_slot), and what an earlier leader may have told them (ready_slot).  What this node alone knows need not be
 *		waited for: only its own clients can have heard of it, and for them the host looks itself (turn_told_index in ipc/turn.h).
 *
 * Proof that nothing new is chosen behind the leader's back meanwhile.  Ballot b leads under configuration c, and of c's voters a majority Q is bound to b.  Something
 * new can be chosen in a higher ballot only in a slot behind what b has chosen.  So it is chosen under c, or under the one configuration that b may have proposed after c.
 * A majority of either shares a voter with Q, since at most one voter differs (config.c).  That voter had to promise the higher ballot, which rules 1 to 4 forbid.
 *	 - If that voter is b's leader itself, rule 10 has ended its lease before anybody could hear of the promise.
 *	 - If b's leader is no voter of the next configuration, as many others are in Q as a majority there needs.
 *	 - Rule 4 is for a leader that was elected under an older configuration than c: it needs the promise of a voter in Q to get further.
 *	 - A sole voter may promise itself a ballot at once: whoever led beside it had delivered the configuration that made it one, and was no voter any more.  If it is sole
 *	   voter only as far as it knows, all that it can choose so is chosen already.
 *	 - A sole voter may gain two voters in one step, and these two are a majority without it.  But its own vote alone chooses
 *	   that configuration, and it delivers it in the step in which the vote becomes durable, before it can tell anybody.  So
 *	   while it is a ready leader under c, no node has the next configuration, and none can propose under it.  The same holds
 *	   for reads confirmed by a round or a probe.
 *	 - After a restart it may have forgotten that this configuration is chosen, and that it was bound to a leader elected by
 *	   the other two.  Its own promise would later count toward a majority of the three, so rule 3 makes no exception for it.
 *	   It can tell, because it finds its own acceptance of the configuration in its journal.
 *	 - quorum.force_new_cluster() makes a sole voter without the others' leave.  Its worker starts anew for that, after longer than LONGEST.
 * The clocks: a peer that is bound for n ms of its own clock is so for n / (1 + d) at least, and the leader's clock may show (1 - d) times that.  It is more than n (1 - 2 d).
 */
#include "paxos_internal.h"

/* ---- who answers ---- */

/* Clocks are read in whole milliseconds, rounded down: one more makes up for that. */
static uint64_t
end_of(const PaxosCore *core, uint64_t duration_ms)
{
	return core->now_ms + duration_ms + 1;
}

void
lease_begin_life(PaxosCore *core)
{
	if (core->settings.longest_lease_ms > 0 && core->settings.incarnation != 1)
		core->bound_to_none_ms = end_of(core, core->settings.longest_lease_ms);
}

/* From when on a ballot may be promised. */
static uint64_t
promise_ms(const PaxosCore *core, PaxosBallot ballot)
{
	return ballot_equal(core->bound_ballot, ballot) ? core->bound_to_none_ms : max_u64(core->bound_to_none_ms, core->bound_until_ms);
}

bool
lease_may_promise(const PaxosCore *core, PaxosBallot ballot)
{
	return core->now_ms >= promise_ms(core, ballot);
}

uint64_t
lease_free_ms(const PaxosCore *core)
{
	if (config_self_is_voter(core) && config_voter_count(core) == 1 && !config_three_voters_are_pending(core))
		return 0;
	return max_u64(core->bound_to_none_ms, core->bound_until_ms);
}

void
lease_postpone(PaxosCore *core, uint32_t from, const PaxosMessage *prepare)
{
	core->postponed_from = from;
	core->postponed_ballot = prepare->ballot;
	core->postponed_first_slot = prepare->first_slot;
	core->postponed_resume_slot = prepare->resume_slot;
}

static void
answer_postponed(PaxosCore *core)
{
	PaxosMessage *prepare;
	uint32_t	from = core->postponed_from;

	if (from == 0 || !lease_may_promise(core, core->postponed_ballot))
		return;
	prepare = core_new_message(core, PAXOS_MESSAGE_PREPARE);
	prepare->ballot = core->postponed_ballot;
	prepare->first_slot = core->postponed_first_slot;
	prepare->resume_slot = core->postponed_resume_slot;
	core->postponed_from = 0;
	acceptor_on_prepare(core, from, prepare);
}

void
lease_tick(PaxosCore *core)
{
	answer_postponed(core);
	election_take_over(core);
}

uint64_t
lease_deadline(const PaxosCore *core)
{
	uint64_t	promise_at_ms = core->postponed_from == 0 ? UINT64_MAX : promise_ms(core, core->postponed_ballot);

	return core->is_handed_over ? min_u64(promise_at_ms, lease_free_ms(core)) : promise_at_ms;
}

/* A HEARTBEAT that is followed, or a HAND_OVER, which asks for nothing and so releases. */
void
lease_on_heartbeat(PaxosCore *core, const PaxosMessage *message)
{
	if (!message->tells_lease)
		return;
	if (!ballot_equal(core->bound_ballot, message->ballot))
	{
		core->bound_to_none_ms = max_u64(core->bound_to_none_ms, core->bound_until_ms);
		core->bound_ballot = message->ballot;
	}
	else if (message->sent_ms < core->bound_sent_ms || (message->sent_ms == core->bound_sent_ms && core->bound_for_ms == 0))
		return;
	if (message->lease_ms > 0 && !ballot_equal(core->postponed_ballot, message->ballot))
		core->postponed_from = 0;	/* the leader lives: whoever wants to be another asks again */
	if (message->lease_ms > 0)
		core->is_handed_over = false;	/* the leader has thought better of it */
	core->bound_sent_ms = message->sent_ms;
	core->bound_for_ms = min_u64(message->lease_ms, core->settings.longest_lease_ms);
	core->bound_until_ms = core->bound_for_ms == 0 ? 0 : end_of(core, core->bound_for_ms);
}

/* What the answer to the heartbeat of sent_ms is to say.  A later one that binds is as good, since the leader counts from the sending. */
uint64_t
lease_bound_for_ms(const PaxosCore *core, uint64_t sent_ms)
{
	bool		is_bound = ballot_equal(core->bound_ballot, core->leader_ballot) && core->now_ms < core->bound_until_ms;

	return is_bound && sent_ms != 0 && sent_ms <= core->bound_sent_ms ? core->bound_for_ms : 0;
}

/* ---- who leads ---- */

static void
forget_answers(PaxosCore *core)
{
	for (uint32_t i = 0; i < core->config.member_count; i++)
		core->peers[i].lease_until_ms = 0;
}

void
lease_begin_term(PaxosCore *core)
{
	core->lease_from_ms = 0;
	forget_answers(core);
}

uint64_t
lease_wanted_ms(const PaxosCore *core)
{
	return core->lease_from_ms == UINT64_MAX || transfer_is_retiring(core) ? 0 : core->settings.lease_ms;
}

void
lease_on_report(PaxosCore *core, Peer *peer, const PaxosMessage *message)
{
	uint64_t	lease_ms = min_u64(message->lease_ms, core->settings.lease_ms);

	if (lease_ms == 0 || message->sent_ms == 0 || message->sent_ms < core->lease_from_ms || message->sent_ms > core->now_ms)
		return;
	peer->lease_until_ms = max_u64(peer->lease_until_ms,
								   message->sent_ms + lease_ms * (100 - 2 * (uint64_t) core->settings.clock_drift_percent) / 100);
}

bool
lease_give_up(PaxosCore *core)
{
	bool		had = core->lease_from_ms != UINT64_MAX && core->settings.lease_ms > 0;

	core->lease_from_ms = UINT64_MAX;
	forget_answers(core);
	return had;
}

void
lease_take_up_again(PaxosCore *core)
{
	if (core->lease_from_ms == UINT64_MAX)
		core->lease_from_ms = core->now_ms + 1;
}

/* Until when a majority, this node included, is bound to its ballot, by its clock; 0: there is none. */
static uint64_t
quorum_until_ms(const PaxosCore *core)
{
	uint64_t	longest_ms = 0;

	for (uint32_t i = 0; i < core->config.member_count; i++)
	{
		uint64_t	until_ms = core->peers[i].lease_until_ms;
		uint32_t	bound = 0;

		if ((int) i == core->self_index || until_ms <= longest_ms)
			continue;
		for (uint32_t j = 0; j < core->config.member_count; j++)
			if ((int) j == core->self_index || core->peers[j].lease_until_ms >= until_ms)
				bound |= 1u << j;
		if (config_is_quorum(core, bound))
			longest_ms = until_ms;
	}
	return longest_ms;
}

uint64_t
lease_until_ms(const PaxosCore *core)
{
	if (!is_leader(core) || !core->is_ready || core->settings.lease_ms == 0 || core->lease_from_ms == UINT64_MAX)
		return 0;
	return config_quorum_size(core) == 1 ? UINT64_MAX : quorum_until_ms(core);
}
