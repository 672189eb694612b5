/*
 * members.c
 *	  The configuration as the host sees it (names, conninfo), its changes, the promotion of learners, and what others read of
 *	  this node and its members.
 *	  Process: consensus worker.
 *
 * Must never decide about quorums: that is the core's.  Locks: QuorumShmem->lock, shortly.
 *
 * Why a configuration always follows from the one before it in the log, whoever asked for it and whatever leader is deposed meanwhile
 *	 1. A backend hands over a change, not a configuration.  The configuration is made here, when it is given to the core, from worker.config,
 *		which is that of the delivered prefix (members_propose_config compares its slot with the core's).
 *	 2. The core takes one at a time, and only as a leader that has delivered everything it adopted; it proposes it in the slot right after its
 *		delivered prefix, and nothing after it.  So no other configuration comes between it and the one that it was made from.
 *	 3. It is never proposed in another slot: a leader that is deposed before it is chosen drops it, and a later one either adopts it in
 *		its slot or fills that slot with something else.
 *	 Whoever asked for it and is not told the outcome (proposal_lose) looks whether the change is in force, and asks again if not.
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "base/catalog/oid_ranges.h"
#include "base/node/check_job.h"
#include "base/node/config.h"
#include "base/node/former_member.h"
#include "base/node/log_format.h"
#include "base/node/member_change.h"
#include "base/node/snapshot_progress.h"
#include "consensus/holding.h"
#include "consensus/reports.h"
#include "consensus/transport/transport.h"
#include "consensus/worker_internal.h"
#include "ipc/apply/rows_to_keep.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/read_round.h"
#include "ipc/status/known_nodes.h"
#include "log/sequences/interleaving.h"

#define LAST_RESORT_ELECTIONS 20	/* in so many election timeouts another node would have come forward */
#define PATIENCE_ELECTIONS 4		/* long enough for a new leader to be elected */
#define STANDSTILL_MS 200			/* a loop that is not held up by anything comes round sooner */
#define PROMOTION_LAG_ENTRIES 64	/* a learner that is closer than this to the end of the log becomes a voter */

/*
 * Who is no member any more is told so on the link that there is, before it is closed; and a leader that was removed has still to hand over.
 */
static void
note_departures(const MemberConfig *config)
{
	for (int i = 0; i < worker.config.member_count; i++)
	{
		const MemberConfigItem *member = &worker.config.members[i];

		if (member_config_find(config, member->node_id) != NULL || member->node_id == worker.journal_identity.node_id)
			continue;
		for (int place = 0; place < QUORUM_MAX_MEMBERS; place++)
			if (worker.departing_until_ms[place] == 0)
			{
				worker.departing[place] = *member;
				worker.departing_until_ms[place] = worker_now_ms() + 2 * (uint64) quorum_election_timeout_ms;
				break;
			}
	}
}

/* The identity file has the conninfo that this node joined with, which quorum.alter_node() may have changed. */
static void
publish_own_conninfo(void)
{
	const MemberConfigItem *self = member_config_find(&worker.config, QuorumShmem->identity.node_id);

	Assert(LWLockHeldByMeInMode(QuorumShmem->lock, LW_EXCLUSIVE));
	if (self != NULL)
		strlcpy(QuorumShmem->identity.conninfo, self->conninfo, QUORUM_MAX_CONNINFO);
}

/* At once: whoever asked for the change goes on from what the status says of it. */
static void
publish_config(void)
{
	PaxosStatus status;

	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	publish_own_conninfo();
	LWLockRelease(QuorumShmem->lock);
	paxos_status(worker.core, worker_now_ms(), &status);
	members_publish_status(&status);
}

/* The members of a CONFIG value are in force; links and status follow. */
void
members_take_config(uint64 slot, const char *bytes, Size length)
{
	MemberConfig config;

	if (slot < worker.config_slot)
		return;					/* a joiner is taught entries that are older than what it was told */
	if (!member_config_decode(&config, bytes, length))
		member_config_refuse(&config, slot);
	if (!worker.restoring)
	{
		note_departures(&config);
		if (config.log_format != worker.config.log_format)
			ereport(LOG,
					(errmsg("the log of the cluster has format %d from index %llu on", config.log_format, (unsigned long long) slot + 1)));
	}

	/* The proposer could not know the entry's index.  Later configurations inherit it from this one. */
	if (config.log_format >= LOG_FORMAT_WIDE_POSITIONS && config.last_narrow_index == 0)
		config.last_narrow_index = slot;
	pg_atomic_write_u64(&QuorumShmem->last_narrow_index, config.last_narrow_index);
	worker.config = config;
	worker.config_slot = slot;
	worker.peers_changed = true;
	if (worker.started)
		addresses_settle();
	if (member_config_find(&config, worker.journal_identity.node_id) == NULL &&
		worker.journal_identity.node_id < config.next_node_id)
		members_note_removed();
	if (worker.started)
		publish_config();
}

/*
 * By the own log, or by the word of a member, who knows it from the log.  Not kept on disk: after a restart a member says it again.  The core goes on:
 * its acceptor may be needed by those who have not heard of the removal, and those who have will not talk to it.
 */
void
members_note_removed(void)
{
	if (pg_atomic_exchange_u32(&QuorumShmem->removed, 1) != 0)
		return;
	shmem_set_last_error(REMOVED_ERROR);
	ereport(LOG,
			(errmsg("this node was removed from the cluster"),
			 errhint("SELECT quorum.leave_cluster() makes it a standalone server that keeps its rows. " REJOIN_HINT)));
}

/* ---- what others say of this node ---- */

/*
 * A word that takes this node out for good is a voter's.  Who does not vote is new, or was never to decide anything: what it has got wrong is not to stop those
 * who do.
 */
bool
members_word_counts(uint32 node_id)
{
	const MemberConfigItem *member = member_config_find(&worker.config, node_id);

	return member != NULL && member->is_voter;
}

/* Of the members that this node knows all who vote may be gone, so another one's word counts in the end: when no leader is heard any more. */
void
members_hear_removal(uint32 node_id)
{
	if (members_word_counts(node_id))
		members_note_removed();
	else
		worker.removal_is_rumoured = true;
}

/* Once in each turn. */
void
members_weigh_rumour(const PaxosStatus *status)
{
	static uint64 alone_since_ms = 0;
	uint64		now_ms = worker_now_ms();

	if (!worker.removal_is_rumoured)
		return;
	if (alone_since_ms == 0 || status->has_quorum)
		alone_since_ms = now_ms;
	if (now_ms - alone_since_ms >= PATIENCE_ELECTIONS * (uint64) quorum_election_timeout_ms)
		members_note_removed();
}

/* A member has told.  This node may never find out by itself: it is sent nothing any more. */
void
members_note_outdated(uint32 node_id, const char *why)
{
	char		node_name[NAMEDATALEN];

	shmem_member_name(node_id, node_name, sizeof(node_name));
	shmem_set_last_error(psprintf("node \"%s\" refuses this one until it is upgraded: %s", node_name, why));
}

static void
forget_departed(void)
{
	uint64		now_ms = worker_now_ms();

	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (worker.departing_until_ms[i] != 0 && now_ms >= worker.departing_until_ms[i])
		{
			worker.departing_until_ms[i] = 0;
			worker.peers_changed = true;
		}
}

static void
add_peer(TransportPeer *peers, int *peer_count, const MemberConfigItem *member)
{
	TransportPeer *peer = &peers[*peer_count];

	if (member->node_id == worker.journal_identity.node_id || *peer_count == QUORUM_MAX_MEMBERS)
		return;
	peer->node_id = member->node_id;
	strlcpy(peer->node_name, member->node_name, NAMEDATALEN);
	strlcpy(peer->conninfo, addresses_conninfo(member), sizeof(peer->conninfo));
	(*peer_count)++;
}

/* Links follow the configuration at the end of the loop, since it may have changed within a callback of the transport. */
void
members_connect_peers(void)
{
	TransportPeer peers[QUORUM_MAX_MEMBERS];
	int			peer_count = 0;
	const MemberConfigItem *left_behind;
	int			place = 0;

	forget_departed();
	if (!worker.peers_changed)
		return;
	worker.peers_changed = false;
	for (int i = 0; i < worker.config.member_count; i++)
		add_peer(peers, &peer_count, &worker.config.members[i]);
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (worker.departing_until_ms[i] != 0)
			add_peer(peers, &peer_count, &worker.departing[i]);
	while ((left_behind = generation_next_to_tell(&place)) != NULL)
		add_peer(peers, &peer_count, left_behind);
	transport_set_peers(peers, peer_count);
}

bool
members_propose_config(const MemberConfig *config, uint64 sequence)
{
	MemberConfig complete = *config;
	StringInfoData bytes;
	PaxosStatus status;
	bool		proposed;

	paxos_status(worker.core, worker_now_ms(), &status);
	if (status.config.slot != worker.config_slot)
		return false;
	complete.log_format = Max(complete.log_format, LOG_FORMAT_OLDEST_WRITTEN);
	member_config_assign_places(&complete);
	holding_drop_finished(&complete, &status);
	initStringInfo(&bytes);
	member_config_encode(&complete, &bytes);
	proposed = worker_propose(PAXOS_VALUE_CONFIG, sequence, bytes.data, bytes.len);
	pfree(bytes.data);
	return proposed;
}

/* The last voter that has tables stays. */
static bool
remove_member(MemberConfig *config, uint32 node_id)
{
	int			kept = 0;
	int			voters = 0;

	for (int i = 0; i < config->member_count; i++)
	{
		if (config->members[i].node_id == node_id)
			continue;
		voters += config->members[i].is_voter && !config->members[i].is_witness ? 1 : 0;
		if (kept != i)
			config->members[kept] = config->members[i];
		kept++;
	}
	if (kept == config->member_count || voters == 0)
		return false;
	config->member_count = kept;
	return true;
}

/* Whoever has become a voter meanwhile lives, and keeps its name. */
static bool
add_member(MemberConfig *config, const MemberChange *change)
{
	const MemberConfigItem *predecessor = change->node_id != 0 ? member_config_find(config, change->node_id) : NULL;
	MemberConfigItem *item;

	if (predecessor != NULL && !predecessor->is_voter)
		(void) remove_member(config, change->node_id);
	if (config->member_count >= QUORUM_MAX_MEMBERS || change->log_format < config->log_format)
		return false;
	for (int i = 0; i < config->member_count; i++)
		if (strcmp(config->members[i].node_name, change->node_name) == 0)
			return false;
	item = &config->members[config->member_count++];
	item->node_id = config->next_node_id++;
	item->is_voter = false;
	item->as_voter = change->as_voter;
	item->is_witness = change->is_witness;
	item->place = 0;
	strlcpy(item->node_name, change->node_name, NAMEDATALEN);
	strlcpy(item->conninfo, change->conninfo, QUORUM_MAX_CONNINFO);
	holding_add_member(config, item);
	return true;
}

/* Only a backend of this node has looked at the address; what it is is the links' business. */
static bool
move_member(MemberConfig *config, const MemberChange *change)
{
	MemberConfigItem *member = (MemberConfigItem *) member_config_find(config, change->node_id);

	if (member == NULL)
		return false;
	strlcpy(member->conninfo, change->conninfo, QUORUM_MAX_CONNINFO);
	return true;
}

/*
 * One step of a promotion or demotion.  The core changes one voter at a time, except that a sole
 * voter may gain two.  That skips the only size, two, at which losing a new voter stops writes.
 */
static bool
set_voters(MemberConfig *config, const MemberChange *change)
{
	int			voters = 0;
	int			changed = 0;
	bool		has_data_voter = false;

	for (int i = 0; i < config->member_count; i++)
		voters += config->members[i].is_voter ? 1 : 0;
	for (int i = 0; i < change->node_count; i++)
	{
		MemberConfigItem *member = (MemberConfigItem *) member_config_find(config, change->node_ids[i]);

		if (member == NULL)
			return false;
		if (member->is_voter == change->as_voter || changed == (voters == 1 ? 2 : 1))
			continue;
		member->is_voter = member->as_voter = change->as_voter;
		changed++;
	}
	for (int i = 0; i < config->member_count; i++)
		has_data_voter |= config->members[i].is_voter && !config->members[i].is_witness;
	return changed > 0 && has_data_voter;
}

static bool
change_config(MemberConfig *config, const MemberChange *change)
{
	switch (change->kind)
	{
		case MEMBER_ADD:
			return add_member(config, change);
		case MEMBER_REMOVE:
			return remove_member(config, change->node_id);
		case MEMBER_SET_WRITES:
			config->writes = change->writes;
			return true;
		case MEMBER_SET_VOTERS:
			return set_voters(config, change);
		case MEMBER_HOLD_LOG:
		case MEMBER_RELEASE_LOG:
			return holding_change(config, change);
		case MEMBER_MOVE:
			return move_member(config, change);
	}
	return false;
}

/*
 * A backend's PROPOSAL_MEMBER_CHANGE.  False: it can never succeed (name in use, too many members, too old a build, gone already).  *taken: the core has
 * it; if not, it is to be offered again.
 */
bool
members_propose_change(const MemberChange *change, uint64 sequence, bool *taken)
{
	MemberConfig config = worker.config;

	*taken = false;
	if (!change_config(&config, change))
		return false;
	*taken = members_propose_config(&config, sequence);
	if (*taken)
		worker.change_sequence = sequence;
	return true;
}

/* A deposed leader drops the change that it had not got chosen. */
void
members_note_role(PaxosRole role)
{
	if (role == PAXOS_LEADER || worker.change_sequence == 0)
		return;
	proposal_lose(worker.change_sequence);	/* unless it was told */
	worker.change_sequence = 0;
}

/* On the leader: a learner that is to vote and has caught up becomes a voter, one at a time. */
void
members_promote_learners(const PaxosStatus *status)
{
	if (status->role != PAXOS_LEADER || !status->leader_is_ready || status->config_is_pending)
		return;
	for (uint32 p = 0; p < status->peer_count; p++)
	{
		const PaxosPeerStatus *peer = &status->peers[p];
		MemberConfig config;

		if (peer->is_voter || !peer->link_up || peer->delivered_slot == 0 ||
			peer->delivered_slot + PROMOTION_LAG_ENTRIES < status->chosen_slot)
			continue;
		config = worker.config;
		for (int i = 0; i < config.member_count; i++)
			if (config.members[i].node_id == peer->node_id && config.members[i].as_voter)
			{
				config.members[i].is_voter = true;
				(void) members_propose_config(&config, proposal_next_sequence());
				return;
			}
	}
}

/* The newest log format that a member understands; 0: its link is down, which would tell. */
static int
newest_log_format_of(uint32 node_id)
{
	int			version;

	if (node_id == worker.journal_identity.node_id)
		return LOG_FORMAT_NEWEST;
	version = transport_peer_version(node_id);
	return version == 0 ? 0 : TRANSPORT_LOG_FORMAT(version);
}

/* The newest format that all members are known to understand. */
static int
common_log_format(void)
{
	int			common = LOG_FORMAT_NEWEST;

	for (int i = 0; i < worker.config.member_count; i++)
		common = Min(common, newest_log_format_of(worker.config.members[i].node_id));

	/* An absent member need not be asked for this one: it gets no link with an older library. */
	return Max(common, LOG_FORMAT_OLDEST_WRITTEN);
}

/*
 * On the leader: once all members run builds that understand a newer format, learners too, the configuration says that it is in force behind it.  As
 * it follows on the one that is in force (see above), it is written once, whoever leads meanwhile.
 */
void
members_raise_log_format(const PaxosStatus *status)
{
	MemberConfig config;

	if (status->role != PAXOS_LEADER || !status->leader_is_ready || status->config_is_pending ||
		worker.config.log_format == LOG_FORMAT_NEWEST || common_log_format() <= worker.config.log_format)
		return;
	config = worker.config;
	config.log_format = common_log_format();
	(void) members_propose_config(&config, proposal_next_sequence());
}

/* A transaction that is proposed now is likely to end well, on whichever node. */
bool
members_accept_proposals(const PaxosStatus *status)
{
	if (worker.config.log_format < LOG_FORMAT_OLDEST_WRITTEN)
		return false;
	if (!status->quorum_is_fresh || !turn_is_initialised() || turn_is_suspended() ||
		pg_atomic_read_u64(&QuorumShmem->snapshot_needed) != 0 || pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0 ||
		pg_atomic_read_u32(&QuorumShmem->removed) != 0)
		return false;
	return status->role != PAXOS_LEADER || (status->leader_is_ready && turn_applied_index() >= status->adopted_slot);
}

/* Links break when a process ends; where they are only silent it is found out by elections. */
static bool
majority_is_linked(const PaxosStatus *status)
{
	uint32		linked = status->voter_count;

	for (uint32 p = 0; p < status->peer_count; p++)
		linked -= status->peers[p].is_voter && !status->peers[p].link_up ? 1 : 0;
	return linked >= status->quorum_size;
}

/*
 * How long the end of an election is waited for: as by readers (read_wait.c).  Where a majority is not even linked there is none to wait for, and
 * a node in a minority is to say so fast.
 */
static uint64
patience_ms(const PaxosStatus *status)
{
	if (!majority_is_linked(status))
		return QUEUED_PATIENCE_MS;
	return Max(QUEUED_PATIENCE_MS, PATIENCE_ELECTIONS * (uint64) quorum_election_timeout_ms);
}

/*
 * Once in each turn of the loop.  A time in which this process stood still (a disk that was slow to sync, a machine that was busy) says nothing
 * about the others, who may be about to be heard: it does not count.
 */
void
members_note_acceptance(const PaxosStatus *status)
{
	uint64		now_ms = worker_now_ms();
	uint64		standstill_ms = 0;

	if (worker.looked_for_quorum_ms != 0 && now_ms > worker.looked_for_quorum_ms + STANDSTILL_MS)
		standstill_ms = now_ms - worker.looked_for_quorum_ms - STANDSTILL_MS;
	worker.looked_for_quorum_ms = now_ms;
	worker.accepted_proposals_ms = worker.accepted_proposals_ms == 0 ? now_ms : worker.accepted_proposals_ms + standstill_ms;
	if (worker.heard_quorum_ms != 0)
		worker.heard_quorum_ms += standstill_ms;
	if (members_accept_proposals(status))
		worker.accepted_proposals_ms = worker.heard_quorum_ms = now_ms;
	else if (status->has_quorum && majority_is_linked(status) && pg_atomic_read_u64(&QuorumShmem->snapshot_needed) == 0)
		worker.heard_quorum_ms = now_ms;
}

/* Of the queued ones those are refused that have waited for so long; 0: none, it is not long enough that none was taken. */
int
members_refuse_after_ms(const PaxosStatus *status)
{
	uint64		longest_ms = patience_ms(status);

	return worker_now_ms() - worker.accepted_proposals_ms >= longest_ms ? (int) longest_ms : 0;
}

/* Would this node refuse writes even with a quorum? */
static bool
is_read_only(void)
{
	return pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0 ||
		pg_atomic_read_u32(&QuorumShmem->removed) != 0 || QuorumShmem->identity.is_witness;
}

/*
 * Backends may queue: proposals are accepted, or a leader is heard which is about to accept them, or that was so a moment ago.  An election takes
 * less than that moment, so failover refuses few; a node in a minority refuses at once when it has passed.
 */
bool
members_may_write(const PaxosStatus *status)
{
	return worker.heard_quorum_ms != 0 && worker_now_ms() - worker.heard_quorum_ms < patience_ms(status) &&
		turn_is_initialised() && !is_read_only();
}

/*
 * True from the start of this worker until the node first accepts writes, but for no longer than a
 * running node waits for a lost quorum.
 */
bool
members_await_first_quorum(const PaxosStatus *status)
{
	static bool is_over = false;

	if (!is_over)
		is_over = pg_atomic_read_u32(&QuorumShmem->may_write) != 0 || is_read_only() ||
			members_refuse_after_ms(status) != 0;
	return !is_over;
}

/*
 * A node that has stopped applying does not lead, nor does one whose copy of a table is known to differ, as long as there is
 * another: its log is as good as any, but clients look for the leader.  When nobody else comes forward for long it leads all the
 * same, since without a leader nothing could ever be repaired, nor an entry be skipped that nobody can apply.
 */
bool
members_may_lead(const PaxosStatus *status)
{
	static uint64 leaderless_since_ms = 0;
	static bool is_last_resort = false;
	uint64		now_ms = worker_now_ms();
	bool		has_trouble = pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0 || pg_atomic_read_u32(&QuorumShmem->quarantined_tables) != 0;

	if (status->has_quorum)
		leaderless_since_ms = 0;
	else if (leaderless_since_ms == 0)
		leaderless_since_ms = now_ms;
	if (!has_trouble ||
		(status->has_quorum && status->leader_id != worker.journal_identity.node_id))
		is_last_resort = false;
	else if (leaderless_since_ms != 0)
		is_last_resort |= now_ms - leaderless_since_ms >= LAST_RESORT_ELECTIONS * (uint64) quorum_election_timeout_ms;
	return is_last_resort || !has_trouble;
}

static NodeRole
role_of(PaxosRole role)
{
	if (QuorumShmem->identity.is_witness && role != PAXOS_LEARNER)
		return NODE_WITNESS;
	switch (role)
	{
		case PAXOS_LEARNER:
			return NODE_LEARNER;
		case PAXOS_FOLLOWER:
			return NODE_FOLLOWER;
		case PAXOS_CANDIDATE:
			return NODE_CANDIDATE;
		case PAXOS_LEADER:
			return NODE_LEADER;
	}
	return NODE_STOPPED;
}

static void
publish_member(MemberState *member, const MemberConfigItem *item, const PaxosStatus *status, uint64 now_ms,
			   TimestampTz now)
{
	memset(member, 0, sizeof(MemberState));
	member->node_id = item->node_id;
	member->is_voter = item->is_voter;
	member->as_voter = item->as_voter;
	member->is_witness = item->is_witness;
	member->round_trip_ms = -1;
	member->newest_log_format = newest_log_format_of(item->node_id);
	strlcpy(member->node_name, item->node_name, NAMEDATALEN);
	strlcpy(member->conninfo, addresses_conninfo(item), QUORUM_MAX_CONNINFO);
	if (item->node_id == worker.journal_identity.node_id)
	{
		member->reachable = true;
		member->accepted_index = status->accepted_slot;
		member->delivered_index = status->delivered_slot;
		member->last_contact = now;
		member->round_trip_ms = 0;
		reports_fill_member(member);
		return;
	}
	for (uint32 p = 0; p < status->peer_count; p++)
	{
		const PaxosPeerStatus *peer = &status->peers[p];

		if (peer->node_id != item->node_id)
			continue;
		member->reachable = peer->last_contact_ms != 0 && now_ms - peer->last_contact_ms <= (uint64) quorum_election_timeout_ms;
		member->accepted_index = peer->accepted_slot;
		member->delivered_index = peer->delivered_slot;
		member->round_trip_ms = peer->last_contact_ms != 0 ? (int) peer->round_trip_ms : -1;
		(void) transport_get_link(peer->node_id, &member->link);
		if (peer->last_contact_ms != 0)
			member->last_contact = now - (TimestampTz) (now_ms - peer->last_contact_ms) * 1000;
	}
	reports_fill_member(member);
}

/* A node that was removed keeps its own until its tables are ordinary ones. */
static void
publish_number_share(void)
{
	const MemberConfigItem *self = member_config_find(&worker.config, worker.journal_identity.node_id);
	int			highest_place = 1;

	if (self == NULL || worker.config.log_format < LOG_FORMAT_INTERLEAVING)
		return;
	for (int i = 0; i < worker.config.member_count; i++)
		highest_place = Max(highest_place, worker.config.members[i].place);
	oid_ranges_publish(self->place);
	interleaving_publish(worker.config.writes == WRITES_LEADER ? 1 : highest_place, worker.config.writes == WRITES_LEADER ? 1 : self->place);
}

void
members_publish_status(const PaxosStatus *status)
{
	NodeStatus *shared = &QuorumShmem->status;
	const MemberConfigItem *self = member_config_find(&worker.config, worker.journal_identity.node_id);
	uint64		now_ms = worker_now_ms();
	TimestampTz now = GetCurrentTimestamp();
	TransportCounters counters;
	bool		is_removed = pg_atomic_read_u32(&QuorumShmem->removed) != 0;

	transport_get_counters(&counters);
	reports_note_chosen(status);
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	QuorumShmem->consensus_seen_at = now;
	if (status->has_quorum && !is_removed)
		QuorumShmem->no_quorum_since = 0;
	else if (QuorumShmem->no_quorum_since == 0)
		QuorumShmem->no_quorum_since = now;
	shared->role = is_removed ? NODE_REMOVED : role_of(status->role);
	shared->leader_id = is_removed ? 0 : status->leader_id;
	shared->ballot_round = status->ballot.round;
	shared->ballot_node_id = status->ballot.node_id;
	shared->has_quorum = status->has_quorum && !is_removed;
	shared->voter_count = status->voter_count;
	shared->voters_reachable = status->voters_reachable;
	shared->quorum_size = status->quorum_size;
	shared->elections_started = status->elections_started;
	shared->ballots_won = status->ballots_won;
	shared->journal_bytes = journal_size_bytes(worker.journal);
	shared->journal_syncs = worker.journal_syncs;
	shared->frames_sent = counters.frames_sent;
	shared->frames_received = counters.frames_received;
	shared->config_index = worker.config_slot;
	shared->next_node_id = worker.config.next_node_id;
	shared->log_format = worker.config.log_format;
	shared->writes = worker.config.writes;
	shared->own_place = self != NULL ? self->place : 0;
	shared->member_count = worker.config.member_count;
	for (int i = 0; i < worker.config.member_count; i++)
		publish_member(&shared->members[i], &worker.config.members[i], status, now_ms, now);
	LWLockRelease(QuorumShmem->lock);
	publish_number_share();
	holding_publish();
}

/* ---- who this node is ---- */

/* What it was taken in as: known from the first start on, before any of the log is here. */
static bool
joined_as_witness(const IdentityFile *identity)
{
	MemberConfig *config = palloc(sizeof(MemberConfig));
	const MemberConfigItem *self = NULL;
	bool		is_witness;

	if (member_config_decode(config, identity->config_bytes, identity->config_length))
		self = member_config_find(config, identity->node_id);
	is_witness = self != NULL && self->is_witness;
	pfree(config);
	return is_witness;
}

void
members_publish_identity(const IdentityFile *identity)
{
	bool		is_witness = joined_as_witness(identity);

	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	QuorumShmem->identity.is_witness = is_witness;
	QuorumShmem->identity.cluster_id = identity->cluster_id;
	QuorumShmem->identity.node_id = identity->node_id;
	QuorumShmem->identity.incarnation = worker.incarnation;
	QuorumShmem->identity.admission_index = identity->config_slot;
	strlcpy(QuorumShmem->identity.node_name, identity->node_name, NAMEDATALEN);
	strlcpy(QuorumShmem->identity.conninfo, identity->conninfo, QUORUM_MAX_CONNINFO);
	publish_own_conninfo();
	QuorumShmem->identity.generation = worker.config.generation;
	LWLockRelease(QuorumShmem->lock);
}

/* This instance belongs to no cluster, perhaps not any more. */
void
members_forget_node(void)
{
	proposal_queue_reset_owner();
	read_round_reset();
	shmem_forget_node();
	check_job_forget();
	interleaving_forget();
	snapshot_progress_forget();
	known_nodes_forget();
	rows_to_keep_forget();
	leader_term_forget();
}
