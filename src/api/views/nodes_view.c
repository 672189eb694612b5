/*
 * nodes_view.c
 *	  quorum.nodes: what the members report about themselves and each other.  The view is the same
 *	  on every node that is connected to the others.
 *
 * Runs in client backends.  Reads shared memory and never waits.  Locks: those of known_nodes.h and
 * QuorumShmem->lock, while copying.
 *
 * Links are directed.  A node is judged by the other nodes' links to it, counting only nodes with a
 * recent report, so that a dead node does not make the rest look unhealthy.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "api/views/view_row.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/monotonic_clock.h"
#include "ipc/flow/flow_control.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "ipc/status/node_readiness.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_node_members_1_5);

#define LAGGING_MS 1000

/* A copy of everything known about the cluster at one moment. */
typedef struct Picture
{
	NodeIdentity identity;
	NodeStatus	status;
	int			known_count;
	KnownNode	known[QUORUM_MAX_MEMBERS];
} Picture;

/* The links of all others to one node. */
typedef struct Links
{
	const ReportedLink *worst;	/* NULL if no recent report has such a link */
	uint32		worst_from;
	bool		is_reached;		/* one of them is up */
	const ReportedLink *stopped;	/* a link that reports why the node stopped, or NULL */
} Links;

/* Ranks link states; higher is worse. */
static int
badness(LinkState state)
{
	switch (state)
	{
		case LINK_NONE:
			return 0;
		case LINK_UP:
			return 1;
		case LINK_CONNECTING:
			return 2;
		case LINK_DOWN:
			return 3;
		case LINK_REFUSED:
			return 4;
	}
	return 0;
}

static Links
links_to(const Picture *picture, uint32 node_id)
{
	Links		links = {0};

	for (int i = 0; i < picture->known_count; i++)
	{
		const NodeReport *from = &picture->known[i].report;

		if (from->node_id == node_id || !known_node_is_fresh(&picture->known[i]))
			continue;
		for (int j = 0; j < from->link_count; j++)
		{
			const ReportedLink *link = &from->links[j];
			int			difference;

			if (link->node_id != node_id)
				continue;
			links.is_reached |= link->state == LINK_UP;
			if (link->node_has_stopped)
				links.stopped = link;
			difference = links.worst == NULL ? 1 : badness(link->state) - badness(links.worst->state);
			if (difference > 0 || (difference == 0 && from->node_id < links.worst_from))
			{
				links.worst = link;
				links.worst_from = from->node_id;
			}
		}
	}
	return links;
}

static const KnownNode *
find_known(const Picture *picture, uint32 node_id)
{
	for (int i = 0; i < picture->known_count; i++)
		if (picture->known[i].report.node_id == node_id)
			return &picture->known[i];
	return NULL;
}

static const char *
name_of(const Picture *picture, uint32 node_id)
{
	for (int i = 0; i < picture->status.member_count; i++)
		if (picture->status.members[i].node_id == node_id)
			return picture->status.members[i].node_name;
	return psprintf("node %u", node_id);
}

/* ---- columns ---- */

/* Returns NULL unless a recent report says that the node is joining. */
static const char *
join_progress(const KnownNode *node)
{
	return node != NULL && known_node_is_fresh(node) && report_says_joining(&node->report) ?
		node->report.join_progress : NULL;
}

/* Such a node reports over its own links, but accepts none. */
static bool
is_in_initial_sync(const KnownNode *node)
{
	return node != NULL && join_progress(node) != NULL && node->report.is_in_initial_sync;
}

/*
 * Only the leader constantly receives messages from every member.  Followers rarely exchange any,
 * so on a follower a link that is up counts too.
 */
static bool
is_reachable(const Picture *picture, const MemberState *member)
{
	return member->reachable || (picture->status.role != NODE_LEADER && member->link.state == LINK_UP) ||
		is_in_initial_sync(find_known(picture, member->node_id));
}

static void
put_member(RowBuilder *row, const Picture *picture, const MemberState *member, uint64 applied_index,
		   uint64 lag_entries)
{
	put(row, Int32GetDatum((int32) member->node_id));
	put_text(row, member->node_name);
	put_text(row, conninfo_for_display(member->conninfo));
	put(row, BoolGetDatum(member->is_voter));
	put(row, BoolGetDatum(member->node_id == picture->status.leader_id));
	put(row, BoolGetDatum(is_reachable(picture, member)));
	if (member->accepted_index == 0)
		put_null(row);
	else
		put_uint64(row, member->accepted_index);
	put_uint64(row, applied_index);
	put_uint64(row, lag_entries);
	put_time(row, member->last_contact);
	put_interval(row, member->round_trip_ms >= 0 ? (int64) member->round_trip_ms * 1000 : -1);
	put(row, BoolGetDatum(member->as_voter));
}

static const char *
link_state_name(LinkState state)
{
	switch (state)
	{
		case LINK_NONE:
			return NULL;
		case LINK_CONNECTING:
			return "connecting";
		case LINK_UP:
			return "up";
		case LINK_DOWN:
			return "down";
		case LINK_REFUSED:
			return "refused";
	}
	return NULL;
}

static void
put_links(RowBuilder *row, const Picture *picture, const Links *links)
{
	const ReportedLink *link = links->worst;

	if (link == NULL)
	{
		for (int i = 0; i < 4; i++)
			put_null(row);
		return;
	}
	put_text(row, link_state_name(link->state));
	put_text(row, link->state != LINK_UP ? NULL : link->is_ordinary ? "ordinary connection" : "walsender");
	if (link->error[0] != '\0')
		put_foreign_text(row, psprintf("%s: %s", name_of(picture, links->worst_from), link->error));
	else
		put_null(row);
	put_time(row, GetCurrentTimestamp() - (TimestampTz) link->age_ms * 1000);
}

static const char *
trouble_name(NodeTrouble trouble)
{
	switch (trouble)
	{
		case TROUBLE_NONE:
			return NULL;
		case TROUBLE_STOPPED:
			return "stopped";
		case TROUBLE_NOT_APPLYING:
			return "not applying";
		case TROUBLE_IMPAIRED:
			return "impaired";
		case TROUBLE_BLOCKED:
			return "blocked";
		case TROUBLE_SLOW_DISK:
			return "slow disk";
	}
	return NULL;
}

/* Returns the most important problem, or NULL if the node is healthy or its state is unknown. */
static const char *
find_trouble(const KnownNode *node, const Links *links, int64 lag_ms)
{
	bool		is_fresh = node != NULL && known_node_is_fresh(node);

	if (links->stopped != NULL)
		return trouble_name(TROUBLE_STOPPED);
	if (is_fresh && (node->report.trouble == TROUBLE_STOPPED || node->report.trouble == TROUBLE_NOT_APPLYING))
		return trouble_name(node->report.trouble);
	if (links->worst != NULL && links->worst->state == LINK_REFUSED)
		return "refused";
	if (is_in_initial_sync(node))
		return trouble_name(node->report.trouble);
	if (!is_fresh && links->worst != NULL && !links->is_reached)
		return "unreachable";
	if (links->worst != NULL && links->worst->state == LINK_DOWN)
		return "link down";
	if (is_fresh && node->report.trouble != TROUBLE_NONE)
		return trouble_name(node->report.trouble);
	if (is_fresh && problems_find_trouble(&node->report.problems) >= 0)
		return trouble_name(TROUBLE_IMPAIRED);
	return lag_ms >= LAGGING_MS && join_progress(node) == NULL ? "lagging" : NULL;
}

static const char *
last_error_of(const NodeReport *report)
{
	int			kind = problems_find_trouble(&report->problems);

	if (report->last_error[0] != '\0' || kind < 0)
		return report->last_error;
	return psprintf("the node %s: %s", problem_kinds[kind].text, report->problems.details[kind]);
}

/* The columns added in 1.1.  Without a recent report, only those that do not go stale are filled. */
static void
put_report(RowBuilder *row, const Picture *picture, const MemberState *member, uint64 lag_entries)
{
	const KnownNode *node = find_known(picture, member->node_id);
	const NodeReport *report = node != NULL ? &node->report : NULL;
	bool		is_fresh = node != NULL && known_node_is_fresh(node);
	Links		links = links_to(picture, member->node_id);
	int64		lag_ms = lag_entries == 0 && member->lag_ms >= 0 ? 0 : member->lag_ms;
	const char *trouble = find_trouble(node, &links, lag_ms);
	bool		apply_has_stopped = is_fresh && (report->trouble == TROUBLE_NOT_APPLYING ||
												 report->trouble == TROUBLE_BLOCKED);

	put_links(row, picture, &links);
	if (member->newest_log_format != 0 || report != NULL)
		put(row, Int32GetDatum(member->newest_log_format != 0 ? member->newest_log_format : report->newest_log_format));
	else
		put_null(row);
	put_text(row, links.stopped != NULL ? role_name(NODE_STOPPED) : is_fresh ? role_name(report->role) :
			 links.is_reached && member->node_id == picture->status.leader_id ? role_name(NODE_LEADER) : NULL);
	put_text(row, trouble);
	put_foreign_text(row, links.stopped != NULL ? links.stopped->error : is_fresh ? last_error_of(report) : "");
	if (apply_has_stopped)
		put_uint64(row, report->applied_index + 1);
	else
		put_null(row);
	if (is_fresh && report->blocked_by != 0)
		put(row, Int32GetDatum((int32) report->blocked_by));
	else
		put_null(row);
	put_interval(row, lag_ms >= 0 ? lag_ms * 1000 : -1);
	put_interval(row, is_fresh && report->journal_sync_us != 0 ? (int64) report->journal_sync_us : -1);
	if (report != NULL)
		put(row, Int32GetDatum(report->leader_priority));
	else
		put_null(row);
	put_foreign_text(row, report != NULL ? report->version : "");
	if (report != NULL && report->server_version != 0)
		put_text(row, psprintf("%d.%d", report->server_version / 10000, report->server_version % 10000));
	else
		put_null(row);
	put_time(row, node != NULL ? GetCurrentTimestamp() - (monotonic_us() - node->said_at) : 0);
}

/* ---- rows ---- */

static Picture *
take_picture(void)
{
	Picture    *picture = palloc(sizeof(Picture));

	shmem_get_identity(&picture->identity);
	shmem_get_status(&picture->status);
	picture->known_count = known_nodes_get(picture->known);
	return picture;
}

static uint64
entries_after(uint64 index)
{
	uint64		chosen_index = turn_chosen_index();

	return chosen_index > index ? chosen_index - index : 0;
}

static void
put_row(RowBuilder *row, const Picture *picture, const MemberState *member)
{
	uint64		applied_index = member->delivered_index;
	uint64		lag_entries;

	if (member->node_id == picture->identity.node_id && turn_is_initialised())
		applied_index = turn_applied_index();
	else if (member->lag_ms >= 0)
		applied_index = member->applied_index;
	lag_entries = entries_after(applied_index);
	if (member->node_id != picture->identity.node_id && member->lag_ms >= 0)
		lag_entries = member->lag_entries;
	put_member(row, picture, member, applied_index, lag_entries);
	put_report(row, picture, member, lag_entries);
}

static void
put_activity(RowBuilder *row, const Picture *picture, uint32 node_id)
{
	const KnownNode *node = find_known(picture, node_id);
	const char *progress = join_progress(node);

	put_interval(row, flow_control_backlog_us(node_id));
	put(row, BoolGetDatum(progress != NULL));
	put_foreign_text(row, progress != NULL ? progress : "");
	if (node != NULL)
		put(row, BoolGetDatum(node->report.has_cluster_slots));
	else
		put_null(row);
	if (node != NULL && known_node_is_fresh(node))
		put(row, BoolGetDatum(node->report.holds_lease));
	else
		put_null(row);
}

Datum
quorum_node_members_1_5(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	Picture    *picture;

	require_shared_state();
	InitMaterializedSRF(fcinfo, 0);
	picture = take_picture();
	for (int i = 0; i < picture->status.member_count; i++)
	{
		RowBuilder	row = {0};

		put_row(&row, picture, &picture->status.members[i]);
		put_activity(&row, picture, picture->status.members[i].node_id);
		tuplestore_putvalues(result->setResult, result->setDesc, row.values, row.nulls);
	}
	return (Datum) 0;
}
