/*
 * claims.c
 *	  Carries claims of rows between shared memory (ipc/flow/row_claims.h), the links, and the leader's
 *	  queue.  claim_queue.h has the rules.
 *
 * Process: consensus worker.  Must never send a frame to a node of release 1.5, which would close the link.
 *
 * Locks: that of row_claims.h.
 */
#include "postgres.h"

#include "base/node/config.h"
#include "base/util/wait.h"
#include "consensus/claim_queue.h"
#include "consensus/claims.h"
#include "consensus/transport/transport.h"
#include "consensus/worker_internal.h"
#include "ipc/flow/row_claims.h"
#include "ipc/proposals/turn.h"

#define REPEAT_MS 100
#define SHORTEST_SILENCE_MS 500

static uint32 arbiter_id = 0;	/* the leader, if it serves claims */
static ClaimQueue queue;
static uint64 released_index = 0;	/* a holder may learn of its commit before the leader does */

static bool
is_reachable(uint32 node_id)
{
	return node_id == worker.journal_identity.node_id ||
		transport_peer_version(node_id) >= TRANSPORT_CLAIMS_VERSION;
}

/* What was meant for an earlier leader, or comes from one, is ignored. */
static void
take_list(uint32 node_id, ClaimFrameKind kind, const ClaimList *list)
{
	if (kind == CLAIM_FRAME_ANSWER && node_id == arbiter_id)
		row_claims_take_answer(list);
	else if (kind == CLAIM_FRAME_LIST && arbiter_id == worker.journal_identity.node_id)
	{
		/* The leader has accepted all that is chosen, so a higher index cannot be true. */
		released_index = Max(released_index, Min(list->index, pg_atomic_read_u64(&QuorumShmem->accepted_index)));
		claim_queue_take_list(&queue, node_id, list,
							  worker_now_ms() + Max(quorum_election_timeout_ms, SHORTEST_SILENCE_MS));
	}
}

static void
send_list(uint32 node_id, ClaimFrameKind kind, ClaimList *list)
{
	uint8		frame[CLAIM_FRAME_BYTES(NODE_CLAIMS)];

	list->index = Max(turn_chosen_index(), released_index);
	if (node_id == worker.journal_identity.node_id)
		take_list(node_id, kind, list);
	else if (is_reachable(node_id))
		(void) transport_send(node_id, frame, claim_frame_write(kind, list, frame), true);
}

bool
claims_take_frame(uint32 node_id, const uint8 *frame, size_t length)
{
	ClaimList	list;
	ClaimFrameKind kind = claim_frame_read(frame, length, &list);

	take_list(node_id, kind, &list);
	return kind != CLAIM_FRAME_MALFORMED;
}

void
claims_run(uint32 leader_id)
{
	static Deadline repeat_at = 0;
	ClaimList	list;
	bool		has_changed = row_claims_list(&list);

	if (worker.config.writes == WRITES_LEADER || (leader_id != 0 && !is_reachable(leader_id)))
		leader_id = 0;
	if (leader_id != arbiter_id)
	{
		arbiter_id = leader_id;
		queue.count = 0;
		released_index = 0;
		repeat_at = 0;
	}
	row_claims_set_served(arbiter_id != 0);

	/* Rule 1. */
	if (arbiter_id != 0 && (has_changed || (list.count > 0 && deadline_has_passed(repeat_at))))
	{
		repeat_at = deadline_in_ms(REPEAT_MS);
		send_list(arbiter_id, CLAIM_FRAME_LIST, &list);
	}
	if (!claim_queue_decide(&queue, worker_now_ms()))
		return;
	for (int i = 0; i < worker.config.member_count; i++)
		if (claim_queue_answer(&queue, worker.config.members[i].node_id, &list))
			send_list(worker.config.members[i].node_id, CLAIM_FRAME_ANSWER, &list);
}
