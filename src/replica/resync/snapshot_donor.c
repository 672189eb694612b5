/*
 * snapshot_donor.c
 *	  Chooses the node to copy the tables from, and connects to it; see the header.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/timestamp.h"

#include "base/node/snapshot_progress.h"
#include "base/util/wait.h"
#include "ipc/apply/rows_to_keep.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "replica/resync/snapshot_donor.h"

#define RANK_COUNT 16
#define REPORTS_TIMEOUT_MS 5000
#define REPORTS_POLL_MS 20
#define LEAST_SILENCE_MS 5000
#define SILENCE_CHECK_MS 250
#define CHANGES_PER_DONOR 3		/* attempts that may fail for a changed table before another is asked */

/* Since the last copy that succeeded. */
static uint32 donors_failed = 0;
static uint32 changes_met = 0;

/* What the last choice is waiting for; empty if nothing. */
static char awaited[NAMEDATALEN + 80];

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

/*
 * A node that lacks the log cannot vote until its copy ends, so the loss of its donor may have cost the
 * cluster its majority.  It therefore does not wait for PEER_QUERY_TIMEOUT_MS.  But a long copy is
 * not abandoned for a short hiccup: the donor must be silent for as long as the attempt ran before.
 * The timer of lock_checks.c sets the latch, so this is called regularly during a wait.
 */
static bool
donor_has_vanished(void)
{
	static Deadline next_check = 0;
	uint32		donor_id = 0;
	int64		attempt_ms;
	KnownNode	node;

	if (pg_atomic_read_u64(&QuorumShmem->snapshot_needed) == 0 || !interval_is_due(&next_check, SILENCE_CHECK_MS))
		return false;
	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	for (int i = 0; i < QuorumShmem->status.member_count; i++)
		if (strcmp(QuorumShmem->status.members[i].node_name, SnapshotShmem->donor) == 0)
			donor_id = QuorumShmem->status.members[i].node_id;
	attempt_ms = (GetCurrentTimestamp() - SnapshotShmem->started_at) / 1000;
	LWLockRelease(QuorumShmem->lock);
	if (!known_nodes_find(donor_id, &node) || !known_node_is_lost(donor_id))
		return false;

	/* A donor that was silent before the attempt began was chosen as a last resort, so it is waited for. */
	return ms_since(node.said_at) >= Max(LEAST_SILENCE_MS, attempt_ms / 2) &&
		ms_since(node.said_at) < attempt_ms + REPORT_FRESH_MS;
}

PeerConnection *
snapshot_connect(const Donor *donor)
{
	PeerConnection *peer = peer_connect_to(donor->conninfo, NULL, donor->database[0] != '\0' ? donor->database : NULL,
										   psprintf("donor node \"%s\"", donor->node_name), NULL);

	peer_give_up_when(donor_has_vanished);
	for (int i = 0; i < lengthof(donor_settings); i++)
		peer_send_command(peer, donor_settings[i], 0, NULL);
	return peer;
}

static bool
is_unhealthy(const NodeReport *report)
{
	return report->trouble == TROUBLE_STOPPED || report->trouble == TROUBLE_NOT_APPLYING ||
		report->copy_state != COPY_NONE || report->has_quarantine;
}

static bool
find_report(uint32 node_id, KnownNode *node)
{
	return known_nodes_find(node_id, node) && known_node_is_fresh(node);
}

static bool
is_down(const MemberState *member)
{
	KnownNode	node;

	return member->link.state == LINK_DOWN && !find_report(member->node_id, &node);
}

/* Lower is better.  A new node knows the leader only from the reports. */
static int
rank_of_donor(const MemberState *member, const NodeStatus *status)
{
	KnownNode	node;
	bool		is_heard = find_report(member->node_id, &node);
	int			rank = 0;

	if (is_heard ? is_unhealthy(&node.report) : member->link.state == LINK_DOWN)
		rank += 8;
	if (!member->is_voter && (!is_heard || report_says_joining(&node.report)))
		rank += 4;				/* it may be new itself */
	if (member->node_id == status->leader_id || (is_heard && node.report.role == NODE_LEADER))
		rank += 2;				/* it has enough to do */
	if (!member->is_voter || (!is_heard && !member->reachable))
		rank += 1;
	return rank;
}

uint64
snapshot_donor_least_index(void)
{
	uint64		index = Max(turn_applied_index(), turn_early_index());

	return Max(index, rows_to_keep_pending() ? rows_to_keep_index() : 0);
}

/* A donor's tables must also lead to where the log is held. */
static uint64
needed_index(void)
{
	uint64		first_held = pg_atomic_read_u64(&QuorumShmem->snapshot_needed);

	return Max(snapshot_donor_least_index(), first_held > 0 ? first_held - 1 : 0);
}

typedef enum Readiness
{
	DONOR_DOUBTFUL,				/* silent, unhealthy or new itself */
	DONOR_LAGS,					/* a copy from it would be too old now, but not later */
	DONOR_READY
} Readiness;

static Readiness
readiness_of(const MemberState *member)
{
	KnownNode	node;

	if (!find_report(member->node_id, &node) || is_unhealthy(&node.report) || report_says_joining(&node.report))
		return DONOR_DOUBTFUL;
	return node.report.applied_index < needed_index() ? DONOR_LAGS : DONOR_READY;
}

/* Will a short wait tell us more about this member, or make it a better donor? */
static bool
is_worth_waiting_for(const MemberState *member)
{
	KnownNode	node;

	if (!find_report(member->node_id, &node))
		return member->link.state != LINK_DOWN && member->link.state != LINK_REFUSED;
	return readiness_of(member) == DONOR_LAGS;
}

/* A new node has only just opened its links, and a follower may lack the leader's last entries. */
static void
await_reports(NodeStatus *status, uint32 own_node_id)
{
	Deadline	deadline = deadline_in_ms(REPORTS_TIMEOUT_MS);
	bool		waits;

	do
	{
		waits = false;
		shmem_get_status(status);
		for (int i = 0; status->member_count > 2 && i < status->member_count; i++)
			waits |= status->members[i].node_id != own_node_id && !status->members[i].is_witness &&
				is_worth_waiting_for(&status->members[i]);
	} while (waits && wait_until(deadline, REPORTS_POLL_MS, WAIT_OTHER_NODE));
}

static bool
may_be_donor(const MemberState *member, const SnapshotDemand *demand)
{
	if (member->node_id == shmem_node_id())
		return false;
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
	const MemberState *candidates[QUORUM_MAX_MEMBERS];
	int			ranks[QUORUM_MAX_MEMBERS] = {0};
	bool		lags[QUORUM_MAX_MEMBERS] = {0};
	const char *lagging = NULL;
	bool		has_ready = false;
	int			count = 0;

	if (rows_to_keep_pending() && donors_failed == 0)
		await_reports(status, shmem_node_id());
	shmem_get_status(status);
	for (int i = 0; i < status->member_count; i++)
	{
		const MemberState *member = &status->members[i];

		/* A demand names its donors, and waits on the one that it gets. */
		Readiness	readiness = demand == NULL && may_be_donor(member, NULL) ? readiness_of(member) : DONOR_DOUBTFUL;

		ranks[i] = rank_of_donor(member, status);
		lags[i] = readiness == DONOR_LAGS;
		has_ready |= readiness == DONOR_READY;
		if (lags[i])
			lagging = member->node_name;
	}

	/*
	 * If only donors that lag are left, wait for one, because a join gives up after a dozen attempts.  A report
	 * may be outdated, so the first attempt is made all the same.
	 */
	awaited[0] = '\0';
	if (lagging != NULL && !has_ready && donors_failed > 0)
	{
		snprintf(awaited, sizeof(awaited), "waiting for donor node \"%s\" to apply log index " UINT64_FORMAT,
				 lagging, needed_index());
		pfree(status);
		return false;
	}
	for (int rank = 0; rank < RANK_COUNT; rank++)
		for (int i = 0; i < status->member_count; i++)
		{
			const MemberState *member = &status->members[i];

			/* Failed attempts go round the candidates.  One that is down would only cost a timeout. */
			if (may_be_donor(member, demand) && ranks[i] == rank && !(lags[i] && has_ready) &&
				(count == 0 || !is_down(member)))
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

const char *
snapshot_donor_awaited(void)
{
	return awaited[0] != '\0' ? awaited : NULL;
}

void
snapshot_donor_note_outcome(int sqlerrcode)
{
	if (sqlerrcode == 0)
		donors_failed = changes_met = 0;
	else if (sqlerrcode != ERRCODE_T_R_SERIALIZATION_FAILURE || ++changes_met % CHANGES_PER_DONOR == 0)
		donors_failed++;
}
