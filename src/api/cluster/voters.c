/*
 * voters.c
 *	  quorum.promote_nodes() and quorum.demote_node(): learners become voters, a voter a learner.
 *
 * Runs in client backends.  The caller's node looks up the names once and then repeats one request
 * to whichever node leads, until that request succeeds and the change is in force on the caller's
 * node.  A request is idempotent, so neither a failover nor a lost reply matters.
 *
 * The leader checks the request, has its consensus worker propose it (consensus/members.c), and
 * replies once the voters know of it.  Until then the loss of the leader could stop the cluster:
 * a node that has not learned of its promotion does not campaign.
 *
 * Locks: see membership.c; the lock is held only while a change is proposed.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "utils/array.h"
#include "utils/builtins.h"

#include "api/cluster/leadership.h"
#include "api/cluster/membership.h"
#include "api/cluster/removal.h"
#include "api/cluster/voters.h"
#include "base/node/log_format.h"
#include "base/util/wait.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "ipc/status/node_readiness.h"
#include "transaction/capture/capture.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

#define CHANGE_TIMEOUT_MS 60000
#define CATCH_UP_TIMEOUT_MS 5000	/* with the next one, less than a node waits for a reply */
#define LEADER_TIMEOUT_MS 3000
#define CAUGHT_UP_MS 1000			/* the largest replication lag of a new voter */
#define RETRY_MS 200
#define STATUS_INTERVAL_MS 20
#define CHANGE_GOES_ON "the change may still take place; see quorum.nodes"

PG_FUNCTION_INFO_V1(quorum_promote_nodes);
PG_FUNCTION_INFO_V1(quorum_demote_node);
PG_FUNCTION_INFO_V1(quorum_request_voters);

/* ---- on both sides ---- */

static int
array_elements(ArrayType *array, Oid type, Datum **elements)
{
	int			count;

	/* Without a place for null flags, this raises an error for a null element. */
	deconstruct_array(array, type, type == INT4OID ? 4 : -1, type == INT4OID, TYPALIGN_INT,
					  elements, NULL, &count);
	if (count < 1 || count > QUORUM_MAX_MEMBERS)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("between 1 and %d nodes must be given", QUORUM_MAX_MEMBERS)));
	return count;
}

static const MemberState *
require_member(const NodeStatus *status, uint32 node_id)
{
	const MemberState *member = status_member(status, node_id);

	if (member == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("a node to be promoted or demoted is no longer a member of the cluster"),
				 errhint("See quorum.nodes for the members.")));
	return member;
}

static bool
is_in_force(const NodeStatus *status, const MemberChange *change)
{
	for (int i = 0; i < change->node_count; i++)
		if (require_member(status, change->node_ids[i])->is_voter != change->as_voter)
			return false;
	return true;
}

/* ---- the leader's half ---- */

static bool
is_connected(const MemberState *member)
{
	return member->reachable && (member->link.state == LINK_UP || member->link.state == LINK_NONE);
}

/*
 * Why a learner cannot vote yet, as a sentence; NULL if it can.  Commits would wait for a voter
 * that is down or lacks the log, and flow control for one that lags.  Only a report made after the
 * request began counts, because a node that has just hung still looks healthy for a while.
 */
static char *
why_unfit(const MemberState *member, int64 began_us, uint64 chosen_index)
{
	static const ProblemKind storage_problems[] = {
		PROBLEM_CANNOT_WRITE, PROBLEM_TABLESPACE_UNWRITABLE, PROBLEM_CANNOT_COMMIT
	};
	KnownNode	node;

	if (!is_connected(member) || !known_nodes_find(member->node_id, &node) || node.said_at < began_us)
		return pstrdup("The leader cannot reach the node.");
	if (node.report.copy_state != COPY_NONE)
		return pstrdup("The node is copying the tables of another node.");
	if (node.report.trouble == TROUBLE_STOPPED || node.report.trouble == TROUBLE_NOT_APPLYING)
		return pstrdup("The node has stopped applying the log.");

	/* With any other problem its vote still adds redundancy, so the caller only gets a warning. */
	for (int i = 0; i < lengthof(storage_problems); i++)
		if ((node.report.problems.kinds & PROBLEM_BIT(storage_problems[i])) != 0)
			return psprintf("The node %s.", problem_kinds[storage_problems[i]].text);
	if (member->applied_index < chosen_index || member->lag_ms >= CAUGHT_UP_MS)
		return psprintf("The node has not caught up: it has applied the log up to index "
						UINT64_FORMAT " of " UINT64_FORMAT ".",
						member->applied_index, turn_chosen_index());
	return NULL;
}

static char *
why_no_link(const MemberState *from, const MemberState *to)
{
	KnownNode	node;
	const char *error = "";

	/* The leader's own links were judged above.  A voter that is down does not prevent a promotion. */
	if (from->node_id == shmem_node_id() || !known_nodes_find(from->node_id, &node) || !known_node_is_fresh(&node))
		return NULL;
	for (const ReportedLink *link = node.report.links; link < &node.report.links[node.report.link_count]; link++)
	{
		if (link->node_id == to->node_id && (link->state == LINK_UP || link->node_has_stopped))
			return NULL;
		if (link->node_id == to->node_id)
			error = link->error;
	}
	return psprintf("Node \"%s\" has no link to node \"%s\". %.*s", from->node_name, to->node_name,
					pg_encoding_verifymbstr(GetDatabaseEncoding(), error, (int) strlen(error)), error);
}

/* A link that is missing between two voters stops the cluster when the leader fails. */
static char *
why_not_linked(const NodeStatus *status, const MemberState *learner, const MemberChange *change)
{
	char	   *why = NULL;

	for (const MemberState *other = status->members; other < &status->members[status->member_count] && why == NULL; other++)
	{
		bool		will_vote = other->is_voter;

		for (int i = 0; i < change->node_count; i++)
			will_vote |= change->node_ids[i] == other->node_id;
		if (will_vote && other != learner && is_connected(other) && (why = why_no_link(learner, other)) == NULL)
			why = why_no_link(other, learner);
	}
	return why;
}

/* Waits briefly for each learner, so that none is promoted unless all of them can be. */
static void
require_fit_learners(NodeStatus *status, const MemberChange *change)
{
	int64		began_us = monotonic_us();
	uint64		chosen_index = turn_chosen_index();
	Deadline	deadline = deadline_in_ms(CATCH_UP_TIMEOUT_MS);

	for (;;)
	{
		const MemberState *member = NULL;
		char	   *why = NULL;

		require_leadership();
		shmem_get_status(status);
		for (int i = 0; i < change->node_count && why == NULL; i++)
		{
			member = require_member(status, change->node_ids[i]);
			why = member->is_voter ? NULL : why_unfit(member, began_us, chosen_index);
			if (why == NULL && !member->is_voter)
				why = why_not_linked(status, member, change);
		}
		if (why == NULL)
			return;
		if (deadline_has_passed(deadline))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("node \"%s\" is not ready to become a voter", member->node_name),
					 errdetail_internal("%s", why),
					 errhint("Retry when quorum.nodes shows it as reachable and without lag or trouble.")));
		pfree(why);
		wait_for_change(STATUS_INTERVAL_MS, CHANGE_GOES_ON);
	}
}

/* Always ends with 25006, after which the caller asks the next leader. */
static void
switch_over(void)
{
	Deadline	deadline = deadline_in_ms(LEADER_TIMEOUT_MS);

	leader_request_transfer(0);
	while (!deadline_has_passed(deadline))
	{
		wait_for_change(STATUS_INTERVAL_MS, CHANGE_GOES_ON);
		require_leadership();
	}
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("the leader cannot be demoted because no other voter has taken over"),
			 errhint("See quorum.nodes for the state of the other voters.")));
}

static void
prepare_demotion(NodeStatus *status, uint32 node_id)
{
	const MemberState *member = require_member(status, node_id);

	if (!member->is_voter && member->as_voter)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node \"%s\" is still joining as a voter", member->node_name),
				 errhint("Retry when it has joined, or call quorum.remove_node().")));
	if (!member->is_voter)
		return;
	removal_require_quorum_without(node_id, CHANGE_GOES_ON);
	if (node_id == status->leader_id)
		switch_over();
}

static void
propose(const MemberChange *change)
{
	volatile uint64 index = 0;

	lock_membership();
	PG_TRY();
	{
		index = gate_propose_member_change(change);
	}
	PG_FINALLY();
	{
		unlock_membership();
	}
	PG_END_TRY();
	if (index == 0)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not change the voters: another membership change came first"),
				 errhint("Retry.")));
}

/* Is the configuration at `index` known to a majority, and to each new voter that is up? */
static bool
is_known(const NodeStatus *status, const MemberChange *change, uint64 index)
{
	int			known = 0;

	for (int i = 0; change->as_voter && i < change->node_count; i++)
	{
		const MemberState *member = require_member(status, change->node_ids[i]);

		if (is_connected(member) && member->delivered_index < index)
			return false;
	}
	for (int i = 0; i < status->member_count; i++)
		known += status->members[i].is_voter && status->members[i].delivered_index >= index;
	return known >= status->quorum_size;
}

static void
wait_until_known(NodeStatus *status, const MemberChange *change)
{
	Deadline	deadline = deadline_in_ms(LEADER_TIMEOUT_MS);
	uint64		index = status->config_index;

	while (!is_known(status, change, index))
	{
		if (deadline_has_passed(deadline))
			ereport(ERROR,
					(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
					 errmsg("the voters were changed, but not all of them have confirmed that"),
					 errhint("See quorum.nodes, and call the function again.")));
		wait_for_change(STATUS_INTERVAL_MS, CHANGE_GOES_ON);
		require_leadership();
		shmem_get_status(status);
	}
}

static void
change_on_leader(const void *argument)
{
	const MemberChange *change = argument;
	NodeStatus *status = palloc(sizeof(NodeStatus));

	require_leadership();
	gate_check_may_write();
	require_started_node();
	shmem_get_status(status);
	if (change->as_voter)
		require_fit_learners(status, change);
	else
		prepare_demotion(status, change->node_ids[0]);

	/* The worker takes as large a step as is safe, so several learners may need several. */
	while (!is_in_force(status, change))
	{
		propose(change);
		shmem_get_status(status);
	}
	wait_until_known(status, change);
	pfree(status);
}

Datum
quorum_request_voters(PG_FUNCTION_ARGS)
{
	MemberChange change = {.kind = MEMBER_SET_VOTERS, .as_voter = PG_GETARG_BOOL(1)};
	Datum	   *ids;

	require_started_member();
	change.node_count = array_elements(PG_GETARG_ARRAYTYPE_P(0), INT4OID, &ids);
	if (!change.as_voter && change.node_count > 1)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("only one node can be demoted at a time")));
	for (int i = 0; i < change.node_count; i++)
		change.node_ids[i] = (uint32) DatumGetInt32(ids[i]);
	change_on_leader(&change);
	PG_RETURN_VOID();
}

/* ---- the caller's half ---- */

static void
ask_until_in_force(NodeStatus *status, const MemberChange *change)
{
	Deadline	deadline = deadline_in_ms(CHANGE_TIMEOUT_MS);
	LeaderRequest request = {.here = change_on_leader, .argument = change};
	ErrorData  *why_not = NULL;
	StringInfoData ids;

	initStringInfo(&ids);
	for (int i = 0; i < change->node_count; i++)
		appendStringInfo(&ids, "%s%u", i > 0 ? "," : "", change->node_ids[i]);
	request.parameter = psprintf("{%s}", ids.data);
	request.sql = psprintf("SELECT quorum.request_voters($1, %s)", change->as_voter ? "true" : "false");
	while (!leader_try_request(&request, &why_not))
	{
		if (deadline_has_passed(deadline))
			ReThrowError(why_not);
		wait_for_change(RETRY_MS, CHANGE_GOES_ON);
	}
	for (shmem_get_status(status); !is_in_force(status, change); shmem_get_status(status))
	{
		if (deadline_has_passed(deadline))
			ereport(ERROR,
					(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
					 errmsg("the change is not in force on this node within %d seconds",
							CHANGE_TIMEOUT_MS / 1000),
					 errhint("Check quorum.nodes on the leader.")));
		wait_for_change(STATUS_INTERVAL_MS, CHANGE_GOES_ON);
	}
}

static void
warn_of_verdict(const MemberState *member)
{
	KnownNode  *nodes = palloc(QUORUM_MAX_MEMBERS * sizeof(KnownNode));
	int			count = known_nodes_get(nodes);

	for (int i = 0; i < count; i++)
	{
		NodeReadiness verdict = node_readiness(&nodes[i].report);

		if (nodes[i].report.node_id == member->node_id && verdict.rank > 0)
			ereport(WARNING,
					(errmsg("node \"%s\" is a voter, but would be a poor leader", member->node_name),
					 verdict.obstacle != NULL ? errdetail("The node %s.", verdict.obstacle) : 0,
					 errhint("See quorum.problems and quorum.nodes.")));
	}
	pfree(nodes);
}

void
set_voters(const Datum *names, int count, bool as_voter)
{
	MemberChange change = {.kind = MEMBER_SET_VOTERS, .as_voter = as_voter, .node_count = count};
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeIdentity identity;

	require_membership(&identity);
	gate_check_may_write();
	require_started_node();
	shmem_get_status(status);
	for (int i = 0; i < count; i++)
	{
		char	   *name = TextDatumGetCString(names[i]);
		const MemberState *member = status_member_by_name(status, name);

		if (member == NULL)
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_OBJECT),
					 errmsg("the cluster has no node named \"%s\"", name),
					 errhint("See quorum.nodes for the members.")));
		change.node_ids[i] = member->node_id;
	}

	/* Demoting the leader is a switchover, which would end this session. */
	if (!as_voter)
		writer_outlive_change();
	ask_until_in_force(status, &change);
	for (int i = 0; i < count && as_voter; i++)
		warn_of_verdict(require_member(status, change.node_ids[i]));
	if (status->voter_count == 2)
		ereport(NOTICE,
				(errmsg("the cluster has two voters, and accepts writes only while both are up"),
				 errhint("Three voters tolerate the loss of one.")));
	pfree(status);
}

Datum
quorum_promote_nodes(PG_FUNCTION_ARGS)
{
	Datum	   *names;
	int			count = array_elements(PG_GETARG_ARRAYTYPE_P(0), TEXTOID, &names);

	set_voters(names, count, true);
	PG_RETURN_VOID();
}

Datum
quorum_demote_node(PG_FUNCTION_ARGS)
{
	Datum		name = PG_GETARG_DATUM(0);

	set_voters(&name, 1, false);
	PG_RETURN_VOID();
}
