/*
 * ahead_worker.c
 *	  Performs one large transaction of another node while its pieces come; see ahead.h.  Process: one for each such transaction, which ends with it.
 *
 * A piece is performed when all before it in the log is applied here, hence all that its transaction has seen.  What locks others out (TRUNCATE, the end of
 * quorum.replicate()) waits until the last entry has its turn, and so does what follows it.
 *
 * Must never commit before that, nor anything else than the entry's pieces.
 *
 * Locks: those of the rows and tables that it changes, as long as it lives.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/owner_rights.h"
#include "base/util/wait.h"
#include "base/util/wait_events.h"
#include "ipc/position.h"
#include "ipc/service_changes.h"
#include "ipc/turn.h"
#include "log/entries/piece.h"
#include "log/rows/writeset_row.h"
#include "replica/apply/ahead.h"
#include "replica/apply/lock_checks.h"
#include "replica/apply/piece_reader.h"
#include "replica/tables/apply_internal.h"
#include "replica/tables/current_entry.h"
#include "replica/tables/index_builder.h"

#define PATIENCE_MS 30000			/* without a piece, or for a lock: its sender may be gone, and others wait for what is locked here */
#define INITIAL_PIECES 64

typedef struct Ahead
{
	AheadTask	task;
	uint64		next_index;		/* of the log, to be looked at */
	uint64	   *indexes;		/* of the pieces by number; 0: it has not come yet */
	uint32		capacity;
	uint32		performed;		/* pieces that were put into the stream */
	bool		must_wait;		/* the next change is for the entry's turn */
	ChangeStream stream;
	MemoryContext context;		/* of what is looked at */
	Deadline	next_piece_due;
	uint64		committing_index;
} Ahead;

static Ahead ahead;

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

pg_noreturn static void
give_up(const char *why)
{
	ereport(LOG,
			(errmsg("streaming apply of a large transaction from node %u was abandoned: %s", ahead.task.origin, why)));
	proc_exit(0);				/* its transaction is rolled back */
}

/* ---- performing ---- */

static bool
is_for_its_turn(WriteSetOperation operation)
{
	return operation != WRITESET_INSERT && operation != WRITESET_UPDATE && operation != WRITESET_DELETE && operation != WRITESET_SEQUENCE &&
		operation != WRITESET_NAMED_SEQUENCE && operation != WRITESET_TABLE_CREATE && operation != WRITESET_TABLE_ROWS;
}

/* All changes that are there; before its turn (entry_index 0) up to one that has to wait. */
static void
perform_changes(uint64 entry_index)
{
	WriteSetReader changes;

	while (!ahead.must_wait && change_stream_take(&ahead.stream, &changes))
	{
		if (entry_index == 0 && is_for_its_turn((WriteSetOperation) changes.data.data[0]))
		{
			change_stream_put_back(&ahead.stream, &changes);
			ahead.must_wait = true;
			ahead_note_performed(0);
		}
		else
			apply_perform_changes(&changes, entry_index, ahead.task.origin);
	}
}

static void
perform_piece(uint64 index, uint64 entry_index)
{
	MemoryContext old_context = MemoryContextSwitchTo(ahead.context);
	LogItem		item;

	chosen_log_read_item(index, &item);
	change_stream_put(&ahead.stream, chosen_log_read_payload(&item), item.length);
	MemoryContextSwitchTo(old_context);
	MemoryContextReset(ahead.context);
	ahead.performed++;
	perform_changes(entry_index);
	if (!ahead.must_wait)
		ahead_note_performed(index);
}

static void
perform_what_is_there(uint64 entry_index)
{
	PushActiveSnapshot(GetTransactionSnapshot());
	perform_changes(entry_index);
	while (!ahead.must_wait && ahead.performed < ahead.capacity && ahead.indexes[ahead.performed] != 0)
	{
		CHECK_FOR_INTERRUPTS();
		perform_piece(ahead.indexes[ahead.performed], entry_index);
		if (entry_index == 0)
			entry_index = ahead_entry_index();
	}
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

/* An entry that is applied here, or was passed over. */
static void
look_at(uint64 index)
{
	LogItem		item;
	PieceHead	head;

	chosen_log_read_item(index, &item);
	if (item.origin != ahead.task.origin)
		return;
	if (item.incarnation > ahead.task.incarnation)
		give_up("the origin node has restarted");
	if (item.verdict == LOG_VERDICT_REJECTED && is_own_last_entry(&item))
		give_up("the transaction was rejected");
	if (!piece_read_head(&item, ahead.task.group, &head))
		return;
	if (head.kind == PIECE_GIVEN_UP)
		give_up("the origin node canceled the transaction");
	if (head.kind == PIECE_DATA)
		note_piece(head.number, index);
}

/* ---- the last entry ---- */

static void
finish(uint64 entry_index)
{
	WriteSetReader last;
	LogItem		item;

	chosen_log_read_item(entry_index, &item);
	writeset_read_begin(&last, chosen_log_read_payload(&item), item.length);
	apply_note_entry(entry_index, ahead.task.origin);
	ahead.must_wait = false;
	perform_what_is_there(entry_index);
	ahead.stream.is_ended = true;
	PushActiveSnapshot(GetTransactionSnapshot());
	perform_changes(entry_index);
	if (ahead.performed != last.header.piece_count)
		writeset_malformed("its chunks differ from those already applied");
	apply_perform_changes(&last, entry_index, ahead.task.origin);
	position_update(entry_index);
	row_apply_close_tables();
	service_changes_notify();
	PopActiveSnapshot();
	ahead.committing_index = entry_index;
	CommitTransactionCommand();
	service_changes_committed(entry_index);
	index_builder_note_commit();
	pg_atomic_fetch_add_u64(&QuorumShmem->counters.entries_applied, 1);
	pg_atomic_fetch_add_u64(&QuorumShmem->counters.rows_applied, row_apply_take_count());
	pg_atomic_fetch_add_u64(&QuorumShmem->counters.apply_transactions, 1);
	ereport(quorum_log_level,
			(errmsg("streaming apply of a large transaction from node %u finished at log index %llu", ahead.task.origin,
					(unsigned long long) entry_index)));
}

static void
run(void)
{
	uint64		entry_index;

	StartTransactionCommand();
	while ((entry_index = ahead_entry_index()) == 0)
	{
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		while (ahead.next_index <= turn_applied_index())
			look_at(ahead.next_index++);
		if (deadline_has_passed(ahead.next_piece_due))
			give_up("no further chunks arrived");
		perform_what_is_there(0);
		if (!ahead.must_wait)
			ahead_note_performed(ahead.next_index - 1);	/* all that came so far */
		if (ahead.next_index > turn_applied_index() && ahead_entry_index() == 0)
			(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, PATIENCE_MS, quorum_wait(WAIT_APPLY_MAIN));
	}
	while (ahead.next_index < entry_index)
		look_at(ahead.next_index++);
	finish(entry_index);
}

void
quorum_ahead_worker_main(Datum argument)
{
	char		patience[12];

	pqsignal(SIGTERM, die);
	pqsignal(SIGINT, StatementCancelHandler);	/* from the lock watcher */
	BackgroundWorkerUnblockSignals();
	am_apply_worker = am_ahead_worker = true;
	if (!ahead_begin(argument, &ahead.task))
		return;
	lock_checks_init();
	worker_connect();
	apply_fix_settings();
	owner_rights_watch_process();
	writeset_trust_domains();
	snprintf(patience, sizeof(patience), "%d", PATIENCE_MS);
	SetConfigOption("lock_timeout", patience, PGC_SUSET, PGC_S_OVERRIDE);
	RegisterXactCallback(transaction_callback, NULL);
	pgstat_report_activity(STATE_RUNNING, "streaming apply of a large transaction");

	MemoryContextSwitchTo(TopMemoryContext);
	ahead.context = AllocSetContextCreate(TopMemoryContext, "quorum ahead", ALLOCSET_DEFAULT_SIZES);
	ahead.capacity = INITIAL_PIECES;
	ahead.indexes = palloc0(INITIAL_PIECES * sizeof(uint64));
	ahead.next_index = ahead.task.first_index;
	ahead.next_piece_due = deadline_in_ms(PATIENCE_MS);
	change_stream_begin(&ahead.stream);
	lock_checks_start();
	PG_TRY();
	{
		run();
	}
	PG_CATCH();
	{
		ErrorData  *error;

		HOLD_INTERRUPTS();
		MemoryContextSwitchTo(TopMemoryContext);
		error = CopyErrorData();
		FlushErrorState();
		give_up(error->message);
	}
	PG_END_TRY();
}
