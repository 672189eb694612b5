/*
 * mixed_commit.c
 *	  See mixed_commit.h.  The invariants that the comments cite are those of the README.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "replication/logicallauncher.h"
#include "replication/logicalworker.h"
#include "replication/origin.h"
#include "replication/syncrep.h"
#include "storage/proc.h"
#include "storage/sinval.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "base/catalog/database_state.h"
#include "base/catalog/instance.h"
#include "base/catalog/service_tables.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/commit_memory.h"
#include "base/util/compat.h"
#include "base/util/compat_replication.h"
#include "base/util/kept_files.h"
#include "base/util/lock_blockers.h"
#include "base/util/own_locks.h"
#include "base/util/pending_notifications.h"
#include "base/util/wait.h"
#include "base/util/wait_events.h"
#include "ipc/positions/position_ring.h"
#include "ipc/proposals/abort_marks.h"
#include "ipc/proposals/prepared_commits.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/read_round.h"
#include "log/markers/marked_commits.h"
#include "transaction/prepared/block_commit.h"
#include "transaction/prepared/changed_settings.h"
#include "transaction/prepared/mixed_commit.h"
#include "transaction/prepared/temporary_objects.h"
#include "transaction/prepared/two_phase_guard.h"
#include "transaction/sessions/session_signal.h"

#define PLACE_POLL_MS 10

#define KEY_HINT "The idempotency key is a replicated change. Reset quorum.token, or split the transaction."

typedef enum Stage
{
	STAGE_NONE,					/* an ordinary transaction, so far */
	STAGE_PREPARING,			/* the first transaction has its item in the list */
	STAGE_PREPARED,				/* an abort rolls it back */
	STAGE_ABANDONED,			/* an abort makes it an orphan */
	STAGE_DONE					/* it has committed; the third transaction has not */
} Stage;

static struct
{
	Stage		stage;
	bool		is_for_key;
	bool		changes_catalogs;
	bool		wait_was_canceled;	/* that of the PREPARE, for a synchronous standby */
	bool		is_marked;		/* for abort, during the PREPARE */
	bool		reverts_settings;	/* the second transaction does, and is running */
	AbortMark	mark;
	Oid			user;			/* to return to */
	int			synchronous_commit;
	XLogRecPtr	origin_lsn;		/* of the session's replication origin, while it is hidden */
}			own;

/* ---- refusals ---- */

static void
refuse(const char *reason)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot commit replicated and local changes in this transaction"),
			 errdetail("%s", reason),
			 errhint(own.is_for_key ? KEY_HINT :
					 "Split the transaction, so that one writes the replicated tables and another the local ones.")));
}

void
mixed_commit_check(bool is_for_key)
{
	own.is_for_key = is_for_key;
	two_phase_guard_check_room();

	/* The second transaction writes these tables, and must not wait for the first. */
	if (own_locks_include(position_ring_relid(), ShareLock) ||
		(quorum_token[0] != '\0' && own_locks_include(service_table_relid(SERVICE_TOKEN), ShareLock)))
		refuse("The transaction has locked an internal table of pg_quorum.");

	/* The new state must be published before the locks are released. */
	if (database_state_is_changing())
		refuse("The transaction begins or ends the replication of the whole database.");

	/* The apply worker can end prepared transactions only in its own database. */
	if (own_database_tag() != 0)
		refuse("That is possible only in the database that quorum.database names.");

	/* See block_commit.h.  A subscription's parallel worker ends its blocks without a statement. */
	if (IsTransactionBlock() && !block_commit_is_running())
		refuse(IsLogicalWorker() ? "That is not possible while the subscription has streaming = parallel." :
			   "Some of its changes were made only at COMMIT, too late to commit all of them atomically.");
}

/* Called for each message of the server's PREPARE. */
static void
explain_message(void *argument)
{
	if (geterrcode() == ERRCODE_FEATURE_NOT_SUPPORTED)
	{
		errdetail("A transaction with both replicated and local changes is prepared, so that it commits "
				  "atomically. This one was rolled back.");
		errhint(own.is_for_key ? KEY_HINT : "Split the transaction, and do that in a transaction of its own.");
	}
	else if (MyProc->syncRepState != SYNC_REP_NOT_WAITING &&
			 (geterrcode() == ERRCODE_WARNING || geterrcode() == ERRCODE_ADMIN_SHUTDOWN))
	{
		/* SyncRepWaitForLSN() is about to give up, and would claim that the transaction has committed. */
		errdetail("The transaction was only prepared, and will be rolled back.");
		own.wait_was_canceled = true;
	}
}

/* ---- the three transactions ---- */

/* Returns the previous user. */
static Oid
become(Oid user)
{
	Oid			previous;
	int			context;

	GetUserIdAndSecContext(&previous, &context);
	SetUserIdAndSecContext(user, context);
	return previous;
}

static void
set_local(const char *name, const char *value)
{
	(void) set_config_option(name, value, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, ERROR, false);
}

/* See suspend_lock_timeout() in commit_gate.c.  That cannot be used here, since SET and its undoing would overwrite it. */
static void
stop_lock_timeout(void)
{
	if (LockTimeout != 0)
		set_local("lock_timeout", "0");
}

/* The session's defaults and limits are meant for its own transactions. */
static void
start_internal_transaction(void)
{
	StartTransactionCommand();
	XactIsoLevel = XACT_READ_COMMITTED;
	XactReadOnly = false;
	stop_transaction_timeout();
}

/* There is a place for each connection, so only orphans and background workers can use them up. */
static PreparedCommit *
take_place(PreparedId id)
{
	PreparedCommit commit = {.xid = GetTopFullTransactionId(), .cluster_id = QuorumShmem->identity.cluster_id,
	.id = id, .after_index = turn_chosen_index()};
	Deadline	deadline = quorum_commit_timeout_ms > 0 ? deadline_in_ms(quorum_commit_timeout_ms) : NO_DEADLINE;
	PreparedCommit *place;

	while ((place = prepared_commit_add(&commit)) == NULL)
		if (!wait_until(deadline, PLACE_POLL_MS, WAIT_TURN))
			ereport(ERROR,
					(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
					 errmsg("too many transactions with replicated and local changes are waiting for their outcome"),
					 errdetail("This transaction was rolled back."),
					 errhint("Check quorum.problems, and retry the transaction.")));
	return place;
}

/* Invariant 1: the server flushes the record, whatever synchronous_commit says. */
static void
prepare_transaction(void)
{
	ErrorContextCallback explanation = {.callback = explain_message, .previous = error_context_stack};
	char		name[GIDSIZE];

	prepared_commit_name(own_prepared_commit, name);
	if (!block_commit_take_block())
	{
		/* The server prepares only blocks.  This makes one of the running transaction, and commits nothing. */
		BeginTransactionBlock();
		CommitTransactionCommand();
	}
	(void) PrepareTransactionBlock(name);
	error_context_stack = &explanation;
	CommitTransactionCommand();
	error_context_stack = explanation.previous;
	Assert(own.stage == STAGE_PREPARED);
}

void
mixed_commit_prepare(PreparedId id)
{
	char	   *token = MemoryContextStrdup(commit_memory(), quorum_token);
	int			timeout_ms = quorum_commit_timeout_ms;
	Oid			user = GetUserId();
	List	   *settings = changed_settings_list();

	Assert(own.stage == STAGE_NONE && !IsSubTransaction());
	temporary_objects_before_prepare();
	mark_prepared();
	pending_notifications_withdraw();
	own.synchronous_commit = synchronous_commit;
	own_prepared_commit = take_place(id);
	own.stage = STAGE_PREPARING;
	commit_memory_move(TopMemoryContext);
	lock_blockers_stand_for(LOCAL_XID(MyProc));

	/* PREPARE and ROLLBACK PREPARED would advance a subscription, which would then skip the transaction. */
	own.origin_lsn = SESSION_ORIGIN_LSN;
	SESSION_ORIGIN_LSN = InvalidXLogRecPtr;
	prepare_transaction();

	/* SET LOCAL has ended.  The role owns the idempotency key, and decides what an error may show. */
	start_internal_transaction();
	own.user = GetUserId();
	own.reverts_settings = settings != NIL;
	changed_settings_revert(settings);
	stop_lock_timeout();
	if (strcmp(token, quorum_token) != 0)
		set_local("quorum.token", token);
	if (timeout_ms != quorum_commit_timeout_ms)
		set_local("quorum.commit_timeout", psprintf("%d", timeout_ms));
	(void) become(user);

	/* Nothing has left this node yet, so whatever has asked the transaction to stop can have its way. */
	if (own.is_marked)
	{
		own.mark.transaction = LOCAL_XID(MyProc);
		(void) abort_mark_set(MyProcPid, MyBackendId, &own.mark);	/* the proposal is refused */
	}
	else if (own.wait_was_canceled)
		QueryCancelPending = InterruptPending = true;
	CHECK_FOR_INTERRUPTS();
}

void
mixed_commit_finish(void)
{
	static const char *const levels[] = {
		[SYNCHRONOUS_COMMIT_OFF] = "off",
		[SYNCHRONOUS_COMMIT_LOCAL_FLUSH] = "local",
		[SYNCHRONOUS_COMMIT_REMOTE_WRITE] = "remote_write",
		[SYNCHRONOUS_COMMIT_REMOTE_FLUSH] = "on",
		[SYNCHRONOUS_COMMIT_REMOTE_APPLY] = "remote_apply"
	};

	/* Invariant 3.  COMMIT PREPARED follows in the WAL, and flushes this commit too. */
	Assert(own.stage == STAGE_PREPARED);
	if (own.reverts_settings)
		changed_settings_settle(false);
	own.reverts_settings = false;
	(void) become(own.user);
	SESSION_ORIGIN_LSN = own.origin_lsn;
	set_local("synchronous_commit", "off");
	CommitTransactionCommand();

	start_internal_transaction();
	stop_lock_timeout();
	if (synchronous_commit != own.synchronous_commit)
		set_local("synchronous_commit", levels[own.synchronous_commit]);
	pending_notifications_send();
	kept_files_before_commit_prepared();
	prepared_commit_finish(own_prepared_commit, true);
	own_prepared_commit = NULL;
	own.stage = STAGE_DONE;
	marked_commits_note_prepared_commit();
	commit_memory_move(TopTransactionContext);
	if (own.changes_catalogs)
	{
		read_round_note_catalog_change(false);
		ApplyLauncherWakeupAtCommit();	/* a new subscription's wakeup came too early */
	}
}

void
mixed_commit_abandon(void)
{
	if (own.stage == STAGE_PREPARED)
		own.stage = STAGE_ABANDONED;
}

pg_attribute_hot bool
mixed_commit_is_done(void)
{
	return own.stage == STAGE_DONE;
}

/* ---- events ---- */

pg_attribute_hot bool
mixed_commit_hides_event(XactEvent event)
{
	if (own_prepared_commit == NULL)
		return false;
	if (event == XACT_EVENT_PRE_PREPARE)
	{
		SharedInvalidationMessage *messages;
		bool		concerns_init_file;

		own.changes_catalogs = xactGetCommittedInvalidationMessages(&messages, &concerns_init_file) > 0;
		own.user = become(BOOTSTRAP_SUPERUSERID);	/* its owner, so that no ordinary role can end it */
	}
	else if (event == XACT_EVENT_PREPARE)
	{
		own.stage = STAGE_PREPARED;
		(void) become(own.user);
		own.is_marked = abort_mark_take_at_end(&own.mark);
		if (own.is_marked)
			session_signal_settle();
	}
	return event != XACT_EVENT_ABORT;
}

/* Follows the gate's step, which has abandoned the entry if that may have left this node. */
pg_attribute_hot void
mixed_commit_xact(XactEvent event)
{
	PreparedCommit *commit = own_prepared_commit;
	Stage		stage = own.stage;

	if (stage == STAGE_NONE || (event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT))
		return;
	if (own.reverts_settings)
	{
		changed_settings_settle(true);
		(void) become(GetOuterUserId());	/* the abort has restored the user that the first transaction left */
	}
	memset(&own, 0, sizeof(own));
	own_prepared_commit = NULL;
	commit_memory_move(TopTransactionContext);
	if (stage == STAGE_PREPARING)
		prepared_commit_forget(commit);
	else if (stage == STAGE_PREPARED)
		prepared_commit_finish(commit, false);	/* invariant 4 */
	else if (stage == STAGE_ABANDONED)
	{
		temporary_objects_note_orphan();
		prepared_commit_make_orphan(commit);
	}
	lock_blockers_stand_for(InvalidLocalTransactionId);
}
