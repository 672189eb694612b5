/*
 * suspend.c
 *	  quorum.suspend_tables() and quorum.resume_tables().  schema/marked_tables/suspension.h has the design.
 *
 * Process: client backend.  Both are changes of the caller's transaction, so an interruption leaves nothing.
 *
 * Locks: ACCESS EXCLUSIVE on the tables; a suspension takes them on all nodes, as a migration does.
 */
#include "postgres.h"

#include "fmgr.h"
#include "storage/lmgr.h"

#include "api/marked_tables/replicate.h"
#include "api/marked_tables/table_check.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/node/shmem.h"
#include "base/util/internal_query.h"
#include "base/util/wait.h"
#include "ipc/status/node_problems.h"
#include "replica/subscriptions/subscriptions.h"
#include "schema/locks/cluster_locks.h"
#include "schema/locks/ddl_locks.h"
#include "schema/marked_tables/suspension.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/checks/catalog_rows.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/may_write.h"

#define LATE_POLL_MS 100

PG_FUNCTION_INFO_V1(quorum_suspend_tables);
PG_FUNCTION_INFO_V1(quorum_resume_tables);

/*
 * The suspended tables, and the local ones that they reference.  The argument is a condition on the
 * foreign key `k`.
 */
#define RESUMED_RELIDS \
	"WITH RECURSIVE resumed (oid) AS (" SUSPENDED_RELIDS " UNION SELECT confrelid" \
	" FROM resumed JOIN pg_constraint AS k ON conrelid = resumed.oid AND contype = 'f'" \
	" WHERE confrelid NOT IN (SELECT relation FROM quorum.replicated_table) AND %s)" \
	" SELECT oid FROM resumed ORDER BY 1"

/* The referenced table was created after the suspension.  OIDs wrap around. */
#define REFERENCES_NEW_TABLE \
	"EXISTS (SELECT FROM quorum.suspended_table WHERE (confrelid::int8 - newest_oid::int8) & 2147483648 = 0)"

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

static void
lock_on_all_nodes(const List *relids)
{
	List	   *locks = NIL;
	ListCell   *cell;

	foreach(cell, relids)
	{
		TableLock  *lock = palloc(sizeof(TableLock));

		*lock = (TableLock) {lfirst_oid(cell), AccessExclusiveLock};
		locks = lappend(locks, lock);
	}
	cluster_locks_await_holders(locks, false);
	cluster_locks_take(locks);
	foreach(cell, relids)
		LockRelationOid(lfirst_oid(cell), AccessExclusiveLock);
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
	List	   *relids;
	ListCell   *cell;

	begin_call();
	relids = marked_tables_of_users();
	if (relids == NIL)
	{
		ereport(NOTICE, (errmsg("there is no marked table to suspend")));
		PG_RETURN_VOID();
	}
	foreach(cell, relids)
		check_caller_may_replicate(lfirst_oid(cell));
	lock_on_all_nodes(relids);
	if (!equal(relids, marked_tables_of_users()))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to concurrent DDL"),
				 errdetail("Another transaction has changed which tables are marked."),
				 errhint("Retry the transaction.")));
	foreach(cell, relids)
		suspend_table(lfirst_oid(cell));
	foreach(cell, relids)
		check_no_replicated_dependents(lfirst_oid(cell));
	subscriptions_require_replicated_tables();
	PG_RETURN_VOID();
}

/* Why apply has stopped at a resumption that this node has missed; NULL if it has not. */
static const char *
why_not_upgraded(NodeProblems *problems)
{
	node_problems_get(problems);
	return (problems->kinds & PROBLEM_BIT(PROBLEM_NOT_UPGRADED)) != 0 ? problems->details[PROBLEM_NOT_UPGRADED] : NULL;
}

/*
 * Returns false unless this node has missed the resumption.  The confirmation lasts for one attempt of the apply
 * worker.  If it lasted longer, a call that came too early would let the node continue in the middle of its upgrade.
 */
static bool
resume_late(bool overwrite)
{
	NodeProblems *problems = palloc(sizeof(NodeProblems));
	uint64		table_id = suspended_tables_first_id();
	const char *reason;
	ListCell   *cell;

	if (table_id == 0 || why_not_upgraded(problems) == NULL)
		return false;
	foreach(cell, suspended_tables_list())
		check_caller_may_replicate(lfirst_oid(cell));
	upgrade_confirm(table_id, overwrite);

	/* The next attempt has another result than this one, whether it succeeds or fails. */
	node_problem_set(PROBLEM_NOT_UPGRADED, SUSPENSION_AWAITS_CALL);
	for (;;)
	{
		reason = why_not_upgraded(problems);
		if (!suspended_table_has_id(table_id))
			return true;
		if (reason == NULL)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("could not resume the tables on this node"),
					 errdetail_internal("%s", shmem_last_error()),
					 errhint("Fix the cause, and repeat the call.")));
		if (strcmp(reason, SUSPENSION_AWAITS_CALL) != 0)
			suspension_report_not_upgraded(reason);
		wait_a_moment(LATE_POLL_MS, WAIT_READ);
	}
}

Datum
quorum_resume_tables(PG_FUNCTION_ARGS)
{
	Marking		marking = {.resumes = true};
	CatalogBracket bracket;

	if (PG_ARGISNULL(0))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("argument of quorum.resume_tables() must not be null")));
	marking.overwrite = PG_GETARG_BOOL(0);
	require_shared_state();
	if (resume_late(marking.overwrite))
		PG_RETURN_VOID();
	begin_call();
	if (!suspended_tables_exist())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("no table is suspended on this node"),
				 errhint("See quorum.tables. A node that has joined after quorum.suspend_tables() cannot resume the tables.")));
	if (stale_tables_exist())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot resume the tables from a node whose rows are stale"),
				 errdetail("This node has missed commits from before the suspension."),
				 errhint("Call quorum.resume_tables(overwrite => true) on a node that has them. See quorum.problems.")));

	/* An older local table has each server's own rows, and `overwrite` was not meant for those. */
	replicate_together(internal_query_oids(psprintf(RESUMED_RELIDS, marking.overwrite ? REFERENCES_NEW_TABLE : "true")),
					   &marking);
	catalog_bracket_open(&bracket);
	suspension_end(&marking);
	catalog_bracket_close(&bracket);
	PG_RETURN_VOID();
}
