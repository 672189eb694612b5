/*
 * problems_view.c
 *	  The function beneath quorum.problems: what each member has lately reported about itself.
 *
 * Runs in client backends, and never waits.  Locks: those of known_nodes.h.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"

#include "api/views/view_row.h"
#include "base/util/compat.h"
#include "ipc/known_nodes.h"
#include "transaction/remote/leader_request.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_node_problems);

static void
put_problems(ReturnSetInfo *result, const char *node_name, const NodeProblems *problems)
{
	for (int kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
	{
		RowBuilder	row = {0};

		if ((problems->kinds & PROBLEM_BIT(kind)) == 0)
			continue;
		put_text(&row, node_name);
		put_text(&row, problem_kinds[kind].name);
		put(&row, BoolGetDatum(problem_kinds[kind].hands_over));
		put_text(&row, problem_kinds[kind].text);
		put_foreign_text(&row, problems->details[kind]);
		put_text(&row, problem_kinds[kind].remedy);
		tuplestore_putvalues(result->setResult, result->setDesc, row.values, row.nulls);
	}
}

Datum
quorum_node_problems(PG_FUNCTION_ARGS)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	KnownNode  *nodes = palloc(QUORUM_MAX_MEMBERS * sizeof(KnownNode));
	int			count;

	require_shared_state();
	InitMaterializedSRF(fcinfo, 0);
	shmem_get_status(status);
	count = known_nodes_get(nodes);
	for (int i = 0; i < count; i++)
	{
		const MemberState *member = status_member(status, nodes[i].report.node_id);

		if (member != NULL && known_node_is_fresh(&nodes[i]))
			put_problems((ReturnSetInfo *) fcinfo->resultinfo, member->node_name,
						 &nodes[i].report.problems);
	}
	return (Datum) 0;
}
