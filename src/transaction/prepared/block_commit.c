/*
 * block_commit.c
 *	  See block_commit.h.
 */
#include "postgres.h"

#include "commands/trigger.h"
#include "tcop/pquery.h"
#include "utils/portal.h"
#include "utils/timeout.h"

#include "base/catalog/instance.h"
#include "base/util/own_locks.h"
#include "transaction/prepared/block_commit.h"
#include "transaction/prepared/local_writes.h"
#include "transaction/reads/late_barrier.h"
#include "transaction/sessions/doom_message.h"
#include "transaction/sessions/idle_abort.h"

static bool block_is_open = false;	/* an error must end it */
static bool steps_are_running = false;
static bool steps_have_run = false;

static bool
has_deferred_triggers(void)
{
	ListCell   *cell;

	foreach(cell, own_locks_list(RowExclusiveLock))
		if (AfterTriggerPendingOnRel(lfirst_oid(cell)))
			return true;
	return false;
}

/*
 * Deferred triggers may make the transaction a mixed one.  They cannot be fired inside a savepoint: that
 * discards events which its abort would look at.
 */
static bool
may_be_mixed(void)
{
	if (!IsSubTransaction())
		AfterTriggerFireDeferred();
	return transaction_may_be_mixed() || (IsSubTransaction() && has_deferred_triggers());
}

/*
 * The server expects a transaction.  If a savepoint was open, PortalRun() is about to restore its memory
 * context and resource owner, which are gone.  An abort replaces both before it does anything else.
 */
static void
leave_empty_transaction(bool had_savepoint, bool chains, const SavedTransactionCharacteristics *saved)
{
	StartTransactionCommand();
	if (!had_savepoint && !chains)
		return;
	BeginTransactionBlock();
	CommitTransactionCommand();
	RestoreTransactionCharacteristics(saved);
	if (had_savepoint)
		UserAbortTransactionBlock(chains);
	else
		(void) EndTransactionBlock(chains);
}

static void
commit(bool chains, XactCallback steps)
{
	bool		had_savepoint = IsSubTransaction();
	SavedTransactionCharacteristics saved;

	/* This is how CommitTransaction() begins.  No code of users runs after it. */
	while (IsSubTransaction())
		ReleaseCurrentSubTransaction();
	do
		AfterTriggerFireDeferred();
	while (PreCommit_Portals(false));

	SaveTransactionCharacteristics(&saved);
	steps_are_running = true;
	steps(XACT_EVENT_PRE_COMMIT, NULL);
	steps_are_running = false;
	steps_have_run = true;
	if (block_is_open)			/* it was not prepared after all */
	{
		block_is_open = false;
		(void) EndTransactionBlock(false);
	}
	CommitTransactionCommand();
	steps_have_run = false;
	leave_empty_transaction(had_savepoint, chains, &saved);
}

bool
block_commit(const TransactionStmt *statement, XactCallback steps)
{
	Portal		portal = ActivePortal;
	volatile bool is_ours = false;

	if (statement->kind != TRANS_STMT_COMMIT || !IsTransactionBlock() || !IsTransactionState() ||
		!TransactionIdIsValid(GetTopTransactionIdIfAny()) || !in_quorum_database())
		return false;
	if (get_timeout_active(STATEMENT_TIMEOUT))
		disable_timeout(STATEMENT_TIMEOUT, false);	/* as the server does before a commit */
	block_is_open = true;
	idle_abort_note_block_end(true);
	doom_message_watch_statement();

	/*
	 * As in any commit that ends a statement, so that all deferred triggers share one wait for the log.  PortalRun()
	 * restores the portal at an error.
	 */
	statement_begin();
	ActivePortal = NULL;
	PG_TRY();
	{
		is_ours = may_be_mixed();
		if (is_ours)
			commit(statement->chain, steps);
	}
	PG_CATCH();
	{
		if (block_is_open)
			(void) EndTransactionBlock(false);	/* a COMMIT that fails ends the block too */
		block_is_open = steps_are_running = steps_have_run = false;
		PG_RE_THROW();
	}
	PG_END_TRY();
	ActivePortal = portal;
	block_is_open = false;
	idle_abort_note_block_end(is_ours);
	return is_ours;
}

bool
block_commit_is_running(void)
{
	return steps_are_running;
}

bool
block_commit_take_block(void)
{
	if (steps_are_running)
		block_is_open = false;
	return steps_are_running;
}

pg_attribute_hot bool
block_commit_hides_event(XactEvent event)
{
	return steps_have_run && event == XACT_EVENT_PRE_COMMIT;
}
