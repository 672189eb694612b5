/*
 * proposing.c
 *	  Takes what the backends of this node have queued, in batches, and proposes it.  Process: the consensus worker.
 *
 * What a batch costs in frames, syncs and wakeups hardly depends on its size.  So while one is in flight the next is gathered until that has landed, for a millisecond at
 * most, and nobody wakes this worker for each transaction.  Between machines that are far from each other a round takes longer, and to gather would cost more time than it
 * spares.  There batches overlap, and the more is in flight, the larger they are.
 *
 * Where a crowd commits and rounds are short, those whose batch has just landed are soon back with their next transactions.  The next batch waits for some of them.
 *
 * Locks: the proposal queue's spinlock, inside its functions.
 */
#include "postgres.h"

#include "base/node/config.h"
#include "base/util/monotonic_clock.h"
#include "consensus/poll_rule.h"
#include "consensus/reports.h"
#include "consensus/worker_internal.h"
#include "ipc/polling.h"
#include "ipc/proposal_queue.h"

#define PROPOSALS_PER_TURN 512
#define PROPOSED_BYTES_PER_TURN (1024 * 1024)	/* exceeded by at most one proposal: this node says nothing while it writes them down */
#define GATHER_US 1000			/* the next batch is gathered at most this long */
#define CROWD 12				/* transactions that are committing, … */
#define SHORT_ROUND_US 2000		/* … and the time since their last batch */
#define OVERLAPPING_BATCHES 4	/* so many, about, are in flight where the quorum is not near */

static int64 batch_taken_us = 0;

static uint32
size_of_next_batch(const PaxosStatus *status)
{
	int64		gathered_us = monotonic_us() - batch_taken_us;
	int			committing = proposal_held_count();

	if (status->outstanding_proposals == 0)
		return committing >= CROWD && gathered_us < SHORT_ROUND_US ? Min(PROPOSAL_BATCH, committing * 3 / 4) : 1;
	if (gathered_us >= GATHER_US)
		return 1;
	if (reports_quorum_is_near(status))
		return PROPOSAL_BATCH;
	return Min(PROPOSAL_BATCH, status->outstanding_proposals / OVERLAPPING_BATCHES + 1);
}

static bool
must_gather(const PaxosStatus *status)
{
	uint32		wanted = size_of_next_batch(status);

	pg_atomic_write_u32(&QuorumShmem->proposals_wanted, wanted);
	pg_memory_barrier();
	worker.gathers = wanted > 1 && (uint32) proposal_queued_count() < wanted;
	if (!worker.gathers)
		pg_atomic_write_u32(&QuorumShmem->proposals_wanted, 1);	/* the first that comes behind this batch begins the next one */
	return worker.gathers;
}

/* False: the core has no room now. */
static bool
offer(const QueuedProposal *proposal)
{
	static const CertifierVerdict impossible = {0};
	bool		taken;

	if (proposal->kind == PROPOSAL_MEMBER_CHANGE)
	{
		if (!worker.leads)
		{
			proposal_refuse_taken(proposal->slot);
			return true;
		}
		if (!members_propose_change((const MemberChange *) proposal->payload, proposal->sequence, &taken))
		{
			proposal_payload_done(proposal->slot);
			proposal_learned(proposal->sequence, 0, false, &impossible);
			return true;
		}
	}
	else
		taken = worker_propose(PAXOS_VALUE_DATA, proposal->sequence, proposal->payload, proposal->length);
	if (taken)
		proposal_payload_done(proposal->slot);
	else
		proposal_put_back(proposal->slot);
	return taken;
}

/*
 * What the apply worker performs here keeps back the transactions behind it, and waits for those before: each change from one to the other takes as long as a process takes to wake
 * up.  So the entries of the services go together and last, once there are as many as are under way.  True: they wait for more, and are queued again.
 */
static bool
offer_at_once(const QueuedProposal *proposals, int count, bool has_room)
{
	bool		waits = count > 0 && proposal_count_at_once() > 2 * count;	/* these are among them */
	int			offered = 0;

	while (offered < count && has_room && !waits)
		has_room = offer(&proposals[offered++]);
	while (count > offered)
		proposal_put_back(proposals[--count].slot);	/* in front of the queue, so the oldest one last */
	return waits;
}

static void
note_batch(void)
{
	static PollRule rule;
	PollTimes	times = {0};

	batch_taken_us = monotonic_us();
	if (quorum_poll_for_commits)
		times = poll_rule_run(&rule, batch_taken_us, proposal_held_count(), polling_lost_us());
	polling_go_on_until(times.worker_us, times.session_us);
}

/*
 * A transaction is proposed only while that is likely to end well, since from then on its outcome may be unknown; until then it can be refused
 * with certainty.
 */
void
proposing_run(const PaxosStatus *status, bool may_write)
{
	static QueuedProposal at_once[PROPOSALS_PER_TURN];
	QueuedProposal proposal;
	int			at_once_count = 0;
	bool		has_room = true;
	Size		bytes = 0;
	bool		accepts = members_accept_proposals(status);

	worker.gathers = false;
	worker.delivered_own = false;
	if (!may_write || !accepts)
		pg_atomic_write_u32(&QuorumShmem->proposals_wanted, 1);
	if (!may_write)
	{
		proposal_refuse_queued(0);
		return;
	}
	if (!accepts)
	{
		int			patience_ms = members_refuse_after_ms(status);

		if (patience_ms > 0)
			proposal_refuse_queued(patience_ms);
		return;
	}
	if (must_gather(status))
		return;
	for (int i = 0; i < PROPOSALS_PER_TURN && has_room && bytes < PROPOSED_BYTES_PER_TURN && proposal_take_queued(&proposal); i++)
	{
		bytes += proposal.length;
		if (proposal.kind == PROPOSAL_AT_ONCE)
			at_once[at_once_count++] = proposal;
		else
			has_room = offer(&proposal);
	}
	worker.gathers = offer_at_once(at_once, at_once_count, has_room) || bytes >= PROPOSED_BYTES_PER_TURN;	/* there may be more, for the next turn */
	if (bytes > 0)
		note_batch();
}
