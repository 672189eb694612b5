/*
 * ahead_worker.c
 *	  The streaming apply worker, which applies one large transaction of another node while its
 *	  chunks arrive.  See ahead.h.
 *
 * A chunk is applied once all earlier log entries have been applied here, which includes everything
 * its transaction has seen.  A change that locks out other transactions (DDL, the end of
 * quorum.replicate()) waits until the final entry is next in commit order, and so do all changes
 * after it.  TRUNCATE waits only in multi-primary mode: a single primary holds the same locks, so
 * no entry before the final one needs them.
 *
 * For the same reason, a request for confirmation lifts that restriction for all changes.  The
 * worker applies the whole transaction, answers, and waits.  If it exits before answering, it
 * either refuses the transaction or has the primary ask again for a dry run.
 *
 * A transaction that has not begun its COMMIT may stay open for any time.  Until then the worker
 * exits if another process waits for it.  Later it exits if its transaction falls silent while others
 * wait for a worker slot.
 *
 * Must never commit out of commit order, or commit anything but the entry's own changes.
 *
 * Locks: those on the rows and tables that it changes, until its transaction ends.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/file_bytes.h"
#include "base/util/lock_blockers.h"
#include "base/util/wait.h"
#include "base/util/wait_events.h"
#include "base/util/worker_cleanup.h"
#include "ipc/office.h"
#include "ipc/open_requests.h"
#include "ipc/position.h"
#include "ipc/service_changes.h"
#include "ipc/turn.h"
#include "log/entries/piece.h"
#include "log/markers/marked_commits.h"
#include "replica/apply/ahead.h"
#include "replica/apply/apply.h"
#include "replica/apply/apply_process.h"
#include "replica/apply/confirm_request.h"
#include "replica/apply/lock_checks.h"
#include "replica/apply/operations.h"
#include "replica/apply/piece_reader.h"
#include "replica/apply/tentative.h"
#include "schema/databases/database_extension.h"
#include "tables/apply_internal.h"
#include "tables/current_entry.h"
#include "tables/index_builder.h"
#include "tables/own_indexes.h"
#include "transaction/sessions/writer.h"

/*
 * Limits the wait for a chunk or a lock.  The sender may be gone, and other transactions may be
 * waiting for this worker's locks.
 */
#define PATIENCE_MS 30000
#define SILENCE_MS 5000			/* the limit while others wait for a worker slot */
#define INITIAL_PIECES 64

/* Before COMMIT: how often to look for processes that wait for this one, and how long to wait for a lock. */
#define YIELD_CHECK_MS 200
#define EARLY_LOCK_TIMEOUT_MS 1000

typedef struct Ahead
{
	AheadTask	task;
	uint64		next_index;		/* next log entry to examine */
	uint64	   *indexes;		/* log index by chunk number; 0 if not yet seen */
	uint32		capacity;
	uint32		performed;		/* number of chunks added to the stream */
	uint32		performed_ahead;	/* of these, how many were applied before the final entry */
	bool		must_wait;		/* the next change waits for the final entry */
	bool		is_running;		/* as of next_index, the transaction has not begun its COMMIT */
	bool		is_overtaken;	/* its next chunks may depend on entries that others have applied */
	Deadline	next_yield_check;
	ChangeStream stream;
	MemoryContext context;		/* reset after each chunk */
	Deadline	next_piece_due;
	uint64		silence_index;	/* see yield_if_silent() */
	int64		chunk_us;		/* moving average of the time for one chunk */
	uint64		committing_index;
	bool		is_confirming;	/* this node was asked to confirm the transaction */
	bool		has_confirmed;
	bool		owes_answer;
	List	   *deferred;		/* WriteSetReader: changes that wait for the decision */
	List	   *activated;		/* uint64: tables that are to record the index of the final entry */
} Ahead;

static Ahead ahead;
static ConfirmAnswer answer = {.outcome = CONFIRM_ASK_AGAIN};	/* sent if the process exits now */

static void examine_new_entries(void);

static void
transaction_callback(XactEvent event, void *argument)
{
	if (event == XACT_EVENT_ABORT)
		position_at_abort();
	if (event != XACT_EVENT_COMMIT || ahead.committing_index == 0)
		return;
	position_at_commit();
	turn_pass(ahead.committing_index);
	ahead.committing_index = 0;
}

static const char *
kind_of_transaction(void)
{
	return ahead.task.is_for_request ? "transaction with DDL" : "large transaction";
}

pg_noreturn static void
abandon(const char *why)
{
	ereport(LOG,
			(errmsg("streaming apply of a %s from node %u was abandoned: %s", kind_of_transaction(),
					ahead.task.origin, why)));
	proc_exit(0);				/* its transaction is rolled back */
}

static bool
must_yield(void)
{
	return ahead.task.is_early && ahead.is_running;
}

static void
yield_if_in_the_way(void)
{
	MemoryContext old_context;

	if (!must_yield() || !interval_is_due(&ahead.next_yield_check, YIELD_CHECK_MS))
		return;
	old_context = MemoryContextSwitchTo(ahead.context);
	if (is_blocking_others())
		abandon("another process waits for its locks; it starts over at COMMIT");
	MemoryContextSwitchTo(old_context);
	MemoryContextReset(ahead.context);
}

/*
 * A writer that waits for the replicas shows in the log every second.  One that is silent is gone, or
 * waits for a lock.  The holder of that lock may in turn wait for this worker's slot, and no deadlock
 * detector sees that.  Silence counts only once this node has applied what was chosen by then.
 */
static void
yield_if_silent(void)
{
	if (!ahead_has_queue() || ms_until(ahead.next_piece_due) > PATIENCE_MS - SILENCE_MS)
		ahead.silence_index = 0;
	else if (ahead.silence_index == 0)
		ahead.silence_index = turn_chosen_index() + 1;
	else if (ahead.next_index > ahead.silence_index)
		abandon("its origin is silent, and another transaction needs the worker slot");
}

/* ---- applying changes ---- */

/* Applies a change that would wait for the final entry if the transaction were not being confirmed. */
static void
apply_tentatively(WriteSetReader *change)
{
	if (tentative_must_defer(change))
	{
		WriteSetReader *copy = palloc(sizeof(WriteSetReader));

		*copy = *change;
		initStringInfo(&copy->data);
		appendBinaryStringInfo(&copy->data, change->data.data, change->data.len);
		ahead.deferred = lappend(ahead.deferred, copy);
		return;
	}
	if (change->data.data[0] == WRITESET_TABLE_ACTIVATE && change->data.len > (int) sizeof(uint64))
	{
		uint64	   *table_id = palloc(sizeof(uint64));

		*table_id = get_uint64((const uint8 *) change->data.data + 1);
		ahead.activated = lappend(ahead.activated, table_id);
	}
	apply_perform_changes(change, 0, ahead.task.origin);
}

/* The load that follows would otherwise be applied after COMMIT, while all reads here wait for it. */
static void
apply_truncate(WriteSetReader *change)
{
	ahead_set_insisting(true);
	apply_perform_changes(change, 0, ahead.task.origin);
	ahead_set_insisting(false);
}

/*
 * Applies the buffered changes.  Before the final entry (entry_index 0), stops at one that must
 * wait.
 */
static void
apply_buffered_changes(uint64 entry_index)
{
	WriteSetReader changes;

	while (!ahead.must_wait && change_stream_take(&ahead.stream, &changes))
	{
		if (entry_index != 0 || operation_has((uint8) changes.data.data[0], OPERATION_STREAMED))
			apply_perform_changes(&changes, entry_index, ahead.task.origin);
		else if (ahead.is_confirming)
			apply_tentatively(&changes);
		else if (changes.data.data[0] == WRITESET_TRUNCATE && !writer_is_each_node())
			apply_truncate(&changes);
		else
		{
			change_stream_put_back(&ahead.stream, &changes);
			ahead.must_wait = true;
			ahead_note_performed(0);
			ahead_note_chunks(AHEAD_ALL_CHUNKS, 0);
		}
	}
}

static void
note_speed(int64 took_us)
{
	ahead.chunk_us += ahead.performed == 1 ? took_us : (took_us - ahead.chunk_us) / 4;
	ahead_note_chunks(ahead.performed, (uint32) Min(ahead.chunk_us, PG_UINT32_MAX));
}

static void
apply_chunk(uint64 index, uint64 entry_index)
{
	int64		began_us = monotonic_us();
	MemoryContext old_context = MemoryContextSwitchTo(ahead.context);
	LogItem		item;

	chosen_log_read_item(index, &item);
	change_stream_put(&ahead.stream, chosen_log_read_payload(&item), item.length);
	MemoryContextSwitchTo(old_context);
	MemoryContextReset(ahead.context);
	ahead.performed++;
	apply_buffered_changes(entry_index);
	ahead.next_piece_due = deadline_in_ms(PATIENCE_MS); /* time spent on a backlog is not waiting */
	if (ahead.must_wait)
		return;
	if (entry_index == 0)
		ahead.performed_ahead++;
	note_speed(monotonic_us() - began_us);
	if (!ahead.is_confirming)
		ahead_note_performed(index);
}

static bool
has_next_chunk(void)
{
	return !ahead.must_wait && ahead.performed < ahead.capacity && ahead.indexes[ahead.performed] != 0;
}

/* A running transaction sees later commits, which the caches and the row locators of open tables lack. */
static void
forget_outdated_state(void)
{
	if (!ahead.is_overtaken)
		return;
	row_apply_close_tables();
	AcceptInvalidationMessages();
	ahead.is_overtaken = false;
}

static void
apply_available_chunks(uint64 entry_index)
{
	PushActiveSnapshot(GetTransactionSnapshot());
	apply_buffered_changes(entry_index);
	while (has_next_chunk())
	{
		CHECK_FOR_INTERRUPTS();
		yield_if_in_the_way();
		forget_outdated_state();
		apply_chunk(ahead.indexes[ahead.performed], entry_index);
		if (entry_index == 0)
			entry_index = ahead_entry_index();

		/* The backlog may take minutes, in which the transaction can end or begin its COMMIT. */
		if (entry_index == 0 && !ahead.must_wait)
			examine_new_entries();
	}
	row_apply_flush();
	PopActiveSnapshot();
}

/* ---- the log ---- */

static void
note_piece(uint32 number, uint64 index)
{
	if (number >= ahead.capacity)
	{
		uint32		capacity = Max(2 * ahead.capacity, number + 1);

		ahead.indexes = repalloc_huge(ahead.indexes, (Size) capacity * sizeof(uint64));
		memset(ahead.indexes + ahead.capacity, 0, (capacity - ahead.capacity) * sizeof(uint64));
		ahead.capacity = capacity;
	}
	ahead.indexes[number] = index;
	ahead.next_piece_due = deadline_in_ms(PATIENCE_MS);
}

static bool
is_own_last_entry(const LogItem *item)
{
	char	   *payload = chosen_log_read_payload(item);
	WriteSetHeader header;
	bool		is_own = writeset_peek_header(payload, item->length, &header) && header.piece_count > 0 &&
		header.piece_group == ahead.task.group;

	pfree(payload);
	return is_own;
}

static void
set_lock_timeout(int timeout_ms)
{
	char		value[12];

	snprintf(value, sizeof(value), "%d", timeout_ms);
	SetConfigOption("lock_timeout", value, PGC_SUSET, PGC_S_OVERRIDE);
}

static void
note_running(bool is_running)
{
	if (ahead.is_running == is_running)
		return;
	ahead.is_running = is_running;
	set_lock_timeout(must_yield() ? EARLY_LOCK_TIMEOUT_MS : PATIENCE_MS);
}

/* A worker that was started by the request has not seen the chunks yet. */
static void
begin_confirming(const LogItem *item, const ConfirmRequest *request)
{
	PieceReader pieces;

	ahead.is_confirming = true;
	ahead.must_wait = false;
	ahead_note_request(item->index);
	piece_reader_begin(&pieces, &request->pieces);
	for (uint32 number = 0; number < pieces.piece_count; number++)
		note_piece(number, pieces.indexes[number]);

	/* The lock watcher aborts blockers, and the primary decides how long to wait. */
	set_lock_timeout(0);
	open_requests_begin_confirming(ahead.task.group);
	tentative_begin();
}

/* A repeated request shows that the primary is still waiting, if only for another node. */
static void
note_request(const LogItem *item)
{
	ConfirmRequest request;

	ahead.next_piece_due = deadline_in_ms(PATIENCE_MS);
	if (!confirm_request_read(item, &request) || !confirm_request_is_for_streaming(&request))
		return;
	ahead.owes_answer = true;
	if (!ahead.is_confirming)
		begin_confirming(item, &request);
}

/* All chunks are in the stream by now. */
static void
confirm(void)
{
	if (!ahead.has_confirmed)
	{
		ahead.stream.is_ended = true;
		apply_available_chunks(0);
		tentative_check();
		tentative_end();
		ahead.has_confirmed = true;
		ahead.next_piece_due = deadline_in_ms(PATIENCE_MS);
		pgstat_report_activity(STATE_IDLEINTRANSACTION, NULL);
	}
	ahead.owes_answer = false;
	confirm_send_answer(&(ConfirmAnswer) {.group = ahead.task.group, .outcome = CONFIRM_APPLIED});
}

/* Examines an entry that the apply worker has applied or skipped. */
static void
examine_entry(uint64 index)
{
	uint64		term_index = pg_atomic_read_u64(&OfficeShmem->opened_index);
	LogItem		item;
	PieceHead	head;

	/* The former primary may never cancel it, and the new one's clients need its locks. */
	if (ahead.task.first_index < term_index && term_index <= index)
		abandon("a new leader term has begun");
	CHECK_FOR_INTERRUPTS();
	chosen_log_read_item(index, &item);
	ahead.is_overtaken |= ahead.is_running && item.verdict == LOG_VERDICT_APPLY;
	if (item.origin != ahead.task.origin)
		return;
	if (item.incarnation > ahead.task.incarnation)
		abandon("the origin node has restarted");
	if (ahead.is_running && item.verdict != LOG_VERDICT_PIECE)
		return;					/* the final entry follows at least one chunk that is not early */
	if (item.verdict == LOG_VERDICT_REJECTED && is_own_last_entry(&item))
		abandon("the transaction was rejected");
	if (item.verdict == LOG_VERDICT_APPLY && is_own_last_entry(&item))
		abandon("a resync or quorum.skip_entry() has passed over the transaction");
	if (!piece_read_head(&item, ahead.task.group, &head))
		return;
	if (head.kind == PIECE_GIVEN_UP)
		abandon("the origin node canceled the transaction");
	note_running(head.is_early);
	if (head.kind == PIECE_COMMITTING)
		ahead.next_piece_due = deadline_in_ms(PATIENCE_MS);
	if (head.kind == PIECE_DATA)
		note_piece(head.number, index);
	if (head.kind == PIECE_REQUEST)
		note_request(&item);
}

static void
examine_new_entries(void)
{
	while (ahead.next_index <= turn_applied_index())
		examine_entry(ahead.next_index++);
}

/* ---- the final entry ---- */

static void
finish_tentative_changes(uint64 entry_index)
{
	ListCell   *cell;

	foreach(cell, ahead.deferred)
		apply_perform_changes(lfirst(cell), entry_index, ahead.task.origin);
	foreach(cell, ahead.activated)
		replicated_table_set_activated_index(*(uint64 *) lfirst(cell), entry_index);
}

/* The apply worker knows only the position of the home database. */
static void
check_database(const WriteSetHeader *header, uint64 entry_index)
{
	Position	position;

	if (header->database_tag != own_database_tag())
		writeset_malformed("its chunks belong to another database");
	if (header->database_tag == 0)
		return;
	position_read(&position);
	if (position_includes(&position, entry_index))
		abandon("the database has the transaction already");
}

static void
finish(uint64 entry_index)
{
	WriteSetReader last;
	LogItem		item;

	chosen_log_read_item(entry_index, &item);
	writeset_read_begin(&last, chosen_log_read_payload(&item), item.length);
	apply_note_entry(entry_index, ahead.task.origin);
	check_database(&last.header, entry_index);
	ahead.must_wait = ahead.owes_answer = false;
	tentative_end();
	apply_available_chunks(entry_index);
	ahead.stream.is_ended = true;
	PushActiveSnapshot(GetTransactionSnapshot());
	apply_buffered_changes(entry_index);
	if (ahead.performed != last.header.piece_count)
		writeset_malformed("its chunks differ from those already applied");
	finish_tentative_changes(entry_index);
	apply_perform_changes(&last, entry_index, ahead.task.origin);
	row_apply_flush();
	mark_entry_end(entry_index);
	position_update(entry_index);
	row_apply_close_tables();
	service_changes_notify();
	PopActiveSnapshot();
	ahead.committing_index = entry_index;
	CommitTransactionCommand();
	if (ahead.is_confirming)
		shmem_wake_consensus(); /* it tells the primary, whose client is waiting */
	service_changes_committed(entry_index);
	index_builder_note_commit();
	pg_atomic_fetch_add_u64(&QuorumShmem->counters.entries_applied, 1);
	pg_atomic_fetch_add_u64(&QuorumShmem->counters.rows_applied, row_apply_take_count());
	pg_atomic_fetch_add_u64(&QuorumShmem->counters.apply_transactions, 1);
	ereport(quorum_log_level,
			(errmsg("streaming apply of a %s from node %u finished at log index %llu",
					kind_of_transaction(), ahead.task.origin,
					(unsigned long long) entry_index),
			 errdetail("Chunks that were left at the final entry: %u of %u.",
					   ahead.performed - ahead.performed_ahead, ahead.performed)));
}

static void
run(void)
{
	uint64		entry_index;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	while ((entry_index = ahead_entry_index()) == 0)
	{
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		examine_new_entries();
		if (deadline_has_passed(ahead.next_piece_due))
			abandon("no further chunks arrived");
		yield_if_in_the_way();
		yield_if_silent();
		if (ahead.task.is_early && !ahead.is_confirming && has_next_chunk())
			ahead_note_performed(ahead.indexes[ahead.performed] - 1);
		apply_available_chunks(0);
		if (ahead.owes_answer && ahead.is_confirming)
			confirm();
		if (must_yield())
			ahead_note_performed(0);	/* or an idle transaction would look like a stalled replica */
		else if (!ahead.must_wait && !ahead.is_confirming)
			ahead_note_performed(ahead.next_index - 1);	/* everything received so far */
		if (ahead.next_index > turn_applied_index() && ahead_entry_index() == 0)
			(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
							 must_yield() ? YIELD_CHECK_MS : PATIENCE_MS, quorum_wait(WAIT_APPLY_MAIN));
	}
	while (ahead.next_index < entry_index)
		examine_entry(ahead.next_index++);
	finish(entry_index);
}

/* ---- the process ---- */

/* Returns whether it was a transaction with DDL. */
static bool
run_task(MemoryContext context)
{
	AheadTask	task = ahead.task;

	worker_assert_holds_nothing();
	MemoryContextReset(context);
	MemoryContextSwitchTo(context);
	ahead = (Ahead) {.task = task, .next_index = task.first_index, .owes_answer = task.is_for_request};
	ahead.context = AllocSetContextCreate(context, "quorum ahead", ALLOCSET_DEFAULT_SIZES);
	ahead.capacity = INITIAL_PIECES;
	ahead.indexes = palloc0(INITIAL_PIECES * sizeof(uint64));
	ahead.next_piece_due = deadline_in_ms(PATIENCE_MS);
	change_stream_begin(&ahead.stream);
	(void) worker_reload_config();
	set_lock_timeout(PATIENCE_MS);
	pgstat_report_activity(STATE_RUNNING, psprintf("streaming apply of a %s", kind_of_transaction()));
	lock_checks_start();
	run();
	lock_checks_stop();
	open_requests_end_confirming();
	apply_note_entry(0, 0);
	MemoryContextSwitchTo(TopMemoryContext);
	return ahead.is_confirming;
}

/*
 * Refuses the transaction, unless a retry may fix the error; a dry run retries as the apply worker
 * does.
 */
static void
note_failure(const ErrorData *error)
{
	if (!ahead.owes_answer || error->sqlerrcode == ERRCODE_QUERY_CANCELED ||
		tentative_may_pass_on_retry(error) || own_indexes_blame(error, false))
		return;
	EmitErrorReport();
	tentative_refuse(&answer, error);
}

/* Runs after the rollback and after the slot is freed, so that neither blocks the next request. */
static void
answer_at_exit(int code, Datum argument)
{
	lock_checks_stop();
	open_requests_end_confirming();
	if (!ahead.owes_answer)
		return;
	answer.group = ahead.task.group;
	confirm_send_answer(&answer);
}

void
quorum_ahead_worker_main(Datum argument)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "quorum ahead task", ALLOCSET_DEFAULT_SIZES);

	pqsignal(SIGINT, StatementCancelHandler);	/* from the lock watcher and the apply worker */
	worker_accept_signals();
	am_ahead_worker = true;
	before_shmem_exit(answer_at_exit, (Datum) 0);
	if (!ahead_begin(argument, &ahead.task))
		return;
	ahead.owes_answer = ahead.task.is_for_request;
	apply_process_start();
	RegisterXactCallback(transaction_callback, NULL);
	PG_TRY();
	{
		database_extension_install();
		while (run_task(context) && !index_builder_lacks_worker() && ahead_linger(&ahead.task))
			;
	}
	PG_CATCH();
	{
		ErrorData  *error;

		HOLD_INTERRUPTS();
		lock_checks_stop();
		MemoryContextSwitchTo(TopMemoryContext);
		error = CopyErrorData();
		note_failure(error);
		FlushErrorState();
		abandon(error->message);
	}
	PG_END_TRY();
}
