/*
 * tolerance.c
 *	  See tolerance.h.
 */
#include "postgres.h"

#include "port/pg_bitutils.h"

#include "base/node/config.h"
#include "base/util/monotonic_clock.h"
#include "ipc/status/known_nodes.h"
#include "ipc/status/node_readiness.h"
#include "ipc/status/tolerance.h"

StaticAssertDecl(QUORUM_MAX_MEMBERS <= 16, "every set of voters is tried");

/* Each set has a bit for each position in NodeStatus.members. */
typedef struct Voters
{
	uint32		up;
	uint32		silent;			/* have reported before, and are not up */
	uint32		could_lead;
	uint32		reaches[QUORUM_MAX_MEMBERS];	/* by its own links; includes itself */
} Voters;

static uint32
voter_bit(const NodeStatus *status, uint32 node_id)
{
	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].node_id == node_id && status->members[i].is_voter)
			return 1U << i;
	return 0;
}

static Voters
read_reports(const NodeStatus *status)
{
	KnownNode  *nodes = palloc(QUORUM_MAX_MEMBERS * sizeof(KnownNode));
	int			count = known_nodes_get(nodes);
	Voters		voters = {0};

	for (int i = 0; i < count; i++)
	{
		const NodeReport *report = &nodes[i].report;
		uint32		bit = voter_bit(status, report->node_id);
		int			position;

		if (bit == 0)
			continue;

		/* The links to a frozen node stay open, so give it as long as the leader does. */
		if (report->trouble == TROUBLE_STOPPED ||
			ms_since(nodes[i].said_at) > Max(quorum_election_timeout_ms, REPORT_FRESH_MS))
		{
			voters.silent |= bit;
			continue;
		}
		position = pg_rightmost_one_pos32(bit);
		voters.up |= bit;
		if (!status->members[position].is_witness && node_readiness(report).obstacle == NULL)
			voters.could_lead |= bit;
		voters.reaches[position] = bit;
		for (int j = 0; j < report->link_count; j++)
			if (report->links[j].state == LINK_UP)
				voters.reaches[position] |= voter_bit(status, report->links[j].node_id);
	}
	pfree(nodes);
	return voters;
}

/* One of the survivors must be fit to lead, and have links in both directions with a majority. */
static bool
can_commit(const NodeStatus *status, const Voters *voters, uint32 survivors)
{
	for (int leader = 0; leader < status->member_count; leader++)
	{
		int			votes = 0;

		if ((voters->could_lead & survivors & 1U << leader) == 0)
			continue;
		for (int i = 0; i < status->member_count; i++)
			votes += (survivors & voters->reaches[leader] & 1U << i) != 0 && (voters->reaches[i] & 1U << leader) != 0;
		if (votes >= status->quorum_size)
			return true;
	}
	return false;
}

static int
count_tolerated_failures(const NodeStatus *status, const Voters *voters)
{
	int			fewest_fatal = pg_popcount32(voters->up) - status->quorum_size + 1;

	/* With a missing link or an unfit node, it matters which voters fail.  This visits each subset. */
	for (uint32 failed = voters->up; failed != 0; failed = (failed - 1) & voters->up)
		if (pg_popcount32(failed) < fewest_fatal && !can_commit(status, voters, voters->up & ~failed))
			fewest_fatal = pg_popcount32(failed);
	return Max(fewest_fatal - 1, 0);
}

/*
 * The core gives a follower a quorum for an election timeout after the leader's last message, and counts
 * its open links.  But a link can be open to a frozen node, and the leader can be heard by a node that
 * cannot answer.
 */
static void
correct_for_follower(const NodeStatus *status, const Voters *voters, Tolerance *tolerance)
{
	int			answering = 0;
	bool		reaches_leader = false;

	for (int i = 0; i < status->member_count; i++)
	{
		const MemberState *member = &status->members[i];
		bool		is_linked = member->node_id == shmem_node_id() || member->link.state == LINK_UP;

		answering += member->is_voter && is_linked && (voters->silent & 1U << i) == 0;
		if (member->node_id == status->leader_id)
			reaches_leader = is_linked ||
				!TimestampDifferenceExceeds(member->link.since, GetCurrentTimestamp(), quorum_election_timeout_ms);
	}
	tolerance->voters_reachable = status->role == NODE_STOPPED ? 0 : Min(answering, status->voters_reachable);
	tolerance->has_quorum &= reaches_leader || tolerance->voters_reachable >= status->quorum_size;
	if (tolerance->has_quorum)	/* it has heard of a majority through the leader */
		tolerance->voters_reachable = Max(tolerance->voters_reachable, status->quorum_size);
}

Tolerance
tolerance_of(const NodeStatus *status)
{
	Voters		voters = read_reports(status);
	Tolerance	tolerance = {.has_quorum = status->has_quorum, .voters_reachable = status->voters_reachable};

	if (status->role != NODE_LEADER)
		correct_for_follower(status, &voters, &tolerance);

	/* Reports are relayed, so they can show more than this node's own count does. */
	if (tolerance.has_quorum)
		tolerance.failures_tolerated = Min(count_tolerated_failures(status, &voters),
										   tolerance.voters_reachable - status->quorum_size);
	Assert(tolerance.failures_tolerated >= 0);
	return tolerance;
}
