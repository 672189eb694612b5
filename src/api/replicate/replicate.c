/*
 * replicate.c
 *	  quorum.replicate() and quorum.unreplicate().
 *
 * Runs in a client backend of the node that takes writes.  Must never let a change of the table slip between its copy and the moment from
 * which on it is captured: the table is locked against changes from before the copy to the end of the transaction.
 *
 * What replicate() does: it checks, here and on every member that can be reached.  Then the table's definition, its rows and its activation are changes of the
 * caller's transaction like any others, and so are the triggers here.  An interruption leaves nothing.
 *
 * Before log format 3, in order, and what an interruption leaves
 *	 1. the same checks; nothing
 *	 2. TABLE_CREATE, TABLE_ROWS as entries of their own; an error takes them back by one more entry; if that cannot be,
 *		the table stays in state copying on all nodes, until the next replicate() replaces the copies or unreplicate() drops them
 *	 3. triggers here, and ACTIVATE in the write set of the caller's transaction; both take effect with its commit, or the state
 *		is that of 2
 *
 * Locks: SHARE ROW EXCLUSIVE on the table (ACCESS EXCLUSIVE when it is taken out); what it needs, here and on the other nodes (api/replicate/table_needs.h).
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
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "api/replicate/table_check.h"
#include "api/replicate/table_copy.h"
#include "api/replicate/table_needs.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/service_tables.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "ipc/known_nodes.h"
#include "ipc/proposal_queue.h"
#include "ipc/turn.h"
#include "log/entries/piece.h"
#include "log/entries/writeset.h"
#include "log/sequences/number_shares.h"
#include "replica/subscriptions/subscriptions.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/catalog_rows.h"
#include "transaction/remote/held_peers.h"
#include "transaction/remote/node_check.h"
#include "transaction/remote/same_types.h"
#include "transaction/remote/same_values.h"
#include "transaction/sessions/may_write.h"

PG_FUNCTION_INFO_V1(quorum_replicate);
PG_FUNCTION_INFO_V1(quorum_unreplicate);

/* ---- checks ---- */

/* Before the lock is asked for, so that nobody who may not replicate a table can hold up its writers. */
static void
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

#define ADD_CONSTRAINT "ALTER TABLE ONLY "

/* The statements of quorum.table_definition() but those. */
static char *
without_foreign_keys(const char *definition)
{
	StringInfoData rest;

	initStringInfo(&rest);
	while (*definition != '\0')
	{
		const char *end = strstr(definition, ";\n");
		int			length = (int) (end != NULL ? end + 2 - definition : strlen(definition));
		char	   *statement = pnstrdup(definition, length);

		if (strncmp(statement, ADD_CONSTRAINT, strlen(ADD_CONSTRAINT)) != 0 || strstr(statement, " FOREIGN KEY (") == NULL)
			appendStringInfoString(&rest, statement);
		definition += length;
	}
	return rest.data;
}

/* NULL: the peer can take the table. */
static char *
ask_why_not(PeerConnection *peer, const char **parameters)
{
	PeerResult *answer = peer_query(peer, "SELECT quorum.check_replicate($1, $2, $3, $4)", 4, parameters);

	return answer->row_count > 0 ? answer->rows[0][0] : NULL;
}

/*
 * Asks one member, once it has what this node has: say, a table that was replicated a moment ago and that this one refers to.  What the table needs there stays as it is until
 * it has been made.  An unreachable one will find out when the entry comes to it.
 */
static void
check_member(const MemberState *member, Relation relation, const char *shape, const char *definition)
{
	char	   *why_not = NULL;
	PeerConnection *peer = held_peer(member, &why_not);
	const char *parameters[4];
	char	   *difference;
	char	   *other_type;

	if (peer == NULL)
	{
		ereport(NOTICE,
				(errmsg("node \"%s\" cannot be reached and will receive the table when it is back", member->node_name),
				 errdetail_internal("%s", why_not)));
		return;
	}
	parameters[0] = psprintf(UINT64_FORMAT, turn_applied_index());
	(void) peer_query(peer, "SELECT quorum.wait_for($1)", 1, parameters);
	parameters[0] = get_namespace_name(RelationGetNamespace(relation));
	parameters[1] = RelationGetRelationName(relation);
	parameters[2] = shape;
	parameters[3] = definition;
	why_not = ask_why_not(peer, parameters);
	if (why_not != NULL && capture_makes_table())
	{
		/* It may refer to a table that this transaction has begun to replicate before: the others get both at its commit. */
		parameters[3] = without_foreign_keys(definition);
		why_not = ask_why_not(peer, parameters);
	}
	difference = different_key_collation_of(peer, RelationGetRelid(relation));
	other_type = different_type_of(peer, RelationGetRelid(relation));
	if (difference != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node \"%s\" compares the keys of table \"%s\" differently", member->node_name, RelationGetRelationName(relation)),
				 errdetail_internal("%s", difference),
				 errhint("Install the same ICU version on all nodes.")));
	if (why_not != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node \"%s\" cannot accept table \"%s\"", member->node_name, RelationGetRelationName(relation)),
				 errdetail_internal("%s", why_not),
				 errhint("Fix the cause on that node, for example by dropping or renaming a conflicting table.")));
	if (other_type != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node \"%s\" cannot store all values of table \"%s\"", member->node_name, RelationGetRelationName(relation)),
				 errdetail_internal("%s", other_type),
				 errhint(TYPES_HINT)));
}

/* It cannot answer soon.  That must not hold up the first use of one of our own tables. */
static bool
is_not_applying(const MemberState *member)
{
	KnownNode	node;

	return known_nodes_find(member->node_id, &node) &&
		(node.report.is_in_initial_sync || node.report.copy_state != COPY_NONE ||
		 node.report.trouble == TROUBLE_STOPPED || node.report.trouble == TROUBLE_NOT_APPLYING);
}

static void
check_members(Relation relation, uint32 own_node_id, const char *shape, const char *definition)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	bool		is_ours = RelationGetNamespace(relation) == get_namespace_oid("quorum", false);

	shmem_get_status(status);
	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].node_id != own_node_id && !status->members[i].is_witness &&
			!(is_ours && is_not_applying(&status->members[i])))
			check_member(&status->members[i], relation, shape, definition);
	pfree(status);
}

/* ---- replicate ---- */

static char *
table_definition(Oid relation_id)
{
	Oid			types[1] = {OIDOID};
	Datum		values[1] = {ObjectIdGetDatum(relation_id)};
	char	   *definition = internal_query_value("SELECT quorum.table_definition($1::regclass)", 1, types, values);

	if (definition == NULL)
		elog(ERROR, "table %u has no definition", relation_id);
	return definition;
}

/* After an error in the middle of the copy.  False: the user has to do it. */
static bool
take_copy_back(Oid relation_id, uint64 table_id)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool taken_back = false;

	PG_TRY();
	{
		table_copy_send_forget(table_id);
		taken_back = true;
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		FlushErrorState();
		ereport(WARNING,
				(errmsg("could not undo the copy of table \"%s\"", get_rel_name(relation_id)),
				 errdetail("The table stays in state copying, and cannot be written to."),
				 errhint("Call quorum.replicate() again to finish the copy, or quorum.unreplicate() to discard it.")));
	}
	PG_END_TRY();
	return taken_back;
}

/*
 * A cancel that met the wait for an entry was told as an unknown outcome.  Once the copy is taken back the outcome is known; and
 * the cancel, which is still pending, must not hit that too.
 */
static void
report_failed_copy(Relation relation, uint64 table_id, ErrorData *error)
{
	bool		cancelled = QueryCancelPending;

	QueryCancelPending = false;
	if (take_copy_back(RelationGetRelid(relation), table_id) && cancelled)
		ereport(ERROR,
				(errcode(ERRCODE_QUERY_CANCELED),
				 errmsg("canceling statement due to user request or timeout"),
				 errdetail("Table \"%s\" is not replicated, and its partial copies are discarded.",
						   RelationGetRelationName(relation))));
	ReThrowError(error);
}

static uint64
copy_table(Relation relation, uint64 table_id, const char *definition, uint64 base)
{
	MemoryContext context = CurrentMemoryContext;
	uint64		row_count = 0;

	PG_TRY();
	{
		table_copy_send_definition(relation, table_id, definition, base);
		row_count = table_copy_send_rows(relation, table_id);
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
		report_failed_copy(relation, table_id, error);
	}
	PG_END_TRY();
	return row_count;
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

Datum
quorum_replicate(PG_FUNCTION_ARGS)
{
	Oid			relation_id = PG_GETARG_OID(0);
	NodeIdentity identity;
	Relation	relation;
	char	   *definition;
	uint64		table_id;
	uint64		row_count;
	uint64		base;
	bool		is_captured = log_format_in_force() >= LOG_FORMAT_PIECES;

	require_membership(&identity);
	gate_check_may_write();
	check_caller_may_replicate(relation_id);
	relation = open_table(relation_id, ShareRowExclusiveLock);
	table_needs_hold(table_needs(relation_id));
	table_id = replicated_table_draw_id(identity.node_id);
	base = turn_applied_index();	/* before it is looked whether the name is free */
	if (is_captured)
		table_copy_reserve_name(relation, table_id);
	check_not_replicated(relation, identity.node_id);
	check_table_is_replicable(relation);
	definition = table_definition(relation_id);
	check_members(relation, identity.node_id, table_shape(relation_id), definition);

	row_count = is_captured ? table_copy_capture(relation, table_id, definition) : copy_table(relation, table_id, definition, base);
	relation_close(relation, NoLock);	/* locked, but not open: or else it could get no triggers */
	if (is_captured)
		note_as_copying(relation_id, table_id, identity.node_id);
	table_copy_activate(relation_id, table_id, row_count);
	ereport(NOTICE,
			(errmsg("table \"%s\" is replicated from the commit of this transaction on", get_rel_name(relation_id)),
			 errdetail_plural("%llu row was copied.", "%llu rows were copied.", (unsigned long) row_count,
							  (unsigned long long) row_count)));
	PG_RETURN_VOID();
}

/* ---- unreplicate ---- */

/* A replicated table that references this one could no longer be checked. */
static void
check_no_replicated_dependents(Relation relation)
{
	Oid			types[1] = {OIDOID};
	Datum		values[1] = {ObjectIdGetDatum(RelationGetRelid(relation))};
	char	   *dependents;

	dependents = internal_query_value("SELECT string_agg(DISTINCT conrelid::regclass::text, ', ') FROM pg_constraint "
									  "WHERE confrelid = $1 AND contype = 'f' AND conrelid <> $1 AND EXISTS "
									  "(SELECT FROM quorum.replicated_table WHERE relation = conrelid)", 1, types, values);
	if (dependents != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("table \"%s\" is referenced by tables that are replicated", RelationGetRelationName(relation)),
				 errdetail("Referencing tables: %s.", dependents),
				 errhint("Call quorum.unreplicate() for the referencing tables first.")));
}

/* The copy that a call on another node has left here becomes an ordinary table; also of a server that has left the cluster since.  False: it is none. */
static bool
end_copy(Oid relation_id)
{
	if (!OidIsValid(get_trigger_oid(relation_id, COPY_TRIGGER_NAME, true)))
		return false;
	check_caller_may_replicate(relation_id);
	relation_close(open_table(relation_id, AccessExclusiveLock), NoLock);	/* locked, but not open: or else its trigger could not be dropped */
	if (!replicated_table_end_copy(relation_id))
		return false;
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
	check_no_replicated_dependents(relation);

	if (table.state == REPLICATED_TABLE_COPYING)
	{
		/* An entry of its own, as it was begun by one.  The apply worker, which performs it, may need the lock. */
		relation_close(relation, AccessExclusiveLock);
		table_copy_send_forget(table.table_id);
		PG_RETURN_VOID();
	}
	initStringInfo(&control);
	writeset_put_table_forget(&control, table.table_id);
	relation_close(relation, NoLock);	/* locked, but not open: or else its triggers could not be dropped */
	catalog_bracket_open(&bracket); /* the other nodes do the same when they apply the operation */
	replicated_table_forget_locally(table.table_id);
	number_shares_end(relation_id);
	catalog_bracket_close(&bracket);
	capture_add_control(control.data, control.len, table.table_id, relation_id);
	subscriptions_require_replicated_tables();
	PG_RETURN_VOID();
}
