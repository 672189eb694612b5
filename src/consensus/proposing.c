/*
 * proposing.c
 *	  Proposes the entries that this node's backends have queued, in batches.
 *
 * Process: consensus worker.
 *
 * The cost of a batch in frames, syncs and wakeups hardly depends on its size.  So while one batch
 * is in flight, the next is collected until the first is decided, for at most a millisecond, and
 * backends do not wake the worker for each transaction.  Between distant machines a round takes
 * longer, and collecting would cost more time than it saves.  There batches overlap, and their size
 * grows with the number of proposals in flight.
 *
 * When many sessions commit and rounds are short, the sessions of the last batch soon return with
 * new transactions.  The next batch waits for some of them.
 *
 * Locks: the proposal queue's spinlock, inside its functions.
 */
#include "postgres.h"

#include "base/node/config.h"
#include "base/util/monotonic_clock.h"
#include "consensus/poll_rule.h"
#include "consensus/reports.h"
#include "consensus/worker_internal.h"
#include "ipc/proposals/polling.h"
#include "ipc/proposals/proposal_queue.h"

#define PROPOSALS_PER_ITERATION 512

/* Exceeded by at most one proposal; limits how long the worker is silent while it journals them. */
#define PROPOSED_BYTES_PER_ITERATION (1024 * 1024)

#define GATHER_US 1000			/* longest time to collect the next batch */
#define CROWD 12				/* this many committing transactions wait for each other */
#define SHORT_ROUND_US 2000		/* but only this long after the last batch */
#define OVERLAPPING_BATCHES 4	/* about this many are in flight to a distant quorum */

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

	/* Publish the threshold before counting, so that no backend's wakeup is missed. */
	pg_atomic_write_u32(&QuorumShmem->proposals_wanted, wanted);
	pg_memory_barrier();
	worker.gathers = wanted > 1 && (uint32) proposal_queued_count() < wanted;
	if (!worker.gathers)

		/* The first proposal after this batch wakes the worker. */
		pg_atomic_write_u32(&QuorumShmem->proposals_wanted, 1);
	return worker.gathers;
}

/* Passes a proposal to the core.  Returns false, and requeues it, if the core has no room. */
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
 * Proposes the entries of the coordination services, which the apply worker applies even on this
 * node.  Such an entry waits for the local commits before it and delays those after it, and each
 * switch between the two costs a process wakeup.  So these entries go together at the end of a
 * batch, once they are at least as many as those already in flight.  Returns true if they were
 * requeued to wait for more.
 */
static bool
offer_autonomous(const QueuedProposal *proposals, int count, bool has_room)
{
	/* The total includes these. */
	bool		waits = count > 0 && proposal_count_at_once() > 2 * count;
	int			offered = 0;

	while (offered < count && has_room && !waits)
		has_room = offer(&proposals[offered++]);
	while (count > offered)
		proposal_put_back(proposals[--count].slot);	/* to the head of the queue, so oldest last */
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
 * Proposes a transaction only while it is likely to be chosen.  Until then it can be refused with a
 * definite error; afterwards its outcome may be unknown.
 */
void
proposing_run(const PaxosStatus *status, bool may_write)
{
	static QueuedProposal autonomous[PROPOSALS_PER_ITERATION];
	QueuedProposal proposal;
	int			autonomous_count = 0;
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
		int			max_wait_ms = members_refuse_after_ms(status);

		if (max_wait_ms > 0)
			proposal_refuse_queued(max_wait_ms);
		return;
	}
	if (must_gather(status))
		return;
	for (int i = 0; i < PROPOSALS_PER_ITERATION && has_room && bytes < PROPOSED_BYTES_PER_ITERATION &&
		 proposal_take_queued(&proposal); i++)
	{
		bytes += proposal.length;
		if (proposal.kind == PROPOSAL_AT_ONCE)
			autonomous[autonomous_count++] = proposal;
		else
			has_room = offer(&proposal);
	}

	/* At the byte limit, more proposals may be waiting for the next iteration. */
	worker.gathers = offer_autonomous(autonomous, autonomous_count, has_room) || bytes >= PROPOSED_BYTES_PER_ITERATION;
	if (bytes > 0)
		note_batch();
}
