/*
 * restore_guard.c
 *	  Keeps a dump that is restored on one server from changing marked tables, which all servers share.
 *
 * A restore may fill a marked table that it finds empty, and so the queues and the key-value store.
 * Other writes are refused, and so is shared DDL (table_ddl_obstacle()), unless
 * quorum.restore_marked_tables is on.  TRUNCATE is allowed, because pg_restore truncates only
 * tables that it has created.  Sequences move only forward, whatever the setting, since local rows
 * on any server may have their later values.
 *
 * Process: client backend.  Locks: those that the statement takes anyway.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "executor/executor.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "parser/parsetree.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/service_tables.h"
#include "base/util/compat_query.h"
#include "base/util/run_sql.h"
#include "log/rows/table_rows.h"
#include "log/sequences/interleaving.h"
#include "log/sequences/sequences.h"
#include "schema/common/extension_guard.h"
#include "schema/marked_tables/restore_guard.h"
#include "transaction/reads/read_barrier.h"

/*
 * OIDs of the tables that the current script has found empty, in TopMemoryContext.  A dump with
 * --inserts takes many transactions to fill one.
 */
static List *found_empty = NIL;

static bool quorum_restore_marked_tables = false;

void
restore_guard_init(void)
{
	DefineCustomBoolVariable("quorum.restore_marked_tables",
							 "Allows the restore of a dump to change marked tables on all servers.",
							 "If off, a restore can only fill marked tables that are empty.",
							 &quorum_restore_marked_tables, false,
							 PGC_USERSET, 0, NULL, NULL, NULL);
}

/* In a read-only transaction, the server refuses the statements itself. */
static bool
is_restoring(void)
{
	return session_restores_dump() && MyBackendType == B_BACKEND && !IsBinaryUpgrade &&
		!sql_is_running() && IsTransactionState() && !XactReadOnly;
}

bool
restore_is_guarded(void)
{
	return is_restoring() && !quorum_restore_marked_tables;
}

static bool
is_marked(Oid relid)
{
	return relation_is_marked(relid) && get_rel_namespace(relid) != get_namespace_oid("quorum", false);
}

/* In a replicated database, a restore is meant for all nodes. */
static bool
is_shared_service(Oid relid)
{
	return relation_is_marked(relid) && !database_is_replicated() &&
		(relid == service_table_relid(SERVICE_MESSAGE) || relid == service_table_relid(SERVICE_SETTING));
}

/* ---- rows ---- */

bool
marked_table_has_rows(Oid relid)
{
	Relation	table = table_open(relid, AccessShareLock);
	bool		has_rows = table_has_rows(table);

	table_close(table, NoLock);
	return has_rows;
}

static void
check_write(Oid relid)
{
	MemoryContext old_context;
	uint64		read_index;

	if (!(is_marked(relid) || is_shared_service(relid)) || list_member_oid(found_empty, relid))
		return;

	/* This node may not have applied the table's first rows yet. */
	if (!read_wait_for_quorum(READ_ACKNOWLEDGED, &read_index))
		report_no_linearizable_read();
	if (marked_table_has_rows(relid))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot write to replicated table \"%s\" while restoring a dump", get_rel_name(relid)),
				 errdetail("The table is not empty, and the change would take effect on all servers."),
				 errhint(RESTORE_HINT)));
	old_context = MemoryContextSwitchTo(TopMemoryContext);
	found_empty = lappend_oid(found_empty, relid);
	MemoryContextSwitchTo(old_context);
}

static void
check_copy(const CopyStmt *copy)
{
	PG_TRY();
	{
		/* The lock waits for a marking that is under way. */
		check_write(RangeVarGetRelid(copy->relation, RowExclusiveLock, true));
	}
	PG_CATCH();
	{
		/*
		 * If COPY fails before it has asked for the data, psql runs the rows that follow in the script
		 * as SQL.  So send CopyInResponse first.  The server discards the data after the error.
		 */
		if (copy->filename == NULL && whereToSendOutput == DestRemote)
		{
			StringInfoData response;

			pq_beginmessage(&response, 'G');
			pq_sendbyte(&response, 0);	/* text format */
			pq_sendint16(&response, 0); /* no columns */
			pq_endmessage(&response);
		}
		PG_RE_THROW();
	}
	PG_END_TRY();
}

/* ---- sequences ---- */

static bool
feeds_marked_table(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_SEQUENCE && is_marked(sequence_fed_table(relid));
}

/* A sequence that is created again, or passes to a local table, would repeat values. */
static void
check_sequence_ddl(const RangeVar *name)
{
	if (feeds_marked_table(RangeVarGetRelid(name, NoLock, true)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot drop or alter sequence \"%s\" while restoring a dump", name->relname),
				 errdetail("A replicated table uses the sequence."),
				 errhint(RESTORE_HINT)));
}

/* The arguments, if the plan is a dump's SELECT setval() with three constants; otherwise NIL. */
static List *
setval_arguments(const Plan *plan)
{
	const FuncExpr *call;
	ListCell   *cell;

	if (!IsA(plan, Result) || outerPlan(plan) != NULL || ((const Result *) plan)->resconstantqual != NULL ||
		list_length(plan->targetlist) != 1)
		return NIL;
	call = (FuncExpr *) linitial_node(TargetEntry, plan->targetlist)->expr;
	if (!IsA(call, FuncExpr) || call->funcid != F_SETVAL_REGCLASS_INT8_BOOL)
		return NIL;
	foreach(cell, call->args)
		if (!IsA(lfirst(cell), Const) || lfirst_node(Const, cell)->constisnull)
			return NIL;
	return call->args;
}

/* Does the work of setval(), but only forward.  Returns false if the call is left to the server. */
static bool
advance_sequence(const List *arguments)
{
	Oid			sequence = DatumGetObjectId(linitial_node(Const, arguments)->constvalue);
	int64		value = DatumGetInt64(lsecond_node(Const, arguments)->constvalue);
	SequenceMove move = {.is_exact = false};
	FormData_pg_sequence definition;
	SequenceState state;

	if (!feeds_marked_table(sequence) || pg_class_aclcheck(sequence, GetUserId(), ACL_UPDATE) != ACLCHECK_OK ||
		!sequence_definition(sequence, &definition) || !sequence_state_read(sequence, &state) ||
		value < definition.seqmin || value > definition.seqmax)
		return false;

	/* The dump may have rows of other nodes, whose sequences were a little ahead of the dumped one. */
	move.to.value = interleaving_upper_bound(sequence, value);
	move.to.is_called = move.to.value != value || DatumGetBool(lthird_node(Const, arguments)->constvalue);
	if (!sequence_is_at_or_past(move.to.value, state.place.value, definition.seqincrement))
		return true;
	sequence_move(sequence, &move);

	/* After both of these calls, COMMIT moves the other nodes forward, and never back. */
	local_effects_note_function(F_SETVAL_REGCLASS_INT8_BOOL);
	local_effects_note_function(F_PG_SEQUENCE_LAST_VALUE);
	return true;
}

/* ---- hooks ---- */

static void
check_utility(Node *node)
{
	ListCell   *cell;

	if (IsA(node, CopyStmt) && ((CopyStmt *) node)->is_from)
		check_copy((CopyStmt *) node);
	else if (IsA(node, AlterSeqStmt))
		check_sequence_ddl(((AlterSeqStmt *) node)->sequence);
	else if (IsA(node, DropStmt) && ((DropStmt *) node)->removeType == OBJECT_SEQUENCE)
		foreach(cell, ((DropStmt *) node)->objects)
			check_sequence_ddl(makeRangeVarFromNameList(lfirst(cell)));
}

void
restore_guard_utility(UtilityCall *call)
{
	Node	   *node = call->statement->utilityStmt;
	const char *setting = IsA(node, VariableSetStmt) ? ((VariableSetStmt *) node)->name : NULL;

	/* Another script begins. */
	if (setting != NULL && strcmp(setting, "check_function_bodies") == 0)
	{
		list_free(found_empty);
		found_empty = NIL;
	}
	if (restore_is_guarded())
		check_utility(node);
	utility_goes_on(call);
}

static void
check_query(QueryDesc *query)
{
	const PlannedStmt *plan = query->plannedstmt;
	List	   *arguments = setval_arguments(plan->planTree);

	if (arguments != NIL && advance_sequence(arguments))
	{
		/* The query now only returns the value, as setval() would.  Its plan may be a cached one. */
		query->plannedstmt = copyObject(query->plannedstmt);
		linitial_node(TargetEntry, query->plannedstmt->planTree->targetlist)->expr = lsecond(arguments);
	}
	if (!quorum_restore_marked_tables)
		foreach_result_relation(index, plan)
			check_write(rt_fetch(index, plan->rtable)->relid);
}

pg_attribute_hot void
restore_guard_start(QueryCall *call)
{
	if (unlikely(!check_function_bodies) && (call->flags & EXEC_FLAG_EXPLAIN_ONLY) == 0 && is_restoring())
		check_query(call->query);
	query_goes_on(call);
}
