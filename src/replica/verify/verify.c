/*
 * verify.c
 *	  quorum.verify(): compares the copies of a table on all nodes, as they are at one index of the log.
 *
 * Runs in client backends of any node.  It proposes a check and waits for what the nodes tell; what follows for a node that differs
 * is decided by that node itself, when it applies the results (base/catalog/table_health.c).
 *
 * Must never wait for a node that cannot be reached, nor take its silence for agreement: it is shown as missing.
 *
 * Locks: none while waiting.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_largeobject.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "base/catalog/table_health.h"
#include "base/util/compat.h"
#include "base/util/wait.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/entries/writeset.h"
#include "replica/verify/verify.h"
#include "replica/verify/verify_large_objects.h"
#include "replica/verify/verify_schema.h"
#include "transaction/capture/capture.h"
#include "transaction/remote/leader_request.h"
#include "transaction/remote/node_check.h"
#include "transaction/remote/peer_query.h"
#include "transaction/sessions/refusal.h"

PG_FUNCTION_INFO_V1(quorum_verify);

#define LOOK_INTERVAL_MS 20
#define ASK_INTERVAL_MS 2000
#define RESULT_COLUMNS 6

/* ---- in common ---- */

ReplicatedTable
verify_table(Oid relid)
{
	const ReplicatedTable *table = replicated_table_by_relid(relid);

	if (get_rel_name(relid) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("relation with OID %u does not exist", relid)));
	if (table == NULL || table->state != REPLICATED_TABLE_ACTIVE)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is not replicated, or not completely yet", get_rel_name(relid)),
				 errhint("See quorum.tables.")));
	if (IsolationUsesXactSnapshot())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("tables cannot be compared in a transaction of isolation level REPEATABLE READ or SERIALIZABLE"),
				 errdetail("The transaction's snapshot would not show the results that the nodes report."),
				 errhint("Use READ COMMITTED.")));
	return *table;
}

void
verify_await_index(uint64 index, Deadline deadline)
{
	while (turn_applied_index() < index)
	{
		require_apply_running();
		if (!wait_until(deadline, LOOK_INTERVAL_MS, WAIT_TABLE_CHECK))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this node has not applied log index %llu in time", (unsigned long long) index),
					 errdetail("This node is at log index %llu.", (unsigned long long) turn_applied_index())));
	}
}

static bool
has_result(const NodeCheck *checks, int count, uint32 node_id)
{
	for (int i = 0; i < count; i++)
		if (checks[i].node_id == node_id)
			return true;
	return false;
}

/* ---- whom there is to wait for ---- */

/*
 * Only a leader hears of all members.  Another node asks it, again and again, since one may go down meanwhile; if it gets no
 * answer, its own view has to do.
 */
typedef struct Reach
{
	PeerConnection *leader;		/* NULL: not asked */
	Deadline	next_question;
	int			count;
	uint32		node_ids[QUORUM_MAX_MEMBERS];	/* that can be reached */
} Reach;

/* A witness has nothing to tell. */
static void
add_reachable(Reach *reach, const NodeStatus *status, uint32 node_id)
{
	const MemberState *member = status_member(status, node_id);

	if (reach->count < QUORUM_MAX_MEMBERS && (member == NULL || !member->is_witness))
		reach->node_ids[reach->count++] = node_id;
}

static void
take_own_view(Reach *reach, const NodeStatus *status)
{
	reach->count = 0;
	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].reachable)
			add_reachable(reach, status, status->members[i].node_id);
}

static void
connect_to_leader(Reach *reach, const NodeStatus *status)
{
	const MemberState *leader = status_member(status, status->leader_id);
	char	   *why_not;

	if (reach->leader == NULL && leader != NULL)
		reach->leader = peer_connect(leader->conninfo, NULL, psprintf("node \"%s\"", leader->node_name), &why_not);
}

/* False: it did not answer. */
static bool
ask_leader(Reach *reach, const NodeStatus *status)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool answered = false;

	PG_TRY();
	{
		PeerResult *answer = peer_query(reach->leader, "SELECT node_id FROM quorum.node_members() WHERE reachable", 0, NULL);

		reach->count = 0;
		for (int i = 0; i < answer->row_count; i++)
			if (answer->rows[i][0] != NULL)
				add_reachable(reach, status, (uint32) strtoul(answer->rows[i][0], NULL, 10));
		answered = true;
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		if (geterrcode() != ERRCODE_CONNECTION_FAILURE)
			PG_RE_THROW();
		FlushErrorState();
		peer_close(reach->leader);
		reach->leader = NULL;
	}
	PG_END_TRY();
	return answered;
}

static void
look_who_is_reachable(Reach *reach)
{
	NodeStatus *status;

	if (!deadline_has_passed(reach->next_question))
		return;
	status = palloc(sizeof(NodeStatus));
	shmem_get_status(status);
	if (status->leader_id != QuorumShmem->identity.node_id)
		connect_to_leader(reach, status);
	if (reach->leader == NULL || !ask_leader(reach, status))
		take_own_view(reach, status);
	reach->next_question = deadline_in_ms(ASK_INTERVAL_MS);
	pfree(status);
}

static bool
all_reachable_have_told(const Reach *reach, const NodeCheck *checks, int count)
{
	for (int i = 0; i < reach->count; i++)
		if (!has_result(checks, count, reach->node_ids[i]))
			return false;
	return true;
}

static uint64
propose_check(uint64 table_id)
{
	StringInfoData payload;

	initStringInfo(&payload);
	writeset_begin(&payload);
	writeset_put_table_check(&payload, table_id, false);
	writeset_finish(&payload, turn_applied_index(), 0, 0, 0, 1);
	return gate_propose_check(payload.data, payload.len);
}

uint64
verify_run(uint64 table_id, Deadline deadline, NodeCheck *checks, int *count)
{
	Reach		reach = {0};
	uint64		index = propose_check(table_id);

	verify_await_index(index, deadline);
	for (;;)
	{
		look_who_is_reachable(&reach);
		*count = table_check_results(index, checks, QUORUM_MAX_MEMBERS);
		if (all_reachable_have_told(&reach, checks, *count) || deadline_has_passed(deadline))
		{
			if (reach.leader != NULL)
				peer_close(reach.leader);
			return index;
		}
		if (replicated_table_by_id(table_id) == NULL)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the table was unreplicated before all nodes had reported their checksums")));
		wait_a_moment(LOOK_INTERVAL_MS, WAIT_TABLE_CHECK);
	}
}

/* ---- quorum.verify() ---- */

/* The length of an interval with days or months depends on the date from which it is counted. */
static Deadline
deadline_after(Datum interval)
{
	TimestampTz now = GetCurrentTimestamp();
	TimestampTz end = DatumGetTimestampTz(DirectFunctionCall2(timestamptz_pl_interval,
															  TimestampTzGetDatum(now), interval));

	if (end <= now)
		return 0;
	return TIMESTAMP_IS_NOEND(end) ? NO_DEADLINE : monotonic_us() + (end - now);
}

static const char *
outcome_name(const NodeCheck *check)
{
	if (check == NULL)
		return "missing";
	switch (check->outcome)
	{
		case CHECK_DONE:
			return "checked";
		case CHECK_SKIPPED:
			return "skipped";
		case CHECK_FAILED:
			return "unreadable";
	}
	return "missing";
}

static void
put_row(ReturnSetInfo *result, const MemberState *member, uint64 index, const NodeCheck *check, CheckVerdict verdict)
{
	Datum		values[RESULT_COLUMNS];
	bool		nulls[RESULT_COLUMNS] = {false};
	bool		has_sum = check != NULL && check->outcome == CHECK_DONE;

	values[0] = CStringGetTextDatum(member->node_name);
	values[1] = Int64GetDatum((int64) index);
	values[2] = CStringGetTextDatum(outcome_name(check));
	values[3] = Int64GetDatum(has_sum ? (int64) check->sum.row_count : 0);
	values[4] = CStringGetTextDatum(has_sum ? psprintf("%016llx%016llx", (unsigned long long) check->sum.hash.high,
													   (unsigned long long) check->sum.hash.low) : "");
	values[5] = BoolGetDatum(verdict == CHECK_MATCHES);
	nulls[3] = nulls[4] = !has_sum;
	nulls[5] = verdict == CHECK_UNDECIDED;
	tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
}

/* A node that skipped the check says nothing about its copy. */
static bool
sums_differ(const NodeCheck *checks, int count)
{
	const NodeCheck *first = NULL;

	for (int i = 0; i < count; i++)
	{
		if (checks[i].outcome == CHECK_SKIPPED)
			continue;
		if (first == NULL)
			first = &checks[i];
		else if (checks[i].outcome != first->outcome || !table_sum_equal(&checks[i].sum, &first->sum))
			return true;
	}
	return false;
}

/* Nobody is quarantined then, so somebody has to be told. */
static void
warn_without_majority(const NodeCheck *checks, int count, int quorum_size)
{
	TableSum	agreed;

	if (!check_majority(checks, count, quorum_size, &agreed) && sums_differ(checks, count))
		ereport(WARNING,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("copies of the table differ, and no majority of the voters has the same"),
				 errdetail("No node is quarantined, because the correct copy cannot be determined."),
				 errhint("Check again when more nodes can be reached.")));
}

static const NodeCheck *
check_of(const NodeCheck *checks, int count, uint32 node_id)
{
	for (int i = 0; i < count; i++)
		if (checks[i].node_id == node_id)
			return &checks[i];
	return NULL;
}

/*
 * Equal checksums prove equal values by position only, so each node that has one is asked for its column
 * order.  One that has another order gets another checksum; one that cannot be asked gets no verdict.
 * Returns the differences, or NULL.
 *
 * Nothing of this enters the log, and no node is quarantined: a majority says nothing here, because
 * release 1.1 swapped the values on all nodes that it copied the table to.
 */
static char *
compare_column_orders(Oid relid, const NodeStatus *status, NodeCheck *checks, int count, List **unasked)
{
	char	   *differences = NULL;

	for (int i = 0; i < count; i++)
	{
		const MemberState *member = status_member(status, checks[i].node_id);
		PeerConnection *peer;
		char	   *why_not;
		char	   *difference;
		RowHash		order;

		if (member == NULL || member->node_id == QuorumShmem->identity.node_id || checks[i].outcome != CHECK_DONE)
			continue;
		peer = peer_connect(member->conninfo, NULL, psprintf("node \"%s\"", member->node_name), &why_not);
		if (peer == NULL)
		{
			ereport(NOTICE,
					(errmsg("could not compare the column order with that of node \"%s\"", member->node_name),
					 errdetail_internal("%s", why_not)));
			*unasked = lappend_int(*unasked, (int) member->node_id);
			continue;
		}
		difference = column_order_difference(relid, peer, member->node_name, &order);
		peer_close(peer);
		if (difference == NULL)
		{
			verify_table_definition(relid, member);
			continue;
		}
		checks[i].sum.hash.high ^= order.high;
		checks[i].sum.hash.low ^= order.low;
		differences = differences == NULL ? difference : psprintf("%s\n%s", differences, difference);
	}
	return differences;
}

static void
verify_large_objects(ReturnSetInfo *result, Deadline deadline)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeCheck	checks[QUORUM_MAX_MEMBERS];
	uint64		index = turn_applied_index();
	int			count;

	shmem_get_status(status);
	count = large_objects_verify(status, deadline, checks);
	for (int i = 0; i < status->member_count; i++)
	{
		uint32		node_id = status->members[i].node_id;

		if (!status->members[i].is_witness)
			put_row(result, &status->members[i], index, check_of(checks, count, node_id),
					check_verdict(checks, count, status->quorum_size, node_id));
	}
}

/* An application's role may be granted the function, and must not learn of tables that it cannot read. */
static void
check_caller_may_verify(Oid relid)
{
	Oid			admin = get_role_oid("quorum_admin", true);

	/* verify_table() reports a table that does not exist. */
	if (get_rel_name(relid) == NULL || (OidIsValid(admin) && has_privs_of_role(GetUserId(), admin)) ||
		owns_table(GetUserId(), relid) || pg_class_aclcheck(relid, GetUserId(), ACL_SELECT) == ACLCHECK_OK)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("permission denied to verify table \"%s\"", get_rel_name(relid)),
			 errdetail("Only roles that may read the table, and members of quorum_admin, can verify it.")));
}

Datum
quorum_verify(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	NodeIdentity identity;
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeCheck	checks[QUORUM_MAX_MEMBERS];
	Deadline	deadline;
	ReplicatedTable table;
	uint64		index;
	int			count;
	NodeCheck	shown[QUORUM_MAX_MEMBERS];
	List	   *unasked = NIL;
	char	   *other_orders;

	require_membership(&identity);
	check_caller_may_verify(PG_GETARG_OID(0));
	InitMaterializedSRF(fcinfo, 0);
	deadline = deadline_after(PG_GETARG_DATUM(1));
	if (PG_GETARG_OID(0) == LargeObjectRelationId)
	{
		verify_large_objects(result, deadline);
		return (Datum) 0;
	}
	table = verify_table(PG_GETARG_OID(0));
	index = verify_run(table.table_id, deadline, checks, &count);
	shmem_get_status(status);
	memcpy(shown, checks, count * sizeof(NodeCheck));
	other_orders = compare_column_orders(table.relid, status, shown, count, &unasked);
	for (int i = 0; i < status->member_count; i++)
	{
		uint32		node_id = status->members[i].node_id;
		const NodeCheck *check = check_of(shown, count, node_id);
		CheckVerdict verdict = check_verdict(checks, count, status->quorum_size, node_id);

		if (status->members[i].is_witness)
			continue;
		if (other_orders != NULL && check != NULL && check->outcome == CHECK_DONE)
			verdict = CHECK_DIFFERS;
		else if (verdict == CHECK_MATCHES && list_member_int(unasked, (int) node_id))
			verdict = CHECK_UNDECIDED;
		put_row(result, &status->members[i], index, check, verdict);
	}
	if (other_orders != NULL)
		ereport(WARNING,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the nodes have the values of table \"%s\" in different columns", get_rel_name(table.relid)),
				 errdetail_internal("%s", other_orders),
				 errhint("Find the node with the right values, and restore the table from a pg_dump of that node. "
						 "See \"Upgrading from 1.1\" in CHANGELOG.md.")));
	warn_without_majority(checks, count, status->quorum_size);
	return (Datum) 0;
}
