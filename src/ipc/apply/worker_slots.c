/*
 * worker_slots.c
 *	  See worker_slots.h.  Process: any that starts a worker.  Locks: none.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/proc.h"

#include "base/catalog/instance.h"
#include "base/util/compat.h"
#include "base/util/wait.h"
#include "ipc/apply/database_tasks.h"
#include "ipc/apply/worker_slots.h"

#define EXIT_TIMEOUT_MS 1000
#define EXIT_POLL_MS 10			/* the postmaster reports the exit only to the apply worker */

typedef struct SlotCount
{
	int			for_streams;	/* see worker_slots_for_streams() */
	int			parallel;
	int			temporary;		/* those, and our workers that exit when their job is done */
} SlotCount;

int			(*worker_slots_count_streams) (void) = NULL;
bool		(*worker_slots_evict_stream) (void) = NULL;

static bool
is_temporary(const char *type)
{
	return worker_has_type(WORKER_DATABASE_JOB, type) || worker_has_type(WORKER_DATABASE_UPKEEP, type) ||
		worker_has_type(WORKER_INDEX_BUILDER, type) || worker_has_type(WORKER_SCHEMA_CHECK, type) ||
		worker_has_type(WORKER_VISITOR, type) || strcmp(type, "parallel worker") == 0 ||
		strcmp(type, "REPACK decoding worker") == 0;
}

/* Database workers all count as the one slot of apply, because the idle ones give way. */
static SlotCount
count_slots(void)
{
	SlotCount	count = {.for_streams = max_worker_processes - (instance_is_replicated() ? 1 : 0)};

	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
	{
		const volatile PGPROC *process = &ProcGlobal->allProcs[i];
		int			pid = process->procgloballist == &ProcGlobal->bgworkerFreeProcs ? process->pid : 0;
		const char *type = pid != 0 ? GetBackgroundWorkerTypeByPid(pid) : NULL;

		if (type == NULL || worker_has_type(WORKER_DATABASE, type) || worker_has_type(WORKER_STREAMING, type))
			continue;
		count.for_streams--;
		count.parallel += strcmp(type, "parallel worker") == 0 ? 1 : 0;
		count.temporary += is_temporary(type) ? 1 : 0;
	}
	return count;
}

int
worker_slots_for_streams(bool *may_grow)
{
	SlotCount	count = count_slots();

	*may_grow = count.temporary > 0;
	return count.for_streams;
}

bool
worker_slot_is_spare(void)
{
	SlotCount	count = count_slots();
	int			streams = worker_slots_count_streams();

	/* If no slot will ever be spare, the worker has to take turns with apply. */
	return count.for_streams > streams || (count.temporary == 0 && streams == 0);
}

bool
worker_slots_evict(void)
{
	return worker_slots_evict_stream() || database_workers_evict();
}

bool
worker_launch_evicting(QuorumWorker kind, Oid database, BackgroundWorkerHandle **handle)
{
	Deadline	deadline = 0;

	while (!worker_launch(kind, database, (Datum) 0, handle))
	{
		if (deadline == 0 && worker_slots_evict())
			deadline = deadline_in_ms(EXIT_TIMEOUT_MS);
		if (deadline_has_passed(deadline))
			return false;
		pg_usleep(EXIT_POLL_MS * 1000L);
	}
	return true;
}

/* ---- parallel workers of statements ---- */

/*
 * Any role may set max_parallel_workers, so we lower it while the statement runs.  The server compares
 * it with the parallel workers of all sessions under a lock, so the limit also holds for statements
 * that start together.  It leaves a slot for one streaming worker even if there is none yet.
 */
static void
go_on_with_limit(const QueryCall *query, const UtilityCall *utility)
{
	const int	setting = max_parallel_workers;

	if (instance_is_replicated())
	{
		SlotCount	count = count_slots();
		int			streams = worker_slots_count_streams();
		int			limit = count.for_streams + count.parallel - Max(streams, 1);

		max_parallel_workers = Min(setting, Max(limit, 0));
	}
	PG_TRY();
	{
		if (utility != NULL)
			utility_goes_on(utility);
		else
			query_goes_on(query);
	}
	PG_FINALLY();
	{
		max_parallel_workers = setting;
	}
	PG_END_TRY();
}

void
worker_slots_run(const QueryCall *call)
{
	go_on_with_limit(call, NULL);
}

void
worker_slots_utility(UtilityCall *call)
{
	switch (nodeTag(call->statement->utilityStmt))
	{
			/* These build or vacuum indexes, which needs no executor. */
		case T_AlterTableStmt:
		case T_RepackStmt:
		case T_IndexStmt:
		case T_RefreshMatViewStmt:
		case T_ReindexStmt:
		case T_VacuumStmt:
			go_on_with_limit(NULL, call);
			break;
		default:
			utility_goes_on(call);
	}
}
