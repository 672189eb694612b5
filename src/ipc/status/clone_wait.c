/*
 * clone_wait.c
 *	  See clone_wait.h.
 *
 * quorumctl gives its reason for a refusal in a file, so that this works with any version of the
 * extension.  A refusal lasts as long as the need for new data, or until the server restarts.
 *
 * Locks: none.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/catalog/database_state.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/file_bytes.h"
#include "base/util/monotonic_clock.h"
#include "ipc/apply/resync_state.h"
#include "ipc/status/clone_wait.h"
#include "ipc/status/node_problems.h"

#define REFUSAL_PATH QUORUM_DIRECTORY "/clone_refusal"
#define PLAN_PATH "pgsql_tmp_heal"	/* quorumctl touches it while its clone advances */

/* quorumctl up to 1.4 looks for the second text. */
static const char *const cause_texts[] = {
	[CLONE_FOR_COMPACTED_LOG] = "the log that it needs is no longer kept",
	[CLONE_FOR_FAILING_ENTRY] = "a log entry keeps failing",
	[CLONE_FOR_LOST_STATE] = "it has lost durable state"
};

static int64 waiting_since_us = 0;	/* 0: this process has published no need */
static bool has_logged_obstacle = false;

static void
begin_wait(CloneCause cause)
{
	(void) unlink(REFUSAL_PATH);
	waiting_since_us = monotonic_us();
	has_logged_obstacle = false;
	ereport(LOG,
			(errmsg("this node is waiting for a clone, because %s", cause_texts[cause]),
			 errhint("Run \"quorumctl heal\" on this machine, unless a timer does.")));
}

/* NULL while a clone can be expected. */
static const char *
find_obstacle(void)
{
	StringInfoData refusal;
	struct stat plan;

	if (file_read(REFUSAL_PATH, RESYNC_TEXT_BYTES, &refusal))
		return refusal.data;
	if (stat(PLAN_PATH, &plan) == 0 && labs((long) (time(NULL) - plan.st_mtime)) < quorum_clone_timeout_s)
		return NULL;
	if (quorum_clone_timeout_s != 0 && ms_since(waiting_since_us) >= quorum_clone_timeout_s * INT64CONST(1000))
		return "\"quorumctl heal\" has not run within quorum.clone_timeout";
	return NULL;
}

bool
clone_is_awaited(CloneCause cause)
{
	bool		is_announced = cause == CLONE_FOR_FAILING_ENTRY;	/* see replica/resync/resync.c */
	const char *obstacle;

	if (!quorum_resync_by_clone || server_is_independent())
	{
		clone_wait_end();
		return false;
	}
	if (waiting_since_us == 0)
		begin_wait(cause);
	obstacle = find_obstacle();
	node_problem_set(PROBLEM_NEEDS_CLONE, cause_texts[cause]);
	node_problem_set_or_clear(PROBLEM_CLONE_REFUSED, obstacle);
	resync_state_publish(obstacle == NULL ? "waiting for a clone" : psprintf("no clone: %s", obstacle),
						 is_announced, true);
	if (obstacle != NULL && !has_logged_obstacle)
		ereport(LOG,
				(errmsg("this node gets no clone: %s", obstacle),
				 cause != CLONE_FOR_LOST_STATE ? errdetail("A logical copy is tried instead.") : 0));
	has_logged_obstacle = obstacle != NULL;
	return obstacle == NULL;
}

void
clone_wait_end(void)
{
	if (waiting_since_us == 0)
		return;
	waiting_since_us = 0;
	node_problem_clear(PROBLEM_NEEDS_CLONE);
	node_problem_clear(PROBLEM_CLONE_REFUSED);
	resync_state_publish("", false, false);
}

/* The consensus worker of such a node has stopped, and its apply worker has no work. */
void
clone_wait_look(void)
{
	NodeProblems problems;

	node_problems_get(&problems);
	if ((problems.kinds & PROBLEM_BIT(PROBLEM_LOST_STATE)) != 0)
		(void) clone_is_awaited(CLONE_FOR_LOST_STATE);
	else
		clone_wait_end();
}
