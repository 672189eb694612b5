/*
 * rejoin.c
 *	  quorum.rejoin_cluster(): a node gives up its membership and joins as a new member, in one call.
 *
 * Between leaving and the end of the initial sync, the tables are ordinary ones, and the sync deletes
 * whatever the cluster lacks.  So the server must acknowledge no write to them in that time, also if
 * the call fails halfway (base/node/former_member.h).
 *
 * The steps, and what an interruption leaves.  Calling the procedure again is always right.
 *	 1. Checks; nothing has changed.
 *	 2. The leader removes the old member, whose vote may be needed for that; a removed node.
 *	 3. The node leaves, and commits; a server without an identity that refuses writes.
 *	 4. It joins with overwrite; once it has been admitted, that goes on in the background.
 *
 * Process: client backend.  Locks: see leaving.c and join.c.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "api/cluster/commits_in_doubt.h"
#include "api/cluster/inherited_logins.h"
#include "api/cluster/join.h"
#include "api/cluster/leaving.h"
#include "api/cluster/membership.h"
#include "api/cluster/physical_copy.h"
#include "api/cluster/predecessor.h"
#include "base/catalog/lineage.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/node/config.h"
#include "base/node/former_member.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/internal_query.h"
#include "base/util/lock_timer.h"
#include "base/util/relation_name.h"
#include "replica/resync/former_tables.h"
#include "schema/marked_tables/suspension.h"
#include "tables/definitions/name_conflicts.h"
#include "transaction/remote/node_check.h"
#include "transaction/remote/peer_address.h"
#include "transaction/sessions/writer.h"

#define BLOCKER_CHECK_MS 200

PG_FUNCTION_INFO_V1(quorum_rejoin_cluster);

static void
check_call(FunctionCallInfo fcinfo)
{
	if (fcinfo->context == NULL || !IsA(fcinfo->context, CallContext) ||
		castNode(CallContext, fcinfo->context)->atomic)
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("quorum.rejoin_cluster() cannot run inside a transaction block")));
	for (int i = 0; i < PG_NARGS(); i++)
		if (PG_ARGISNULL(i))
			ereport(ERROR,
					(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
					 errmsg("the arguments of quorum.rejoin_cluster() must not be null")));
}

static void
check_role(PeerConnection *leader, const NodeIdentity *identity, const char *node_name)
{
	/* A witness whose identity file is damaged does not know that it is one. */
	if (identity->is_witness ||
		peer_query(leader, "SELECT FROM quorum.nodes WHERE node_name = $1 AND role = 'witness'", 1,
				   &node_name)->row_count > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a witness cannot rejoin as a data node"),
				 errhint("Call quorum.leave_cluster(force => true), and then quorum.join_as_witness().")));
	if (strcmp(peer_query(leader, "SELECT quorum.instance_id()", 0, NULL)->rows[0][0], own_instance_id()) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the leader cannot rejoin its own cluster"),
				 errhint("Switch over with quorum.transfer_leadership() first.")));
}

/*
 * Returns the names of the members that this server replaces: the one that it has been, and the one
 * that an interrupted call has added.  A node with a damaged identity file knows neither its ID nor
 * its name, and is recognized by the arguments alone.
 */
static List *
find_predecessors(PeerConnection *leader, const NodeIdentity *identity, const char *node_name,
				  const char *conninfo)
{
	PeerResult *members = peer_query(leader, "SELECT node_id, node_name, conninfo FROM quorum.node_members()",
									 0, NULL);
	List	   *names = NIL;

	for (int i = 0; i < members->row_count; i++)
	{
		char	  **row = members->rows[i];
		bool		same_name = strcmp(row[1], node_name) == 0;
		bool		same_conninfo = conninfo_equals(row[2], conninfo);

		if ((same_name && same_conninfo) ||
			(strtoul(row[0], NULL, 10) == identity->node_id && strcmp(row[1], identity->node_name) == 0 &&
			 conninfo_equals(row[2], identity->conninfo)))
		{
			if (!same_conninfo)	/* else the address is known to lead here */
				refuse_running_original(leader, row[1], row[2]);
			names = lappend(names, row[1]);
		}
		else if (same_name || same_conninfo)
			ereport(ERROR,
					(errcode(ERRCODE_DUPLICATE_OBJECT),
					 errmsg("member \"%s\" has the same name or conninfo, but not both", row[1]),
					 errhint("To replace that member, give both as quorum.nodes shows them, or call "
							 "quorum.remove_node() first.")));
	}
	return names;
}

/* A wrong "via" must not take a node out of a cluster that works, and replace its data. */
static void
refuse_running_member(void)
{
	NodeStatus	status;

	shmem_get_status(&status);
	if (status.has_quorum && status.role != NODE_STOPPED && pg_atomic_read_u32(&QuorumShmem->removed) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is a running member of another cluster"),
				 errdetail("The cluster that \"via\" leads to does not list this node."),
				 errhint("Correct \"via\". If the node has just been removed, retry the call.")));
}

/*
 * Returns statements for the renames of marked tables that this node has missed.  The join matches tables by
 * name.  It also follows a later rename (replica/resync/former_tables.h), but then copies all rows.
 */
static List *
missed_renames(PeerConnection *leader)
{
	PeerResult *tables = peer_query(leader, "SELECT table_id, schema_name, table_name FROM quorum.replicated_table",
									0, NULL);
	List	   *movers = NIL;
	List	   *renames = NIL;
	ListCell   *cell;

	for (int i = 0; i < tables->row_count; i++)
	{
		char	  **row = tables->rows[i];
		const ReplicatedTable *here = replicated_table_by_id((uint64) strtoi64(row[0], NULL, 10));
		Oid			relid = here != NULL ? here->relid : InvalidOid;
		Oid			namesake = relation_in_schema(row[1], row[2]);
		const char *schema = quote_identifier(row[1]);

		if (namesake == relid || get_rel_name(relid) == NULL || !relation_is_marked(relid))
			continue;
		if (OidIsValid(namesake) && !relation_is_marked(namesake))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("local relation %s has the new name of replicated table %s",
							qualified_name_of(namesake), qualified_name_of(relid)),
					 errhint("Rename the local relation, and call the procedure again.")));
		movers = list_append_unique_oid(movers, relid);
		if (OidIsValid(namesake))
			movers = list_append_unique_oid(movers, namesake);
		renames = lappend(renames, psprintf("CREATE SCHEMA IF NOT EXISTS %s", schema));
		renames = lappend(renames, psprintf("ALTER TABLE %s." ASIDE_FORMAT " SET SCHEMA %s",
											quote_identifier(get_namespace_name(get_rel_namespace(relid))), relid, schema));
		renames = lappend(renames, psprintf("ALTER TABLE %s." ASIDE_FORMAT " RENAME TO %s",
											schema, relid, quote_identifier(row[2])));
	}

	/* Tables may have swapped names, so all make room first.  One that the cluster no longer has stays aside. */
	foreach(cell, movers)
		renames = lcons(psprintf("ALTER TABLE %s RENAME TO " ASIDE_FORMAT, qualified_name_of(lfirst_oid(cell)),
								 lfirst_oid(cell)), renames);
	return renames;
}

/*
 * Has the leader's cluster all commits of this server's tables?  Not if they were local ones in between,
 * nor after a recovery or a restore, which may have lost rows and given their keys to others.
 */
static bool
shares_history_with(PeerConnection *leader)
{
	const FormerMember *earlier = former_member_get();
	bool		is_repeated = earlier != NULL && earlier->has_same_history;
	Lineage		own;

	return (is_repeated || replicated_tables_exist()) && lineage_of_database(&own) &&
		peer_query(leader, "SELECT FROM quorum.lineage WHERE cluster_id = $1 AND branch = $2", 2,
				   (const char *[]) {psprintf(INT64_FORMAT, own.cluster_id),
				   psprintf(INT64_FORMAT, own.branch)})->row_count > 0;
}

/* Also if this server has missed the suspension, and whether or not the cluster has resumed the tables since. */
static void
refuse_suspended_tables(PeerConnection *leader)
{
	List	   *copies = list_concat(former_tables_remembered(), former_tables_list());
	ListCell   *cell;

	if (suspended_tables_exist())
		suspension_refuse_rejoin();
	foreach(cell, copies)
	{
		const char *table_id = psprintf(INT64_FORMAT, (int64) ((FormerCopy *) lfirst(cell))->table_id);

		if (peer_query(leader, "SELECT FROM quorum.table_past($1, '') WHERE was_suspended", 1, &table_id)->row_count > 0)
			suspension_refuse_rejoin();
	}
}

/* What the initial sync has done with the copies of tables that the cluster no longer has. */
static void
report_obsolete_copies(const List *copies, const List *names)
{
	List	   *replicated = internal_query_oids("SELECT relation::oid FROM quorum.replicated_table");

	AcceptInvalidationMessages();
	for (int i = 0; i < list_length(copies); i++)
	{
		Oid			relid = ((const FormerCopy *) list_nth(copies, i))->relid;

		if (get_rel_name(relid) == NULL)
			ereport(NOTICE,
					(errmsg("dropped table %s, which the cluster has dropped", (const char *) list_nth(names, i))));
		else if (!list_member_oid(replicated, relid))
			ereport(WARNING,
					(errmsg("table %s is no longer replicated, and stays as a local table", qualified_name_of(relid)),
					 errdetail("If the cluster has dropped the table, the server log says what needs it here."),
					 errhint("Drop the table when this server no longer needs it.")));
	}
}

static void
remove_predecessors(PeerConnection *leader, const char *node_name, const char *conninfo)
{
	NodeIdentity identity;
	List	   *names;
	ListCell   *cell;

	shmem_get_identity(&identity);
	check_role(leader, &identity, node_name);
	names = find_predecessors(leader, &identity, node_name, conninfo);
	if (names == NIL)
		refuse_running_member();
	foreach(cell, names)
	{
		const char *name = lfirst(cell);

		(void) peer_query_patiently(leader, "SELECT quorum.remove_node($1)", 1, &name);
	}
}

/*
 * Timer handler, run in signal context.  The lock watcher aborts the transactions that this session has waited
 * for too long, as it does for a resync.  Another change of membership (lock_membership()) is left to finish.
 */
static void
check_blockers(void)
{
	const LOCK *lock = *(LOCK *volatile *) &MyProc->waitLock;
	TimestampTz since = (TimestampTz) pg_atomic_read_u64(&MyProc->waitStart);

	if (lock == NULL || since == 0 ||
		(lock->tag.locktag_type == LOCKTAG_OBJECT && MyProc->waitLockMode == ShareUpdateExclusiveLock) ||
		!TimestampDifferenceExceeds(since, GetCurrentTimestamp(), quorum_lock_grace_period_ms))
		return;
	pg_atomic_write_u32(&QuorumShmem->impatient_pid, (uint32) MyProcPid);
	shmem_wake_watcher();
}

Datum
quorum_rejoin_cluster(PG_FUNCTION_ARGS)
{
	char	   *node_name;
	char	   *conninfo;
	char	   *via;
	PeerConnection *leader;
	List	   *renames;
	bool		has_same_history;
	List	   *copies;
	List	   *names = NIL;
	ListCell   *cell;

	require_shared_state();
	check_call(fcinfo);
	SPI_connect_ext(SPI_OPT_NONATOMIC); /* its memory context outlives the commit */
	node_name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	conninfo = text_to_cstring(PG_GETARG_TEXT_PP(1));
	via = text_to_cstring(PG_GETARG_TEXT_PP(2));
	check_node_name(node_name);
	check_conninfo(conninfo, "conninfo");
	check_conninfo(via, "via");
	physical_copy_refuse_recovery();
	check_leads_to_instance(conninfo, "this node", own_instance_id());
	require_workers();

	EnsurePortalSnapshotExists();
	writer_await_start();
	writer_outlive_change();
	commits_in_doubt_settle_via(via);
	leader = connect_to_leader(via, NULL, NULL);
	refuse_suspended_tables(leader);
	renames = missed_renames(leader);
	has_same_history = shares_history_with(leader);
	peer_address_remember_members();
	remove_predecessors(leader, node_name, conninfo);
	inherited_logins_disable(leader, node_name, conninfo);	/* after leaving, nothing shows that this is a copy */
	peer_close(leader);
	lock_timer_start(check_blockers, BLOCKER_CHECK_MS);
	copies = former_tables_list();
	if (copies == NIL)
		copies = former_tables_remembered();	/* an earlier call has left already */
	foreach(cell, copies)
		names = lappend(names, qualified_name_of(((FormerCopy *) lfirst(cell))->relid));
	if (suspended_tables_exist())	/* since the first check */
		suspension_refuse_rejoin();
	leave_to_rejoin();
	foreach(cell, renames)
		internal_query_run(lfirst(cell));
	CommandCounterIncrement();
	former_tables_remember(copies, has_same_history);
	SPI_commit();

	/* The join tries out the cluster's table definitions, whatever the session's default is. */
	EnsurePortalSnapshotExists();
	XactReadOnly = false;
	join_keeping_rows(node_name, conninfo, via, PG_GETARG_BOOL(3));
	lock_timer_stop();
	former_member_forget_if_member();
	report_obsolete_copies(copies, names);
	SPI_finish();
	PG_RETURN_VOID();
}
