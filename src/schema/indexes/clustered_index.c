/*
 * clustered_index.c
 *	  CLUSTER ... USING marks a replicated index on all nodes or on none.
 *
 * CLUSTER rewrites a table on one node, but also marks the index for later runs, and that mark is a
 * part of the schema.  So each transaction of the statement restores the marks that it has changed.
 * At the end, a node that may write sets them again with ALTER TABLE ... CLUSTER ON, which is
 * replicated like any other DDL.
 *
 * Process: client backend.  Locks: the statement's, and then those of ALTER TABLE.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/index.h"
#include "catalog/pg_index.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/log_format.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/run_sql.h"
#include "schema/indexes/clustered_index.h"
#include "schema/indexes/maintenance_scope.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/sessions/writer.h"

typedef struct Marks
{
	MemoryContext context;		/* of the statement */
	Oid			table;			/* whose mark this transaction has changed, or InvalidOid */
	Oid			former;			/* the index that had the mark, or InvalidOid */
	List	   *wanted;			/* OIDs of the indexes whose mark was taken back */
} Marks;

static Marks *current = NULL;

/* The hook runs before the command counter advances, so the system caches have the old row. */
void
clustered_index_note_change(Oid class_id, Oid object_id)
{
	if (current == NULL || class_id != IndexRelationId)
		return;
	current->table = IndexGetRelation(object_id, false);
	if (get_index_isclustered(object_id))
		current->former = object_id;
}

/* CLUSTER processes one table in each transaction. */
static void
restore_mark(Marks *marks)
{
	Relation	table;
	ListCell   *cell;

	if (!OidIsValid(marks->table))
		return;
	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	table = relation_open(marks->table, NoLock);
	foreach(cell, RelationGetIndexList(table))
	{
		Oid			index = lfirst_oid(cell);
		MemoryContext old_context;

		if (!get_index_isclustered(index) || !relation_has_replicated_schema(index) ||
			!relation_has_replicated_schema(marks->table))
			continue;
		set_clustered_index(table, marks->former);
		CommandCounterIncrement();
		old_context = MemoryContextSwitchTo(marks->context);
		marks->wanted = lappend_oid(marks->wanted, index);
		MemoryContextSwitchTo(old_context);
		break;
	}
	relation_close(table, NoLock);
	PopActiveSnapshot();
	marks->table = marks->former = InvalidOid;
}

pg_attribute_hot void
clustered_index_xact(XactEvent event)
{
	if (event == XACT_EVENT_PRE_COMMIT && current != NULL)
		restore_mark(current);
}

static void
report_unmarked(const char *index_name, const char *reason)
{
	ereport(NOTICE,
			(errmsg("index \"%s\" is not marked for later runs of CLUSTER", index_name),
			 errdetail("The mark is replicated, and %s.", reason),
			 errhint("Run ALTER TABLE ... CLUSTER ON as the table's owner on a writable node.")));
}

/*
 * CLUSTER needs less than ALTER TABLE: no USAGE on the schema of a partition, and from PostgreSQL 17
 * on only the MAINTAIN privilege.
 */
static bool
may_alter(Oid relid)
{
	return owns_table(GetUserId(), relid) &&
		DatumGetBool(DirectFunctionCall2(has_schema_privilege_id,
										 ObjectIdGetDatum(get_rel_namespace(relid)),
										 CStringGetTextDatum("USAGE")));
}

static void
mark_on_all_nodes(Oid index)
{
	Oid			relid = IndexGetRelation(index, true);
	Relation	table = OidIsValid(relid) ? try_relation_open(relid, AccessShareLock) : NULL;
	const char *index_name = get_rel_name(index);
	char	   *table_name;

	if (table == NULL)
		return;					/* dropped since an earlier transaction of the statement */
	table_name = quote_qualified_identifier(get_namespace_name(RelationGetNamespace(table)),
											RelationGetRelationName(table));
	relation_close(table, NoLock);
	if (index_name == NULL)
		return;
	if (may_alter(relid))
		run_sql(psprintf("ALTER TABLE ONLY %s CLUSTER ON %s", table_name, quote_identifier(index_name)));
	else
		report_unmarked(index_name, "the current role may not alter the table");
}

static void
replicate_marks(const Marks *marks, bool is_top_level)
{
	ListCell   *cell;

	maintenance_scope_end();	/* it is about to wait for apply */

	/*
	 * Rows from other nodes may be waiting for the table's lock.  They precede the statement in the
	 * log, and would make it fail.  Commit the rewrite first, so that its work is not lost.
	 */
	if (writer_is_multi_primary() && !IsInTransactionBlock(is_top_level))
	{
		if (ActiveSnapshotSet())
			PopActiveSnapshot();
		CommitTransactionCommand();
		StartTransactionCommand();
	}
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(cell, marks->wanted)
		mark_on_all_nodes(lfirst_oid(cell));
	PopActiveSnapshot();
}

void
clustered_index_utility(UtilityCall *call)
{
	const RepackStmt *statement = (RepackStmt *) call->statement->utilityStmt;
	Marks		marks = {CurrentMemoryContext};
	Marks	   *outer = current;
	bool		may_write;

	if (!IsA(statement, RepackStmt) || statement->indexname == NULL || am_apply_worker ||
		creating_extension || quorum_ddl == DDL_LOCAL || !IsTransactionState() ||
		!in_quorum_database() || !replicated_schemas_exist())
	{
		utility_goes_on(call);
		return;
	}
	may_write = !XactReadOnly && (writer_is_single_primary() || writer_is_multi_primary());
	current = &marks;
	PG_TRY();
	{
		utility_goes_on(call);
		restore_mark(&marks);
	}
	PG_FINALLY();
	{
		current = outer;
	}
	PG_END_TRY();
	if (marks.wanted != NIL && may_write)
		replicate_marks(&marks, call->context == PROCESS_UTILITY_TOPLEVEL);
	else if (marks.wanted != NIL)
		report_unmarked(statement->indexname, "this transaction cannot write");
}
