/*
 * timeouts.c
 *	  Extends timeouts by time for which a peer is not to blame: this node was too busy to receive,
 *	  or its messages were still queued on its own host.
 *
 * Process: consensus worker, tests.  Must never decide anything: it only postpones timeouts.
 * Neither the safety of the protocol nor the freshness of reads depends on it.
 *
 * Invariants
 *	 1. The excused time is at most one election timeout, counted from the last sign of life.  So a
 *		host that is always busy still detects that it is isolated.
 *	 2. A message is not resent to a peer while the first copy is still queued.
 */
#include "paxos_internal.h"

static void
excuse(const PaxosCore *core, uint64_t *excused_ms, uint64_t busy_ms)
{
	*excused_ms = min_u64(*excused_ms + busy_ms, core->settings.election_timeout_ms);
}

void
paxos_was_busy(PaxosCore *core, uint64_t busy_ms)
{
	core->busy_ms += busy_ms;
}

void
timeouts_extend(PaxosCore *core, uint64_t elapsed_ms)
{
	uint64_t	busy_ms = min_u64(core->busy_ms, elapsed_ms);

	core->busy_ms = 0;
	if (busy_ms == 0)
		return;
	excuse(core, &core->excused_ms, busy_ms);
	core->forward_deadline_ms += busy_ms;
	for (uint32_t i = 0; i < core->config.member_count; i++)
	{
		Peer	   *peer = &core->peers[i];

		excuse(core, &peer->excused_ms, busy_ms);
		peer->progress_ms += busy_ms;
		peer->teach_deadline_ms += busy_ms;
	}
}

/* Data for the peer is still queued.  The timeout for its reply starts once all of it is sent. */
void
timeouts_on_traffic(PaxosCore *core, uint32_t peer_id)
{
	Peer	   *peer = config_peer(core, peer_id);
	uint64_t	answer_ms = core->now_ms + core->settings.resend_interval_ms;

	if (peer == NULL)
		return;
	peer->progress_ms = core->now_ms;
	peer->teach_deadline_ms = max_u64(peer->teach_deadline_ms, answer_ms);
	if (peer_id == core->leader_id)
		core->forward_deadline_ms = max_u64(core->forward_deadline_ms, answer_ms);
}
