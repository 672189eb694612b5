/*
 * index_validity.c
 *	  An invalid index of a replicated schema becomes valid on all nodes or on none.
 *
 * Several statements can make an index valid: the end of CREATE INDEX CONCURRENTLY, REINDEX, and whatever
 * gives the table new files.  A unique index that is valid on one node only would reject rows that the
 * others accept.  So after each transaction of such a statement we look at what it has done.  The origin
 * logs each index that it has made valid, and the other nodes build it.  Where nothing is logged, the
 * index is marked invalid again, unless it is the repair of a plain index on one node.
 *
 * For REINDEX of a valid index, see repeated_reindex.c.  The index builder removes what it leaves
 * after a failure.  Of a marked table, only the leftovers of REINDEX CONCURRENTLY are watched.
 *
 * Process: client backends, and the workers that replay their statements.
 *
 * Locks: the statement's, and those of concurrently_exclude_writers().
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/ruleutils.h"
#include "utils/snapmgr.h"

#include "base/catalog/invalid_indexes.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "schema/common/ddl_session.h"
#include "schema/common/ddl_wait.h"
#include "schema/indexes/concurrently.h"
#include "schema/indexes/maintenance_scope.h"
#include "tables/apply_internal.h"
#include "tables/indexes/index_builder.h"
#include "tables/indexes/index_notes.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/commit/ddl_commit_locks.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

typedef struct Watch
{
	NodeTag		statement;
	CommandId	first_command;	/* of the statement, in the current transaction */
} Watch;

static Watch *current = NULL;
static bool may_leave_leftovers = false;

static void
log_valid(const Watch *watch, const InvalidIndex *before, Oid index)
{
	DdlRecord	record = {.step = DDL_STEP_LAST, .effects = ""};
	bool		is_renamed = strcmp(get_rel_name(index), NameStr(before->name)) != 0 ||
		get_rel_namespace(index) != before->schema;
	StringInfoData bytes;

	writer_check();
	gate_check_started();
	(void) replicated_schemas_lock(RowExclusiveLock);
	maintenance_scope_end();	/* it is about to wait for apply */

	/* No row may enter the log before this entry unless the index here has accepted it. */
	concurrently_exclude_writers(before->is_unique ? list_make1_oid(before->table) : NIL);
	ddl_session_note(&record);
	record.statement = pg_get_indexdef_string(index);
	initStringInfo(&bytes);
	ddl_record_put(&bytes, &record);
	ddl_commit_changes_database(MyDatabaseId);
	ddl_commit_uses_role(GetUserId());

	/* After CREATE INDEX an event trigger may have used the index already, or given it this name. */
	capture_add_at(watch->statement == T_IndexStmt && !is_renamed ? 0 : capture_place(), bytes.data, bytes.len);
	if (!writer_is_multi_primary())
		ddl_wait_at_commit();
}

/*
 * The catalog does not show whether a plain index has failed on this node alone, but a note does.  That
 * has the OID from before a REINDEX CONCURRENTLY.  Older releases kept no note.
 */
static bool
is_local_repair(const InvalidIndex *before, Oid index)
{
	ListCell   *cell;

	foreach(cell, index_notes(NOTE_INVALIDATED))
		if (((IndexNote *) lfirst(cell))->object == before->index)
			return true;
	return quorum_ddl == DDL_LOCAL || object_is_local(RelationRelationId, index);
}

static void
handle_valid(const Watch *watch, const InvalidIndex *before, Oid index)
{
	bool		is_for_all = quorum_ddl != DDL_LOCAL && (writer_is_single_primary() || writer_is_multi_primary());

	if (am_apply_worker)
	{
		/* The origin may have skipped it.  If not, its next operation says so. */
		if (before->is_unique)
			index_leave_invalid(index, false);
	}
	else if (watch->statement == T_VacuumStmt || watch->statement == T_RepackStmt)
		index_leave_invalid(index, true);
	else if (before->is_unique || watch->statement != T_ReindexStmt || is_for_all)
		log_valid(watch, before, index);
	else if (!is_local_repair(before, index))
	{
		index_leave_invalid(index, true);
		ereport(WARNING,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("index \"%s\" stays invalid, because this node is not the leader", get_rel_name(index)),
				 errhint("Run REINDEX on the leader. If the index is invalid on this node alone, "
						 "set quorum.ddl to \"local\" and run REINDEX here.")));
	}
}

static void
look_at_indexes(const Watch *watch)
{
	ListCell   *cell;

	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return;
	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(cell, invalid_indexes_before(watch->first_command))
	{
		const InvalidIndex *before = lfirst(cell);
		Oid			index = get_relname_relid(NameStr(before->name), before->schema);

		if (!OidIsValid(index))
			index = before->index;	/* an event trigger may have renamed it */
		if (!index_state_is_uncommitted(index))
			continue;

		/* Writers certify a unique key once its index is maintained, but cache that by table. */
		CacheInvalidateRelcacheByRelid(before->table);
		if (!get_index_isvalid(index) ||
			!(relation_has_replicated_schema(index) || relation_is_marked_or_suspended(before->table)))
			continue;
		if (!is_leftover_name(NameStr(before->name)))
			handle_valid(watch, before, index);
		else if (!am_apply_worker && strcmp(get_rel_name(index), NameStr(before->name)) == 0)
		{
			/*
			 * The statement has rebuilt a leftover along with its table.  (The new index of a REINDEX
			 * that succeeds has another name by now.)  The index builder drops only invalid ones.
			 */
			index_leave_invalid(index, false);
		}
	}
	PopActiveSnapshot();
}

pg_attribute_hot void
validity_xact(XactEvent event)
{
	if (event == XACT_EVENT_PRE_COMMIT && current != NULL)
	{
		look_at_indexes(current);
		current->first_command = FirstCommandId;
		may_leave_leftovers = current->statement == T_ReindexStmt;
	}
	else if (event == XACT_EVENT_ABORT && may_leave_leftovers)
	{
		may_leave_leftovers = false;
		index_builder_want();
		index_builder_note_commit();
	}
}

static bool
can_make_valid(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_IndexStmt:
			return ((IndexStmt *) statement)->concurrent;
		case T_AlterTableStmt:
		case T_RepackStmt:
		case T_RefreshMatViewStmt:
		case T_ReindexStmt:
		case T_TruncateStmt:
			return true;
		case T_VacuumStmt:
			return is_vacuum_full((VacuumStmt *) statement);
		default:
			return false;
	}
}

void
validity_utility(UtilityCall *call)
{
	Watch		watch = {nodeTag(call->statement->utilityStmt)};
	Watch	   *outer = current;

	if (!can_make_valid(call->statement->utilityStmt) || call->context == PROCESS_UTILITY_SUBCOMMAND ||
		!IsTransactionState() || !in_quorum_database() ||
		!(replicated_schemas_exist() || replicated_or_suspended_tables_exist()))
	{
		utility_goes_on(call);
		return;
	}
	CommandCounterIncrement();
	watch.first_command = GetCurrentCommandId(false);
	current = &watch;
	PG_TRY();
	{
		utility_goes_on(call);
	}
	PG_FINALLY();
	{
		current = outer;
	}
	PG_END_TRY();
	look_at_indexes(&watch);
	if (watch.statement == T_ReindexStmt)
		may_leave_leftovers = false;
}
