/*
 * database_sessions.c
 *	  Finds and ends the processes of a database; see the header.
 *
 * Locks: the caller's lock on the database keeps new processes out.
 */
#include "postgres.h"

#include <signal.h>

#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/backend_status.h"
#include "utils/lsyscache.h"

#include "base/node/worker_type.h"
#include "base/util/fixed_settings.h"
#include "base/util/internal_query.h"
#include "base/util/wait.h"
#include "ipc/apply/database_tasks.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "schema/databases/database_sessions.h"
#include "transaction/capture/capture.h"
#include "transaction/sessions/may_write.h"

#define EXIT_TIMEOUT_MS 5000	/* as in PostgreSQL */
#define FORCED_EXIT_TIMEOUT_MS 30000
#define APPLY_TIMEOUT_MS 500
#define POLL_MS 10

/* Returns PIDs: of our workers, or of all other processes but autovacuum, which PostgreSQL ends. */
static List *
list_processes(Oid database, bool wants_workers)
{
	List	   *pids = NIL;

	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
	{
		const PGPROC *process = &ProcGlobal->allProcs[i];
		int			pid = process->pid;

		/* A free slot keeps the values of its last process. */
		if (process == MyProc || process->databaseId != database || BackendPidGetProc(pid) != process ||
			((process->statusFlags & PROC_IS_AUTOVACUUM) != 0 && !wants_workers))
			continue;
		if (wants_workers == is_our_worker(pid))
			pids = lappend_int(pids, pid);
	}
	return pids;
}

static void
terminate(const List *pids)
{
	ListCell   *cell;

	foreach(cell, pids)
		(void) kill(lfirst_int(cell), SIGTERM);
}

/*
 * Returns the PIDs of the clients.  Another node's periodic check of definitions is no client: it is
 * terminated like a worker, and tries again later.
 */
static List *
list_clients(Oid database)
{
	List	   *clients = list_processes(database, false);
	List	   *checks = NIL;
	ListCell   *cell;

	if (clients == NIL)
		return NIL;
	pgstat_clear_backend_activity_snapshot();
	foreach(cell, internal_query_oids("SELECT pid FROM pg_stat_get_activity(NULL)"
									  " WHERE application_name = '" SCHEMA_CHECK_APPLICATION_NAME "'"))
		if (list_member_int(clients, (int) lfirst_oid(cell)))
			checks = lappend_int(checks, (int) lfirst_oid(cell));
	terminate(checks);
	return list_difference_int(clients, checks);
}

void
database_end_workers(Oid database)
{
	database_workers_expect_exit(database);
	terminate(list_processes(database, true));
}

void
database_end_all_sessions(Oid database)
{
	terminate(list_processes(database, false));
	database_end_workers(database);
}

/*
 * CountOtherDBBackends() gives up after 50 sleeps, however short.  In apply, the timer of lock_checks.c
 * interrupts each of them, so one call waits for much less than five seconds.
 */
void
database_end_and_await_sessions(Oid database)
{
	Deadline	deadline = deadline_in_ms(EXIT_TIMEOUT_MS);
	int			sessions;
	int			prepared;

	do
		database_end_all_sessions(database);
	while (CountOtherDBBackends(database, &sessions, &prepared) && !deadline_has_passed(deadline));
}

/* The rule of pg_terminate_backend(). */
static void
check_may_terminate(const List *pids)
{
	ListCell   *cell;

	foreach(cell, pids)
	{
		const PGPROC *process = BackendPidGetProc(lfirst_int(cell));
		Oid			role = process != NULL ? process->roleId : InvalidOid;

		if (process == NULL || superuser())
			continue;
		if (superuser_arg(role) || (!has_privs_of_role(GetUserId(), role) &&
									!has_privs_of_role(GetUserId(), ROLE_PG_SIGNAL_BACKEND)))
			ereport(ERROR,
					(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					 errmsg("permission denied to terminate process"),
					 errdetail("That needs the privileges of the process's role or of "
							   "pg_signal_backend. Only a superuser may terminate a superuser.")));
	}
}

void
database_report_in_use(Oid database, bool is_template, int sessions, int prepared)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_IN_USE),
			 errmsg("%sdatabase \"%s\" is being accessed by other users",
					is_template ? "source " : "", get_database_name(database)),
			 sessions > 0 ?
			 errdetail_plural("There is %d other session using the database.",
							  "There are %d other sessions using the database.", sessions, sessions) :
			 errdetail("Prepared transactions using the database: %d.", prepared)));
}

bool
database_vacate(Oid database, LOCKMODE mode, bool force)
{
	Deadline	deadline = deadline_in_ms(force ? FORCED_EXIT_TIMEOUT_MS : EXIT_TIMEOUT_MS);
	List	   *clients;

	if (force)
	{
		clients = list_clients(database);
		check_may_terminate(clients);
		terminate(clients);
	}
	while ((clients = list_clients(database)) != NIL)
		if (!wait_until(deadline, POLL_MS, WAIT_TURN))
			database_report_in_use(database, mode == ShareLock, list_length(clients), 0);

	/*
	 * A client that has gone may have left a proposal, which a worker has to apply in that database
	 * before our own entry.  Entries of one node are chosen in order, so an empty one flushes it.
	 */
	if (proposal_held_count() > 0)
		gate_put_fence_of_nothing();
	if (!read_wait_until_applied(turn_chosen_index(), APPLY_TIMEOUT_MS))
	{
		/* The worker may be waiting to connect. */
		UnlockSharedObject(DatabaseRelationId, database, 0, mode);
		wait_a_moment(POLL_MS, WAIT_TURN);
		gate_check_may_write();
		return false;
	}
	database_end_workers(database);
	return true;
}
