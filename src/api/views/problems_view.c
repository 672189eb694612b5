/*
 * problems_view.c
 *	  The function beneath quorum.problems: what each member has lately reported about itself.  Also
 *	  whether this node asks for a clone.
 *
 * Runs in client backends, and never waits.  Locks: those of known_nodes.h.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "utils/tuplestore.h"

#include "api/views/view_row.h"
#include "base/catalog/database_state.h"
#include "base/node/identity.h"
#include "base/util/compat.h"
#include "ipc/apply/resync_state.h"
#include "ipc/status/known_nodes.h"
#include "transaction/remote/leader_request.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/refusal.h"

PG_FUNCTION_INFO_V1(quorum_node_problems);
PG_FUNCTION_INFO_V1(quorum_clone_request);

/* All data nodes replicate the same, so this server can tell whether another one is independent. */
static const char *
remedy_for(ProblemKind kind, bool is_witness)
{
	if (kind == PROBLEM_LOST_STATE && !is_witness && server_is_independent())
		return "A restart does not help. Call quorum.rejoin_cluster() on that node, which keeps its local "
			"data, and gives its replicated tables the cluster's rows.";
	return problem_kinds[kind].remedy;
}

static void
put_problem(ReturnSetInfo *result, const char *node_name, const ProblemKindRow *kind, const char *detail,
			const char *remedy)
{
	RowBuilder	row = {0};

	put_text(&row, node_name);
	put_text(&row, kind->name);
	put(&row, BoolGetDatum(kind->hands_over));
	put_text(&row, kind->text);
	put_foreign_text(&row, detail);
	put_text(&row, remedy);
	tuplestore_putvalues(result->setResult, result->setDesc, row.values, row.nulls);
}

static void
put_problems(ReturnSetInfo *result, const char *node_name, bool is_witness, const NodeProblems *problems)
{
	for (int kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
		if ((problems->kinds & PROBLEM_BIT(kind)) != 0)
			put_problem(result, node_name, &problem_kinds[kind], problems->details[kind],
						remedy_for((ProblemKind) kind, is_witness));
}

/* Such a server has no name, and sends no reports. */
static void
put_detached(ReturnSetInfo *result)
{
	static const ProblemKindRow kind = {
		.name = "not_a_member",
		.text = "has marked tables, but is in no cluster",
		.hands_over = true
	};

	put_problem(result, NULL, &kind, "the server is a promoted standby or a restored backup, or has lost "
				"its directory pg_quorum", DETACHED_REMEDY);
}

/* Returns the detail, if some node's link to this member is refused because the member has lost its state. */
static const char *
find_lost_state(const KnownNode *nodes, int count, uint32 node_id)
{
	for (int i = 0; i < count; i++)
	{
		if (!known_node_is_fresh(&nodes[i]))
			continue;
		for (int j = 0; j < nodes[i].report.link_count; j++)
		{
			const ReportedLink *link = &nodes[i].report.links[j];

			if (link->node_id == node_id && link->node_has_stopped &&
				strncmp(link->error, LOST_STATE_PREFIX, strlen(LOST_STATE_PREFIX)) == 0)
				return link->error + strlen(LOST_STATE_PREFIX);
		}
	}
	return NULL;
}

/* For a node that has stopped before it could publish the members, or even its own name. */
static void
put_own_lost_state(ReturnSetInfo *result)
{
	NodeProblems problems;
	IdentityFile identity;
	NodeIdentity published;

	node_problems_get(&problems);
	problems.kinds &= PROBLEM_BIT(PROBLEM_LOST_STATE) | PROBLEM_BIT(PROBLEM_CLONE_REFUSED);
	if (problems.kinds == 0 || !identity_exists())
		return;
	identity_read(&identity);
	shmem_get_identity(&published);
	put_problems(result, identity.node_name, published.is_witness, &problems);
}

/* A server that is no running member has no report, in which this would be. */
static void
put_own_commits_in_doubt(ReturnSetInfo *result)
{
	NodeProblems problems;

	node_problems_get(&problems);
	problems.kinds &= PROBLEM_BIT(PROBLEM_COMMIT_IN_DOUBT);
	put_problems(result, NULL, false, &problems);
}

Datum
quorum_node_problems(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	NodeStatus *status = palloc(sizeof(NodeStatus));
	KnownNode  *nodes = palloc(QUORUM_MAX_MEMBERS * sizeof(KnownNode));
	int			count;

	require_shared_state();
	InitMaterializedSRF(fcinfo, 0);
	shmem_get_status(status);
	count = known_nodes_get(nodes);
	if (server_is_detached())
		put_detached(result);
	if (status->member_count == 0)
		put_own_lost_state(result);
	if (status->member_count == 0 || shmem_node_is_out())
		put_own_commits_in_doubt(result);
	for (int m = 0; m < status->member_count; m++)
	{
		const MemberState *member = &status->members[m];
		const char *lost = find_lost_state(nodes, count, member->node_id);
		NodeProblems problems = {0};

		for (int i = 0; i < count; i++)
			if (nodes[i].report.node_id == member->node_id && known_node_is_fresh(&nodes[i]))
				problems = nodes[i].report.problems;
		if (lost != NULL && member->node_id != shmem_node_id())
		{
			problems.kinds |= PROBLEM_BIT(PROBLEM_LOST_STATE);
			strlcpy(problems.details[PROBLEM_LOST_STATE], lost, PROBLEM_DETAIL_BYTES);
		}
		put_problems(result, member->node_name, member->is_witness, &problems);
	}
	return (Datum) 0;
}

Datum
quorum_clone_request(PG_FUNCTION_ARGS)
{
	RowBuilder	row = {0};

	require_shared_state();
	put(&row, BoolGetDatum(resync_state_asks_for_clone()));
	put(&row, BoolGetDatum(resync_state_is_announced()));
	return row_datum(fcinfo, &row);
}
