/*
 * rounds.c
 *	  Splits the log into rounds, and these into tasks for the database workers; see rounds.h.
 *
 * Must never pass over an entry unless its database has committed it, or is labeled as dropped.
 *
 * Locks: none while it waits for a database worker.
 */
#include "postgres.h"

#include "access/xact.h"

#include "base/catalog/instance.h"
#include "base/catalog/unfinished_copy.h"
#include "base/util/error_names.h"
#include "base/util/require.h"
#include "base/util/wait.h"
#include "base/util/worker_cleanup.h"
#include "ipc/apply/worker_slots.h"
#include "ipc/positions/position.h"
#include "ipc/proposals/turn.h"
#include "log/entries/entry_database.h"
#include "replica/apply/batch.h"
#include "replica/apply/confirm/confirm_request.h"
#include "replica/apply/databases/rounds.h"
#include "replica/apply/locks/lock_checks.h"
#include "replica/apply/streaming/streaming_apply.h"
#include "tables/apply_internal.h"
#include "tables/indexes/index_builder.h"

#define MOST_EXITS 3			/* of workers in a row, before that counts as the entry's fault */
#define LONG_ROUND_MS 200		/* the applied index advances only when a round has ended */

static uint64 done_until = 0;	/* the tagged databases have their entries up to here */
static uint64 round_end = 0;
static int	most_entries = ROUND_ENTRIES;	/* of the next round */
static int	exits = 0;
static TaskError error;
static bool has_error = false;

/* ---- errors ---- */

/* The error takes the way of any other, so that retries and last_error are the same. */
pg_noreturn static void
raise_error(void)
{
	has_error = true;
	ThrowErrorData(&(ErrorData) {.elevel = ERROR, .sqlerrcode = error.sqlerrcode, .message = error.message,
								 .hint = error.hint[0] != '\0' ? error.hint : NULL, .filename = error.filename,
								 .constraint_name = error.needs_update ? ERRNAME_NEEDS_UPDATE : NULL});
	pg_unreachable();
}

/* For an error that no database worker has logged.  One that repeats is logged once. */
pg_noreturn static void
fail(int sqlerrcode, const char *text)
{
	if (strncmp(text, error.text, sizeof(error.text) - 1) != 0)
		ereport(LOG, (errcode(sqlerrcode), errmsg("could not apply the log: %s", text)));
	error = (TaskError) {.sqlerrcode = sqlerrcode};
	strlcpy(error.text, text, sizeof(error.text));
	strlcpy(error.message, text, sizeof(error.message));
	raise_error();
}

const TaskError *
round_take_error(uint64 *last_index)
{
	if (!has_error)
		return NULL;
	has_error = false;
	*last_index = round_end;
	return &error;
}

/* ---- tasks ---- */

static bool
find_database(uint32 tag, TaggedDatabase *database)
{
	MemoryContext context = CurrentMemoryContext;
	bool		needs_transaction = !IsTransactionState();
	const TaggedDatabase *found;

	if (needs_transaction)
		StartTransactionCommand();
	found = tagged_database_by_tag(tag);
	if (found != NULL)
		*database = *found;
	if (needs_transaction)
		CommitTransactionCommand();
	MemoryContextSwitchTo(context);
	return found != NULL;
}

Oid
round_find_database(uint32 tag)
{
	TaggedDatabase database;

	return find_database(tag, &database) && !database.is_dropped ? database.oid : InvalidOid;
}

static TaskOutcome
try_to_delegate(void)
{
	TaskOutcome outcome;

	/* The deadlock detector does not see this wait. */
	worker_assert_holds_nothing();
	lock_checks_stop();			/* the database worker has its own timer */
	outcome = database_task_run();

	/* Some other worker has taken the slot that was left for apply (ipc/apply/worker_slots.h). */
	if (outcome == TASK_NO_SLOT && streaming_evict_busy())
		outcome = database_task_run();
	return outcome;
}

TaskOutcome
rounds_run_copy_task(void)
{
	TaskOutcome outcome = try_to_delegate();

	lock_checks_start();
	return outcome;
}

/* Returns when the task has succeeded. */
static void
delegate(const DatabaseTask *task)
{
	const char *name = NameStr(task->database_name);
	TaskOutcome outcome = try_to_delegate();

	if (outcome == TASK_NO_SLOT)
		fail(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED,
			 psprintf("database \"%s\": no background worker is free. Raise max_worker_processes, and "
					  "restart the server.", name));
	exits = outcome == TASK_WORKER_EXITED ? exits + 1 : 0;
	if (outcome != TASK_FINISHED)
		fail(exits < MOST_EXITS ? ERRCODE_ADMIN_SHUTDOWN : ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
			 psprintf("database \"%s\", entry " UINT64_FORMAT ": its worker has exited. See the server log.",
					  name, task->indexes[0]));
	error = task->error;
	if (error.sqlerrcode != 0)
		raise_error();
	error.text[0] = '\0';
}

bool
round_dry_run(uint32 tag, const LogItem *item, uint64 group, ConfirmAnswer *answer)
{
	TaggedDatabase database;
	DatabaseTask *task;

	if (!find_database(tag, &database) || database.is_dropped)
	{
		answer->group = group;
		confirm_answer_refuse(answer, ERRCODE_UNDEFINED_DATABASE, "its database does not exist", NULL);
		return true;
	}
	task = database_task_new(TASK_DRY_RUN, database.oid, NameStr(database.name));
	task->name_was_taken = apply_name_was_taken;
	task->indexes[task->count++] = round_end = item->index;
	delegate(task);
	*answer = task->answer;
	return task->has_answer;
}

/* ---- rounds ---- */

bool
rounds_are_needed(uint64 first_index)
{
	return last_tagged_index() >= first_index;
}

/* Stores the tag of each entry that is to be applied, and otherwise 0.  Returns the length. */
static int
plan_round(uint64 first_index, uint64 last_index, uint32 *tags)
{
	Size		bytes = 0;
	int			count = 0;

	Assert(most_entries > 0 && most_entries <= LONG_ROUND_ENTRIES);
	for (uint64 index = first_index; index <= last_index; index++)
	{
		LogItem		item;
		ConfirmRequest request;
		bool		is_alone;

		chosen_log_read_item(index, &item);

		/*
		 * Within a round the databases commit in any order.  So it ends before an entry that needs all
		 * earlier ones: one that orders the databases, one that a client commits, or a dry run.
		 */
		is_alone = entry_orders_databases(&item);
		if (count > 0 && (is_alone || turn_is_owned(index) || confirm_request_is_due(&item, &request)))
			break;
		tags[count++] = item.verdict == LOG_VERDICT_APPLY ? entry_database_tag(&item) : 0;
		bytes += item.length;
		if (is_alone || count == most_entries || bytes >= BATCH_MAX_BYTES)
			break;
	}
	return count;
}

/* Applies the entries that have the first one's tag, and clears their tags. */
static void
apply_in_database(uint64 first_index, uint32 *tags, int count, uint64 failed_index, bool may_be_parallel)
{
	uint32		tag = tags[0];
	TaggedDatabase database;
	DatabaseTask *task;

	if (!find_database(tag, &database))
		fail(ERRCODE_UNDEFINED_DATABASE,
			 psprintf("entry " UINT64_FORMAT ": its database, with tag %u, does not exist on this node",
					  first_index, tag));
	task = database_task_new(TASK_APPLY, database.oid, NameStr(database.name));
	task->name_was_taken = apply_name_was_taken;
	task->failed_index = failed_index;
	task->may_be_parallel = may_be_parallel;
	for (int i = 0; i < count; i++)
		if (tags[i] == tag)
		{
			task->indexes[task->count++] = first_index + i;
			tags[i] = 0;
		}
	if (!database.is_dropped)
		delegate(task);
}

/* A usual round of cheap entries is over before parallel workers would have paid for their start. */
static void
choose_next_length(int count, int64 began_us)
{
	int64		in_time = (int64) count * LONG_ROUND_MS / Max(ms_since(began_us), 1);

	most_entries = ROUND_ENTRIES;
	if (count >= ROUND_ENTRIES && in_time > ROUND_ENTRIES)
		most_entries = (int) Min(in_time, LONG_ROUND_ENTRIES);
}

uint64
round_apply(uint64 first_index, uint64 last_index, uint64 failed_index, bool may_be_parallel)
{
	static uint32 tags[LONG_ROUND_ENTRIES];
	int64		began_us = monotonic_us();
	int			count;

	Require(first_index == turn_applied_index() + 1 && first_index <= last_index);
	Assert(!has_error);			/* or the next error would be taken for a database worker's */

	/* The home database may need several transactions or attempts for one round. */
	if (first_index <= done_until)
		return Min(done_until, last_index);
	count = plan_round(first_index, last_index, tags);
	round_end = first_index + count - 1;
	if (count > ROUND_ENTRIES)
		note_long_round(round_end);
	for (int i = 0; i < count; i++)
		if (tags[i] != 0)
			apply_in_database(first_index + i, tags + i, count - i, failed_index, may_be_parallel);
	choose_next_length(count, began_us);
	done_until = round_end;
	return round_end;
}

void
round_note_streamed(const LogItem *item)
{
	if (!rounds_are_needed(item->index) || entry_database_tag(item) == 0)
		return;
	StartTransactionCommand();
	position_record(item->index);
	CommitTransactionCommand();
}

void
rounds_yield_to_index_builder(void)
{
	static Deadline next_eviction = 0;

	if (index_builder_lacks_worker() && interval_is_due(&next_eviction, INDEX_BUILDER_RESTART_MS))
		(void) worker_slots_evict();
}

/* ---- the start ---- */

/* Returns false if the position could not be read.  The worker has logged the reason, if it ran. */
static bool
survey_database(const TaggedDatabase *database, uint64 applied_index, uint64 *highest)
{
	const DatabaseTask *task = database_task_new(TASK_SURVEY, database->oid, NameStr(database->name));

	if (database_task_run() != TASK_FINISHED || !task->has_answer)
		return false;

	/*
	 * A client may have committed ahead of an entry that is missing now, so readers must look for a
	 * gap.  The very next entry leaves none.  To report it would advance the applied index past the
	 * home position, for which a base backup has fetched its log snapshot.
	 */
	if (task->last_own_commit > applied_index + 1)
		turn_found_committed(task->last_own_commit);
	*highest = Max(*highest, task->position);
	return true;
}

const char *
rounds_survey(uint64 applied_index)
{
	static Oid	last_surveyed = InvalidOid;
	static uint64 highest = 0;
	MemoryContext context = CurrentMemoryContext;
	List	   *databases;
	ListCell   *cell;
	uint64		copied_index;
	bool		is_unfinished;

	/* The list is in the order of OIDs.  It is read again, since a database may have been removed. */
	StartTransactionCommand();
	MemoryContextSwitchTo(context);
	databases = instance_is_replicated() ? tagged_databases() : NIL;
	copied_index = instance_copied_index();
	is_unfinished = instance_copy_is_unfinished();
	CommitTransactionCommand();
	MemoryContextSwitchTo(context);
	foreach(cell, databases)
	{
		const TaggedDatabase *database = lfirst(cell);

		if (database->is_dropped || database->oid <= last_surveyed)
			continue;

		/* The positions that an unfinished copy has left say nothing about the journal. */
		if (!survey_database(database, applied_index, &highest) && !is_unfinished)
			return NameStr(database->name);
		last_surveyed = database->oid;
	}
	set_highest_position_at_start(highest > copied_index ? highest : 0);
	return NULL;
}
