/*
 * leaving.c
 *	  quorum.leave_cluster(): a node becomes an ordinary instance again.
 *
 * Runs in a client backend of that node.  Must never take away a journal that the others may still need, nor leave tables that look replicated and
 * are not.
 *
 * What it does, in order, and what an interruption leaves
 *	 1. removes this node by the log, unless that was done: a removed node, or a member; call it again.  Transactions in
 *		doubt are settled before and after that, and once more after step 3 (commits_in_doubt.h)
 *	 2. records that the others go on (base/node/former_member.h), renames the folder with identity and journal, and deletes it if nobody may need it: a node without an identity whose tables are still
 *		marked.  They cannot be written to; call it again, and it goes on with 3
 *	 3. restarts the workers, which find no identity and wait for one
 *	 4. drops the triggers, empties quorum.replicated_table, sets the position back, in the caller's transaction: all or nothing
 *
 * Locks: see membership.c; ACCESS EXCLUSIVE on each table that was replicated.
 */
#include "postgres.h"

#include <signal.h>
#include <unistd.h>

#include "access/xact.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "api/cluster/commits_in_doubt.h"
#include "api/cluster/join_upgrade.h"
#include "api/cluster/leaving.h"
#include "api/cluster/membership.h"
#include "api/cluster/removal.h"
#include "base/catalog/adoption_state.h"
#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/service_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/former_member.h"
#include "base/node/identity.h"
#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/util/internal_query.h"
#include "base/util/wait.h"
#include "cdc/slots/anchor.h"
#include "ipc/positions/early_commits.h"
#include "ipc/positions/position.h"
#include "ipc/positions/position_ring.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/sequences/interleaving.h"
#include "replica/subscriptions/subscriptions.h"
#include "schema/databases/database_changes.h"
#include "schema/databases/database_stage.h"
#include "schema/marked_tables/table_history.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/conflicts.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/report_standby.h"
#include "transaction/sessions/writer.h"

#define WORKER_TIMEOUT_MS 30000
#define STATUS_INTERVAL_MS 50
#define CALL_AGAIN "the node has left the cluster, but its tables are not ordinary yet; repeat the call"

PG_FUNCTION_INFO_V1(quorum_leave_cluster);
PG_FUNCTION_INFO_V1(quorum_release_server);

/* Step 2 is not undone by a rollback, so what is decided by the end of the transaction must not have to wait for the user. */
static void
refuse_transaction_block(void)
{
	if (IsTransactionBlock() || IsSubTransaction())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("quorum.leave_cluster() cannot run inside a transaction block")));
}

/* ---- out of the log ---- */

static bool
is_only_member(const NodeIdentity *identity)
{
	NodeStatus	status;

	shmem_get_status(&status);
	return status.member_count == 1 && status.members[0].node_id == identity->node_id;
}

/* Returns whether the others surely need nothing of this node's journal, nor does who wants to know what was not applied here. */
static bool
leave_log(const NodeIdentity *identity)
{
	if (is_only_member(identity))
		return turn_is_initialised() && turn_applied_index() == turn_chosen_index();
	if (pg_atomic_read_u32(&QuorumShmem->removed) == 0)
	{
		if (!identity->is_witness)
			gate_check_may_write();
		return removal_carry_out(identity->node_id);
	}
	if (!removal_wait_until_known(identity->node_id))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("could not confirm that a majority of the remaining nodes knows of this node's removal"),
				 errdetail("The remaining nodes may still need this node's journal."),
				 errhint("Retry when the other nodes can be reached. If they are permanently lost, use "
						 "quorum.leave_cluster(force => true).")));
	return pg_atomic_read_u32(&QuorumShmem->removed) != REMOVED_LEFT_BEHIND;
}

/* ---- the record of the departure ---- */

static List *visited_tables;

static void
note_table(Oid relid)
{
	visited_tables = lappend_oid(visited_tables, relid);
}

static void
note_database(FormerMember *record, Oid database, uint32 tag)
{
	if (list_member_oid(record->databases, database))
		return;
	record->databases = lappend_oid(record->databases, database);
	record->tags = lappend_oid(record->tags, tag);
}

/*
 * Describes what is replicated here.  After an earlier departure or a failed rejoin, the catalogs no
 * longer show all of that, so the record of that time is carried over.
 */
static FormerMember *
describe_departure(bool is_rejoining)
{
	FormerMember *record = palloc0(sizeof(FormerMember));
	const FormerMember *earlier;
	ListCell   *cell;

	record->must_report_standby = pg_atomic_read_u32(&LeaderTermShmem->writes) == WRITES_LEADER ||
		database_reports_standby();
	record->is_rejoining = is_rejoining;
	record->has_whole_databases = database_is_replicated();
	note_database(record, MyDatabaseId, 0);
	foreach(cell, tagged_databases())
	{
		const TaggedDatabase *database = lfirst(cell);
		bool		is_clusters = !database->is_dropped && !database_adoption_is_open(database->oid) &&
			database_stage(database->oid) != STAGE_RELEASED;

		note_database(record, database->oid, is_clusters ? database->tag : 0);
	}
	visited_tables = NIL;
	if (!record->has_whole_databases)
		replicated_tables_visit(note_table);
	record->tables = visited_tables;

	earlier = former_member_get();
	if (earlier != NULL)
	{
		record->has_whole_databases |= earlier->has_whole_databases;
		for (int i = 0; i < list_length(earlier->tags); i++)
			note_database(record, list_nth_oid(earlier->databases, i), list_nth_oid(earlier->tags, i));
		record->tables = list_concat_unique_oid(record->tables, earlier->tables);
		foreach(cell, is_rejoining ? earlier->copies : NIL)
			record->copies = lappend(record->copies, memcpy(palloc(sizeof(FormerCopy)), lfirst(cell), sizeof(FormerCopy)));

		/* A table may have been created again since, under an OID that the record lacks. */
		foreach(cell, earlier->tables)
			record->has_whole_databases |= get_rel_name(lfirst_oid(cell)) == NULL;
	}
	else if (record->tables == NIL && !identity_exists())
	{
		/* Released, or gone since before release 1.4: the rejoin may replace the rows of any table. */
		record->has_whole_databases = true;
	}
	return record;
}

/*
 * Returns NULL for the last member.  A node that cannot tell assumes that others go on.  In multi-primary
 * mode the record keeps no client away; it only tells a later rejoin which tables were replicated.
 */
static FormerMember *
record_for_leaving(const NodeIdentity *identity)
{
	if (is_only_member(identity) && pg_atomic_read_u32(&QuorumShmem->removed) == 0)
		return NULL;
	return describe_departure(false);
}

static void
write_record(const FormerMember *record)
{
	LWLockAcquire(QuorumShmem->log_state_lock, LW_EXCLUSIVE);
	former_member_write(record);
	LWLockRelease(QuorumShmem->log_state_lock);
}

/* ---- files and workers ---- */

/* An old copy of this very node may have left before. */
static void
choose_name_aside(const NodeIdentity *identity, const char *parent, char *aside)
{
	int			length = snprintf(aside, MAXPGPATH, "%s/pgsql_tmp_left_%016llX_%u", parent,
								  (unsigned long long) identity->cluster_id, identity->node_id);

	for (int i = 2; access(aside, F_OK) == 0; i++)
		snprintf(aside + length, MAXPGPATH - length, "_%d", i);
}

/* From here on the instance has no identity.  The compactor may be about to put a file there. */
static void
rename_journal(const char *aside, const char *parent, const FormerMember *record)
{
	LWLockAcquire(QuorumShmem->log_state_lock, LW_EXCLUSIVE);
	former_member_write(record);
	pg_atomic_write_u32(&QuorumShmem->log_is_set_aside, 1);
	if (rename(QUORUM_DIRECTORY, aside) != 0)
	{
		pg_atomic_write_u32(&QuorumShmem->log_is_set_aside, 0);
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not rename file \"%s\" to \"%s\": %m", QUORUM_DIRECTORY, aside)));
	}
	pg_atomic_fetch_add_u64(&QuorumShmem->identity_generation, 1);
	LWLockRelease(QuorumShmem->log_state_lock);
	fsync_fname(parent, true);
	shmem_wake_compactor();
	shmem_wake_checker();
}

static void
set_journal_aside(const NodeIdentity *identity, bool is_needed, const FormerMember *record)
{
	char		aside[MAXPGPATH];
	char		parent[MAXPGPATH];

	strlcpy(parent, QUORUM_DIRECTORY, sizeof(parent));
	get_parent_directory(parent);
	choose_name_aside(identity, parent, aside);
	rename_journal(aside, parent, record);
	if (!is_needed && rmtree(aside, true))
		return;
	ereport(NOTICE,
			(errmsg("identity and journal of the node are set aside in \"%s\"", aside),
			 errhint("Delete the directory once you are sure that nothing stored only on this node is needed.")));
}

static int
worker_pid(const int *pid)
{
	int			value;

	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	value = *pid;
	LWLockRelease(QuorumShmem->lock);
	return value;
}

/* Ends a worker; the postmaster starts it again. */
static void
restart_worker(const int *pid)
{
	Deadline	deadline = deadline_in_ms(WORKER_TIMEOUT_MS);
	int			old_pid = worker_pid(pid);

	if (old_pid != 0)
		(void) kill(old_pid, SIGTERM);
	while (worker_pid(pid) == old_pid || worker_pid(pid) == 0)
	{
		if (deadline_has_passed(deadline))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("a pg_quorum worker did not restart within %d seconds", WORKER_TIMEOUT_MS / 1000),
					 errhint("See the server log, and call quorum.leave_cluster() again.")));
		wait_for_change(STATUS_INTERVAL_MS, CALL_AGAIN);
	}
}

/* The consensus worker first: it forgets who this node is, and the apply worker then waits until there is somebody again. */
static void
restart_workers(void)
{
	restart_worker(&QuorumShmem->consensus_pid);
	restart_worker(&QuorumShmem->apply_pid);
	while (!turn_forget())
		wait_for_change(STATUS_INTERVAL_MS, CALL_AGAIN);
	conflicts_forget();
}

/* ---- tables ---- */

static void
forget_table(Oid relid)
{
	const ReplicatedTable *table;

	LockRelationOid(relid, AccessExclusiveLock);
	table = replicated_table_by_relid(relid);
	if (table == NULL)
		return;
	replicated_table_forget_locally(table->table_id);
	interleaving_end(relid);
}

/* Schemas first: what changes their tables would be for all nodes. */
static void
forget_tables(void)
{
	if (copy_is_unfinished())
	{
		ereport(WARNING,
				(errmsg("the tables in this database are incomplete, because its initial sync had not ended"),
				 errhint("Drop them, or complete them with quorum.join_cluster(..., overwrite => true).")));
		copy_unmark();
	}
	if (instance_copy_is_unfinished())
		ereport(WARNING,
				(errmsg("the replicated databases are incomplete, because their resync had not ended"),
				 errdetail("They may be empty, partly filled, or from different moments."),
				 errhint("Drop them, or join the cluster again with a base backup.")));
	instance_mark_copied(0);
	if (replicated_schemas_exist())
	{
		internal_query_run("DELETE FROM quorum.replicated_schema");
		replicated_schemas_invalidate();
	}
	database_capture_set_complete(false);	/* also if the list has been lost */
	note_upgrades_before_leaving();
	replicated_tables_visit(forget_table);
	suspended_tables_release_all();
	adoption_cancel();
	adoption_set_index(0);
	table_history_replace(NIL);
	internal_query_run("DELETE FROM quorum.table_health");
	internal_query_run("DELETE FROM quorum.check_result");
	internal_query_run("DELETE FROM quorum.table_check");
	position_reset();
	position_ring_forget(0);
	early_commits_forget();
}

/* The cluster's locks and queues go on without this node: here they would be handed out once more. */
static void
empty_service_tables(void)
{
	for (int i = 0; i < COORDINATION_TABLE_COUNT; i++)
		internal_query_run(psprintf("DELETE FROM quorum.%s", service_table_names[i]));
}

/* What these tables describe, such as cluster slots, does not outlive the membership. */
static void
empty_other_service_tables(void)
{
	for (int i = COORDINATION_TABLE_COUNT; i < SERVICE_TABLE_COUNT; i++)
		internal_query_run(psprintf("DELETE FROM quorum.%s", service_table_names[i]));
}

/* Nobody else has them.  Locks end with their cluster.  Messages stay in their order; but places in its log say nothing in the next one, which begins at 1. */
static void
end_service_tables(void)
{
	internal_query_run("DELETE FROM quorum.lease");
	internal_query_run("DELETE FROM quorum.lease_keeper");
	internal_query_run("UPDATE quorum.message SET sent = sent - (SELECT max(sent) FROM quorum.message), renewed = renewed - renewed");
}

static bool
has_something_to_leave(void)
{
	return shmem_node_id() != 0 || identity_exists() || database_has_remains() || copy_is_unfinished();
}

static void
leave(bool force, bool to_rejoin)
{
	bool		others_go_on = false;
	bool		had_journal;
	Departure	departure = DEPARTURE_IN_DOUBT;
	FormerMember *record = NULL;
	NodeIdentity identity;
	NodeStatus *status = palloc(sizeof(NodeStatus));	/* the members to ask, also once they are forgotten */

	shmem_get_identity(&identity);
	writer_outlive_change();
	lock_membership();
	shmem_get_status(status);
	commits_in_doubt_settle_with_members(status);
	had_journal = identity_exists();
	if (to_rejoin)
		record = describe_departure(true);
	else if (had_journal)
		record = record_for_leaving(&identity);
	if (had_journal && force)
		set_journal_aside(&identity, true, record); /* the identity is all zeros if the journal cannot be read */
	else if (had_journal)
	{
		bool		is_needed;

		require_membership(&identity);
		others_go_on = !is_only_member(&identity);
		departure = others_go_on ? DEPARTURE_OTHERS_GO_ON : DEPARTURE_OF_LAST_MEMBER;
		is_needed = !leave_log(&identity);
		commits_in_doubt_settle_with_members(status);
		set_journal_aside(&identity, is_needed, record);
	}
	else if (record != NULL)
		write_record(record);

	/* An earlier call may have been canceled after the consensus worker had dropped the identity. */
	if (had_journal || identity.node_id != 0 || turn_is_initialised())
		restart_workers();

	/* Sessions that were committing until now have left their transactions in doubt. */
	commits_in_doubt_await_backends();
	if (departure == DEPARTURE_OF_LAST_MEMBER)
		commits_in_doubt_roll_back();
	else
		commits_in_doubt_settle_with_members(status);

	/* Clients that found the primary here must not go on to write to the ordinary tables. */
	if (record != NULL && record->must_report_standby)
		leader_term_end_other_writers();
	XactReadOnly = false;		/* as transactions begin where another node was the one writer */
	anchor_drop_with_cluster_slots();
	subscriptions_stop();
	databases_leave_cluster();
	forget_tables();
	subscriptions_leave_cluster(departure);
	if (others_go_on)
		empty_service_tables();
	else
		end_service_tables();
	empty_other_service_tables();
}

void
leave_as_physical_copy(bool keeps_journal)
{
	NodeIdentity identity;

	shmem_get_identity(&identity);
	writer_outlive_change();
	lock_membership();
	if (identity_exists())
		set_journal_aside(&identity, keeps_journal, NULL);
	restart_workers();
}

void
leave_to_rejoin(void)
{
	if (has_something_to_leave())
		leave(true, true);
	else
		write_record(describe_departure(true));
}

Datum
quorum_leave_cluster(PG_FUNCTION_ARGS)
{
	NodeIdentity identity;

	require_shared_state();
	refuse_transaction_block();
	writer_await_start();
	if (!has_something_to_leave())
		require_membership(&identity);
	leave(PG_GETARG_BOOL(0), false);
	ereport(NOTICE,
			(errmsg("this server no longer belongs to a cluster"),
			 errdetail("The replicated tables keep their rows and are now ordinary tables."),
			 former_member_reports_standby() ?
			 errhint("Clients that look for the primary pass this server over. To end that, take it out "
					 "of their host lists and call quorum.release_server().") : 0));
	PG_RETURN_VOID();
}

Datum
quorum_release_server(PG_FUNCTION_ARGS)
{
	require_shared_state();
	lock_membership();
	if (identity_exists() || database_has_remains())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this server has not left its cluster"),
				 errhint("Call quorum.leave_cluster() first.")));
	write_record(NULL);
	PG_RETURN_VOID();
}
