/*
 * leadership.c
 *	  quorum.transfer_leadership(), and how a backend of any node asks the leader for what only that may do.
 *
 * Runs in client backends.  Must never take the leader's word for a result: whoever asked looks at what this node hears of the log and of its
 * leader, so it does not matter whom an answer was lost to.
 *
 * Locks: QuorumShmem->lock shortly.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "api/cluster/leadership.h"
#include "api/cluster/membership.h"
#include "base/node/config.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/util/wait.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/status/known_nodes.h"
#include "transaction/capture/capture.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

#define TRANSFER_TIMEOUT_MS 20000
#define TRANSFER_GOES_ON "the switchover was requested and may still take place"
#define REACHABILITY_PATIENCE_MS 5000	/* less than other nodes wait for the leader's answer */
#define STATUS_INTERVAL_MS 20

PG_FUNCTION_INFO_V1(quorum_transfer_leadership);
PG_FUNCTION_INFO_V1(quorum_request_transfer);

/* ---- asking the leader ---- */

void
require_leadership(void)
{
	NodeStatus	status;

	shmem_get_status(&status);
	if (status.role != NODE_LEADER)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("only the leader changes the cluster, and this node does not lead"),
				 errhint("Retry the call.")));
}

void
require_started_member(void)
{
	NodeIdentity identity;

	require_shared_state();
	shmem_get_identity(&identity);
	if (identity.node_id == 0)
		require_leadership();	/* raises an error that the asking node retries */
	require_membership(&identity);
}

void
wait_while_unreached(bool (*lacks) (uint32 node_id), uint32 node_id, const char *background)
{
	Deadline	deadline = deadline_in_ms(REACHABILITY_PATIENCE_MS);

	while (lacks(node_id) && !deadline_has_passed(deadline))
	{
		wait_for_change(STATUS_INTERVAL_MS, background);
		require_leadership();	/* others know nothing of it */
	}
}

typedef struct NodeCall
{
	void		(*here) (uint32 node_id);
	uint32		node_id;
} NodeCall;

static void
call_with_node(const void *argument)
{
	const NodeCall *call = argument;

	call->here(call->node_id);
}

bool
leader_try(void (*here) (uint32 node_id), const char *sql, uint32 node_id, ErrorData **why_not)
{
	NodeCall	call = {here, node_id};
	char		parameter[12];
	LeaderRequest request = {call_with_node, &call, sql, parameter};

	snprintf(parameter, sizeof(parameter), "%u", node_id);
	return leader_try_request(&request, why_not);
}

/* ---- transfer ---- */

static void
check_target(const NodeStatus *status, const char *node_name)
{
	const MemberState *target = status_member_by_name(status, node_name);

	if (target == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("the cluster has no node named \"%s\"", node_name),
				 errhint("See quorum.nodes for the members.")));
	if (!target->is_voter)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node \"%s\" does not vote, so it cannot lead", node_name),
				 errhint("Choose a node for which is_voter is true in quorum.nodes.")));
	if (target->is_witness)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node \"%s\" is a witness, so it cannot lead", node_name),
				 errdetail("A witness holds no tables.")));
}

/* Does the leader reach the target; or anybody who could take over, if there is none? */
static bool
reaches_target(const NodeStatus *status, uint32 node_id)
{
	const MemberState *target = status_member(status, node_id);

	if (target != NULL)
		return target->reachable;
	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].is_voter && !status->members[i].is_witness && status->members[i].reachable &&
			status->members[i].node_id != status->leader_id)
			return true;
	return false;
}

static bool
lacks_target(uint32 node_id)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	bool		lacks;

	shmem_get_status(status);
	lacks = !reaches_target(status, node_id);
	pfree(status);
	return lacks;
}

static void
check_target_can_lead(const NodeStatus *status, uint32 node_id)
{
	const MemberState *target = status_member(status, node_id);

	if (!reaches_target(status, node_id))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 target != NULL ? errmsg("the leader cannot reach node \"%s\"", target->node_name)
				 : errmsg("the leader reaches no other voter that could take over"),
				 errhint("See quorum.nodes.")));
}

void
leader_request_transfer(uint32 node_id)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));

	require_leadership();
	wait_while_unreached(lacks_target, node_id, TRANSFER_GOES_ON);
	shmem_get_status(status);
	check_target_can_lead(status, node_id);
	pg_atomic_write_u64(&QuorumShmem->transfer_request, TRANSFER_TO(node_id));
	shmem_wake_consensus();
	pfree(status);
}

Datum
quorum_request_transfer(PG_FUNCTION_ARGS)
{
	require_started_member();
	leader_request_transfer((uint32) PG_GETARG_INT32(0));
	PG_RETURN_VOID();
}

/* Who leads now if that is as it was asked; 0: not yet. */
static uint32
new_leader(const NodeStatus *status, uint32 old_leader_id, uint32 target_id)
{
	uint32		leader_id = status->has_quorum ? status->leader_id : 0;

	if (target_id != 0)
		return leader_id == target_id ? leader_id : 0;
	return leader_id != old_leader_id ? leader_id : 0;
}

/* A leader may be deposed before it has handed over, and a target may fail to get elected: so it is asked again. */
static uint32
transfer_and_wait(uint32 old_leader_id, uint32 target_id)
{
	Deadline	deadline = deadline_in_ms(TRANSFER_TIMEOUT_MS);
	Deadline	next_request = 0;
	ErrorData  *why_not = NULL;

	for (;;)
	{
		NodeStatus	status;
		uint32		leader_id;

		shmem_get_status(&status);
		leader_id = new_leader(&status, old_leader_id, target_id);
		if (leader_id != 0)
			return leader_id;
		if (deadline_has_passed(deadline))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("switchover did not complete within %d seconds", TRANSFER_TIMEOUT_MS / 1000),
					 why_not != NULL ? errdetail_internal("%s", why_not->message) : 0,
					 errhint("See quorum.status and quorum.nodes.")));

		/* A login brings the leader's reasons for a refusal, but it may have no connection left. */
		if (interval_is_due(&next_request, 2 * quorum_election_timeout_ms) &&
			!leader_try(leader_request_transfer, "SELECT quorum.request_transfer($1)", target_id, &why_not) &&
			why_not->sqlerrcode == ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION)
		{
			known_nodes_wish_switchover((SwitchoverWish) {status.ballot_round, target_id});
			next_request = deadline_in_ms(2 * quorum_election_timeout_ms);
		}
		wait_for_change(STATUS_INTERVAL_MS, TRANSFER_GOES_ON);
	}
}

/* A former primary attracts clients until it hears of its successor's term, and then terminates them. */
static void
wait_for_end_of_term(uint32 own_id)
{
	NodeStatus	status;

	while (pg_atomic_read_u64(&LeaderTermShmem->held_index) != NO_LEADER_TERM)
	{
		shmem_get_status(&status);
		if (status.leader_id == own_id)
			return;
		wait_for_change(STATUS_INTERVAL_MS, TRANSFER_GOES_ON);
	}
}

/*
 * Only a warning: the call also serves to get away from a leader that is worse.  The reports are from
 * before the switchover, because a node that leads no longer differs from the leader.
 */
static void
warn_of_lockout(const KnownNode *nodes, int count, const MemberState *target)
{
	for (int i = 0; i < count && target != NULL; i++)
	{
		if (nodes[i].report.node_id != target->node_id)
			continue;
		for (int kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
			if ((nodes[i].report.problems.kinds & PROBLEM_BIT(kind)) != 0 &&
				(problem_kinds[kind].hands_over || kind == PROBLEM_LOGIN_RULES_DIFFER))
				ereport(WARNING,
						(errcode(ERRCODE_WARNING),
						 errmsg("clients may be unable to use node \"%s\" as the leader", target->node_name),
						 errdetail("The node %s.", problem_kinds[kind].text),
						 errhint("%s", problem_kinds[kind].remedy)));
	}
}

Datum
quorum_transfer_leadership(PG_FUNCTION_ARGS)
{
	char	   *node_name = PG_ARGISNULL(0) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(0));
	NodeIdentity identity;
	NodeStatus	status;
	uint32		target_id = 0;
	uint32		leader_id;
	KnownNode  *nodes = palloc(QUORUM_MAX_MEMBERS * sizeof(KnownNode));
	int			count;

	require_membership(&identity);
	gate_check_may_write();
	shmem_get_status(&status);
	if (node_name != NULL)
	{
		check_target(&status, node_name);
		target_id = status_member_by_name(&status, node_name)->node_id;
	}
	if (target_id != 0 && status.leader_id == target_id && status.has_quorum)
	{
		ereport(NOTICE, (errmsg("node \"%s\" is already the leader", node_name)));
		PG_RETURN_VOID();
	}
	count = known_nodes_get(nodes);
	if (target_id != 0)
		warn_of_lockout(nodes, count, status_member(&status, target_id));
	writer_outlive_change();
	leader_id = transfer_and_wait(status.leader_id, target_id);
	wait_for_end_of_term(identity.node_id);
	shmem_get_status(&status);
	if (target_id == 0)
		warn_of_lockout(nodes, count, status_member(&status, leader_id));
	ereport(NOTICE, (errmsg("node \"%s\" is now the leader", status_member(&status, leader_id) ? status_member(&status, leader_id)->node_name : "?")));
	PG_RETURN_VOID();
}
