/*
 * link_problems.c
 *	  Reports links that could not be made again.
 *
 * Once a minute, and after each reload of the configuration, this node logs in to every other
 * member.  While one of them fails to log in here, it also logs in to itself.  Otherwise a node that
 * refuses the others would be the only one without a problem, and be preferred as the leader.
 * If its own server is at fault, the node also reports that it admits no client (consensus/self_check.c).
 *
 * Process: check worker.  Must never report a member that is merely down, or wait for one.
 * Locks: none.
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "base/node/check_job.h"
#include "base/node/shmem.h"
#include "base/util/wait.h"
#include "ipc/status/known_nodes.h"
#include "ipc/status/node_problems.h"
#include "replica/health/link_problems.h"
#include "transaction/remote/leader_request.h"
#include "transaction/remote/link_trial.h"

#define INTERVAL_MS 60000
#define RETRY_MS 5000
#define DETAIL_PREFIX "to %s: "

static Deadline due = 0;
static bool failed_before = false;	/* in the last round of trials */

/* The link to a machine that has vanished stays up for some seconds. */
static bool
is_running(const MemberState *member)
{
	KnownNode	node;

	return known_nodes_find(member->node_id, &node) && known_node_is_fresh(&node);
}

/* The details are short, so drop libpq's introduction, which only repeats the address. */
static const char *
short_reason(const char *why_not)
{
	const char *reason = strstr(why_not, " failed: ");

	return reason != NULL ? reason + strlen(" failed: ") : why_not;
}

/* Does another node report that it cannot log in to this one? */
static bool
others_fail_here(void)
{
	KnownNode  *nodes = palloc(QUORUM_MAX_MEMBERS * sizeof(KnownNode));
	int			count = known_nodes_get(nodes);
	char		name[NAMEDATALEN];
	char	   *prefix;

	shmem_member_name(shmem_node_id(), name, sizeof(name));
	prefix = psprintf(DETAIL_PREFIX, name);
	for (int i = 0; i < count; i++)
		if (nodes[i].report.node_id != shmem_node_id() && known_node_is_fresh(&nodes[i]) &&
			strncmp(nodes[i].report.problems.details[PROBLEM_CANNOT_RELINK], prefix,
					strlen(prefix)) == 0)
			return true;
	return false;
}

static bool
job_is_offered(void)
{
	CheckJob	job;

	return check_job_get(&job);
}

/* Apply waits until this worker takes a job, so a server that hangs must not keep it from that. */
static void
try_until_job(const MemberState *member, LinkTrial *trial)
{
	peer_give_up_when(job_is_offered);
	PG_TRY();
	{
		*trial = link_try(member->conninfo, member->node_name);
	}
	PG_FINALLY();
	{
		peer_give_up_when(NULL);
	}
	PG_END_TRY();
}

/* Returns why a new link to the member would fail, or NULL.  Sets *is_broken if this server is at fault. */
static char *
relink_failure(const MemberState *member, bool *is_broken)
{
	bool		is_linked = member->link.state == LINK_UP;
	LinkTrial	trial;

	/* A link that is down is being made again all the time, and quorum.nodes shows how that goes. */
	if (member->node_id != shmem_node_id() && member->link.state != LINK_REFUSED &&
		!(is_linked && is_running(member)))
		return NULL;
	try_until_job(member, &trial);
	*is_broken = trial.result == LOGIN_BROKEN && member->node_id == shmem_node_id();
	if (trial.result == LOGIN_FAILS || trial.result == LOGIN_BROKEN ||
		(trial.result == LOGIN_NO_ANSWER && is_linked && is_running(member)))
		return psprintf(DETAIL_PREFIX "%s", member->node_name, short_reason(trial.why_not));
	return NULL;
}

void
link_problems_look(void)
{
	static TimestampTz reloaded_at = 0;
	static bool tried_self = false;
	bool		tries_self = others_fail_here();
	NodeStatus *status;
	const MemberState *self;
	char	   *failure = NULL;
	bool		is_broken = false;

	if (!deadline_has_passed(due) && reloaded_at == PgReloadTime && tried_self == tries_self)
		return;
	tried_self = tries_self;
	reloaded_at = PgReloadTime;
	due = deadline_in_ms(RETRY_MS);
	status = palloc(sizeof(NodeStatus));
	shmem_get_status(status);
	self = status_member(status, shmem_node_id());
	if (self == NULL || status->member_count == 1 || pg_atomic_read_u32(&QuorumShmem->removed) != 0)
	{
		node_problem_clear(PROBLEM_CANNOT_RELINK);
		QuorumShmem->logins_are_broken = failed_before = false;
		return;
	}

	for (int i = 0; i < status->member_count && failure == NULL; i++)
	{
		if (&status->members[i] != self || tries_self)
			failure = relink_failure(&status->members[i], &is_broken);
		if (job_is_offered())
		{
			due = 0;			/* the trial may have been cut short: repeat it after the job */
			return;
		}
	}

	/* A single failure may come from a server that has stopped just then. */
	if (failure == NULL)
	{
		node_problem_clear(PROBLEM_CANNOT_RELINK);
		due = deadline_in_ms(INTERVAL_MS);
	}
	else if (failed_before)
		node_problem_set(PROBLEM_CANNOT_RELINK, failure);
	QuorumShmem->logins_are_broken = is_broken && failed_before;
	failed_before = failure != NULL;
}

bool
link_problems_login_fails(bool tries_now)
{
	if (tries_now)
	{
		due = 0;
		link_problems_look();
	}
	return failed_before || others_fail_here();
}
