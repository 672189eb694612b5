/*
 * suspend.c
 *	  quorum.suspend_tables() and quorum.resume_tables().  schema/marked_tables/README has the rules.
 *
 * Process: client backend.  Both are changes of the caller's transaction, so an interruption leaves nothing.
 *
 * Locks: EXCLUSIVE on the tables, on all nodes.  It blocks no reader (rule 6), but waits for row locks: those
 * on a suspended table are not certified, so none may outlast the resumption.
 */
#include "postgres.h"

#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/lsyscache.h"

#include "api/marked_tables/replicate.h"
#include "api/marked_tables/table_check.h"
#include "base/catalog/extension_version.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/node/identity.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "base/util/wait.h"
#include "ipc/apply/resync_state.h"
#include "replica/resync/resync.h"
#include "replica/subscriptions/subscriptions.h"
#include "schema/locks/cluster_locks.h"
#include "schema/locks/ddl_locks.h"
#include "schema/marked_tables/suspension.h"
#include "tables/definitions/name_conflicts.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/checks/catalog_rows.h"
#include "transaction/commit/confirm.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/remote/held_peers.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/refusal.h"
#include "transaction/sessions/writer.h"

#define LATE_POLL_MS 100
#define DONOR_WAIT_MS 5000

PG_FUNCTION_INFO_V1(quorum_suspend_tables);
PG_FUNCTION_INFO_V1(quorum_resume_tables);

/* The call may follow its counterpart on another node at once, so this node catches up first. */
static void
begin_call(void)
{
	NodeIdentity identity;
	uint64		read_index;

	require_membership(&identity);
	gate_check_may_write();
	if (!read_wait_for_quorum(READ_CHOSEN, &read_index))
		report_no_linearizable_read();
}

static List *
marked_tables_of_users(void)
{
	List	   *relids = internal_query_oids("SELECT c.oid FROM quorum.replicated_table JOIN pg_class AS c"
											 " ON c.oid = relation WHERE relnamespace <> 'quorum'::regnamespace ORDER BY 1");
	ListCell   *cell;

	foreach(cell, relids)
		if (!relation_is_marked(lfirst_oid(cell)))
			relids = foreach_delete_current(relids, cell);
	return relids;
}

/* The marked tables among those that the caller has named, in OID order.  NULL stands for all. */
static List *
tables_to_suspend(ArrayType *named)
{
	List	   *marked = marked_tables_of_users();
	List	   *relids = named != NULL ? read_relation_ids(named) : marked;
	ListCell   *cell;

	foreach(cell, relids)
	{
		Oid			relid = lfirst_oid(cell);

		check_caller_may_replicate(relid);
		if (!list_member_oid(marked, relid) && !relation_is_suspended(relid))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("table \"%s\" is not a marked table", get_rel_name(relid)),
					 errhint("See quorum.tables.")));
	}
	return list_difference_oid(relids, list_difference_oid(relids, marked));
}

/* Rule 6: the other nodes then do their part beside the log, for which their readers would wait. */
static void
have_confirmed(void)
{
	if (!writer_is_multi_primary())
		return;
	confirm_require();
	confirm_ask_all();
	confirm_await_blocked();
}

static List *
table_locks(const List *relids, LOCKMODE mode)
{
	List	   *locks = NIL;
	ListCell   *cell;

	foreach(cell, relids)
	{
		TableLock  *lock = palloc(sizeof(TableLock));

		*lock = (TableLock) {lfirst_oid(cell), mode};
		locks = lappend(locks, lock);
	}
	return locks;
}

/* A member of release 1.5 takes ACCESS EXCLUSIVE for both calls, which would abort its backup. */
static void
await_readers_of_previous_release(const List *relids)
{
	bool		had_peers = held_peers_exist();

	if (log_format_in_force() >= LOG_FORMAT_SHARED_RULES)
		return;
	cluster_locks_await_holders(table_locks(relids, AccessExclusiveLock), false);

	/* A node that is copying the tables ends the session that has waited there, so new ones are needed. */
	if (!had_peers)
		held_peers_release();
}

/* ---- suspending ---- */

static void
check_suspension(const List *relids)
{
	List	   *others = list_difference_oid(marked_tables_of_users(), relids);
	List	   *keys = internal_query_texts("SELECT conrelid, confrelid FROM pg_constraint WHERE contype = 'f'",
											0, NULL, NULL);

	/* A resumption shares all suspended tables, and would do so in the middle of the other upgrade. */
	if (suspended_tables_exist())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("other tables are suspended already"),
				 errdetail("Suspended tables: %s.", suspended_tables_describe()),
				 errhint("Retry after quorum.resume_tables() has been called for those.")));

	/* The key's checks and actions would join a table that all servers write to one that each has for itself. */
	for (int i = 0; i < list_length(keys); i += 2)
	{
		Oid			from = atooid(list_nth(keys, i));
		Oid			to = atooid(list_nth(keys, i + 1));

		if ((list_member_oid(relids, from) && list_member_oid(others, to)) ||
			(list_member_oid(others, from) && list_member_oid(relids, to)))
			ereport(ERROR,
					(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
					 errmsg("cannot suspend only one side of a foreign key between marked tables"),
					 errdetail("Table %s references table %s.", qualified_name_of(from), qualified_name_of(to)),
					 errhint("Name both tables.")));
	}
}

static void
suspend_table(Oid relid)
{
	uint64		table_id = replicated_table_by_relid(relid)->table_id;
	StringInfoData operation;
	CatalogBracket bracket;

	catalog_bracket_open(&bracket); /* the other nodes do the same when they apply the operation */
	suspension_begin(&operation, relid);
	catalog_bracket_close(&bracket);
	capture_add_control(operation.data, operation.len, table_id, relid);
}

Datum
quorum_suspend_tables(PG_FUNCTION_ARGS)
{
	/* In extension 1.5 the function has no argument. */
	ArrayType  *named = PG_NARGS() > 0 && !PG_ARGISNULL(0) ? PG_GETARG_ARRAYTYPE_P(0) : NULL;
	List	   *relids;
	ListCell   *cell;

	if (named != NULL && array_contains_nulls(named))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("argument of quorum.suspend_tables() must not contain null")));
	begin_call();
	relids = tables_to_suspend(named);
	if (relids == NIL)
	{
		ereport(NOTICE, (errmsg("there is no marked table to suspend")));
		PG_RETURN_VOID();
	}
	check_suspension(relids);
	await_readers_of_previous_release(relids);
	cluster_locks_take(table_locks(relids, ExclusiveLock));
	foreach(cell, relids)
		LockRelationOid(lfirst_oid(cell), ExclusiveLock);

	/* The schema change lock of all nodes now keeps other suspensions and migrations out. */
	if (!equal(relids, tables_to_suspend(named)))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to concurrent DDL"),
				 errdetail("Another transaction has changed which tables are marked."),
				 errhint("Retry the transaction.")));
	check_suspension(relids);
	foreach(cell, relids)
		suspend_table(lfirst_oid(cell));
	foreach(cell, relids)
		check_no_replicated_dependents(lfirst_oid(cell));
	subscriptions_require_replicated_tables();
	have_confirmed();
	PG_RETURN_VOID();
}

/* ---- resuming ---- */

static void
check_caller_may_resume(void)
{
	ListCell   *cell;

	foreach(cell, suspended_tables_list(REFERENCED_NONE))
		check_caller_may_replicate(lfirst_oid(cell));
}

/* Rule 3.  The caller's word holds for one resync, so a call that comes too early leaves nothing behind. */
static void
resume_late(uint64 table_id, bool overwrite)
{
	Deadline	deadline = deadline_in_ms(DONOR_WAIT_MS);
	ResyncResult result;
	const char *set_aside;

	check_caller_may_resume();
	if (replicated_tables_quarantined() && !overwrite)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot resume the tables on a node that has a quarantined table"),
				 errdetail("The call would replace the rows of that table too, and the majority can be wrong."),
				 errhint("Save those rows, and call quorum.resume_tables(overwrite => true).")));

	/* A node that has just started has no report of the others yet. */
	while (!resync_has_donor(0) && wait_until(deadline, LATE_POLL_MS, WAIT_OTHER_NODE))
		continue;
	if (!resync_request_submit(&(ResyncRequest) {.is_upgraded = true}))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("a resync of this node has already been requested"),
				 errhint("See quorum.snapshot_progress, and repeat the call if that resync fails.")));
	shmem_wake_apply();
	while (!resync_request_poll(&result))
	{
		if (shmem_log_is_gone())
			report_node_is_out();
		wait_a_moment(LATE_POLL_MS, WAIT_OTHER_NODE);
	}
	if (result.sqlerrcode != 0)
		ereport(ERROR,
				(errcode(result.sqlerrcode),
				 errmsg("could not resume the tables on this node: %.*s",
						pg_encoding_verifymbstr(GetDatabaseEncoding(), result.message, (int) strlen(result.message)),
						result.message),
				 errhint("Fix the cause, and repeat the call.")));
	if (suspended_table_has_id(table_id))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not resume the tables on this node: the donor has not resumed them yet"),
				 errhint("Repeat the call.")));
	set_aside = name_conflicts_describe();
	if (set_aside != NULL)
		ereport(NOTICE,
				(errmsg("this node has the cluster's rows now, and keeps its own former ones in %s", set_aside),
				 errhint("Drop those when you no longer need them.")));
}

/* Rule 4.  api/cluster/join_upgrade.c reads the row, and the next leave deletes it. */
static void
confirm_upgrade_for_join(void)
{
	internal_query_run("INSERT INTO quorum.upgraded_table VALUES (0) ON CONFLICT DO NOTHING");
	ereport(NOTICE,
			(errmsg("this server is in no cluster, and now counts as upgraded when it joins one")));
}

Datum
quorum_resume_tables(PG_FUNCTION_ARGS)
{
	Marking		marking = {.resumes = true};
	uint64		late_id;
	CatalogBracket bracket;

	if (PG_ARGISNULL(0))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("argument of quorum.resume_tables() must not be null")));
	marking.overwrite = PG_GETARG_BOOL(0);
	require_shared_state();
	if (!identity_exists() && !replicated_or_suspended_tables_exist() && extension_age() == EXTENSION_CURRENT)
	{
		confirm_upgrade_for_join();
		PG_RETURN_VOID();
	}
	late_id = resync_state_late_table();
	if (suspended_table_has_id(late_id))
	{
		resume_late(late_id, marking.overwrite);
		PG_RETURN_VOID();
	}
	begin_call();
	if (!suspended_tables_exist())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("no table is suspended on this node"),
				 errhint("See quorum.tables.")));
	if (stale_tables_exist())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot resume the tables from a node whose rows are stale"),
				 errdetail("This node has learned of the suspension in a resync, and may lack earlier commits."),
				 errhint("Call quorum.resume_tables(overwrite => true) on a node that has them. See quorum.problems.")));

	check_caller_may_resume();
	catalog_bracket_open(&bracket);
	suspended_tables_follow_catalog();	/* release 1.5 may have seen the upgrade */
	catalog_bracket_close(&bracket);
	await_readers_of_previous_release(suspended_tables_list(REFERENCED_ALL));
	marking.origin_is_upgraded = suspended_tables_upgrade() == UPGRADE_HAS_BEGUN;

	/* An older local table has each server's own rows, and `overwrite` was not meant for those. */
	replicate_together(suspended_tables_list(marking.overwrite ? REFERENCED_NEW : REFERENCED_ALL), &marking);
	catalog_bracket_open(&bracket);
	suspension_end(&marking);
	catalog_bracket_close(&bracket);
	suspended_tables_expect_resumption(true);
	if (list_length(marking.checked_nodes) > 1)
		have_confirmed();
	PG_RETURN_VOID();
}
