/*
 * progress_view.c
 *	  quorum.progress: long-running operations on this node, with their rate and remaining time.
 *
 * Runs in client backends.  Must never wait.  Locks: QuorumShmem->lock, shared, while copying.
 */
#include "postgres.h"

#include "commands/progress.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/backend_status.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "api/views/view_row.h"
#include "base/node/shmem.h"
#include "base/node/snapshot_progress.h"
#include "base/util/compat.h"
#include "base/util/progress.h"
#include "tables/indexes/index_builder.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_node_progress);

typedef struct Progress
{
	int			pid;
	const char *command;
	const char *phase;
	const char *table_name;		/* NULL: none */
	const char *unit;
	int64		done;
	int64		total;			/* 0: not known */
	TimestampTz started_at;
} Progress;

static void
put_progress(ReturnSetInfo *result, const Progress *progress)
{
	RowBuilder	row = {0};
	int64		passed_us = Max(GetCurrentTimestamp() - progress->started_at, 1);
	int64		left = progress->total - progress->done;

	put(&row, Int32GetDatum(progress->pid));
	put_text(&row, progress->command);
	put_text(&row, progress->phase);
	put_text(&row, progress->table_name);
	put_uint64(&row, progress->done);
	if (progress->total > 0)
		put_uint64(&row, Max(progress->total, progress->done));
	else
		put_null(&row);
	put_text(&row, progress->unit);
	put(&row, Float8GetDatum((double) progress->done * 1000000 / (double) passed_us));
	put_interval(&row, progress->done > 0 && left >= 0 ?
				 (int64) ((double) left * (double) passed_us / (double) progress->done) : -1);
	put_time(&row, progress->started_at);
	tuplestore_putvalues(result->setResult, result->setDesc, row.values, row.nulls);
}

/* Returns false if the backend is not running one of these commands. */
static bool
describe_command(LongCommand command, Progress *progress)
{
	switch (command)
	{
		case LONG_JOIN:
			progress->command = "join_cluster";
			progress->phase = "applying the log";
			progress->unit = "entries";
			return true;
		case LONG_REPLICATE:
			progress->command = "replicate";
			progress->phase = "copying rows";
			progress->unit = "rows";
			return true;
		case LONG_REPAIR:
			progress->command = "repair";
			progress->phase = "comparing rows";
			progress->unit = "parts";
			return true;
	}
	return false;
}

/* The catalogs of another database cannot be read. */
static const char *
name_of_target(const PgBackendStatus *status)
{
	return status->st_databaseid == MyDatabaseId ? get_rel_name(status->st_progress_command_target) : NULL;
}

/* The index builder runs REINDEX, which reports its own progress. */
static void
put_index_build(ReturnSetInfo *result, const PgBackendStatus *status)
{
	const int64 *reported = status->st_progress_param;
	int64		phase = reported[PROGRESS_CREATEIDX_PHASE];
	Progress	progress = {.pid = status->st_procpid, .command = "index build", .unit = "blocks"};

	if (phase == PROGRESS_CREATEIDX_PHASE_BUILD)
		progress.phase = "building";
	else if (phase >= PROGRESS_CREATEIDX_PHASE_VALIDATE_IDXSCAN &&
			 phase <= PROGRESS_CREATEIDX_PHASE_VALIDATE_TABLESCAN)
		progress.phase = "validating";
	else
		progress.phase = "waiting for older transactions";
	progress.table_name = name_of_target(status);
	progress.done = reported[PROGRESS_SCAN_BLOCKS_DONE];
	progress.total = reported[PROGRESS_SCAN_BLOCKS_TOTAL];
	progress.started_at = status->st_activity_start_timestamp;
	put_progress(result, &progress);
}

static void
put_sessions(ReturnSetInfo *result)
{
	int			count = pgstat_fetch_stat_numbackends();

	for (int i = 1; i <= count; i++)
	{
		const LocalPgBackendStatus *backend = pgstat_get_local_beentry_by_index(i);
		const PgBackendStatus *status = backend != NULL ? &backend->backendStatus : NULL;
		Progress	progress = {0};

		if (status != NULL && is_index_builder(status->st_procpid) &&
			status->st_progress_command == PROGRESS_COMMAND_CREATE_INDEX)
			put_index_build(result, status);
		if (status == NULL || !describe_command((LongCommand) status->st_progress_command, &progress))
			continue;
		progress.pid = status->st_procpid;
		progress.table_name = name_of_target(status);
		progress.done = status->st_progress_param[PROGRESS_DONE];
		progress.total = status->st_progress_param[PROGRESS_TOTAL];
		progress.started_at = status->st_progress_param[PROGRESS_STARTED];
		put_progress(result, &progress);
	}
}

/* Reports the apply worker's initial sync or resync. */
static void
put_copy(ReturnSetInfo *result)
{
	SnapshotProgress copy;
	Progress	progress = {.pid = QuorumShmem->apply_pid, .command = "copy of the tables", .unit = "bytes"};

	snapshot_progress_get(&copy);
	if (copy.phase == SNAPSHOT_NONE || copy.phase == SNAPSHOT_DONE)
		return;
	progress.phase = snapshot_phase_name(copy.phase);
	progress.table_name = copy.table_name;
	progress.done = (int64) copy.bytes_received;
	progress.total = (int64) copy.bytes_estimated;
	progress.started_at = copy.started_at;
	put_progress(result, &progress);
}

Datum
quorum_node_progress(PG_FUNCTION_ARGS)
{
	require_shared_state();
	InitMaterializedSRF(fcinfo, 0);
	put_sessions((ReturnSetInfo *) fcinfo->resultinfo);
	put_copy((ReturnSetInfo *) fcinfo->resultinfo);
	return (Datum) 0;
}
