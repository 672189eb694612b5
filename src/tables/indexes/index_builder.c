/*
 * index_builder.c
 *	  Builds the indexes of large tables in the background, while apply continues.  See
 *	  index_builder.h.
 *
 * Indexes to build are marked in pg_index (base/catalog/invalid_indexes.h), so they are found again
 * after a crash.  A failed attempt leaves an index whose name ends in _ccnew or _ccold, which the
 * next attempt drops.  An index that cannot be built at all is marked invalid, as it would be by
 * the apply worker.  A unique index is instead retried, and the failure reported, until it
 * succeeds.
 *
 * It also repeats the REINDEX of another node (reindex_queue.h).  If that fails, the old index stays
 * in use, and is marked as damaged.
 *
 * Each database has its own builder, and a second process that only vacuums (builder_queue.h).  After a
 * failure, the task returns to the queue.  The builder of the home database is also restarted by the
 * postmaster, so that last_error shows the failure; another database may be dropped meanwhile.
 *
 * Locks: those of REINDEX CONCURRENTLY, which allow row changes.  If apply needs a stronger lock,
 * this process is terminated and starts over.  The old transactions that it waits for may continue
 * as long as the index is not needed (lock_watcher.c).
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_node.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/catalog/invalid_indexes.h"
#include "base/catalog/own_database.h"
#include "base/node/config.h"
#include "base/node/database_visit.h"
#include "base/node/maintenance.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/attempt.h"
#include "base/util/require.h"
#include "base/util/run_sql.h"
#include "base/util/wait.h"
#include "base/util/worker_cleanup.h"
#include "base/util/worker_step.h"
#include "ipc/apply/worker_slots.h"
#include "tables/apply_internal.h"
#include "tables/indexes/analyze_queue.h"
#include "tables/indexes/builder_queue.h"
#include "tables/indexes/index_builder.h"
#include "tables/indexes/index_damage.h"
#include "tables/indexes/index_notes.h"
#include "tables/indexes/pending_lists.h"
#include "tables/indexes/reindex_queue.h"
#include "tables/indexes/stand_in_indexes.h"

#define RETRY_SECONDS 5
#define REBUILDS_PER_BATCH 16	/* then it looks for unbuilt indexes, which are more urgent */
#define VACUUM_TIME_SLICE_MS 1000	/* then it makes room, if another database is waiting */
#define MIN_MEMORY_KB 1024		/* the lowest maintenance_work_mem that all versions accept */
#define REINDEX_LOCK_TIMEOUT "1s"	/* of a plain REINDEX, behind which the table's users queue */

static bool is_wanted = false;	/* by the current transaction */
static List *refused = NIL;		/* unique indexes that this process could not build */

static Builder *own = NULL;		/* in a builder */
static pg_atomic_uint32 *lacks_worker = NULL;	/* shared; 1: the last attempt to start a builder failed */

static void
initialize_shared(void)
{
	pg_atomic_init_u32(lacks_worker, 0);
}

const SharedArea index_builder_area = {
	.name = "pg_quorum index builder",
	.pointer = &lacks_worker,
	.size = sizeof(pg_atomic_uint32),
	.initialize = initialize_shared
};

bool
is_index_builder(int pid)
{
	for (int i = 0; i < MOST_BUILDERS; i++)
		if (pid != 0 && builder_at(i)->pid == pid)
			return true;
	return false;
}

List *
index_builder_pids(Oid database)
{
	List	   *pids = NIL;

	for (int i = 0; i < MOST_BUILDERS; i++)
	{
		const Builder *builder = builder_at(i);
		int			pid = builder->pid;

		if (pid == 0 || builder->task.vacuums)
			continue;
		if (builder->database == database)
			return list_make1_int(pid);
		pids = lappend_int(pids, pid);
	}
	return builder_queue_has_room() && !index_builder_lacks_worker() ? NIL : pids;
}

/* The wait may end at any time, but the LOCK stays in shared memory.  At worst a build restarts needlessly. */
bool
index_builder_end_if_blocking(void)
{
	const LOCK *lock = *(LOCK *volatile *) &MyProc->waitLock;
	bool		has_ended = false;

	if (lock == NULL || lock->tag.locktag_type != LOCKTAG_RELATION || MyProc->waitLockMode < ShareUpdateExclusiveLock)
		return false;
	for (int i = 0; i < MOST_BUILDERS; i++)
	{
		const Builder *builder = builder_at(i);
		int			pid = builder->pid;

		if (pid != 0 && builder->database == lock->tag.locktag_field1 && builder->table == lock->tag.locktag_field2)
			has_ended |= kill(pid, SIGTERM) == 0;
	}
	return has_ended;
}

static void
publish_table(Oid relid)
{
	own->table = relid;
}

static void
withdraw_table(void)
{
	publish_table(InvalidOid);
}

/* ---- apply worker ---- */

void
index_builder_want(void)
{
	is_wanted = true;
}

/*
 * Starts one builder, which starts the next.  A streaming apply worker that calls this may itself occupy
 * the last worker slot.
 */
static void
start_next(void)
{
	BuilderTask task;
	bool		has_failed = false;

	if (builder_queue_next(&task))
	{
		QuorumWorker kind = OidIsValid(task.database) || task.vacuums ? WORKER_INDEX_BUILDER : WORKER_HOME_INDEX_BUILDER;

		has_failed = !worker_slot_is_spare() || !worker_launch(kind, task.database, BoolGetDatum(task.vacuums), NULL);
	}
	pg_atomic_write_u32(lacks_worker, has_failed ? 1 : 0);
	if (has_failed)
		shmem_wake_apply();
}

void
index_builder_start(void)
{
	builder_queue_add((BuilderTask) {.database = own_tagged_database()}, 0);
	start_next();
}

void
index_builder_start_next(void)
{
	static Deadline next_attempt = 0;

	if (interval_is_due(&next_attempt, INDEX_BUILDER_RESTART_MS))
		start_next();
}

bool
index_builder_lacks_worker(void)
{
	return pg_atomic_read_u32(lacks_worker) != 0;
}

/* A VACUUM can take hours, or wait without end for the page of an open cursor.  It starts again later. */
static void
end_vacuum_for_build(void)
{
	BuilderTask next;

	if (!builder_queue_next(&next) || next.vacuums)
		return;
	for (int i = 0; i < MOST_BUILDERS; i++)
	{
		int			pid = builder_at(i)->pid;

		if (pid != 0 && builder_at(i)->task.vacuums && kill(pid, SIGTERM) == 0)
			return;
	}
}

void
index_builder_try_again(void)
{
	static Deadline next_attempt = 0;
	static int	failures = 0;

	if (!index_builder_lacks_worker())
		failures = 0;
	if (!index_builder_lacks_worker() || !interval_is_due(&next_attempt, INDEX_BUILDER_RESTART_MS))
		return;
	start_next();
	failures = index_builder_lacks_worker() ? failures + 1 : 0;
	if (failures >= 2)
		end_vacuum_for_build();
	if (failures == 2)
		ereport(WARNING,
				(errmsg("no background worker is free to build an index"),
				 errdetail("The index is built as soon as a worker is free."),
				 errhint("To build it now, run REINDEX. To prevent this, raise "
						 "max_worker_processes and restart the server.")));
}

void
index_builder_note_commit(void)
{
	if (analyze_queue_note_commit() || is_wanted)
		index_builder_start();
	if (is_wanted)
		visit_request(own_tagged_database());
	is_wanted = false;
}

/* ---- finding indexes to build ---- */

static const char candidates_query[] =
	"SELECT i.indexrelid FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.indexrelid"
	" WHERE NOT i.indisvalid AND NOT i.indisready AND i.indislive AND i.indcheckxmin "
	"AND c.relname !~ '_cc(new|old)[0-9]*$' ORDER BY i.indisunique DESC, 1";

static List *
find_candidates(void)
{
	SqlResult	result = sql_execute(candidates_query, (SqlOptions) {.flags = SQL_READ_ONLY});
	List	   *indexes = NIL;

	for (uint64 i = 0; i < result.row_count; i++)
		indexes = lappend_oid(indexes, (Oid) sql_number(&result, i, 0));
	return indexes;
}

/* In a transaction of its own. */
static Oid
find_next(void)
{
	Oid			index = InvalidOid;
	ListCell   *cell;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(cell, find_candidates())
		if (!OidIsValid(index) && !list_member_oid(refused, lfirst_oid(cell)) &&
			index_state(lfirst_oid(cell)) == INDEX_UNBUILT)
			index = lfirst_oid(cell);
	PopActiveSnapshot();
	CommitTransactionCommand();
	return index;
}

/* ---- leftovers of interrupted builds ---- */

/* Returns false if the table is in use.  Waiting for the lock would block its readers. */
static bool
drop_leftovers_of(Oid index)
{
	Oid			relid = IndexGetRelation(index, true);

	if (!OidIsValid(relid))
		return true;
	if (!ConditionalLockRelationOid(relid, AccessExclusiveLock))
		return false;
	if (OidIsValid(IndexGetRelation(index, true)))
		leftover_index_drop(index);
	return true;
}

/*
 * A leftover unique index may still be maintained, and would reject rows even after the index that
 * it was meant to replace has been dropped.
 */
static bool
drop_leftovers(void)
{
	bool		all_dropped = true;
	ListCell   *cell;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(cell, leftover_indexes())
		all_dropped &= drop_leftovers_of(((InvalidIndex *) lfirst(cell))->index);
	PopActiveSnapshot();
	CommitTransactionCommand();
	return all_dropped;
}

/* An index that a running REINDEX or DROP INDEX has locked is no leftover. */
static void
report_leftovers(void)
{
	ListCell   *cell;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(cell, leftover_indexes())
	{
		const InvalidIndex *leftover = lfirst(cell);

		if (!ConditionalLockRelationOid(leftover->index, ShareUpdateExclusiveLock))
			continue;
		if (index_state(leftover->index) == INDEX_LEFTOVER)
			ereport(LOG,
					(errmsg("reconciliation at startup found leftover index \"%s\"",
							NameStr(leftover->name))));
		UnlockRelationOid(leftover->index, ShareUpdateExclusiveLock);
	}
	PopActiveSnapshot();
	CommitTransactionCommand();
}

/* Returns false if a table is locked. */
static bool
retire_stand_ins(void)
{
	bool		all_retired;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	all_retired = stand_ins_retire();
	PopActiveSnapshot();
	CommitTransactionCommand();
	return all_retired;
}

void
index_builder_look(void)
{
	report_leftovers();
	if (OidIsValid(find_next()) || !retire_stand_ins() || !drop_leftovers() ||
		!analyze_queue_is_empty() || !reindex_queue_is_empty())
		index_builder_start();
}

/* Later leftovers may be those of a REINDEX CONCURRENTLY that a client is running. */
void
index_builder_visit(bool is_first)
{
	if (find_candidates() != NIL || stand_ins_unneeded() != NIL || (is_first && leftover_indexes() != NIL) ||
		!analyze_queue_is_empty() || !reindex_queue_is_empty())
		index_builder_start();
}

/* Like DROP INDEX CONCURRENTLY, this commits several times.  Returns false if the table is locked. */
static bool
drop_concurrently(const InvalidIndex *leftover, MemoryContext context)
{
	bool		is_locked;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	is_locked = ConditionalLockRelationOid(leftover->table, ShareUpdateExclusiveLock);
	if (is_locked && get_rel_name(leftover->index) != NULL && is_leftover_name(get_rel_name(leftover->index)))
	{
		ObjectAddresses *objects;
		ObjectAddress address;

		/* Not performDeletion(), which locks the index exclusively whatever its flags. */
		MemoryContextSwitchTo(context);
		objects = new_object_addresses();
		ObjectAddressSet(address, RelationRelationId, leftover->index);
		add_exact_object_address(&address, objects);
		publish_table(leftover->table);
		performMultipleDeletions(objects, DROP_RESTRICT, PERFORM_DELETION_CONCURRENTLY | PERFORM_DELETION_INTERNAL);
	}
	if (ActiveSnapshotSet())
		PopActiveSnapshot();
	CommitTransactionCommand();
	publish_table(InvalidOid);
	return is_locked;
}

/* For tables that are always in use.  This waits for their old transactions. */
static bool
drop_leftover_concurrently(MemoryContext context)
{
	bool		all_dropped = true;
	List	   *leftover;
	ListCell   *cell;

	StartTransactionCommand();
	MemoryContextSwitchTo(context);
	leftover = leftover_indexes();
	CommitTransactionCommand();
	foreach(cell, leftover)
		all_dropped &= drop_concurrently(lfirst(cell), context);
	MemoryContextReset(context);
	return all_dropped;
}

/* ---- building ---- */

/* A request of the kind NOTE_MEMORY is for an unbuilt index, and the others are for a valid one. */
static bool
is_still_wanted(const IndexNote *request)
{
	return index_state(request->object) == (request->kind == NOTE_MEMORY ? INDEX_UNBUILT : INDEX_VALID);
}

/* Returns the index's name, or NULL if the request is obsolete.  Apply may change both until the table is locked. */
static RangeVar *
lock_table_of(const IndexNote *request, LOCKMODE mode, MemoryContext context)
{
	Oid			index = request->object;
	Oid			table = is_still_wanted(request) ? IndexGetRelation(index, true) : InvalidOid;
	MemoryContext old_context;
	RangeVar   *name;

	if (!OidIsValid(table))
		return NULL;
	publish_table(table);
	LockRelationOid(table, mode);
	if (!is_still_wanted(request))
		return NULL;
	old_context = MemoryContextSwitchTo(context);
	name = makeRangeVar(get_namespace_name(get_rel_namespace(index)), get_rel_name(index), -1);
	MemoryContextSwitchTo(old_context);
	return name;
}

/* Runs REINDEX, which commits several times if it is concurrent.  Returns the index's name, or NULL as above. */
static RangeVar *
rebuild(const IndexNote *request, MemoryContext context)
{
	ReindexStmt *statement = makeNode(ReindexStmt);
	bool		is_concurrent = request->kind != NOTE_REBUILD_LOCKED;
	uint32		memory_kb = Min(Max(request->number, MIN_MEMORY_KB), MAX_KILOBYTES);
	RangeVar   *name;

	statement->kind = REINDEX_OBJECT_INDEX;
	statement->params = is_concurrent ? list_make1(makeDefElem("concurrently", NULL, -1)) : NIL;
	SetConfigOption("maintenance_work_mem", request->number != 0 ? psprintf("%u", memory_kb) : NULL,
					PGC_SUSET, PGC_S_SESSION);
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());	/* as for any statement; CONCURRENTLY pops it */
	Require(XactReadOnly);		/* what the owner's functions wrote would not be replicated */
	if (!is_concurrent)
		(void) set_config_option("lock_timeout", REINDEX_LOCK_TIMEOUT, PGC_SUSET, PGC_S_SESSION,
								 GUC_ACTION_LOCAL, true, 0, false);
	name = lock_table_of(request, is_concurrent ? ShareUpdateExclusiveLock : ShareLock, context);
	if (name != NULL)
	{
		pgstat_report_activity(STATE_RUNNING,
							   psprintf("building index %s",
										quote_qualified_identifier(name->schemaname, name->relname)));
		statement->relation = name;
		ExecReindex(make_parsestate(NULL), statement, true);
	}
	if (ActiveSnapshotSet())
		PopActiveSnapshot();
	CommitTransactionCommand();
	pgstat_report_activity(STATE_IDLE, NULL);
	return name;
}

static void
invalidate_index(const IndexNote *request, const ErrorData *error, MemoryContext context)
{
	Oid			index = request->object;
	bool		is_invalidated;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());

	/* The failure has released the table, so a client may have built the index, and be using it. */
	is_invalidated = lock_table_of(request, ShareUpdateExclusiveLock, context) == NULL ||
		own_indexes_invalidate_new(index, error->message);
	PopActiveSnapshot();
	CommitTransactionCommand();
	if (!is_invalidated)
	{
		MemoryContextSwitchTo(TopMemoryContext);
		refused = lappend_oid(refused, index);
	}
}

static void
mark_damaged(Oid index)
{
	StartTransactionCommand();
	index_damage_mark(index);
	CommitTransactionCommand();
}

/* A transient error ends this process, and the postmaster restarts it shortly afterwards. */
static bool
is_transient(int sqlerrcode)
{
	return error_is_transient(sqlerrcode) || sqlerrcode == ERRCODE_UNDEFINED_OBJECT ||
		sqlerrcode == ERRCODE_UNDEFINED_TABLE;
}

/* Returns the index's name if it was built. */
static RangeVar *
rebuild_or_invalidate(const IndexNote *request, MemoryContext context)
{
	RangeVar   *volatile name = NULL;

	PG_TRY();
	{
		name = rebuild(request, context);
	}
	PG_CATCH();
	{
		const ErrorData *error;

		if (is_transient(geterrcode()))
			PG_RE_THROW();
		EmitErrorReport();
		error = worker_recover(context);
		if (request->kind == NOTE_MEMORY)
			invalidate_index(request, error, context);
		else
			mark_damaged(request->object);
	}
	PG_END_TRY();
	return name;
}

static void
build(const IndexNote *request, MemoryContext context)
{
	RangeVar   *name;

	MemoryContextSwitchTo(context);
	name = rebuild_or_invalidate(request, context);
	publish_table(InvalidOid);
	if (name != NULL && request->kind != NOTE_MEMORY)
	{
		XLogFlush(XactLastCommitEnd);
		reindex_queue_note_rebuilt(name);
	}
}

/* ---- the process ---- */

/* A builder that could not connect is not retried: a visit does that, if the database still exists. */
static void
leave(int code, Datum argument)
{
	BuilderTask task = own->task;

	if (code != 0 && workers_default_database == task.database)
		builder_queue_add(task, RETRY_SECONDS * 1000);
	else if (code != 0)
		visit_request(task.database);
	builder_queue_end(own);
	start_next();
}

/* Clears the mark, or the next process in this backend slot would be waited for as maintenance. */
static void
end_maintenance(int code, Datum argument)
{
	maintenance_set(false);
}

/* Without a note, the number is 0, and the build uses this node's own setting. */
static IndexNote
request_for_unbuilt(Oid index)
{
	List	   *notes = index_notes(NOTE_MEMORY);
	ListCell   *cell;

	foreach(cell, notes)
		if (((IndexNote *) lfirst(cell))->object == index)
			return *(IndexNote *) lfirst(cell);
	return (IndexNote) {NOTE_MEMORY, index, 0};
}

/* The note of an index that is not visible stays while apply may be about to commit the index. */
static void
forget_memory_of_built(void)
{
	ListCell   *cell;

	StartTransactionCommand();
	foreach(cell, index_notes(NOTE_MEMORY))
	{
		const IndexNote *note = lfirst(cell);

		if (!ConditionalLockRelationOid(note->object, ShareLock))
			continue;
		if (index_state(note->object) != INDEX_UNBUILT)
			index_note_remove(note);
		UnlockRelationOid(note->object, ShareLock);
	}
	CommitTransactionCommand();
}

static void
build_all(MemoryContext context)
{
	Oid			index;

	while (OidIsValid(index = find_next()))
	{
		IndexNote	request;

		worker_assert_holds_nothing();
		MemoryContextSwitchTo(context);
		request = request_for_unbuilt(index);
		build(&request, context);
		MemoryContextReset(context);
		CHECK_FOR_INTERRUPTS();
	}
	forget_memory_of_built();
}

/* Works off some requests of that kind.  Returns false if there were none. */
static bool
repeat_reindex(IndexNoteKind kind, MemoryContext context)
{
	List	   *requests;
	ListCell   *cell;

	MemoryContextSwitchTo(context);
	requests = list_truncate(index_notes(kind), REBUILDS_PER_BATCH);
	foreach(cell, requests)
	{
		build(lfirst(cell), context);

		/* The commit may have been asynchronous, and a crash must not undo the rebuild. */
		XLogFlush(XactLastCommitEnd);
		index_note_remove(lfirst(cell));
		CHECK_FOR_INTERRUPTS();
	}
	MemoryContextReset(context);
	return requests != NIL;
}

static void
merge_pending_list(Oid index)
{
	Oid			table;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	pgstat_report_activity(STATE_RUNNING, psprintf("merging the pending list of the index with OID %u", index));
	table = IndexGetRelation(index, true);
	publish_table(table);
	if (OidIsValid(table))
		pending_list_merge(table, index);
	PopActiveSnapshot();
	CommitTransactionCommand();
	publish_table(InvalidOid);
}

/* A corrupt index must not keep the builder from its other work, which may be to rebuild it. */
static void
merge_or_log(Oid index, MemoryContext context)
{
	PG_TRY();
	{
		merge_pending_list(index);
	}
	PG_CATCH();
	{
		errcontext("merging the pending list of the index with OID %u", index);
		EmitErrorReport();
		(void) worker_recover(context);
		pending_list_note_failure(index);
	}
	PG_END_TRY();
	pgstat_report_activity(STATE_IDLE, NULL);
}

static void
merge_pending_lists(MemoryContext context)
{
	List	   *indexes;
	ListCell   *cell;

	MemoryContextSwitchTo(context);
	indexes = pending_lists_take_requests();
	foreach(cell, indexes)
		merge_or_log(lfirst_oid(cell), context);
	MemoryContextReset(context);
}

/* Returns false if a table was locked. */
static bool
make_pass(MemoryContext context)
{
	bool		all_dropped;

	worker_assert_holds_nothing();
	(void) drop_leftovers();
	do
	{
		merge_pending_lists(context);
		build_all(context);
		all_dropped = retire_stand_ins();
	} while (analyze_queue_work() || repeat_reindex(NOTE_REBUILD, context) ||
			 repeat_reindex(NOTE_REBUILD_LOCKED, context));
	MemoryContextSwitchTo(context);
	reindex_queue_refresh_collations();

	/* Not earlier, or it would have to give way to an ANALYZE of the same table. */
	if (analyze_queue_has_vacuum())
	{
		builder_queue_add((BuilderTask) {.database = own->task.database, .vacuums = true}, 0);
		start_next();
	}
	return drop_leftover_concurrently(context) && all_dropped;
}

/* Returns false if all tables that are left are locked. */
static bool
make_vacuum_pass(void)
{
	Deadline	deadline = deadline_in_ms(VACUUM_TIME_SLICE_MS);

	while (analyze_queue_has_vacuum() && !deadline_has_passed(deadline))
		if (!analyze_queue_vacuum(publish_table))
			return false;
	if (analyze_queue_has_vacuum())
		builder_queue_add(own->task, 0);
	return true;
}

/*
 * With this flag, a process that has waited deadlock_timeout for one of our locks sends us SIGINT.
 * That covers local DDL and the index builder, which have no other way to end the VACUUM.
 */
static void
yield_like_autovacuum(void)
{
	pqsignal(SIGINT, die);
	LWLockAcquire(ProcArrayLock, LW_EXCLUSIVE);
	MyProc->statusFlags |= PROC_IS_AUTOVACUUM;
	ProcGlobal->statusFlags[MyProc->pgxactoff] = MyProc->statusFlags;
	LWLockRelease(ProcArrayLock);
}

void
quorum_index_builder_main(Datum argument)
{
	BuilderTask task = {.database = worker_database(), .vacuums = DatumGetBool(argument)};
	MemoryContext context;
	bool		is_done;

	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	own = builder_queue_begin(task);
	if (own == NULL)
	{
		start_next();
		return;
	}
	am_apply_worker = true;		/* what it drops is local, and not replicated */
	before_shmem_exit(leave, (Datum) 0);
	start_next();
	worker_connect();
	own->database = MyDatabaseId;
	worker_on_cleanup(withdraw_table);
	if (task.vacuums)
		yield_like_autovacuum();

	/*
	 * ANALYZE and REINDEX run the owner's functions, whose writes would not be captured.  Both work
	 * in read-only transactions.  It has to be the default, because REINDEX starts its own.
	 */
	SetConfigOption("default_transaction_read_only", "on", PGC_SUSET, PGC_S_OVERRIDE);
	context = AllocSetContextCreate(TopMemoryContext, "quorum index builder", ALLOCSET_DEFAULT_SIZES);
	before_shmem_exit(end_maintenance, (Datum) 0);
	maintenance_set(true);		/* an abort would make the build start over */
	do
		is_done = task.vacuums ? make_vacuum_pass() : make_pass(context);
	while (builder_queue_repeat(own));
	maintenance_set(false);
	if (refused != NIL || !is_done)
		proc_exit(1);
}
