/*
 * node_readiness.c
 *	  See node_readiness.h.
 */
#include "postgres.h"

#include "ipc/status/node_readiness.h"

/* Worse than any number of lesser problems. */
#define RANK_OF_OBSTACLE PROBLEM_KIND_COUNT

int
problems_find_obstacle(const NodeProblems *problems)
{
	for (int kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
		if ((problems->kinds & PROBLEM_BIT(kind)) != 0 && problem_kinds[kind].hands_over)
			return kind;
	return -1;
}

int
problems_find_trouble(const NodeProblems *problems)
{
	int			found = problems_find_obstacle(problems);

	for (int kind = 0; kind < PROBLEM_KIND_COUNT && found < 0; kind++)
		if ((problems->kinds & PROBLEM_BIT(kind)) != 0 && problem_kinds[kind].is_urgent)
			found = kind;
	return found;
}

int
problems_rank(const NodeProblems *problems)
{
	int			count = 0;

	if (problems_find_obstacle(problems) >= 0)
		return RANK_OF_OBSTACLE;
	for (int kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
		count += (problems->kinds & PROBLEM_BIT(kind)) != 0 && !problem_kinds[kind].keeps_rank;
	return count;
}

static const char *
find_obstacle(const NodeReport *report)
{
	int			kind = problems_find_obstacle(&report->problems);

	if (report->trouble == TROUBLE_STOPPED)
		return "has stopped";
	if (report->copy_state == COPY_RUNNING)
		return "is being resynchronized";
	if (report->trouble == TROUBLE_NOT_APPLYING)
		return "has stopped applying the log";
	if (report->has_quarantine)
		return "has a quarantined table";
	return kind >= 0 ? problem_kinds[kind].text : NULL;
}

NodeReadiness
node_readiness(const NodeReport *report)
{
	const char *obstacle = find_obstacle(report);

	return (NodeReadiness) {
		.obstacle = obstacle,
		.rank = obstacle != NULL ? RANK_OF_OBSTACLE : problems_rank(&report->problems)
	};
}
