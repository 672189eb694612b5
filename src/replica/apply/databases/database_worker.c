/*
 * database_worker.c
 *	  Applies entries in a tagged database, while the apply worker waits; see rounds.h.
 *
 * Process: a background worker for each such database that has had entries lately.
 *
 * Must never apply an entry that the database's position rows show, and never advances the applied
 * index.  It survives errors, because some remedies are the state of a process.  Whether and when an
 * entry is retried is the apply worker's decision, except after a failure of parallel apply.
 *
 * Locks: none between tasks.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/ps_status.h"

#include "base/catalog/replicated_tables.h"
#include "base/catalog/table_health.h"
#include "base/node/workers.h"
#include "base/util/error_names.h"
#include "base/util/owner_privileges.h"
#include "base/util/worker_cleanup.h"
#include "base/util/worker_step.h"
#include "ipc/apply/database_tasks.h"
#include "ipc/positions/position.h"
#include "replica/apply/apply.h"
#include "replica/apply/apply_process.h"
#include "replica/apply/batch.h"
#include "replica/apply/confirm/dry_run.h"
#include "replica/apply/errors/key_compression.h"
#include "replica/apply/errors/public_error.h"
#include "replica/apply/locks/lock_checks.h"
#include "replica/apply/parallel/parallel_apply.h"
#include "replica/resync/snapshot.h"
#include "schema/databases/database_extension.h"
#include "tables/apply_internal.h"
#include "tables/current_entry.h"
#include "tables/indexes/own_indexes.h"

static void
transaction_callback(XactEvent event, void *argument)
{
	if (event == XACT_EVENT_ABORT)
		position_at_abort();
	if (event == XACT_EVENT_COMMIT)
		position_at_commit();
}

/* ---- tasks ---- */

/* One transaction, from that place in the task on.  Returns the place of the first entry that is left. */
static int
apply_batch(const DatabaseTask *task, int place)
{
	Batch		batch;
	Position	position;
	bool		is_last = false;

	batch_begin(&batch, task->indexes[place], task->count - place, task->may_be_parallel);
	apply_note_entry(task->indexes[place], 0);
	position_read(&position);
	for (; place < task->count && !is_last; place++)
	{
		LogItem		item;

		/* A round is repeated after an error or a crash, and a part of it may have committed. */
		if (position_includes(&position, task->indexes[place]))
			continue;
		chosen_log_read_item(task->indexes[place], &item);
		if (!batch_apply_entry(&batch, &item, &is_last))
			break;
		batch.last_index = item.index;
		is_last |= parallel_apply_is_collecting() ? !parallel_apply_has_room(item.index + 1) : batch_is_full(&batch);
	}
	if (batch.last_index != 0)
		batch_commit(&batch, batch.applied_entries);
	else
	{
		parallel_apply_stop();	/* the database had them all */
		worker_commit_transaction();
	}
	apply_note_entry(0, 0);
	return place;
}

static void
confirm(DatabaseTask *task)
{
	LogItem		item;
	ConfirmRequest request;

	chosen_log_read_item(task->indexes[0], &item);
	task->has_answer = confirm_request_read(&item, &request) && dry_run(&item, &request, &task->answer);
}

/* Also does what the apply worker does for the home database when it starts. */
static void
survey(DatabaseTask *task)
{
	worker_begin_transaction();
	if (OidIsValid(position_relid()))
	{
		Position	position;

		position_read(&position);
		task->position = Max(position.prefix, position.ring.highest);
		task->last_own_commit = position.ring.highest;
		task->has_answer = true;	/* also if one of the next steps fails */

		/* Before this node can be elected.  A new process needs long for its first query. */
		if (replicated_tables_quarantined())
			table_health_publish();
		replicated_tables_mend_triggers();
	}
	task->has_answer = true;
	worker_commit_transaction();
}

static void
run_task(DatabaseTask *task)
{
	Assert(task->database == MyDatabaseId);
	apply_name_was_taken = task->name_was_taken;
	if (task->kind == TASK_SURVEY)
		database_extension_update_outdated();
	else
		database_extension_install();
	lock_checks_start();
	if (task->kind == TASK_SURVEY)
		survey(task);
	else if (task->kind == TASK_COPY)
		task->position = snapshot_copy_database(&task->copy);
	else if (task->kind == TASK_DRY_RUN)
		confirm(task);
	else
		for (int place = 0; place < task->count;)
			place = apply_batch(task, place);
}

/* ---- errors ---- */

static void
error_context(void *argument)
{
	apply_add_error_context();
	errcontext("database \"%s\"", NameStr(((const DatabaseTask *) argument)->database_name));
}

/* The part of the apply worker's handle_error() that concerns the state of this process. */
static void
note_error(DatabaseTask *task, const ErrorData *error)
{
	TaskError  *result = &task->error;
	const char *place = apply_describe_place();

	result->sqlerrcode = error->sqlerrcode;
	result->name_was_taken = apply_name_is_taken(error);
	result->needs_update = error_has_name(error, ERRNAME_NEEDS_UPDATE);
	if (task->kind == TASK_COPY)
	{
		result->is_remedied = snapshot_after_database_error(error->sqlerrcode);
		result->is_remedied |= key_compression_try_other(error, 0);
	}
	else
		result->is_remedied = own_indexes_blame(error, apply_error_is_retryable(error->sqlerrcode)) ||
			key_compression_try_other(error, task->indexes[0]);
	snprintf(result->text, sizeof(result->text), "database \"%s\"%s%s%s", NameStr(task->database_name),
			 place[0] != '\0' ? ", " : ": ", place, public_error_text(error));
	strlcpy(result->message, error->message, sizeof(result->message));
	strlcpy(result->hint, error->hint != NULL ? error->hint : "", sizeof(result->hint));
	strlcpy(result->filename, error->filename != NULL ? error->filename : "", sizeof(result->filename));
	InvalidateSystemCaches();
}

/* Returns false if parallel apply has failed.  The next attempt applies those entries serially. */
static bool
try_task(DatabaseTask *task, MemoryContext context)
{
	ErrorContextCallback callback = {.previous = error_context_stack, .callback = error_context, .arg = task};
	volatile bool was_parallel = false;

	error_context_stack = &callback;
	PG_TRY();
	{
		run_task(task);
	}
	PG_CATCH();
	{
		ErrorData  *error;

		HOLD_INTERRUPTS();
		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		was_parallel = parallel_apply_is_round();
		if (!was_parallel)
			public_error_log(error, task->failed_index);
		apply_process_clean_up(context);
		batch_forget();
		if (was_parallel)
			parallel_apply_after_error(error);
		else
			note_error(task, error);
		apply_note_entry(0, 0);
		owner_privileges_forget_failed_function();
		QueryCancelPending = false;
		RESUME_INTERRUPTS();
	}
	PG_END_TRY();
	error_context_stack = callback.previous;
	lock_checks_stop();
	return !was_parallel;
}

/* ---- the process ---- */

/* No timer may find a process that is half gone. */
static void
stop_timer(int code, Datum argument)
{
	lock_checks_stop();
}

static DatabaseTask *
await_task(void)
{
	DatabaseTask *task;

	lock_checks_mute(true);
	task = database_task_await();
	lock_checks_mute(false);
	return task;
}

void
quorum_database_worker_main(Datum argument)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "quorum database task", ALLOCSET_DEFAULT_SIZES);
	DatabaseTask *task;

	worker_accept_signals();
	if (!database_worker_attach(argument))
		return;
	apply_process_start();
	apply_let_lock_watcher_come_first();
	RegisterXactCallback(transaction_callback, NULL);
	worker_on_cleanup(apply_withdraw_transaction);
	before_shmem_exit(stop_timer, (Datum) 0);
	while ((task = await_task()) != NULL)
	{
		MemoryContextSwitchTo(context);
		if (worker_reload_config())
			apply_let_lock_watcher_come_first();
		set_ps_display(NameStr(task->database_name));
		pgstat_report_activity(STATE_RUNNING, "applying the log");
		while (!try_task(task, context))
			CHECK_FOR_INTERRUPTS();
		database_task_finish();
		pgstat_report_activity(STATE_IDLE, NULL);
		worker_assert_holds_nothing();
		MemoryContextSwitchTo(TopMemoryContext);
		MemoryContextReset(context);
	}
}
