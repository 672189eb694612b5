/*
 * commits_in_doubt.c
 *	  See commits_in_doubt.h.  Also quorum.end_commit_in_doubt().
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/twophase.h"
#include "access/xact.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "api/cluster/commits_in_doubt.h"
#include "api/cluster/join.h"
#include "base/util/internal_query.h"
#include "base/util/wait.h"
#include "ipc/proposals/prepared_commits.h"
#include "replica/apply/in_doubt/verdict_search.h"
#include "transaction/remote/node_check.h"

#define WORKER_TIMEOUT_MS 30000
#define OWN_LOG_TIMEOUT_MS 3000
#define POLL_MS 10

PG_FUNCTION_INFO_V1(quorum_end_commit_in_doubt);

static void
wait_for_worker(Deadline deadline)
{
	shmem_wake_apply();
	if (!wait_until(deadline, POLL_MS, WAIT_MEMBERSHIP))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a prepared transaction did not end within %d seconds", WORKER_TIMEOUT_MS / 1000),
				 errhint("See pg_prepared_xacts and the server log, and retry the call.")));
}

/* Just after a start or a promotion, the apply worker may not have listed them yet. */
static bool
has_orphans(void)
{
	Deadline	deadline = deadline_in_ms(WORKER_TIMEOUT_MS);

	while (!prepared_commits->are_recovered &&
		   internal_query_value("SELECT 1 FROM pg_prepared_xacts WHERE gid ^@ 'pg_quorum.'", 0, NULL, NULL) != NULL)
		wait_for_worker(deadline);
	return prepared_commits_have_orphans();
}

static void
await_end(void)
{
	Deadline	deadline = deadline_in_ms(WORKER_TIMEOUT_MS);

	while (prepared_commits_hurry())
		wait_for_worker(deadline);
}

static void
refuse_undecided(const char *detail)
{
	List	   *undecided = prepared_commits_list_undecided();
	char		name[GIDSIZE];

	if (undecided == NIL)
		return;
	prepared_commit_name(linitial(undecided), name);
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("prepared transaction \"%s\" is in doubt", name),
			 errdetail_internal("%s", detail),
			 errhint("If the other servers have its replicated changes, call "
					 "quorum.end_commit_in_doubt('%s', commit => true), and otherwise the same with false.", name)));
}

void
commits_in_doubt_settle_via(const char *via)
{
	if (!has_orphans())
		return;
	if (prepared_commits_list_undecided() != NIL)
	{
		PeerConnection *leader = await_leader(via);

		verdicts_ask_peer(leader);
		peer_close(leader);
	}
	await_end();
	refuse_undecided("The transaction belongs to another cluster, or is too old for this one to remember.");
}

void
commits_in_doubt_settle_with_members(const NodeStatus *status)
{
	Deadline	deadline = deadline_in_ms(OWN_LOG_TIMEOUT_MS);

	if (shmem_node_is_out())
		commits_in_doubt_await_backends();
	if (!has_orphans())
		return;
	while (prepared_commits_list_undecided() != NIL && shmem_node_id() != 0 && !shmem_node_is_out() &&
		   wait_until(deadline, POLL_MS, WAIT_MEMBERSHIP))
		continue;
	if (prepared_commits_list_undecided() != NIL)
		verdicts_ask_members(status);
	await_end();
	refuse_undecided(status->member_count == 0 ?
					 "This server knows no member to ask. A join asks the cluster, and needs no decision of yours." :
					 "No member could tell its outcome. The call succeeds when a majority can be reached.");
}

void
commits_in_doubt_roll_back(void)
{
	ListCell   *cell;

	if (!has_orphans())
		return;
	foreach(cell, prepared_commits_list_undecided())
		(void) prepared_commit_decide(((PreparedCommit *) lfirst(cell))->id, COMMIT_REJECTED, 0);
	await_end();
}

void
commits_in_doubt_await_backends(void)
{
	Deadline	deadline = deadline_in_ms(WORKER_TIMEOUT_MS);

	while (prepared_commits_have_backends())
		wait_for_worker(deadline);
}

/* ---- by hand ---- */

static PreparedId
find_undecided(const char *wanted)
{
	ListCell   *cell;

	foreach(cell, has_orphans() ? prepared_commits_list_undecided() : NIL)
	{
		char		name[GIDSIZE];

		prepared_commit_name(lfirst(cell), name);
		if (strcmp(name, wanted) == 0)
			return ((PreparedCommit *) lfirst(cell))->id;
	}
	return (PreparedId) {0};
}

Datum
quorum_end_commit_in_doubt(PG_FUNCTION_ARGS)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	bool		commits = PG_GETARG_BOOL(1);
	PreparedId	id;

	require_shared_state();
	PreventCommandDuringRecovery("quorum.end_commit_in_doubt()");
	if (IsTransactionBlock() || IsSubTransaction())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("quorum.end_commit_in_doubt() cannot run inside a transaction block")));
	id = find_undecided(name);
	if (id.number == 0 || !prepared_commit_decide(id, commits ? COMMIT_ACCEPTED : COMMIT_REJECTED, 0))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("prepared transaction \"%s\" is not in doubt", name),
				 errdetail("The transaction does not exist, still has its session, or already has a verdict."),
				 errhint("See quorum.problems and pg_prepared_xacts.")));
	await_end();
	if (commits)
		ereport(NOTICE,
				(errmsg("the replicated changes of the transaction were committed on this server too"),
				 errhint("If this server stays in its cluster, compare its tables with quorum.verify().")));
	PG_RETURN_VOID();
}
