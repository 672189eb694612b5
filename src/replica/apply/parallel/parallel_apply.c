/*
 * parallel_apply.c
 *	  When the apply worker uses parallel workers; see parallel_apply.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/proc.h"

#include "base/node/config.h"
#include "base/util/wait.h"
#include "ipc/apply/database_tasks.h"
#include "log/markers/marked_commits.h"
#include "replica/apply/operations.h"
#include "replica/apply/parallel/parallel_apply.h"
#include "replica/apply/parallel/parallel_batch.h"
#include "tables/current_entry.h"
#include "tables/indexes/own_indexes.h"

/*
 * The workers rely on internals of the server.  Add a major version only after
 * test/soak/parallel_apply_stress.pl has passed on a build of it with assertions.
 */
#define VERSION_IS_TESTED (PG_MAJORVERSION_NUM <= 18)

#define ROUND_MS 200			/* progress shows only at a commit, and flow control goes by it */
#define MAX_ROUND_CHANGES 32768
#define MAX_ROUND_ENTRIES 32768
#define ROUNDS_PER_SERIAL_BATCH 16	/* which measures serial apply again */
#define FIRST_PAUSE_MS 250
#define LONGEST_PAUSE_MS 8000

/* For the services worker and the index builder.  Only the apply worker starts our other ones. */
#define RESERVED_WORKERS 2

typedef struct Batch
{
	uint64		first_index;
	uint64		last_index;		/* so far */
	int64		began_us;
	uint64		changes;
	bool		is_irregular;	/* it has DDL or the like, so its time says nothing of others */
	bool		is_collecting;
	int			workers;		/* 0: it is no round */
	uint64		max_changes;
} Batch;

/* Sums over the latest serial batches, in which each counts half as much as the next. */
typedef struct SerialCost
{
	double		us;
	double		entries;
	double		changes;
} SerialCost;

static Batch batch;
static SerialCost serial;
static double round_rate = 0;	/* changes per microsecond in the last round of this backlog */
static int	rounds_in_a_row = 0;
static uint64 serial_until = 0; /* the last index of a round that failed */
static int	pause_ms = 0;
static Deadline pause_ends = 0;

/* ---- whether to make a round ---- */

static bool
is_forced(void)
{
	return quorum_min_parallel_apply_backlog_ms == 0;
}

static void
pause_rounds(void)
{
	pause_ms = pause_ms == 0 ? FIRST_PAUSE_MS : Min(pause_ms * 2, LONGEST_PAUSE_MS);
	pause_ends = deadline_in_ms(pause_ms);
}

static bool
is_behind(uint64 entries)
{
	return serial.changes > 0 &&
		(double) entries * serial.us / serial.entries >= quorum_min_parallel_apply_backlog_ms * 1000.0;
}

static int
wanted_workers(void)
{
	return Min(quorum_apply_workers, max_parallel_workers);
}

/* The server does not tell how many slots are free, so count the workers that run. */
static int
available_workers(void)
{
	int			free_slots = max_worker_processes - RESERVED_WORKERS;
	int			wanted = wanted_workers();

	for (uint32 i = 0; wanted > 1 && i < ProcGlobal->allProcCount; i++)
	{
		int			pid = ProcGlobal->allProcs[i].pid;

		if (pid != 0 && GetBackgroundWorkerTypeByPid(pid) != NULL)
			free_slots--;
	}
	return Min(wanted, free_slots);
}

/* Returns 0 if the batch is to be serial. */
static int
choose_workers(uint64 backlog)
{
	int			workers;

	if (!is_forced())
	{
		if (!is_behind(backlog))
		{
			round_rate = 0;
			return 0;
		}
		if (!deadline_has_passed(pause_ends) || rounds_in_a_row >= ROUNDS_PER_SERIAL_BATCH)
			return 0;
	}

	/* One worker alone is slower than the apply worker, which only waits for it. */
	workers = available_workers();
	if (workers < wanted_workers() && wanted_workers() > 1)
		database_workers_evict_cold();	/* for a later round */
	if (workers > 1)
		return workers;
	pause_ends = deadline_in_ms(FIRST_PAUSE_MS);
	return 0;
}

static uint64
changes_per_round(void)
{
	double		serial_rate = serial.changes / Max(serial.us, 1);
	double		changes = Max(round_rate, 2 * serial_rate) * ROUND_MS * 1000;

	if (is_forced() || changes > MAX_ROUND_CHANGES)
		return MAX_ROUND_CHANGES;
	return (uint64) Max(changes, batch.workers);
}

void
parallel_apply_begin(uint64 first_index, uint64 backlog, bool may_be_round)
{
	Assert(!batch.is_collecting && batch.workers == 0); /* the last round has ended, or was reported */
	batch = (Batch) {.first_index = first_index, .last_index = first_index, .began_us = monotonic_us()};
	if (VERSION_IS_TESTED && may_be_round && first_index > serial_until)
		batch.workers = choose_workers(backlog);
	if (batch.workers == 0)
		return;
	batch.max_changes = changes_per_round();
	batch.is_collecting = true;
	parallel_batch_begin(batch.workers);
}

/* ---- collecting ---- */

void
parallel_apply_stop(void)
{
	batch.is_irregular = true;
	if (!batch.is_collecting)
		return;
	batch.is_collecting = false;

	/* If nothing was postponed, an error means what it means in any batch. */
	if (parallel_batch_is_empty())
		batch.workers = 0;
	parallel_batch_run_serially();
}

bool
parallel_apply_take(WriteSetReader *reader, WriteSetOperation operation, uint64 table_id,
					uint64 index, uint32 origin)
{
	batch.last_index = index;
	if (operation_has(operation, OPERATION_ROW))
	{
		batch.changes++;
		if (!batch.is_collecting || !parallel_batch_must_end_at(table_id))
			return batch.is_collecting && parallel_batch_add(reader, operation, table_id, index, origin);
	}
	else if (operation_has(operation, OPERATION_PASSES_ROWS))
	{
		batch.changes += operation == WRITESET_LARGE_OBJECT;
		return false;
	}
	if (batch.is_collecting)
	{
		parallel_apply_stop();
		apply_note_entry(index, origin);
	}
	batch.is_irregular = true;
	return false;
}

void
parallel_apply_end_entry(uint64 index)
{
	if (quorum_cluster_slots && batch.is_collecting)
		parallel_batch_add_entry_end(index);
	else
		mark_entry_end(index);
}

bool
parallel_apply_is_collecting(void)
{
	return batch.is_collecting;
}

bool
parallel_apply_has_room(uint64 index)
{
	/* What the apply worker does itself while it collects takes time too. */
	return index - batch.first_index < MAX_ROUND_ENTRIES && batch.changes < batch.max_changes &&
		!parallel_batch_is_full() && ms_since(batch.began_us) < ROUND_MS;
}

/* ---- the end of a batch ---- */

static void
note_serial_batch(uint64 entries)
{
	rounds_in_a_row = 0;
	if (batch.is_irregular)
		return;
	serial.us = serial.us / 2 + (double) (monotonic_us() - batch.began_us);
	serial.entries = serial.entries / 2 + (double) entries;
	serial.changes = serial.changes / 2 + (double) batch.changes;
}

static void
note_round(const ParallelBatchResult *result)
{
	int64		elapsed_us = monotonic_us() - batch.began_us;

	rounds_in_a_row++;
	round_rate = (double) batch.changes / (double) Max(elapsed_us, 1);

	/* The CPUs may be busy, or nearly all changes may be in one bucket. */
	if (result->workers == 0 || round_rate * serial.us < serial.changes)
		pause_rounds();
	else
		pause_ms = 0;
	if (result->workers > 0)
		ereport(quorum_log_level,
				(errmsg("%d parallel workers %s log indexes %llu to %llu", result->workers,
						result->only_prefetched ? "prefetched" : "applied",
						(unsigned long long) batch.first_index,
						(unsigned long long) batch.last_index),
				 errhidecontext(true)));
}

uint64
parallel_apply_finish(uint64 last_index, uint64 entries)
{
	ParallelBatchResult result = {0};

	batch.last_index = last_index;
	if (batch.is_collecting)
	{
		/* Count again: a chunk in this batch may have started a streaming worker. */
		batch.is_collecting = false;
		result = parallel_batch_run(Min(batch.workers, available_workers()));
		note_round(&result);
	}
	else
		note_serial_batch(entries);
	batch.workers = 0;
	return result.rows_of_workers;
}

bool
parallel_apply_is_round(void)
{
	return batch.workers > 0;
}

void
parallel_apply_after_error(const ErrorData *error)
{
	own_indexes_forget_blame(); /* the serial attempt finds out again */
	batch.workers = 0;
	batch.is_collecting = false;
	serial_until = batch.last_index;
	pause_rounds();
	ereport(LOG,
			(errcode(error->sqlerrcode),
			 errmsg("parallel apply of log indexes %llu to %llu failed, so they are applied serially",
					(unsigned long long) batch.first_index, (unsigned long long) batch.last_index),
			 errdetail_internal("%s", error->message),
			 errhidecontext(true)));
}
