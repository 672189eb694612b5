/*
 * snapshot_workers.c
 *	  Fills a new node's tables, each in its own transaction, by several processes.
 *
 * The apply worker puts the tables into a queue in dynamic shared memory, starts as many of
 * quorum.copy_workers as there are free slots, and works on the queue itself.  Each process has
 * its own connection to the donor, and imports the snapshot of the apply worker's first one.
 *
 * A process that meets an error stops, and the others go on: to cancel them could throw away
 * hours of work on a large table.  When all have ended, the apply worker raises the error.
 *
 * Invariants
 *	 1. A table is committed with all of its rows and indexes, or not at all.
 *	 2. The attempt goes on only if each table was reported as done.  An exit of a worker proves
 *		nothing.
 *	 3. No worker outlives the attempt: it would commit rows of an older snapshot into the next one.
 *
 * Locks: ACCESS EXCLUSIVE on one table in each process.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "nodes/value.h"
#include "pgstat.h"
#include "storage/dsm.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/wait.h"
#include "base/util/worker_step.h"
#include "replica/resync/snapshot_internal.h"
#include "schema/dump/copy_steps.h"
#include "tables/apply_internal.h"
#include "tables/indexes/analyze_queue.h"

#define EXIT_POLL_MS 100

typedef struct TableJob
{
	IncomingTable table;		/* its pointers are the apply worker's */
	NameData	schema_name;
	NameData	table_name;
	int			position;		/* in the donor's list */
	int			rank;			/* lower ones are taken first */
	bool		is_begun;
	bool		is_done;
} TableJob;

typedef struct TableQueue
{
	uint64		index;
	Donor		donor;
	NameData	snapshot_id;	/* exported on the donor; empty if it cannot serve other connections */
	NameData	compression;	/* see replica/apply/errors/key_compression.c */

	pg_atomic_uint32 has_failed;	/* the worker that sets it fills in the error */
	int			sqlerrcode;
	char		message[512];
	char		detail[512];
	NameData	failed_schema_name;
	NameData	failed_table_name;

	pg_atomic_uint32 next_job;
	uint32		job_count;
	TableJob	jobs[FLEXIBLE_ARRAY_MEMBER];
} TableQueue;

/*
 * The tables that have failed in any attempt, the latest first.  They come first in later attempts,
 * right after the snapshot.  They are known by name, because a table that is dropped and created again has another number.
 */
static List *failed_names = NIL;	/* String *, in TopMemoryContext */

static List *workers = NIL;		/* BackgroundWorkerHandle *, in TopMemoryContext */

/* ---- any process ---- */

static TableJob *
take_job(TableQueue *queue)
{
	uint32		position = pg_atomic_fetch_add_u32(&queue->next_job, 1);

	return position < queue->job_count ? &queue->jobs[position] : NULL;
}

static void
copy_table(const TableQueue *queue, SnapshotReceiver *receiver, TableJob *job)
{
	IncomingTable table = job->table;
	bool		imports = NameStr(queue->snapshot_id)[0] != '\0';
	bool		has_rows;

	Assert(!job->is_begun);
	job->is_begun = true;
	table.schema_name = NameStr(job->schema_name);
	table.table_name = NameStr(job->table_name);
	pgstat_report_activity(STATE_RUNNING, psprintf("copying the replicated tables from node %s",
												   queue->donor.node_name));
	if (imports)
	{
		(void) peer_query(receiver->peer, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", 0, NULL);
		(void) peer_query(receiver->peer, psprintf("SET TRANSACTION SNAPSHOT %s",
												   quote_literal_cstr(NameStr(queue->snapshot_id))), 0, NULL);
	}
	copy_transaction_begin();
	has_rows = snapshot_install_alone(receiver, &table, queue->index);
	copy_transaction_commit();
	if (imports)
		(void) peer_query(receiver->peer, "COMMIT", 0, NULL);
	if (has_rows)
		analyze_or_log(table.relid);
	job->is_done = true;
}

/* Begins with the job that is given, and goes on until the queue is empty. */
static void
work_on_queue(TableQueue *queue, SnapshotReceiver *receiver, TableJob *volatile *job)
{
	MemoryContext outer = CurrentMemoryContext;
	MemoryContext context = AllocSetContextCreate(outer, "quorum table copy", ALLOCSET_DEFAULT_SIZES);

	for (; *job != NULL; *job = take_job(queue))
	{
		MemoryContextSwitchTo(context);
		copy_table(queue, receiver, *job);
		MemoryContextSwitchTo(outer);
		MemoryContextReset(context);
		(void) pgstat_report_stat(false);
	}
}

/* ---- a copy worker ---- */

void
snapshot_work_for(dsm_handle handle)
{
	dsm_segment *segment = dsm_attach(handle);
	SnapshotReceiver receiver = {0};
	TableJob   *volatile job;
	TableQueue *queue;

	if (segment == NULL)
		return;					/* the attempt is over */
	queue = dsm_segment_address(segment);
	MemoryContextSwitchTo(TopMemoryContext);
	SetConfigOption("default_toast_compression", NameStr(queue->compression), PGC_SUSET, PGC_S_OVERRIDE);
	snapshot_bound_lock_waits(true);

	/* It takes no table before it has a connection.  If the donor has none to spare, the others do the work. */
	receiver.peer = snapshot_connect(&queue->donor);
	job = take_job(queue);
	PG_TRY();
	{
		work_on_queue(queue, &receiver, &job);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(TopMemoryContext);
		if (job != NULL && pg_atomic_exchange_u32(&queue->has_failed, 1) == 0)
		{
			const ErrorData *error = CopyErrorData();

			strlcpy(queue->message, error->message, sizeof(queue->message));
			strlcpy(queue->detail, error->detail != NULL ? error->detail : "", sizeof(queue->detail));
			queue->failed_schema_name = job->schema_name;
			queue->failed_table_name = job->table_name;
			queue->sqlerrcode = error->sqlerrcode;
		}
		PG_RE_THROW();
	}
	PG_END_TRY();
	peer_close(receiver.peer);
}

/* ---- the apply worker ---- */

static String *
name_of_job(const TableJob *job)
{
	return makeString(quote_qualified_identifier(NameStr(job->schema_name), NameStr(job->table_name)));
}

/* Tables that an earlier attempt has finished come last, so each attempt gets further. */
static int
rank_of_job(const TableJob *job)
{
	const String *name = name_of_job(job);
	ListCell   *cell;

	foreach(cell, failed_names)
		if (equal(lfirst(cell), name))
			return foreach_current_index(cell);
	return list_length(failed_names) + (job->table.is_compared ? 1 : 0);
}

static int
compare_jobs(const void *left, const void *right)
{
	const TableJob *one = left;
	const TableJob *other = right;

	return one->rank != other->rank ? one->rank - other->rank : one->position - other->position;
}

static void
fill_queue(TableQueue *queue, const List *tables)
{
	ListCell   *cell;

	foreach(cell, tables)
	{
		TableJob   *job = &queue->jobs[queue->job_count++];

		job->table = *(const IncomingTable *) lfirst(cell);
		namestrcpy(&job->schema_name, job->table.schema_name);
		namestrcpy(&job->table_name, job->table.table_name);
		job->position = foreach_current_index(cell);
		job->rank = rank_of_job(job);
	}
	qsort(queue->jobs, queue->job_count, sizeof(TableJob), compare_jobs);
}

static void
remember_failures(const TableQueue *queue)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);

	for (uint32 i = 0; i < queue->job_count; i++)
		if (queue->jobs[i].is_begun && !queue->jobs[i].is_done)
		{
			String	   *name = name_of_job(&queue->jobs[i]);

			failed_names = lcons(name, list_delete(failed_names, name));
		}
	MemoryContextSwitchTo(old_context);
}

static void
start_workers(dsm_segment *segment, int count)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);
	BackgroundWorkerHandle *handle;

	while (list_length(workers) < count &&
		   worker_launch(WORKER_COPY, workers_default_database, UInt32GetDatum(dsm_segment_handle(segment)), &handle))
		workers = lappend(workers, handle);
	MemoryContextSwitchTo(old_context);
	if (list_length(workers) < count)
		ereport(LOG,
				(errmsg("started only %d of %d copy workers", list_length(workers), count),
				 errhint("For a faster initial sync, raise max_worker_processes.")));
}

static void
wait_for_workers(void)
{
	ListCell   *cell;
	pid_t		pid;

	foreach(cell, workers)
		while (GetBackgroundWorkerPid(lfirst(cell), &pid) != BGWH_STOPPED)
			wait_a_moment(EXIT_POLL_MS, WAIT_TABLE_COPY);
}

/* Invariant 3.  Runs when the queue is detached, which an exit of this process does too. */
static void
stop_workers(dsm_segment *segment, Datum argument)
{
	ListCell   *cell;

	HOLD_INTERRUPTS();
	foreach(cell, workers)
		TerminateBackgroundWorker(lfirst(cell));
	foreach(cell, workers)
		(void) WaitForBackgroundWorkerShutdown(lfirst(cell));
	list_free_deep(workers);
	workers = NIL;
	RESUME_INTERRUPTS();
}

/* Returns its own error, with the transaction rolled back, or NULL. */
static ErrorData *
try_to_work(TableQueue *queue, SnapshotReceiver *receiver, TableJob *first)
{
	MemoryContext context = CurrentMemoryContext;
	TableJob   *volatile job = first;
	ErrorData  *volatile error = NULL;

	PG_TRY();
	{
		work_on_queue(queue, receiver, &job);
	}
	PG_CATCH();
	{
		error = worker_recover(context);
	}
	PG_END_TRY();
	return error;
}

/* Invariant 2.  Jobs are taken in order, so the first one that is not done has failed. */
static void
check_all_done(const TableQueue *queue)
{
	for (uint32 i = 0; i < queue->job_count; i++)
	{
		if (queue->jobs[i].is_done)
			continue;
		if (queue->sqlerrcode == 0)
			ereport(ERROR,
					(errcode(ERRCODE_ADMIN_SHUTDOWN),
					 errmsg("a copy worker has exited before it had copied table \"%s.%s\"",
							NameStr(queue->jobs[i].schema_name), NameStr(queue->jobs[i].table_name))));
		apply_note_table(NameStr(queue->failed_schema_name), NameStr(queue->failed_table_name));
		ereport(ERROR,
				(errcode(queue->sqlerrcode),
				 errmsg_internal("%s", queue->message),
				 queue->detail[0] != '\0' ? errdetail_internal("%s", queue->detail) : 0));
	}
}

/* NULL if the donor has no connection to spare. */
static PeerConnection *
try_to_connect(const Donor *donor)
{
	MemoryContext context = CurrentMemoryContext;
	PeerConnection *volatile peer = NULL;

	PG_TRY();
	{
		peer = snapshot_connect(donor);
	}
	PG_CATCH();
	{
		const ErrorData *error;

		if (geterrcode() != ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION)
			PG_RE_THROW();
		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
		ereport(LOG,
				(errmsg("copying without workers, because the donor refuses another connection"),
				 errdetail_internal("%s", error->detail != NULL ? error->detail : error->message)));
	}
	PG_END_TRY();
	return peer;
}

/*
 * Returns the receiver for the apply worker's own tables.  If there are workers, that is one with
 * a second connection: an error on the first would end the snapshot that they all import.
 */
static SnapshotReceiver
share_snapshot(TableQueue *queue, const SnapshotReceiver *receiver)
{
	SnapshotReceiver own = {.peer = receiver->peer};
	PeerConnection *second;

	/* After signs of damage the copy takes the plainest way. */
	if (quorum_copy_workers == 0 || !receiver->may_compare)
		return own;
	second = try_to_connect(&queue->donor);
	if (second == NULL)
		return own;
	namestrcpy(&queue->snapshot_id,
			   peer_query(receiver->peer, "SELECT pg_catalog.pg_export_snapshot()", 0, NULL)->rows[0][0]);
	own.peer = second;
	return own;
}

static void
run_queue(dsm_segment *segment, SnapshotReceiver *receiver)
{
	TableQueue *queue = dsm_segment_address(segment);
	SnapshotReceiver own = share_snapshot(queue, receiver);
	ErrorData  *error;

	/* Taken before the workers start: only for this process does the lock watcher abort blockers. */
	TableJob   *first = take_job(queue);

	if (own.peer != receiver->peer)
		start_workers(segment, Min(quorum_copy_workers, (int) queue->job_count - 1));
	error = try_to_work(queue, &own, first);
	if (own.peer != receiver->peer)
		peer_close(own.peer);
	else
		receiver->frames += own.frames;
	wait_for_workers();
	remember_failures(queue);
	if (error != NULL)
		ReThrowError(error);
	check_all_done(queue);
}

void
snapshot_install_each(SnapshotReceiver *receiver, const List *tables, uint64 index)
{
	Size		size = offsetof(TableQueue, jobs) + sizeof(TableJob) * list_length(tables);
	dsm_segment *segment;
	TableQueue *queue;

	/* Tables may commit one by one only under the mark of a copy in steps. */
	Assert(copy_is_in_steps());
	Assert(workers == NIL);		/* invariant 3 */
	copy_transaction_commit();
	segment = dsm_create(size, 0);
	on_dsm_detach(segment, stop_workers, (Datum) 0);
	PG_TRY();
	{
		queue = memset(dsm_segment_address(segment), 0, size);
		queue->index = index;
		queue->donor = *receiver->donor;
		namestrcpy(&queue->compression, GetConfigOption("default_toast_compression", false, false));
		pg_atomic_init_u32(&queue->has_failed, 0);
		pg_atomic_init_u32(&queue->next_job, 0);
		fill_queue(queue, tables);
		run_queue(segment, receiver);
	}
	PG_FINALLY();
	{
		dsm_detach(segment);
	}
	PG_END_TRY();
	snapshot_note_table("", "");
	copy_transaction_begin();
}
