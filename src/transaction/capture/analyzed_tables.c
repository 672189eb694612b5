/*
 * analyzed_tables.c
 *	  Tells the other nodes which tables a client has analyzed, so that they analyze them too.
 *
 * Autovacuum runs on each node, but it never analyzes a partitioned table, and it waits for changed
 * rows before it looks at a new column, expression index or statistics object.  The statistics
 * themselves stay local: their format depends on the major version, and they contain OIDs.
 *
 * ANALYZE keeps SHARE UPDATE EXCLUSIVE on exactly the tables that it did not skip, so COMMIT finds
 * them among its own locks.  A statement with a transaction for each table sends all at its end.
 *
 * Process: client backend.  Locks: none of its own.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "libpq/pqformat.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/own_locks.h"
#include "log/entries/writeset.h"
#include "transaction/capture/analyzed_tables.h"
#include "transaction/capture/capture.h"
#include "transaction/sessions/writer.h"

static bool is_analyzing = false;	/* the statement is running */
static bool has_analyzed = false;	/* it has ended, in the current transaction */
static List *tables = NIL;		/* OIDs, in TopMemoryContext */

static bool
analyzes(Node *statement)
{
	ListCell   *cell;

	if (!IsA(statement, VacuumStmt))
		return false;
	foreach(cell, ((VacuumStmt *) statement)->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "analyze") == 0)
			return defGetBoolean(lfirst(cell));
	return !((VacuumStmt *) statement)->is_vacuumcmd;
}

/* The other nodes would find an unlogged table, or one with local rows, empty or different. */
static bool
has_same_rows_everywhere(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	if (kind == RELKIND_RELATION)
		return replicated_table_by_relid(relid) != NULL;
	return (kind == RELKIND_PARTITIONED_TABLE || kind == RELKIND_MATVIEW ||
			kind == RELKIND_FOREIGN_TABLE) && relation_has_replicated_schema(relid);
}

bool
maintenance_can_be_logged(void)
{
	return !capture_is_empty() ||
		(!XactReadOnly && gate_is_open() && (writer_is_one() || writer_is_each_node()));
}

static void
send_tables(void)
{
	StringInfoData operation;
	ListCell   *cell;

	initStringInfo(&operation);
	foreach(cell, tables)
	{
		Oid			relid = lfirst_oid(cell);

		if (!has_same_rows_everywhere(relid))
			continue;
		resetStringInfo(&operation);
		pq_sendbyte(&operation, WRITESET_ANALYZE);
		pq_sendint64(&operation, 0);
		writeset_put_text(&operation, get_namespace_name(get_rel_namespace(relid)));
		writeset_put_text(&operation, get_rel_name(relid));
		capture_add_rows(operation.data, operation.len);
	}
	pfree(operation.data);
}

static void
note_locked_tables(void)
{
	List	   *locked = own_locks_list(ShareUpdateExclusiveLock);
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);

	tables = list_concat(tables, locked);
	MemoryContextSwitchTo(old_context);
}

pg_attribute_hot void
analyzed_tables_xact(XactEvent event)
{
	if (!is_analyzing && !has_analyzed && tables == NIL)
		return;
	if (event == XACT_EVENT_PRE_COMMIT)
	{
		note_locked_tables();
		if (is_analyzing || !database_capture_is_complete() || !maintenance_can_be_logged())
			return;

		/* VACUUM ANALYZE has locked each table in two transactions. */
		list_sort(tables, list_oid_cmp);
		list_deduplicate_oid(tables);
		send_tables();
	}
	else if (!is_analyzing && event != XACT_EVENT_PRE_PREPARE)
	{
		list_free(tables);
		tables = NIL;
		has_analyzed = false;
	}
}

void
analyzed_tables_utility(UtilityCall *call)
{
	/* An extension's script runs on each node. */
	if (!analyzes(call->statement->utilityStmt) || is_analyzing || am_apply_worker ||
		creating_extension || quorum_ddl == DDL_LOCAL || !in_quorum_database() ||
		!database_capture_is_complete())
	{
		utility_goes_on(call);
		return;
	}
	is_analyzing = true;
	PG_TRY();
	{
		utility_goes_on(call);
	}
	PG_FINALLY();
	{
		is_analyzing = false;
	}
	PG_END_TRY();
	has_analyzed = true;
}
