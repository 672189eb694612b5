/*
 * lease.c
 *	  The leader lease, which lets the leader serve reads without a round of messages.
 *
 * Process: consensus worker, tests.  Must never make a write depend on a clock: what is chosen
 * depends on ballots alone.  A faulty clock can make a read stale, and nothing else.
 *
 * The idea (Gray and Cheriton 1989; Ongaro 2014, section 6.4.1): a heartbeat asks its receiver to
 * promise no other ballot for a stated time, by the receiver's clock.  The receiver is then
 * "bound", and confirms that in its reply.  The leader serves reads for slightly less than that
 * time, by its own clock, counted from when it sent the heartbeat.
 *
 * Rules.  L is the leader's lease_ms, LONGEST is longest_lease_ms, and d is clock_drift_percent.
 *	 1. A node that follows a HEARTBEAT, voter or not, promises no other ballot, not even its own,
 *		until L after the heartbeat arrived.
 *	 2. That holds whatever happens to the link, the leader or the node's role.  Only a newer
 *		HEARTBEAT or HAND_OVER of the same ballot changes it.  sent_ms decides which is newer;
 *		within one millisecond, a release counts as the newer.
 *	 3. After a start, a node promises nothing for LONGEST, since it may have been bound just
 *		before.  The exceptions are the first start of a journal, and a sole voter's promise to
 *		itself, unless it has accepted a configuration of three voters.
 *	 4. A node that starts to follow a higher ballot promises nothing, even to the new leader, until
 *		its binding to the older ballot has expired.  It may accept the new leader's values.
 *	 5. A PREPARE or HAND_OVER that arrives too early is kept, and answered as soon as that is
 *		allowed.  Otherwise it would have to wait for the resend interval, which may be long.
 *	 6. A bound node rejects pre-votes, and campaigns only once its binding has expired
 *		(election.c).  This rule is only for speed.
 *	 7. A REPORT states how long its sender is bound, counted from the heartbeat that it answers.
 *	 8. The lease lasts as long as a majority, including the leader, is bound.  It is computed again
 *		after each step, from the current configuration.  There is no lease before the leader is
 *		ready, or once it is no longer a voter.  A sole voter's lease never ends.
 *	 9. Before it sends HAND_OVER, the leader ends its lease and releases all nodes.  If it then
 *		continues to lead, only replies to later heartbeats count.
 *	10. The leader itself may promise another ballot unless it has shared its lease
 *		(follower_lease.c).  It steps down in the same step, which ends the lease.
 *	11. The host publishes the end of a lease before it sends any message of that step
 *		(published_state.c).
 *	12. A reader reads the lease, then the index that goes with it, then the clock
 *		(ipc/reads/read_lease.h).
 *	13. That index covers the slots that other nodes may know to be chosen (told_slot), and those
 *		that an earlier leader may have announced (ready_slot).  A read need not wait for slots that
 *		only this node knows to be chosen: only its own clients can have seen them, and the host
 *		covers those itself (turn_told_index in ipc/proposals/turn.h).  It also covers the slots that
 *		the leader has vouched for (early_choice.c, rule 2).
 *
 * Proof that nothing new is chosen without the leader's knowledge during the lease.  Ballot b leads
 * under configuration c, and a majority Q of c's voters is bound to b.  A higher ballot can choose
 * a new value only in a slot after those that b has chosen.  So the value is chosen under c, or
 * under the one configuration that b may have proposed after c.  A majority of either shares a
 * voter with Q, since they differ by at most one voter (config.c).  That voter would have had to
 * promise the higher ballot, which rules 1 to 4 forbid.
 *	 - If that voter is b's leader, rule 10 ended its lease before any node could learn of the
 *	   promise.
 *	 - If b's leader is not a voter in the next configuration, the other members of Q still
 *	   intersect every majority of it.
 *	 - Rule 4 covers a leader that was elected under a configuration older than c: it cannot get
 *	   further without the promise of a voter in Q.
 *	 - A sole voter may promise its own ballot at once: any other leader had delivered the
 *	   configuration that made this node the sole voter, and so was no longer a voter.  If the node
 *	   only believes that it is the sole voter, all that it can choose alone is chosen already.
 *	 - A sole voter may gain two voters in one step, and these two are a majority without it.  But
 *	   its own vote alone chooses that configuration, and it delivers it in the step in which the
 *	   vote becomes durable, before it can send any message.  So while it is a ready leader under c,
 *	   no node has the next configuration, and none can propose under it.  The same holds for reads
 *	   confirmed by a round or a probe.
 *	 - After a restart it may no longer know that this configuration is chosen, or that it was bound
 *	   to a leader elected by the other two.  Its own promise would later count toward a majority of
 *	   the three, so rule 3 makes no exception for it.  It recognizes the case by finding its own
 *	   acceptance of the configuration in its journal.
 *	 - quorum.force_new_cluster() creates a sole voter without the consent of the others.  Its
 *	   worker restarts for that, after a delay longer than LONGEST.
 *
 * Clock drift: a peer that is bound for n ms of its own clock is bound for at least n / (1 + d) ms
 * of real time.  In that time the leader's clock advances by at least n (1 - d) / (1 + d), which is
 * more than n (1 - 2 d).
 */
#include "paxos_internal.h"

/* ---- followers ---- */

/* Clock readings are rounded down to whole milliseconds, so add one. */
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

/* Returns the earliest time at which this node may promise the ballot. */
static uint64_t
promise_ms(const PaxosCore *core, PaxosBallot ballot)
{
	return ballot_equal(core->bound_ballot, ballot) ? core->bound_to_none_ms :
		max_u64(core->bound_to_none_ms, core->bound_until_ms);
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

/*
 * Handles a HEARTBEAT that this node follows, or a HAND_OVER, which releases the node because it
 * asks for no lease.
 */
void
lease_on_heartbeat(PaxosCore *core, const PaxosMessage *message)
{
	if (!ballot_equal(core->bound_ballot, message->ballot))
	{
		core->bound_to_none_ms = max_u64(core->bound_to_none_ms, core->bound_until_ms);
		core->bound_ballot = message->ballot;
	}
	else if (message->sent_ms < core->bound_sent_ms ||
			 (message->sent_ms == core->bound_sent_ms && core->bound_for_ms == 0))
		return;
	if (message->lease_ms > 0 && !ballot_equal(core->postponed_ballot, message->ballot))
		core->postponed_from = 0;	/* the leader is alive; the candidate can retry */
	if (message->lease_ms > 0)
		core->is_handed_over = false;	/* the leader has canceled the switchover */
	core->bound_sent_ms = message->sent_ms;
	core->bound_for_ms = min_u64(message->lease_ms, core->settings.longest_lease_ms);
	core->bound_until_ms = core->bound_for_ms == 0 ? 0 : end_of(core, core->bound_for_ms);
}

/*
 * Returns the duration to report in the reply to the heartbeat sent at sent_ms.  A binding by a
 * later heartbeat serves as well, since the leader counts from the time of sending.
 */
uint64_t
lease_bound_for_ms(const PaxosCore *core, uint64_t sent_ms)
{
	bool		is_bound = ballot_equal(core->bound_ballot, core->leader_ballot) && core->now_ms < core->bound_until_ms;

	return is_bound && sent_ms != 0 && sent_ms <= core->bound_sent_ms ? core->bound_for_ms : 0;
}

/* ---- leader ---- */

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

	if (lease_ms == 0 || message->sent_ms == 0 || message->sent_ms < core->lease_from_ms ||
		message->sent_ms > core->now_ms)
		return;
	peer->lease_until_ms =
		max_u64(peer->lease_until_ms,
				message->sent_ms +
				lease_ms * (100 - 2 * (uint64_t) core->settings.clock_drift_percent) / 100);
}

bool
lease_release(PaxosCore *core)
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

/*
 * Returns the time, by this node's clock, until which a majority that includes this node is bound
 * to its ballot; 0 if there is no such majority.
 */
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
