/*
 * snapshot_donor.c
 *	  Chooses the node to copy the tables from, and connects to it; see the header.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "replica/table_copy/snapshot_donor.h"

#define RANK_COUNT 8

static uint32 donors_failed = 0;	/* since the last copy that succeeded */

/*
 * The donor's transaction is idle while this node compares rows and builds indexes, which must not
 * end it.  But its snapshot holds back vacuum, so the donor must notice soon when this node is gone.
 */
static const char *const donor_settings[] = {
	"SET quorum.read_consistency = 'local'",
	"SET idle_in_transaction_session_timeout = '24h'",
	"SET tcp_keepalives_idle = 30",
	"SET tcp_keepalives_interval = 10",
	"SET tcp_keepalives_count = 3"
};

PeerConnection *
snapshot_connect(const char *conninfo, const char *node_name)
{
	PeerConnection *peer = peer_connect(conninfo, NULL, psprintf("donor node \"%s\"", node_name), NULL);

	for (int i = 0; i < lengthof(donor_settings); i++)
		(void) peer_query(peer, donor_settings[i], 0, NULL);
	return peer;
}

/* Lower is better.  A follower hears little from other followers, so reachability counts least. */
static int
rank_of_donor(const MemberState *member, const NodeStatus *status)
{
	int			rank = 0;

	if (!member->is_voter)
		rank += 4;				/* it may be new itself */
	if (member->node_id == status->leader_id)
		rank += 2;				/* it has enough to do */
	if (!member->reachable)
		rank += 1;
	return rank;
}

static bool
may_be_donor(const MemberState *member, const SnapshotDemand *demand)
{
	if (demand == NULL)
		return !member->is_witness;
	for (int i = 0; i < demand->donor_count; i++)
		if (demand->donor_ids[i] == member->node_id)
			return true;
	return false;
}

bool
snapshot_donor_choose(Donor *donor, const SnapshotDemand *demand)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeIdentity identity;
	const MemberState *candidates[QUORUM_MAX_MEMBERS];
	int			count = 0;

	shmem_get_status(status);
	shmem_get_identity(&identity);
	for (int rank = 0; rank < RANK_COUNT; rank++)
		for (int i = 0; i < status->member_count; i++)
		{
			const MemberState *member = &status->members[i];

			if (member->node_id != identity.node_id && may_be_donor(member, demand) &&
				rank_of_donor(member, status) == rank)
				candidates[count++] = member;
		}
	if (count > 0)
	{
		const MemberState *chosen = candidates[donors_failed % count];

		donor->node_id = chosen->node_id;
		strlcpy(donor->node_name, chosen->node_name, NAMEDATALEN);
		strlcpy(donor->conninfo, chosen->conninfo, QUORUM_MAX_CONNINFO);
	}
	pfree(status);
	return count > 0;
}

void
snapshot_donor_note_outcome(int sqlerrcode)
{
	donors_failed = sqlerrcode == 0 ? 0 : donors_failed + 1;
}
