/*
 * analyzed_tables.c
 *	  Tells the other nodes which tables a client has analyzed or vacuumed, so that they do the same.
 *
 * Autovacuum runs on each node, but it never analyzes a partitioned table, and it waits for changed
 * rows before it looks at a new column, expression index or statistics object.  The statistics
 * themselves stay local: their format depends on the major version, and they contain OIDs.
 * A table whose autovacuum is off, because a job vacuums it, would grow without end on the others.
 *
 * Both keep SHARE UPDATE EXCLUSIVE on exactly the tables that they did not skip, so COMMIT finds
 * them among its own locks.  A statement with a transaction for each table sends all at its end.
 *
 * Process: client backend.  Locks: none of its own.
 */
#include "postgres.h"

#include "access/transam.h"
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
#include "base/util/compat.h"
#include "base/util/own_locks.h"
#include "log/entries/writeset.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/effects/analyzed_tables.h"
#include "transaction/sessions/writer.h"

#define REPEAT_ANALYZE 1
#define REPEAT_VACUUM 2

static int	commands = 0;		/* of the statements that have ended in the current transaction */
static bool is_running = false;	/* the statement is running */
static List *tables = NIL;		/* OIDs, in TopMemoryContext */

bool
maintenance_has_option(const List *options, const char *name)
{
	bool		is_on = false;
	ListCell   *cell;

	foreach(cell, options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			is_on = defGetBoolean(lfirst(cell));
	return is_on;
}

/* VACUUM is the way out of an impending wraparound, so it must not need a transaction ID then. */
static bool
vacuum_can_be_logged(void)
{
	return TransactionIdPrecedes(ReadNextTransactionId(), TransamVariables->xidWarnLimit);
}

/* Returns a mask of REPEAT_ANALYZE and REPEAT_VACUUM.  A rewrite concerns the files of one node only. */
static int
commands_to_repeat(Node *node)
{
	const VacuumStmt *vacuum = (VacuumStmt *) node;

	if (IsA(node, RepackStmt))
		return maintenance_has_option(((RepackStmt *) node)->params, "analyze") ? REPEAT_ANALYZE : 0;
	if (!IsA(node, VacuumStmt))
		return 0;
	if (!vacuum->is_vacuumcmd)
		return REPEAT_ANALYZE;
	return (maintenance_has_option(vacuum->options, "analyze") ? REPEAT_ANALYZE : 0) |
		(!maintenance_has_option(vacuum->options, "full") && vacuum_can_be_logged() ? REPEAT_VACUUM : 0);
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
		(!XactReadOnly && gate_is_open() && (writer_is_single_primary() || writer_is_multi_primary()));
}

static void
send_tables(WriteSetOperation kind)
{
	StringInfoData operation;
	ListCell   *cell;

	initStringInfo(&operation);
	foreach(cell, tables)
	{
		Oid			relid = lfirst_oid(cell);

		if (!has_same_rows_everywhere(relid) ||
			(kind == WRITESET_VACUUM && !RELKIND_HAS_STORAGE(get_rel_relkind(relid))))
			continue;
		resetStringInfo(&operation);
		pq_sendbyte(&operation, kind);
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
	if (!is_running && commands == 0 && tables == NIL)
		return;
	if (event == XACT_EVENT_PRE_COMMIT)
	{
		note_locked_tables();
		if (is_running || !database_capture_is_complete() || !maintenance_can_be_logged())
			return;

		/* VACUUM ANALYZE has locked each table in two transactions. */
		list_sort(tables, list_oid_cmp);
		list_deduplicate_oid(tables);
		if (commands & REPEAT_VACUUM)
			send_tables(WRITESET_VACUUM);
		if (commands & REPEAT_ANALYZE)
			send_tables(WRITESET_ANALYZE);
	}
	else if (!is_running && event != XACT_EVENT_PRE_PREPARE)
	{
		list_free(tables);
		tables = NIL;
		commands = 0;
	}
}

void
analyzed_tables_utility(UtilityCall *call)
{
	int			repeated = commands_to_repeat(call->statement->utilityStmt);

	/* An extension's script runs on each node. */
	if (repeated == 0 || is_running || am_apply_worker ||
		creating_extension || quorum_ddl == DDL_LOCAL || !in_quorum_database() ||
		!database_capture_is_complete())
	{
		utility_goes_on(call);
		return;
	}
	is_running = true;
	PG_TRY();
	{
		utility_goes_on(call);
	}
	PG_FINALLY();
	{
		is_running = false;
	}
	PG_END_TRY();
	commands |= repeated;
}
