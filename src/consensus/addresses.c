/*
 * addresses.c
 *	  Handles members whose address changed while there was no quorum.  Links use the new address at
 *	  once, and the next leader records it in the log.
 *
 * Process: consensus worker.  Must never affect who is a member or a voter: the configuration built
 * here differs from the current one only in its conninfos, and is proposed like any other.
 *
 * After all machines have moved, no node can reach another, so nothing can be agreed.
 * quorum.alter_node() then records the address on the node where it is called (address_request in
 * shared memory).  Once a majority is connected again, it elects a leader as usual.  Each node
 * still refuses a peer that belongs to another cluster or has lost durable state, so a wrong
 * address cannot connect nodes that do not belong together.
 *
 * A recorded address is used as long as the current configuration has the address that it replaces.
 *
 * Locks: QuorumShmem->lock, briefly.
 */
#include "postgres.h"

#include "base/node/moved_address.h"
#include "consensus/worker_internal.h"
#include "ipc/proposals/proposal_queue.h"

static MovedAddress moved[QUORUM_MAX_MOVED];
static int	moved_count = 0;

static const MovedAddress *
find_moved(const MemberConfigItem *member)
{
	for (int i = 0; i < moved_count; i++)
		if (moved[i].node_id == member->node_id && strcmp(moved[i].old_conninfo, member->conninfo) == 0)
			return &moved[i];
	return NULL;
}

const char *
addresses_conninfo(const MemberConfigItem *member)
{
	const MovedAddress *address = find_moved(member);

	return address != NULL ? address->conninfo : member->conninfo;
}

/*
 * Discards the recorded address of each member that has left, or whose address has changed in the
 * log.  Otherwise it would take effect again if the old address were reused.
 */
void
addresses_settle(void)
{
	int			kept = 0;

	for (int i = 0; i < moved_count; i++)
	{
		const MemberConfigItem *member = member_config_find(&worker.config, moved[i].node_id);

		if (member == NULL || find_moved(member) != &moved[i])
			continue;
		if (kept != i)
			moved[kept] = moved[i];
		kept++;
	}
	if (kept == moved_count)
		return;
	moved_count = kept;
	moved_addresses_write(moved, moved_count);
}

void
addresses_load(void)
{
	moved_count = moved_addresses_read(moved);
	addresses_settle();
}

static void
note_address(const MemberConfigItem *member, const char *conninfo)
{
	MovedAddress *address = (MovedAddress *) find_moved(member);

	if (address == NULL)
	{
		if (moved_count == QUORUM_MAX_MOVED)
			return;
		address = &moved[moved_count++];
		address->node_id = member->node_id;
		strlcpy(address->old_conninfo, member->conninfo, sizeof(address->old_conninfo));
	}
	strlcpy(address->conninfo, conninfo, sizeof(address->conninfo));
	moved_addresses_write(moved, moved_count);
	worker.peers_changed = true;
	ereport(LOG, (errmsg("node \"%s\" has another address, which the log does not know yet", member->node_name)));
}

void
addresses_take_request(void)
{
	/* Check without the lock first, since there is hardly ever a request. */
	uint32		node_id = *(volatile uint32 *) &QuorumShmem->address_request.node_id;
	const MemberConfigItem *member = node_id != 0 ? member_config_find(&worker.config, node_id) : NULL;
	char		conninfo[QUORUM_MAX_CONNINFO];

	if (node_id == 0)
		return;
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	strlcpy(conninfo, QuorumShmem->address_request.conninfo, sizeof(conninfo));
	QuorumShmem->address_request.node_id = 0;
	LWLockRelease(QuorumShmem->lock);
	if (member != NULL)
		note_address(member, conninfo);
}

void
addresses_propose(const PaxosStatus *status)
{
	MemberConfig config;

	if (moved_count == 0 || status->role != PAXOS_LEADER || !status->leader_is_ready || status->config_is_pending)
		return;
	config = worker.config;
	for (int i = 0; i < config.member_count; i++)
		strlcpy(config.members[i].conninfo, addresses_conninfo(&worker.config.members[i]), QUORUM_MAX_CONNINFO);
	(void) members_propose_config(&config, proposal_next_sequence());
}
