/*
 * failover_watch.c
 *	  See failover_watch.h.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "tcop/tcopprot.h"

#include "base/util/wait.h"
#include "ipc/status/failover_watch.h"
#include "ipc/status/known_nodes.h"
#include "ipc/status/node_readiness.h"

#define GRACE_MS 5000			/* longer than an election or a quick restart */
#define WARNING_INTERVAL_MS 60000
#define PROBLEM_BYTES 1024

typedef struct FailoverWatch
{
	slock_t		mutex;
	volatile bool has_problem;	/* also read without the lock */
	char		problem[PROBLEM_BYTES];
	Deadline	next_warning;
} FailoverWatch;

static FailoverWatch *shared = NULL;

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
}

const SharedArea failover_watch_area = {
	.name = "pg_quorum failover watch",
	.pointer = &shared,
	.size = sizeof(FailoverWatch),
	.initialize = initialize_shared
};

static bool
is_leader(void)
{
	return *(volatile NodeRole *) &QuorumShmem->status.role == NODE_LEADER;
}

/* NULL if the replica could take over. */
static const char *
why_unfit(const MemberState *member)
{
	KnownNode	node;

	/* Without a fresh report, contact is all that is known of it. */
	if (!known_nodes_find(member->node_id, &node) || !known_node_is_fresh(&node))
		return member->link.node_has_stopped ? "has stopped" : member->reachable ? NULL : "is unreachable";
	return node_readiness(&node.report).obstacle;
}

/* A node that is joining has not yet had the chance to become a voter. */
static bool
is_joining(const MemberState *member)
{
	KnownNode	node;

	return member->as_voter ||
		(known_nodes_find(member->node_id, &node) && report_says_joining(&node.report));
}

/* Leaves `problem` empty if some replica could take over. */
static void
describe_replicas(StringInfo problem)
{
	NodeStatus	status;

	shmem_get_status(&status);
	for (int i = 0; i < status.member_count; i++)
	{
		const MemberState *member = &status.members[i];
		const char *why;

		if (member->node_id == status.leader_id || member->is_witness ||
			(!member->is_voter && is_joining(member)))
			continue;
		why = member->is_voter ? why_unfit(member) : "is a learner and has to be promoted";
		if (why == NULL)
		{
			resetStringInfo(problem);
			return;
		}
		appendStringInfo(problem, "%snode \"%s\" %s", problem->len > 0 ? ", " : "",
						 member->node_name, why);
	}
}

void
failover_watch_look(void)
{
	static int64 since_us = 0;	/* 0: there was no problem at the last look */
	bool		had_problem = shared->has_problem;
	bool		has_problem;
	StringInfoData problem;

	initStringInfo(&problem);
	if (is_leader())
		describe_replicas(&problem);
	if (problem.len == 0)
		since_us = 0;
	else if (since_us == 0)
		since_us = monotonic_us();
	has_problem = since_us != 0 && ms_since(since_us) >= GRACE_MS;

	SpinLockAcquire(&shared->mutex);
	shared->has_problem = has_problem;
	strlcpy(shared->problem, problem.data, sizeof(shared->problem));
	SpinLockRelease(&shared->mutex);
	if (has_problem && !had_problem)
		ereport(LOG, (errmsg("failover is not possible: %s", problem.data)));
	pfree(problem.data);
}

char *
failover_problem(void)
{
	char		problem[PROBLEM_BYTES];
	bool		has_problem;

	SpinLockAcquire(&shared->mutex);
	has_problem = shared->has_problem;
	strlcpy(problem, shared->problem, sizeof(problem));
	SpinLockRelease(&shared->mutex);
	return has_problem && is_leader() ? pstrdup(problem) : NULL;
}

void
failover_warn_writer(void)
{
	char	   *problem;
	bool		is_due;

	/*
	 * A background worker must not use up the warning that is meant for a client.  A single voter
	 * with learners is a deliberate setup, with which clients are not bothered.
	 */
	if (!shared->has_problem || whereToSendOutput != DestRemote ||
		*(volatile int *) &QuorumShmem->status.voter_count == 1 ||
		!deadline_has_passed(shared->next_warning) || (problem = failover_problem()) == NULL)
		return;
	SpinLockAcquire(&shared->mutex);
	is_due = interval_is_due(&shared->next_warning, WARNING_INTERVAL_MS);
	SpinLockRelease(&shared->mutex);
	if (is_due)
		ereport(WARNING,
				(errmsg("no replica can take over if this node fails"),
				 errdetail("Failover is not possible because %s.", problem),
				 errhint("See trouble and last_error in quorum.nodes.")));
	pfree(problem);
}
