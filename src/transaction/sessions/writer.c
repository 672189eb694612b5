/*
 * writer.c
 *	  Shows sessions whether this node is the primary in single-primary mode, so that a driver can
 *	  find the primary in its list of hosts.  Runs in client backends.
 *
 * On other nodes, a session reports in_hot_standby = on, which libpq reads, and answers "on" to SHOW
 * transaction_read_only, which other drivers ask.  It also has default_transaction_read_only = on,
 * unless its database, role or client overrides that.  The node looks like a standby, but tables
 * that are not replicated can still be written.  A server that does not know the write mode may give
 * the same two answers (report_standby.h), but its default stays as it is.
 *
 * When the node becomes the primary, the session reports that with its next ReadyForQuery, as after
 * a promotion.  When the node stops being the primary, the session is terminated (57P01) as in a
 * shutdown.  Otherwise a pool would keep the connection and get errors forever.
 *
 * A login waits while the primary is unknown, so a client that lost its connection finds the new
 * primary with a single connect().  Members of quorum_writer are refused with 57P03 wherever they
 * could not write, so that a pooler or load balancer that cannot choose a host tries the next one.
 *
 * In either write mode, a login also waits while a node that has just started looks for its quorum.
 * Waiting in the first write instead would hold row locks that the node needs to catch up.
 *
 * Peers, administrators, walsenders and sessions in databases that are not replicated are exempt
 * from these reports and from termination.  They are not exempt from writer_begin_precommit(), which
 * applies to every process that writes through the executor.
 *
 * Invariant: transaction_term identifies the leader term that this node held when the
 * transaction's first statement began, or is NO_LEADER_TERM.
 *
 * Locks: none.
 */
#include "postgres.h"
#undef ENABLE_GSS				/* libpq-be.h would need missing headers; Port is the same without */

#include "access/parallel.h"
#include "access/stratnum.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "executor/executor.h"
#include "libpq/auth.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "postmaster/bgworker.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "base/catalog/instance.h"
#include "base/catalog/own_database.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/identity.h"
#include "base/node/log_format.h"
#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/compat_query.h"
#include "base/util/compat_settings.h"
#include "base/util/conninfo.h"
#include "base/util/hook_call.h"
#include "base/util/wait.h"
#include "base/util/wait_events.h"
#include "ipc/apply/rows_to_keep.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/turn.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/report_standby.h"
#include "transaction/sessions/stale_rows.h"
#include "transaction/sessions/writer.h"

#define ELECTION_WAIT_MS 3000
#define WAKE_UP_MS 100			/* changes are broadcast, but expiry of valid_until_ms is not */

/* Overrides postgresql.conf, but not the settings of a database, role or client. */
#define DEFAULT_SOURCE PGC_S_ARGV
#define WRITER_ROLE "quorum_writer"

static GucShowHook others_show_standby = NULL;
static GucShowHook others_show_read_only = NULL;

static TermSession *session = NULL;	/* NULL if this process is exempt */
static bool awaits_tag = false;	/* exempt only as long as its database has no tag */
static bool configured_read_only = false;	/* the default before we override it */
static bool overrides_default = false;
static bool reports_standby = false;	/* what the client was last sent */

static LocalTransactionId seen_transaction = InvalidLocalTransactionId;
static uint64 transaction_term = NO_LEADER_TERM;
static bool writes_rows = false;
static bool acts_as_client = false;
static bool changes_cluster = false;	/* see writer_outlive_change() */

/* ---- the state of the leader term ---- */

static bool
is_single_primary(void)
{
	return LeaderTermShmem != NULL && pg_atomic_read_u32(&LeaderTermShmem->writes) == WRITES_LEADER;
}

/*
 * True until the consensus worker has read the write mode from the log after a server start.  Until
 * then, this node must not appear to accept writes.
 */
static bool
write_mode_is_unknown(void)
{
	return LeaderTermShmem != NULL &&
		pg_atomic_read_u32(&LeaderTermShmem->writes) == LEADER_TERM_WRITES_UNKNOWN && identity_exists();
}

/* A new node learns of no election until its initial sync has ended. */
static bool
is_in_initial_sync(void)
{
	/* The sync is pending before the journal is read, and the identity is published after that. */
	return rows_to_keep_pending() && *(volatile uint32 *) &QuorumShmem->identity.node_id != 0;
}

/* The consensus worker is about to read the log, and has reported no error; or it is looking for a quorum. */
static bool
is_starting(void)
{
	if (write_mode_is_unknown())
		return *(volatile char *) QuorumShmem->last_error == '\0';
	pg_read_barrier();			/* the flag was set before the write mode */
	return pg_atomic_read_u32(&LeaderTermShmem->awaits_first_quorum) != 0;
}

static void
wait_for_change(int longest_ms)
{
	(void) ConditionVariableTimedSleep(&LeaderTermShmem->changed, longest_ms, quorum_wait(WAIT_WRITER));
}

static bool
writer_is_unknown(void)
{
	return is_starting() || (is_single_primary() && pg_atomic_read_u32(&LeaderTermShmem->is_settled) == 0);
}

/* The wait is limited, because there may be no quorum. */
static void
wait_while(bool (*condition) (void))
{
	Deadline	deadline = deadline_in_ms(ELECTION_WAIT_MS);

	while (condition() && !is_in_initial_sync() && !deadline_has_passed(deadline))
		wait_for_change(WAKE_UP_MS);
	ConditionVariableCancelSleep();
}

static void
wait_for_election(void)
{
	wait_while(writer_is_unknown);
}

void
writer_await_start(void)
{
	wait_while(is_starting);
}

static bool
term_is_overdue(void)
{
	return transaction_term != NO_LEADER_TERM && pg_atomic_read_u64(&LeaderTermShmem->held_index) == transaction_term &&
		leader_term_now_ms() > pg_atomic_read_u64(&LeaderTermShmem->valid_until_ms);
}

/*
 * Waits while the consensus worker has not heard from a majority for too long.  The other nodes may
 * already have a new primary, and a lock taken here would then protect nothing, so no statement
 * starts until that is known.  Writes are certified by the log in any case.
 */
static void
wait_for_renewal(void)
{
	if (!term_is_overdue())
		return;
	while (term_is_overdue())
		wait_for_change(WAKE_UP_MS);
	ConditionVariableCancelSleep();
}

/* ---- messages about the primary ---- */

char *
writer_address(void)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	char	   *text = NULL;

	shmem_get_status(status);
	for (int i = 0; i < status->member_count; i++)
	{
		char	   *host;
		char	   *port;

		if (status->leader_id == 0 || status->members[i].node_id != status->leader_id)
			continue;
		conninfo_address_as_values(linitial(conninfo_addresses(status->members[i].conninfo)), &host, &port);
		text = psprintf("node \"%s\", host=%s port=%s", status->members[i].node_name, host, port);
	}
	pfree(status);
	return text;
}

static int
put_writer_address(void)
{
	char	   *address = writer_address();
	NodeStatus *status = palloc(sizeof(NodeStatus));

	if (address != NULL)
		return errdetail("The leader is %s.", address);
	shmem_get_status(status);
	if (status->voters_reachable >= status->quorum_size)
		return errdetail("There is no leader at the moment.");
	return errdetail("There is no leader at the moment: %d of %d voters can be reached from this node; %d are needed.",
					 status->voters_reachable, status->voter_count, status->quorum_size);
}

pg_noreturn static void
report_not_writer(void)
{
	if (pg_atomic_read_u32(&QuorumShmem->removed) != 0)
		gate_report_no_writes();
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("only the leader takes writes to replicated tables, and this node does not lead"),
			 put_writer_address(),
			 errhint("Connect with all nodes in the connection string and "
					 "target_session_attrs=read-write, as returned by quorum.connection_string().")));
}

void
writer_report_change(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not commit: the cluster has changed its writer since the transaction began"),
			 put_writer_address(),
			 errhint("Retry the transaction, on a new connection if this one is ended.")));
}

/* ---- what the session reports ---- */

static bool
is_reader(void)
{
	return session != NULL && pg_atomic_read_u32(&session->may_write) == 0;
}

bool
writer_reports_standby(void)
{
	VirtualTransactionId leader;
	TermSession *slot;

	if (!IsParallelWorker() || LeaderTermShmem == NULL || MyProc->lockGroupLeader == NULL)
		return is_reader();

	/* A parallel worker answers for its session, which has not taken its slot if it is exempt. */
	GET_VXID_FROM_PGPROC(leader, *MyProc->lockGroupLeader);
	slot = &LeaderTermShmem->sessions[VXID_BACKEND_ID(leader)];
	return pg_atomic_read_u32(&slot->pid) == (uint32) MyProc->lockGroupLeader->pid &&
		pg_atomic_read_u32(&slot->may_write) == 0;
}

static const char *
show_in_hot_standby(void)
{
	if (writer_reports_standby())
		return "on";
	return others_show_standby != NULL ? others_show_standby() : RecoveryInProgress() ? "on" : "off";
}

/* A standby answers "on" whatever the defaults are.  The transaction's real mode is not changed. */
static const char *
show_transaction_read_only(void)
{
	if (writer_reports_standby())
		return "on";
	return others_show_read_only != NULL ? others_show_read_only() : XactReadOnly ? "on" : "off";
}

/*
 * Brings the client's view up to date with may_write, and makes the session read-only by default or
 * not.  A statement outside a block already has a snapshot, which may predate the change, so it keeps
 * its mode.
 */
static void
report_role(bool is_follower)
{
	if (overrides_default != is_follower)
	{
		overrides_default = is_follower;
		SetConfigOption("default_transaction_read_only", is_follower || configured_read_only ? "on" : "off",
						PGC_USERSET, DEFAULT_SOURCE);
		if (!FirstSnapshotSet)
			XactReadOnly = DefaultXactReadOnly; /* as StartTransaction() would have done */
	}
	if (reports_standby != is_reader())
	{
		/* This marks the setting as changed.  The reported value comes from show_in_hot_standby(). */
		reports_standby = !reports_standby;
		SetConfigOption("in_hot_standby", "false", PGC_INTERNAL, PGC_S_OVERRIDE);
	}
}

/*
 * Returns the leader term that this node holds.  The session is marked as a writer before the term
 * is read, because the process that ends a term looks for such marks afterwards.
 */
static uint64
read_held_term(bool as_writer)
{
	uint64		held;

	if (session != NULL && as_writer)
		pg_atomic_write_u32(&session->may_write, 1);
	pg_memory_barrier();
	held = pg_atomic_read_u64(&LeaderTermShmem->held_index);
	if (session != NULL && as_writer && held == NO_LEADER_TERM)
		pg_atomic_write_u32(&session->may_write, 0);
	return held;
}

/* Does the node look like a standby although it is no follower in single-primary mode? */
static bool
must_report_standby(void)
{
	/* Without access to the catalogs, as during authentication, the decision is left for later. */
	if (!OidIsValid(MyDatabaseId) || !IsTransactionState())
		return true;

	/* The mode is read last, because the consensus worker may publish it at any moment. */
	return database_reports_standby() || is_single_primary();
}

/* For a session that is not marked as a writer, while the node is not in single-primary mode. */
static void
write_unless_standby(void)
{
	if (writer_is_multi_primary() || !must_report_standby())
		pg_atomic_write_u32(&session->may_write, 1);
	report_role(false);
}

/*
 * Terminates a session that was spared until the end of its last transaction, if the consensus
 * worker has not done so yet.  Its advisory locks may have excluded nobody in the meantime.
 */
static void
end_if_outdated(void)
{
	if (session == NULL || pg_atomic_read_u32(&session->outdated_pid) != (uint32) MyProcPid)
		return;
	leader_term_end_session(session, MyProcPid);
	CHECK_FOR_INTERRUPTS();
}

static void
leave_session(int code, Datum argument)
{
	pg_atomic_write_u32(&session->may_write, 0);
	pg_atomic_write_u32(&session->in_precommit, 0);
	pg_atomic_write_u32(&session->pid, 0);
}

static void
enter_session(void)
{
	Assert(session == NULL);
	wait_for_election();
	awaits_tag = false;
	session = &LeaderTermShmem->sessions[MyBackendId];
	pg_atomic_write_u32(&session->may_write, 0);
	pg_atomic_write_u32(&session->in_precommit, 0);
	pg_atomic_write_u32(&session->pid, (uint32) MyProcPid);
	on_shmem_exit(leave_session, (Datum) 0);
	configured_read_only = DefaultXactReadOnly;
	if (!is_single_primary())
		write_unless_standby();
	else
		report_role(read_held_term(true) == NO_LEADER_TERM);
}

/*
 * The database has become replicated since the login, at which the session reported that it could
 * write.  If it cannot, it ends like a session of a former primary.
 */
static void
enter_open_session(void)
{
	enter_session();
	if (!is_reader())
		return;
	leader_term_end_session(session, MyProcPid);
	CHECK_FOR_INTERRUPTS();
}

/* Called before the first statement of a transaction does anything. */
static void
transaction_begins(void)
{
	bool		was_reader;

	if (unlikely(awaits_tag) && own_database_tag() != 0)
		enter_open_session();
	end_if_outdated();
	was_reader = is_reader();
	if (unlikely(reports_standby) && !was_reader)
		report_role(false);		/* after leader_term_admit_sessions() */
	seen_transaction = LOCAL_XID(MyProc);
	transaction_term = NO_LEADER_TERM;
	if (!is_single_primary())
	{
		if (was_reader)
			write_unless_standby();
		return;
	}
	if (session != NULL && !was_reader && pg_atomic_read_u64(&LeaderTermShmem->held_index) == NO_LEADER_TERM)
		wait_for_election();	/* this node may be starting a new term */
	transaction_term = read_held_term(!was_reader);
	if (transaction_term != NO_LEADER_TERM)
		own_database_check_name();	/* the session may be from the time when this node was a follower */
	if (was_reader)
	{
		if (transaction_term != NO_LEADER_TERM)
			pg_atomic_write_u32(&session->may_write, 1);
		report_role(transaction_term == NO_LEADER_TERM);
	}

	/* This follows the look at the term, because rows become stale before a term begins. */
	stale_rows_remove(ERROR);
}

/*
 * The apply worker and similar workers write what the log says, whichever node leads.  The workers
 * named here write as clients do.
 */
static bool
is_own_worker(void)
{
	return MyBgworkerEntry != NULL && !acts_as_client &&
		strcmp(MyBgworkerEntry->bgw_library_name, "pg_quorum") == 0 &&
		!worker_has_type(WORKER_SLOTS, MyBgworkerEntry->bgw_type) &&
		!worker_has_type(WORKER_SUBSCRIPTIONS, MyBgworkerEntry->bgw_type) &&
		!worker_has_type(WORKER_SERVICES, MyBgworkerEntry->bgw_type);
}

void
writer_act_as_client(void)
{
	acts_as_client = true;
}

pg_attribute_hot static void
statement_begins(void)
{
	if (LeaderTermShmem == NULL || IsParallelWorker() || MyProc == NULL || is_own_worker())
		return;
	if (seen_transaction != LOCAL_XID(MyProc))
		transaction_begins();
	if (transaction_term != NO_LEADER_TERM)
		wait_for_renewal();
}

/* ---- login ---- */

static bool
has_role(const char *user, const char *role)
{
	Oid			user_id = get_role_oid(user, true);
	Oid			role_id = get_role_oid(role, true);

	return OidIsValid(user_id) && OidIsValid(role_id) && is_member_of_role_nosuper(user_id, role_id);
}

/* During authentication, when the indexes of shared catalogs may not be usable yet. */
static bool
database_exists(const char *name)
{
	ScanKeyData key;

	ScanKeyInit(&key, Anum_pg_database_datname, BTEqualStrategyNumber, F_NAMEEQ, CStringGetDatum(name));
	return catalog_scan(DatabaseRelationId, InvalidOid, NULL, 1, &key) != NIL;
}

pg_noreturn static void
refuse_login(void)
{
	ereport(FATAL,
			(errcode(ERRCODE_CANNOT_CONNECT_NOW),
			 errmsg("this node takes no writes now"),
			 identity_exists() ? put_writer_address() :
			 errdetail("This server has the data of a cluster, but is not a member of it.")));
}

/* A health check names a database that does not exist, and must be answered without waiting. */
static void
refuse_where_none_writes(const char *database)
{
	if (strcmp(database, quorum_database) == 0 || (instance_is_replicated() && database_exists(database)))
		wait_for_election();
	if ((is_single_primary() || write_mode_is_unknown()) && pg_atomic_read_u64(&LeaderTermShmem->held_index) == NO_LEADER_TERM)
		refuse_login();
}

void
writer_note_login(Port *port, int status)
{
	if (status != STATUS_OK || am_walsender || LeaderTermShmem == NULL)
		return;
	if ((is_single_primary() || write_mode_is_unknown()) && has_role(port->user_name, WRITER_ROLE))
		refuse_where_none_writes(port->database_name);
	if (former_member_reports_standby() && has_role(port->user_name, WRITER_ROLE))
		refuse_login();
	if (has_role(port->user_name, "quorum_peer") || has_role(port->user_name, "quorum_admin"))
		return;
	if (strcmp(port->database_name, quorum_database) == 0)
		enter_session();
	else
		awaits_tag = true;
}

void
writer_end_login(void)
{
	if (awaits_tag && (own_database_tag() != 0 || database_was_replicated()))
		enter_session();
	else if (is_reader() && !is_single_primary())
		write_unless_standby();
	if (is_reader() && has_role(MyProcPort->user_name, WRITER_ROLE))
		refuse_login();
	if (own_database_tag() == 0)
		return;

	/* Now, when the session holds no lock that is in the way.  A failure is for the first statement. */
	if (!am_walsender)
		stale_rows_remove(DEBUG1);
}

/* ---- statements ---- */

/* Preempts PostgreSQL's read-only error, which would not say where the primary is. */
static void
check_written_tables(const QueryDesc *query)
{
	if (!XactReadOnly || !is_single_primary() || transaction_term != NO_LEADER_TERM || session == NULL)
		return;
	foreach_result_relation(index, query->plannedstmt)
	{
		RangeTblEntry *entry = list_nth_node(RangeTblEntry, query->plannedstmt->rtable, index - 1);

		if (replicated_table_by_relid(entry->relid) != NULL)
			report_not_writer();
	}
}

void
writer_check_channel(const char *statement)
{
	if (session != NULL && is_single_primary() && transaction_term == NO_LEADER_TERM)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("%s is for the leader, where listeners and notifications meet, and this "
						"node does not lead", statement),
				 put_writer_address()));
}

pg_attribute_hot void
writer_start(QueryCall *call)
{
	statement_begins();
	if ((call->flags & EXEC_FLAG_EXPLAIN_ONLY) == 0)
		check_written_tables(call->query);
	if (session != NULL && !changes_cluster)
		refuse_read_during_rejoin(call->query->plannedstmt);
	query_goes_on(call);
}

void
writer_utility(UtilityCall *call)
{
	statement_begins();
	if (IsA(call->statement->utilityStmt, ListenStmt))
		writer_check_channel("LISTEN");
	utility_goes_on(call);
}

/* ---- commit ---- */

pg_attribute_hot void
writer_xact(XactEvent event)
{
	if ((event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE) && session != NULL &&
		!changes_cluster)
		refuse_write_during_rejoin();
}

void
writer_check(void)
{
	if (writes_rows)
		return;
	statement_begins();			/* logical replication bypasses ExecutorStart */
	if (is_single_primary() && transaction_term == NO_LEADER_TERM)
		report_not_writer();
	writes_rows = true;
}

/*
 * The applied index is read first.  Every entry up to it has been delivered, and any new leader
 * term among them recorded.  So if our term is still current afterwards, no other term began up to
 * *base.
 */
bool
writer_begin_precommit(uint64 *base)
{
	*base = turn_applied_index();
	pg_memory_barrier();
	if (!writes_rows || !node_has_started())
		return false;

	/* writer_check() has made sure that transaction_term is not an earlier transaction's. */
	Assert(seen_transaction == LOCAL_XID(MyProc) || is_own_worker());
	if (!is_single_primary())
		return true;
	if (session != NULL)
		pg_atomic_write_u32(&session->in_precommit, 1);
	pg_memory_barrier();
	if (transaction_term == NO_LEADER_TERM || pg_atomic_read_u64(&LeaderTermShmem->held_index) != transaction_term ||
		pg_atomic_read_u64(&LeaderTermShmem->opened_index) != transaction_term)
		writer_report_change();
	return true;
}

void
writer_abandon_commit(void)
{
	if (writes_rows && is_single_primary())
		leader_term_invalidate(transaction_term);
}

pg_attribute_hot bool
writer_is_single_primary(void)
{
	return is_single_primary() && transaction_term != NO_LEADER_TERM;
}

uint64
writer_term(void)
{
	return writer_is_single_primary() ? transaction_term : NO_LEADER_TERM;
}

bool
writer_is_multi_primary(void)
{
	return LeaderTermShmem != NULL && pg_atomic_read_u32(&LeaderTermShmem->writes) == WRITES_ANY;
}

void
writer_outlive_change(void)
{
	changes_cluster = true;
	if (session != NULL)
		pg_atomic_write_u32(&session->in_precommit, 1);
}

pg_attribute_hot void
writer_end_precommit(void)
{
	writes_rows = false;
	changes_cluster = false;
	if (session != NULL)
		pg_atomic_write_u32(&session->in_precommit, 0);
}

/* ---- the end of a session ---- */

void
writer_word_message(ErrorData *error)
{
	if (error->elevel == FATAL && error->sqlerrcode == ERRCODE_ADMIN_SHUTDOWN && session != NULL && is_single_primary() &&
		pg_atomic_read_u32(&session->may_write) == 0 && pg_atomic_read_u32(&session->pid) == 0)
	{
		error->message = MemoryContextStrdup(error->assoc_context,
											 "terminating connection: this node is not the "
											 "cluster's writer any more");
		error->hint = MemoryContextStrdup(error->assoc_context, "Reconnect to the leader.");
	}
}

/* ---- set-up ---- */

void
writer_init(void)
{
	struct config_bool *in_hot_standby = find_bool_setting("in_hot_standby");
	struct config_bool *read_only = find_bool_setting("transaction_read_only");

	others_show_standby = in_hot_standby->show_hook;
	in_hot_standby->show_hook = show_in_hot_standby;
	others_show_read_only = read_only->show_hook;
	read_only->show_hook = show_transaction_read_only;
}
