/*
 * replicate.c
 *	  quorum.replicate(), quorum.replicate_tables() and quorum.unreplicate().
 *
 * Runs in a client backend of the node that takes writes.  Must never let a change of the table slip between its copy and the moment from
 * which on it is captured: the table is locked against changes from before the copy to the end of the transaction.
 *
 * What replicate() does: it checks, here and on every member that can be reached.  Then the table's definition, its rows and its activation are changes of the
 * caller's transaction like any others, and so are the triggers here.  An interruption leaves nothing.
 *
 * Tables are marked together, and other nodes may have copies with rows (marking_check.h).  Each of the
 * extension's own tables is marked by itself, and its copies must be empty.
 *
 * Locks: SHARE ROW EXCLUSIVE on the table (ACCESS EXCLUSIVE when it is taken out); what it needs, here and on the other nodes (api/marked_tables/table_needs.h).
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "api/marked_tables/marking_check.h"
#include "api/marked_tables/replicate.h"
#include "api/marked_tables/table_check.h"
#include "api/marked_tables/table_copy.h"
#include "api/marked_tables/table_needs.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/service_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "base/util/wait.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "log/entries/chunk.h"
#include "log/entries/writeset.h"
#include "log/sequences/interleaving.h"
#include "replica/subscriptions/subscriptions.h"
#include "schema/marked_tables/grant_locks.h"
#include "schema/marked_tables/local_keys.h"
#include "tables/definitions/table_rules.h"
#include "tables/rows/existing_copy.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/checks/catalog_rows.h"
#include "transaction/remote/held_peers.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/may_write.h"

#define START_WAIT_MS 5000
#define MEMBER_POLL_MS 20

PG_FUNCTION_INFO_V1(quorum_replicate);
PG_FUNCTION_INFO_V1(quorum_replicate_tables);
PG_FUNCTION_INFO_V1(quorum_unreplicate);

/* ---- checks ---- */

/* Before the lock is asked for, so that nobody who may not replicate a table can hold up its writers. */
void
check_caller_may_replicate(Oid relation_id)
{
	Oid			admin = get_role_oid("quorum_admin", true);

	if (get_rel_name(relation_id) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("relation with OID %u does not exist", relation_id)));
	if (owns_table(GetUserId(), relation_id) ||
		(OidIsValid(admin) && has_privs_of_role(GetUserId(), admin)))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("must be owner of table \"%s\" or a member of quorum_admin", get_rel_name(relation_id))));
}

/* The lock may have been waited for, and the table dropped meanwhile. */
static Relation
open_table(Oid relation_id, LOCKMODE lock_mode)
{
	Relation	relation = try_relation_open(relation_id, lock_mode);

	if (relation == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("the table was dropped meanwhile")));
	return relation;
}

/*
 * What a replicate() that did not come to its end left is replaced on all nodes when it begins anew; but only here, where the rows are,
 * and not where there is a copy, perhaps half of one.
 */
static void
check_not_replicated(Relation relation, uint32 own_node_id)
{
	const ReplicatedTable *table = replicated_table_by_relid(RelationGetRelid(relation));

	if (table == NULL)
		return;
	if (table->state == REPLICATED_TABLE_ACTIVE)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is already replicated", RelationGetRelationName(relation)),
				 errhint("See quorum.tables.")));
	if (table->origin_node != own_node_id)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is an unfinished copy from another node", RelationGetRelationName(relation)),
				 errhint("Call quorum.replicate() on the node that has all of its rows.")));
}

/* Asks a member about a table that is marked by itself.  What the table needs there stays as it is until it has been made. */
static void
check_member(const PeerCall *node, Relation relation, const char *definition)
{
	const char *parameters[] = {get_namespace_name(RelationGetNamespace(relation)), RelationGetRelationName(relation),
		table_shape(RelationGetRelid(relation)), definition};
	PeerResult *answer = peer_query(node->peer, "SELECT quorum.check_replicate($1, $2, $3, $4)", 4, parameters);
	char	   *why_not = answer->row_count > 0 ? answer->rows[0][0] : NULL;

	if (why_not != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node \"%s\" cannot accept table \"%s\"", node->member->node_name, RelationGetRelationName(relation)),
				 errdetail_internal("%s", why_not),
				 errhint(CONFLICT_HINT)));
}

/* ---- the other nodes ---- */

static const char has_applied_query[] = "SELECT applied_index >= $1 FROM quorum.status WHERE node_name IS NOT NULL";

/* Such a member cannot answer soon. */
static bool
is_not_applying(const MemberState *member)
{
	KnownNode	node;

	/* A new member sends its first report only after its start, and does not vote before that. */
	if (!known_nodes_find(member->node_id, &node))
		return !member->is_voter;
	return (!member->is_voter && report_says_joining(&node.report)) || node.report.is_in_initial_sync ||
		node.report.copy_state != COPY_NONE ||
		node.report.trouble == TROUBLE_STOPPED || node.report.trouble == TROUBLE_NOT_APPLYING;
}

/*
 * Waits until the member has applied the log up to that index, or for as long as a query may take.  The
 * call has its first answer to has_applied_query.
 *
 * Returns false if it is not applying.  A copy takes long, and can itself wait for this transaction: through
 * a lock on its donor, whose holder needs the schema change lock of this node.
 *
 * A new member is admitted a moment before it learns of that, and reports are late, so it gets some time.
 */
static bool
await_member(const PeerCall *call, const char *index)
{
	const MemberState *member = call->member;
	Deadline	start_deadline = deadline_in_ms(START_WAIT_MS);
	Deadline	deadline = deadline_in_ms(PEER_QUERY_TIMEOUT_MS);

	for (PeerResult *answer = call->answer;; answer = peer_query(call->peer, has_applied_query, 1, &index))
	{
		bool		is_applying = answer->row_count > 0 && !is_not_applying(member);

		if (is_applying && answer->rows[0][0] != NULL && answer->rows[0][0][0] == 't')
			return true;
		if (wait_until(is_applying ? deadline : start_deadline, MEMBER_POLL_MS, WAIT_MEMBERSHIP))
			continue;
		if (!is_applying)
			return false;
		ereport(ERROR,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("node \"%s\" did not catch up within %d seconds", member->node_name,
						PEER_QUERY_TIMEOUT_MS / 1000),
				 errhint("See its replication lag in quorum.nodes, and retry.")));
	}
}

/* Returns the members that are to be asked (PeerCall).  A login that has failed in `earlier` is not repeated. */
static List *
log_in(const List *earlier, bool for_our_table)
{
	List	   *calls = NIL;
	ListCell   *cell;
	ListCell   *earlier_cell;

	foreach(cell, other_data_nodes())
	{
		PeerCall   *call = lfirst(cell);

		foreach(earlier_cell, earlier)
			if (((PeerCall *) lfirst(earlier_cell))->member->node_id == call->member->node_id)
				call->why_not = ((PeerCall *) lfirst(earlier_cell))->why_not;

		/* The first use of one of our own tables must not be held up. */
		if (!for_our_table || !is_not_applying(call->member))
			calls = lappend(calls, call);
	}
	held_peers_open(calls, true);
	return calls;
}

static void
report_absent_member(const PeerCall *call, Oid old_table)
{
	const char *reason = call->peer != NULL ? "The node is starting, copying the tables, or not applying the log." :
		call->why_not != NULL ? call->why_not : MEMBER_IS_SILENT;

	if (OidIsValid(old_table))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node \"%s\" cannot be reached, and may be using its own copy of table \"%s\"",
						call->member->node_name, get_rel_name(old_table)),
				 errdetail_internal("%s", reason),
				 errhint("Retry when the node is back, or remove it. A new table can be marked in the "
						 "transaction that creates it.")));
	ereport(NOTICE,
			(errmsg("node \"%s\" cannot be reached and will receive the table when it is back", call->member->node_name),
			 errdetail_internal("%s", reason)));
}

/*
 * Returns the members that can be asked; the others check the tables when they apply the entry.  They
 * have applied what this node has, such as a referenced table that was marked a moment ago.
 *
 * All must answer if there is an old_table, one that existed before this transaction.  An absent server
 * may well have a copy of it, and would go on reading and writing that until it had applied the marking.
 */
static List *
reach_members(const List *logins, bool for_our_table, Oid old_table)
{
	const char *applied = psprintf(UINT64_FORMAT, turn_applied_index());
	List	   *calls = log_in(logins, for_our_table);	/* the members may have changed during a lock wait */
	List	   *nodes = NIL;
	ListCell   *cell;

	held_peers_query(calls, peer_receive, has_applied_query, 1, &applied);
	foreach(cell, calls)
	{
		PeerCall   *call = lfirst(cell);

		if (call->peer != NULL && await_member(call, applied))
			nodes = lappend(nodes, call);
		else
			report_absent_member(call, old_table);
	}
	held_peers_query(nodes, peer_receive, "SELECT quorum.wait_for($1)", 1, &applied);
	return nodes;
}

/* ---- replicate ---- */

static char *
table_definition(Oid relation_id)
{
	char	   *definition = table_definition_with_rules(relation_id);

	if (definition == NULL)
		elog(ERROR, "table %u has no definition", relation_id);
	return definition;
}

/* What an earlier attempt has left here; on the other nodes the new definition replaces it. */
static void
note_as_copying(Oid relation_id, uint64 table_id, uint32 own_node_id)
{
	const ReplicatedTable *earlier = replicated_table_by_relid(relation_id);

	if (earlier != NULL)
		replicated_table_forget_locally(earlier->table_id);
	replicated_table_note_copying(relation_id, table_id, own_node_id, true);
}

static bool
is_our_table(Oid relation_id)
{
	return get_rel_namespace(relation_id) == get_namespace_oid("quorum", false);
}

/* Locks and checks the tables, and adds a NewTable for each to the marking.  Returns reach_members(). */
static List *
prepare_tables(const List *relation_ids, uint32 own_node_id, Marking *marking)
{
	bool		for_our_table = relation_ids != NIL && is_our_table(linitial_oid(relation_ids));
	Oid			old_table = InvalidOid;
	List	   *logins;
	ListCell   *cell;

	foreach(cell, relation_ids)
		check_caller_may_replicate(lfirst_oid(cell));

	logins = log_in(NIL, for_our_table);	/* before writers are blocked */
	foreach(cell, relation_ids)
	{
		Relation	relation = open_table(lfirst_oid(cell), marking->resumes ? ExclusiveLock : ShareRowExclusiveLock);
		NewTable   *table = palloc0(sizeof(NewTable));

		table_needs_hold(table_needs(lfirst_oid(cell)));
		grant_locks_for_marking(lfirst_oid(cell));
		table->table_id = replicated_table_draw_id(own_node_id);
		table_copy_reserve_name(relation, table->table_id);
		check_not_replicated(relation, own_node_id);
		if (!marking->resumes && relation_awaits_resumption(lfirst_oid(cell)))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("table \"%s\" is suspended", RelationGetRelationName(relation)),
					 errhint("Call quorum.resume_tables().")));
		check_table_is_replicable(relation, relation_ids);

		/* An absent server's suspended copies take no ordinary writes. */
		if (relation->rd_createSubid == InvalidSubTransactionId && !marking->resumes && !for_our_table)
			old_table = lfirst_oid(cell);
		table->schema_name = get_namespace_name(RelationGetNamespace(relation));
		table->table_name = pstrdup(RelationGetRelationName(relation));
		table->definition = table_definition(lfirst_oid(cell));
		relation_close(relation, NoLock);
		marking->tables = lappend(marking->tables, table);
	}
	return reach_members(logins, for_our_table, old_table);
}

/* The table is locked, but not open: or else it could get no triggers. */
static void
activate(Oid relation_id, uint64 table_id, uint64 row_count)
{
	table_copy_activate(relation_id, table_id, row_count);
	ereport(NOTICE,
			(errmsg("table \"%s\" is replicated from the commit of this transaction on", get_rel_name(relation_id)),
			 errdetail_plural("%llu row was copied.", "%llu rows were copied.", (unsigned long) row_count,
							  (unsigned long long) row_count)));
}

static void
mark_together(const List *nodes, Marking *marking, const List *relation_ids)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	ListCell   *id_cell;
	ListCell   *cell;

	shmem_get_status(status);
	marking->newest_node = status->next_node_id - 1;
	pfree(status);
	marking->checked_nodes = list_make1_int((int) shmem_node_id());
	foreach(cell, nodes)
		marking->checked_nodes = lappend_int(marking->checked_nodes, (int) ((PeerCall *) lfirst(cell))->member->node_id);
	forboth(id_cell, relation_ids, cell, marking->tables)
		((NewTable *) lfirst(cell))->sum = *existing_copy_sums(lfirst_oid(id_cell), 0);
	marking_ask_nodes(nodes, marking, relation_ids);
	table_copy_capture_marking(marking);
	forboth(id_cell, relation_ids, cell, marking->tables)
	{
		uint64		table_id = ((NewTable *) lfirst(cell))->table_id;
		Relation	relation = relation_open(lfirst_oid(id_cell), NoLock);
		uint64		row_count = table_copy_capture_rows(relation, table_id);

		relation_close(relation, NoLock);
		note_as_copying(lfirst_oid(id_cell), table_id, shmem_node_id());
		activate(lfirst_oid(id_cell), table_id, row_count);
	}
}

static void
mark_alone(const List *nodes, const NewTable *table, Oid relation_id)
{
	Relation	relation = relation_open(relation_id, NoLock);
	uint64		row_count;
	ListCell   *cell;

	check_visible_to_others(relation);
	foreach(cell, nodes)
		check_member(lfirst(cell), relation, table->definition);
	check_same_types(nodes, relation_id);
	row_count = table_copy_capture(relation, table->table_id, table->definition);
	relation_close(relation, NoLock);
	note_as_copying(relation_id, table->table_id, shmem_node_id());
	activate(relation_id, table->table_id, row_count);
}

Datum
quorum_replicate(PG_FUNCTION_ARGS)
{
	Oid			relation_id = PG_GETARG_OID(0);
	List	   *relation_ids = list_make1_oid(relation_id);
	NodeIdentity identity;
	Marking		marking = {.overwrite = false};
	List	   *nodes;

	require_membership(&identity);
	gate_check_may_write();
	nodes = prepare_tables(relation_ids, identity.node_id, &marking);
	if (is_our_table(relation_id))
		mark_alone(nodes, linitial(marking.tables), relation_id);
	else
		mark_together(nodes, &marking, relation_ids);
	PG_RETURN_VOID();
}

/* In OID order: concurrent calls do not deadlock, and a table follows an older one whose sequence it uses. */
List *
read_relation_ids(ArrayType *array)
{
	List	   *relation_ids = NIL;
	Datum	   *elements;
	int			count;

	deconstruct_array(array, REGCLASSOID, sizeof(Oid), true, TYPALIGN_INT, &elements, NULL, &count);
	for (int i = 0; i < count; i++)
	{
		Oid			relation_id = DatumGetObjectId(elements[i]);

		if (is_our_table(relation_id))
			ereport(ERROR,
					(errcode(ERRCODE_WRONG_OBJECT_TYPE),
					 errmsg("table \"%s\" cannot be replicated", get_rel_name(relation_id)),
					 errdetail("The table is in the schema of pg_quorum.")));
		relation_ids = lappend_oid(relation_ids, relation_id);
	}
	list_sort(relation_ids, list_oid_cmp);
	list_deduplicate_oid(relation_ids);
	return relation_ids;
}

void
replicate_together(const List *relation_ids, Marking *marking)
{
	List	   *nodes = prepare_tables(relation_ids, shmem_node_id(), marking);

	mark_together(nodes, marking, relation_ids);
}

Datum
quorum_replicate_tables(PG_FUNCTION_ARGS)
{
	NodeIdentity identity;
	List	   *relation_ids;

	if (PG_ARGISNULL(0) || PG_ARGISNULL(1) || array_contains_nulls(PG_GETARG_ARRAYTYPE_P(0)))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("arguments of quorum.replicate_tables() must not be or contain null")));
	relation_ids = read_relation_ids(PG_GETARG_ARRAYTYPE_P(0));
	require_membership(&identity);
	gate_check_may_write();
	if (relation_ids == NIL)
		PG_RETURN_VOID();
	replicate_together(relation_ids, &(Marking) {.overwrite = PG_GETARG_BOOL(1)});
	PG_RETURN_VOID();
}

/* ---- unreplicate ---- */

/* The copy that a call on another node has left here becomes an ordinary table; also of a server that has left the cluster since.  False: it is none. */
static bool
end_copy(Oid relation_id)
{
	if (!OidIsValid(get_trigger_oid(relation_id, COPY_TRIGGER_NAME, true)))
		return false;
	check_caller_may_replicate(relation_id);
	relation_close(open_table(relation_id, AccessExclusiveLock), NoLock);	/* locked, but not open: or else its trigger could not be dropped */
	if (!OidIsValid(get_trigger_oid(relation_id, COPY_TRIGGER_NAME, true)))
		return false;
	suspended_table_release(relation_id);	/* or any other copy */
	ereport(NOTICE, (errmsg("table \"%s\" is an ordinary table on this node now", get_rel_name(relation_id))));
	return true;
}

Datum
quorum_unreplicate(PG_FUNCTION_ARGS)
{
	Oid			relation_id = PG_GETARG_OID(0);
	NodeIdentity identity;
	Relation	relation;
	const ReplicatedTable *entry;
	ReplicatedTable table;
	CatalogBracket bracket;
	StringInfoData control;

	if (end_copy(relation_id))
		PG_RETURN_VOID();
	require_membership(&identity);
	gate_check_may_write();
	check_caller_may_replicate(relation_id);
	relation = open_table(relation_id, AccessExclusiveLock);
	if (service_table_of(relation) != SERVICE_TABLE_COUNT)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("table \"%s\" stays replicated", RelationGetRelationName(relation)),
				 errdetail("The cluster's locks, queues and settings depend on this table.")));
	if (is_subscription_table(relation))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("table \"%s\" stays replicated", RelationGetRelationName(relation)),
				 errdetail("Subscriptions that follow the leader depend on this table.")));
	entry = replicated_table_by_relid(relation_id);
	if (entry == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is not replicated", RelationGetRelationName(relation)),
				 errhint("See quorum.tables.")));
	if (relation_has_replicated_schema(relation_id))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is replicated with its schema", RelationGetRelationName(relation)),
				 errhint("Call quorum.unreplicate_schema() for the schema.")));
	table = *entry;
	check_no_replicated_dependents(relation_id);

	if (table.state == REPLICATED_TABLE_COPYING)
	{
		/* An entry of its own, as it was begun by one.  The apply worker, which performs it, may need the lock. */
		relation_close(relation, AccessExclusiveLock);
		table_copy_send_forget(table.table_id);
		PG_RETURN_VOID();
	}
	local_keys_note_unmarking(relation);
	initStringInfo(&control);
	writeset_put_table_forget(&control, table.table_id);
	relation_close(relation, NoLock);	/* locked, but not open: or else its triggers could not be dropped */
	catalog_bracket_open(&bracket); /* the other nodes do the same when they apply the operation */
	replicated_table_forget_locally(table.table_id);
	interleaving_end(relation_id);
	catalog_bracket_close(&bracket);
	capture_add_control(control.data, control.len, table.table_id, relation_id);
	subscriptions_require_replicated_tables();
	PG_RETURN_VOID();
}
