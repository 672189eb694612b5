/*
 * worker_hooks.c
 *	  What PostgreSQL's logical replication workers do in addition for a cluster subscription.
 *
 * They have no hooks.  But each commits a transaction before it connects, so a PRE_COMMIT callback
 * sees both its start and its progress.  And each talks to the publisher through the table
 * WalReceiverFunctions, which this process replaces by a copy with five functions wrapped.
 *
 * Process: apply, parallel apply, table sync and sequence sync workers of subscriptions in the quorum
 * database.
 *
 * Locks: ACCESS SHARE on the subscription, from before a commit that is recorded; see the README.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_subscription.h"
#include "catalog/pg_subscription_rel.h"
#include "miscadmin.h"
#include "replication/origin.h"
#include "replication/slot.h"
#include "replication/walreceiver.h"
#include "replication/worker_internal.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/util/compat_replication.h"
#include "base/util/hook_call.h"
#include "replica/subscriptions/commit_groups.h"
#include "replica/subscriptions/local_copy.h"
#include "replica/subscriptions/manager.h"
#include "replica/subscriptions/registry.h"
#include "replica/subscriptions/subscriptions.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/rows/written_tables.h"

#define DROP_SLOT_COMMAND "DROP_REPLICATION_SLOT "

#if PG_VERSION_NUM >= 170000
#define OPEN_RELATION_WARNING "resource was not closed: relation "
#else
#define OPEN_RELATION_WARNING "relcache reference leak: relation "
#endif

static struct
{
	bool		has_started;
	char	   *id;				/* NULL: the subscription is this node's own */
	int64		term;			/* in which that was found out */
	uint32		adoptions;		/* how many there had been by then */
	XLogRecPtr	seen_lsn;		/* the origin's LSN at the end of the last transaction */
	char	   *sync_slot;		/* the slot of an earlier attempt at this table sync, or NULL */
	bool		has_dropped_slot;	/* at the end of this table sync */
}			worker;

static WalReceiverFunctionsType server_functions;
static WalReceiverFunctionsType wrapped_functions;

static bool
syncs_table(void)
{
	return OidIsValid(MyLogicalRepWorker->relid);
}

static bool
is_parallel_worker(void)
{
#if PG_VERSION_NUM >= 160000
	return am_parallel_apply_worker();
#else
	return false;
#endif
}

/* An error would be counted against the subscription, and could disable it. */
static void
exit_worker(void)
{
	ereport(LOG,
			(errmsg("logical replication worker for subscription \"%s\" will stop because the "
					"subscription follows the leader", MySubscription->name),
			 errdetail("This node does not lead, or has not taken the subscription over in this "
					   "leader term.")));
	subscriptions_request_manager(0);
	proc_exit(0);
}

static void
exit_if_term_has_ended(void)
{
	if (worker.id != NULL && current_term() != worker.term)
		exit_worker();
}

/* A condition for this worker's row of quorum.subscription_progress. */
static char *
own_row(void)
{
	Oid			relid = MyLogicalRepWorker->relid;

	if (!syncs_table())
		return psprintf("id = '%s' AND " IS_MAIN_PROGRESS, worker.id);
	if (get_rel_name(relid) == NULL)
		elog(ERROR, "cache lookup failed for relation %u", relid);
	return psprintf("id = '%s' AND schema_name = %s AND table_name = %s", worker.id,
					quote_literal_cstr(get_namespace_name(get_rel_namespace(relid))),
					quote_literal_cstr(get_rel_name(relid)));
}

/* ---- which kind of subscription ---- */

/* The node's own subscription may be adopted while it runs, even by a commit that is abandoned. */
static bool
role_may_have_changed(void)
{
	return worker.id == NULL &&
		(worker.adoptions != subscriptions_adoption_count() || worker.term != current_term());
}

/* The caller has locked the subscription, so no adoption is under way. */
static void
find_role(void)
{
	SubscriptionRole role;

	worker.adoptions = subscriptions_adoption_count();
	worker.term = current_term();
	role = registry_role_of(MySubscription->oid);
	if (role.is_duplicate || (role.id != NULL && role.term != worker.term))
		exit_worker();
	if (role.id == NULL)
		return;
	worker.id = MemoryContextStrdup(TopMemoryContext, role.id);

	/* Workers of one subscription update the same rows, one after the other. */
	SetConfigOption("default_transaction_isolation", "read committed", PGC_SUSET, PGC_S_OVERRIDE);

	/* PostgreSQL applies changes in a read-only database too, so progress must be recorded there. */
	SetConfigOption("default_transaction_read_only", "off", PGC_SUSET, PGC_S_OVERRIDE);
	XactReadOnly = false;
}

static void
resume_from_rows(void)
{
	SqlResult	row;

	/* Within a leader term the copy stays equal to the rows, unless the catalogs are edited. */
	registry_catch_up();
	if ((worker.term == TERM_MULTI_PRIMARY || !syncs_table()) &&
		!registry_matches(worker.id, MySubscription->oid))
		exit_worker();
	row = registry_query("SELECT lsn, state, sync_slot FROM quorum.subscription_progress WHERE %s",
						 own_row());
	if (row.row_count == 0)
		exit_worker();
	if (sql_text(&row, 0, 2) != NULL)
		worker.sync_slot = MemoryContextStrdup(TopMemoryContext, sql_text(&row, 0, 2));
	if (!syncs_table() || sql_text(&row, 0, 1)[0] == SUBREL_STATE_FINISHEDCOPY)
		local_copy_set_origin(MySubscription->oid, MyLogicalRepWorker->relid,
							  lsn_of_text(sql_text(&row, 0, 0)));
	exit_if_term_has_ended();
}

/* ---- recording progress ---- */

static void
require_one_row(SqlResult updated)
{
	exit_if_term_has_ended();
	if (updated.processed != 1)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not record the progress of subscription \"%s\"", MySubscription->name),
				 errdetail("The cluster has applied this transaction already, or its table was just renamed."),
				 errhint("The worker restarts from the progress that the cluster has recorded.")));
}

static void
record_lsn(XLogRecPtr lsn)
{
	require_one_row(registry_query("UPDATE quorum.subscription_progress SET lsn = '%X/%X'"
								   " WHERE %s AND lsn < '%X/%X'",
								   LSN_FORMAT_ARGS(lsn), own_row(), LSN_FORMAT_ARGS(lsn)));
}

static void
record_sync_state(void)
{
	char		slot[NAMEDATALEN];
	XLogRecPtr	lsn;
	char	   *change;
	const char *from;
	char		state;

	CommandCounterIncrement();
	state = GetSubscriptionRelState(MySubscription->oid, MyLogicalRepWorker->relid, &lsn);
	if (state == SUBREL_STATE_DATASYNC)
	{
		/* The slot of an earlier attempt has been dropped, and this one's is yet to be created. */
		ReplicationSlotNameForTablesync(MySubscription->oid, MyLogicalRepWorker->relid, slot, sizeof(slot));
		worker.sync_slot = NULL;
		change = psprintf("sync_slot = '%s'", slot);
		from = "'i', 'd'";
	}
	else
	{
		if (state == SUBREL_STATE_FINISHEDCOPY)
			lsn = replorigin_session_get_progress(false);
		change = psprintf("lsn = '%X/%X'", LSN_FORMAT_ARGS(lsn));
		from = state == SUBREL_STATE_FINISHEDCOPY ? "'d'" : "'f'";
	}
	require_one_row(registry_query("UPDATE quorum.subscription_progress SET state = '%c', %s"
								   " WHERE %s AND state IN (%s)", state, change, own_row(), from));
}

static void
record_ready_tables(void)
{
	(void) registry_query("UPDATE quorum.subscription_progress AS p SET state = 'r', lsn = sr.srsublsn"
						  " FROM pg_subscription_rel AS sr JOIN pg_class AS c ON c.oid = sr.srrelid"
						  " JOIN pg_namespace AS n ON n.oid = c.relnamespace"
						  " WHERE p.id = '%s' AND p.state = 's' AND sr.srsubid = %u AND sr.srsubstate = 'r'"
						  " AND p.schema_name = n.nspname AND p.table_name = c.relname",
						  worker.id, MySubscription->oid);
}

/* After SKIP has been used up, or disable_on_error has taken effect. */
static void
record_switches(void)
{
	require_one_row(registry_query("UPDATE quorum.subscription AS r"
								   " SET enabled = s.subenabled, skip_lsn = s.subskiplsn"
								   " FROM pg_subscription AS s WHERE r.id = '%s' AND s.oid = %u",
								   worker.id, MySubscription->oid));
}

/*
 * The apply worker may by now hold the subscription's lock and wait for this process to exit, where
 * the deadlock detector cannot see it.  So do not queue behind an ALTER SUBSCRIPTION: a name that
 * stays in the row only costs another attempt to drop the slot.
 */
static void
record_dropped_slot(void)
{
	LOCKTAG		tag;

	worker.has_dropped_slot = false;
	SET_LOCKTAG_OBJECT(tag, InvalidOid, SubscriptionRelationId, MySubscription->oid, 0);
	if (LockAcquire(&tag, AccessShareLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
		return;
	exit_if_term_has_ended();
	(void) registry_query("UPDATE quorum.subscription_progress SET sync_slot = NULL WHERE %s", own_row());
}

static bool
has_changed(Oid catalog)
{
	return !row_counts_are_zero(written_rows_of(catalog));
}

static void
record_transaction(void)
{
	XLogRecPtr	lsn = SESSION_ORIGIN_LSN;
	bool		has_written = TransactionIdIsValid(GetTopTransactionIdIfAny());
	bool		changes_tables = has_written && has_changed(SubscriptionRelRelationId);
	bool		changes_switches = has_written && has_changed(SubscriptionRelationId);
	bool		advances;

	/* It sets sequences as setval() does, also backward, but without a call that the hooks would see. */
	if (changes_tables && am_sequencesync_worker())
		local_effects_note_function(F_SETVAL_REGCLASS_INT8_BOOL);
	if (worker.has_dropped_slot)
		record_dropped_slot();
	if (syncs_table() && MyLogicalRepWorker->relstate == SUBREL_STATE_SYNCDONE &&
		!changes_tables && !changes_switches)
		return;

	/*
	 * The apply worker records even a transaction whose changes it has all left to a table sync.  That
	 * sync must catch up beyond the transaction, also when the apply worker restarts before it has.
	 */
	advances = lsn != InvalidXLogRecPtr && lsn != worker.seen_lsn && (has_written || !syncs_table());
	if (!changes_tables && !changes_switches && !role_may_have_changed() &&
		(worker.id != NULL ? !advances : capture_is_empty()))
		return;
	exit_if_term_has_ended();
	LockSharedObject(SubscriptionRelationId, MySubscription->oid, 0, AccessShareLock);
	if (role_may_have_changed())
		find_role();
	if (worker.id == NULL)
		return;
	if (changes_switches)
		record_switches();
	if (advances)
		record_lsn(lsn);
	if (changes_tables && syncs_table())
		record_sync_state();
	else if (changes_tables && am_sequencesync_worker())
		registry_record_sequences(worker.id, MySubscription->oid);
	else if (changes_tables)
		record_ready_tables();

	/* Terms never return, so this transaction began in the worker's.  The pre-commit wait checks the rest. */
	exit_if_term_has_ended();
}

/* ---- the connection to the publisher ---- */

/* The callers are between transactions. */
static void
run_empty_transaction(void)
{
	MemoryContext context = CurrentMemoryContext;

	StartTransactionCommand();
	CommitTransactionCommand();
	MemoryContextSwitchTo(context);
}

/* Called at least once a second, so a former leader soon releases the publisher's slot. */
static int
receive(WalReceiverConn *connection, char **buffer, pgsocket *wait_socket)
{
	if (role_may_have_changed() && !IsTransactionOrTransactionBlock())
		run_empty_transaction();
	exit_if_term_has_ended();
	return commit_groups_receive(connection, buffer, wait_socket, worker.id != NULL && !syncs_table());
}

/* Of table syncs that ended, but whose workers did not get to drop them. */
static void
drop_leftover_slots(WalReceiverConn *connection)
{
	MemoryContext context = CurrentMemoryContext;
	SqlResult	slots;

	StartTransactionCommand();
	MemoryContextSwitchTo(context);
	slots = registry_query("SELECT sync_slot FROM quorum.subscription_progress"
						   " WHERE id = '%s' AND state IN ('s', 'r') AND sync_slot IS NOT NULL", worker.id);
	CommitTransactionCommand();
	for (uint64 i = 0; i < slots.row_count; i++)
	{
		ReplicationSlotDropAtPubNode(connection, sql_text(&slots, i, 0), true);
		StartTransactionCommand();
		LockSharedObject(SubscriptionRelationId, MySubscription->oid, 0, AccessShareLock);
		exit_if_term_has_ended();
		(void) registry_query("UPDATE quorum.subscription_progress SET sync_slot = NULL"
							  " WHERE id = '%s' AND sync_slot = %s",
							  worker.id, quote_literal_cstr(sql_text(&slots, i, 0)));
		CommitTransactionCommand();
	}
	MemoryContextSwitchTo(context);
}

static bool
start_streaming(WalReceiverConn *connection, const WalRcvStreamOptions *options)
{
	WalRcvStreamOptions changed = *options;

	exit_if_term_has_ended();
	if (worker.id != NULL && !syncs_table())
		drop_leftover_slots(connection);
	if (worker.sync_slot != NULL)
		changed.slotname = worker.sync_slot;
	return (server_functions.walrcv_startstreaming) (connection, &changed);
}

/* A table sync has just updated its state to SYNCDONE, and drops its slot next: commit in between. */
static void
end_streaming(WalReceiverConn *connection, TimeLineID *next_timeline)
{
	if (syncs_table() && IsTransactionState() && (worker.id != NULL || role_may_have_changed()))
	{
		CommitTransactionCommand();
		StartTransactionCommand();
	}
	(server_functions.walrcv_endstreaming) (connection, next_timeline);
}

static WalRcvExecResult *
execute(WalReceiverConn *connection, const char *query, const int column_count, const Oid *types)
{
	WalRcvExecResult *result;

	if (worker.id == NULL || !syncs_table() ||
		strncmp(query, DROP_SLOT_COMMAND, strlen(DROP_SLOT_COMMAND)) != 0)
		return (server_functions.walrcv_exec) (connection, query, column_count, types);
	exit_if_term_has_ended();
	if (worker.sync_slot != NULL)
		query = psprintf(DROP_SLOT_COMMAND "%s WAIT", quote_identifier(worker.sync_slot));
	result = (server_functions.walrcv_exec) (connection, query, column_count, types);
	worker.has_dropped_slot = result->status == WALRCV_OK_COMMAND &&
		MyLogicalRepWorker->relstate == SUBREL_STATE_SYNCDONE;
	return result;
}

static void
wrap_connection(void)
{
	server_functions = wrapped_functions = *WalReceiverFunctions;
	commit_groups_start(&server_functions);
	wrapped_functions.walrcv_receive = receive;
	wrapped_functions.walrcv_send = commit_groups_send;
	wrapped_functions.walrcv_startstreaming = start_streaming;
	wrapped_functions.walrcv_endstreaming = end_streaming;
	wrapped_functions.walrcv_exec = execute;
	WalReceiverFunctions = &wrapped_functions;
}

/* ---- messages ---- */

/*
 * When a worker routes a row to a partition with an AFTER trigger, such as the capture trigger,
 * PostgreSQL opens the partition once more and leaves it to the commit, which closes it with a
 * warning.  One warning for each row floods the log.  It also fills the error queue of a parallel
 * apply worker, which then waits for ever.
 */
void
subscriptions_filter_message(ErrorData *error)
{
	commit_groups_filter_message(error);
	if (!worker.has_started || error->elevel != WARNING || error->message == NULL ||
		strncmp(error->message, OPEN_RELATION_WARNING, strlen(OPEN_RELATION_WARNING)) != 0)
		return;
	error->output_to_server = false;
	error->output_to_client = false;
}

/* ---- the callback ---- */

static void
start_worker(void)
{
	worker.has_started = true;
	LockSharedObject(SubscriptionRelationId, MySubscription->oid, 0, AccessShareLock);
	find_role();
	if (is_parallel_worker() || am_sequencesync_worker())
		return;					/* neither has an origin of its own, or receives a stream */
	if (worker.id != NULL)
		resume_from_rows();
	wrap_connection();
}

pg_attribute_hot void
subscription_workers_xact(XactEvent event)
{
	if (MySubscription == NULL || proc_exit_inprogress)
		return;
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT)
		commit_groups_end(event == XACT_EVENT_COMMIT);
	if (event != XACT_EVENT_PRE_COMMIT)
		worker.seen_lsn = SESSION_ORIGIN_LSN;
	else if (worker.has_started)
		record_transaction();
	else if (in_quorum_database())
		start_worker();
}
