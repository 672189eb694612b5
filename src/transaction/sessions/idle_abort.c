/*
 * idle_abort.c
 *	  A doomed transaction is aborted while its session waits for the client, and the session lives on.  Process: client backend.
 *
 * The lock watcher wakes the session by an invalidation message (session_signal.c).  The server reads it while it waits for the client's next command, and calls
 * message_arrived(), which aborts the transaction there and gives its locks back.  What the client then gets:
 *	 - In a transaction block each statement is answered with 40001 until the block ends, and so is COMMIT.  The server refuses statements of an aborted block
 *	   before any hook is called, with 25P02; a callback for the context of errors makes that 40001.
 *	 - Without a block (extended protocol, before Sync) the server's main loop goes on to believe that a transaction is open.  So an empty one takes its place, a
 *	   *substitute*, in which nothing runs and which never commits.
 *
 * Invariants
 *	 1. No error is raised while a message is read from the client: the server would end the session.
 *	 2. A block is lost, or a substitute is open, only until the next transaction begins.
 *
 * Locks: those of session_signal_settle() and of the list of conflicts.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "pgstat.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/ps_status.h"
#include "utils/syscache.h"

#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "ipc/doomed.h"
#include "transaction/sessions/block_end.h"
#include "transaction/sessions/doom_message.h"
#include "transaction/sessions/idle_abort.h"
#include "transaction/sessions/session_signal.h"
#include "transaction/sessions/shown_keys.h"

extern bool pq_is_reading_msg(void);	/* libpq/libpq.h needs GSSAPI headers that the server package does not bring */

static bool block_is_lost = false;
static LocalTransactionId substitute = InvalidLocalTransactionId;
static bool is_aborting = false;
static bool block_ends = false;		/* the server has been told so by a statement, and is about to do it */
static char reason[DOOM_DETAIL_LENGTH];


static bool
substitute_is_open(void)
{
	return LocalTransactionIdIsValid(substitute) && substitute == LOCAL_XID(MyProc);
}

/* ---- what the client is told ---- */

static int
put_error(void)
{
	errmsg("the transaction was aborted: it stood in the way of one that a quorum agreed on");
	return doom_message_put(reason);
}

static bool
nothing_is_lost(void)
{
	return !block_is_lost && !substitute_is_open();
}

static void look_at_refusal(void *argument);

static MessageWatch watch = {.context = {.callback = look_at_refusal}, .is_over = nothing_is_lost};

/* Called for each message of any level.  Of a substitute it is the client's portal that is gone. */
static void
look_at_refusal(void *argument)
{
	int			code = geterrcode();

	if (nothing_is_lost())
		return;
	doom_message_watch(&watch);
	if (code == (block_is_lost ? ERRCODE_IN_FAILED_SQL_TRANSACTION : ERRCODE_UNDEFINED_CURSOR))
		put_error();
}

/* ---- the abort ---- */

static void
show_aborted_block(void)
{
	pgstat_report_activity(STATE_IDLEINTRANSACTION_ABORTED, NULL);
	set_ps_display("idle in transaction (aborted)");
}

static void
abort_transaction(const DoomedTransaction *doomed)
{
	MemoryContext context = CurrentMemoryContext;

	is_aborting = true;
	doom_message_describe(doomed, reason);
	while (IsSubTransaction())
		RollbackAndReleaseCurrentSubTransaction();
	AbortCurrentTransaction();
	if (IsAbortedTransactionBlockState())
	{
		block_is_lost = true;
		show_aborted_block();
	}
	else
	{
		StartTransactionCommand();
		substitute = LOCAL_XID(MyProc);
	}
	doom_message_watch(&watch);
	MemoryContextSwitchTo(context);
	is_aborting = false;
}

/*
 * Called wherever the server looks for invalidation messages, for this one or for all.  A transaction that is only being started, to catch up or to take a
 * notification, is not doomed.
 */
static void
message_arrived(Datum argument, int cache, uint32 hash)
{
	DoomedTransaction doomed;

	if (is_aborting || !pq_is_reading_msg() || !proposal_own_doom(&doomed))
		return;
	if (IsTransactionState() || IsAbortedTransactionBlockState())
		abort_transaction(&doomed);
}

/* The cancel of a statement rolls back only the savepoint, or the exception block, that it was in. */
void
idle_abort_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	if (event == SUBXACT_EVENT_ABORT_SUB && !is_aborting && proposal_own_doom(NULL))
		session_signal_self();
}

pg_attribute_hot static void
end_of_transaction(bool is_aborted)
{
	DoomedTransaction doomed;

	if (proposal_take_doom_of_ended(&doomed))
	{
		session_signal_settle();
		if (is_aborted)
			doom_message_note_conflict(&doomed);
	}
	shown_keys_forget();
	block_is_lost = false;
	block_ends = false;
	substitute = InvalidLocalTransactionId;
}

pg_attribute_hot void
idle_abort_xact(XactEvent event)
{
	switch (event)
	{
		case XACT_EVENT_PRE_COMMIT:
		case XACT_EVENT_PRE_PREPARE:
			if (substitute_is_open())
				ereport(ERROR, put_error());
			break;
		case XACT_EVENT_COMMIT:
		case XACT_EVENT_PREPARE:
			end_of_transaction(false);
			break;
		case XACT_EVENT_ABORT:
			end_of_transaction(true);
			break;
		default:
			break;
	}
}

/* ---- statements that the server lets through in an aborted block, and those of a substitute ---- */

static void
check_transaction_statement(const TransactionStmt *statement)
{
	switch (statement->kind)
	{
		case TRANS_STMT_COMMIT:
		case TRANS_STMT_PREPARE:
			UserAbortTransactionBlock(false);	/* the error ends the block, as it does when a COMMIT fails */
			block_is_lost = false;
			ereport(ERROR, put_error());
			break;
		case TRANS_STMT_ROLLBACK_TO:	/* its savepoint is gone */
			ereport(ERROR, put_error());
			break;
		case TRANS_STMT_ROLLBACK:
			block_is_lost = false;
			break;
		default:
			break;
	}
}

static bool
is_end_of_block(const TransactionStmt *statement)
{
	return statement->kind == TRANS_STMT_COMMIT || statement->kind == TRANS_STMT_PREPARE || statement->kind == TRANS_STMT_ROLLBACK;
}

void
idle_abort_utility(UtilityCall *call)
{
	bool		is_of_block = IsA(call->statement->utilityStmt, TransactionStmt);	/* no function has such a statement: triggers of a COMMIT change nothing here */
	bool		is_end = is_of_block && is_end_of_block((TransactionStmt *) call->statement->utilityStmt);

	if (block_is_lost && is_of_block)
		check_transaction_statement((TransactionStmt *) call->statement->utilityStmt);
	if (substitute_is_open())
		ereport(ERROR, put_error());
	doom_message_watch_statement();
	utility_goes_on(call);
	if (is_of_block)
		block_ends = is_end;
}

/* "COMMIT; BEGIN; ..." in one message: the text says nothing of the block that is open now. */
static bool
block_began_with_message(void)
{
	return GetCurrentTransactionStartTimestamp() == GetCurrentStatementStartTimestamp();
}

/*
 * The server is about to report that a COMMIT was cancelled before it had begun, and would leave the block open for a ROLLBACK.  But whoever hears 40001 from COMMIT
 * begins anew, as after one that has failed.
 */
void
idle_abort_cancelled(void)
{
	if (!block_ends && IsTransactionBlock() && !block_began_with_message() && debug_query_string != NULL && ends_block(debug_query_string))
		UserAbortTransactionBlock(false);
}

pg_attribute_hot void
idle_abort_start(QueryCall *call)
{
	if (substitute_is_open())
		ereport(ERROR, put_error());
	query_goes_on(call);
}

/* Not at the executor's start: the stack of contexts is what it was before when that is over. */
pg_attribute_hot void
idle_abort_run(QueryCall *call)
{
	doom_message_watch_statement();
	query_goes_on(call);
}

void
idle_abort_init(void)
{
	CacheRegisterSyscacheCallback(SESSION_SIGNAL_CACHE, message_arrived, (Datum) 0);	/* inherited by all processes */
}
