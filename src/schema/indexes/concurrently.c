/*
 * concurrently.c
 *	  Runs CONCURRENTLY statements in steps that are log entries; see the header.
 *
 * Locks: in multi-primary mode, those of cluster_locks.h, for one step at a time.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "base/catalog/invalid_indexes.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "base/util/own_locks.h"
#include "schema/common/ddl_effects.h"
#include "schema/definitions/named_objects.h"
#include "schema/indexes/concurrently.h"
#include "schema/indexes/maintenance_scope.h"
#include "schema/locks/cluster_locks.h"
#include "schema/locks/ddl_locks.h"
#include "transaction/capture/capture.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

/* The statement in progress.  They cannot be nested. */
static struct
{
	DdlRecord  *record;
	Oid			index_schema;	/* for DROP INDEX */
	NameData	index_name;
	Oid			parent;			/* for DETACH PARTITION, after its first step */
	Oid			partition;
}			running;

/* ---- which statements ---- */

/* The grammar allows no other command beside DETACH PARTITION. */
static PartitionCmd *
detach_in(Node *statement)
{
	AlterTableCmd *command;

	if (!IsA(statement, AlterTableStmt) || ((AlterTableStmt *) statement)->cmds == NIL)
		return NULL;
	command = linitial_node(AlterTableCmd, ((AlterTableStmt *) statement)->cmds);
	return command->subtype == AT_DetachPartition ? castNode(PartitionCmd, command->def) : NULL;
}

static bool *
concurrent_flag(Node *statement)
{
	if (IsA(statement, IndexStmt))
		return &((IndexStmt *) statement)->concurrent;
	if (IsA(statement, DropStmt))
		return &((DropStmt *) statement)->concurrent;
	return detach_in(statement) != NULL ? &detach_in(statement)->concurrent : NULL;
}

/* The table, or for DROP INDEX the index. */
static Oid
target_of(Node *statement)
{
	const RangeVar *name;

	if (IsA(statement, DropStmt))
		name = makeRangeVarFromNameList(linitial_node(List, ((DropStmt *) statement)->objects));
	else if (IsA(statement, IndexStmt))
		name = ((IndexStmt *) statement)->relation;
	else
		name = castNode(AlterTableStmt, statement)->relation;
	return RangeVarGetRelid(name, NoLock, true);
}

bool
is_concurrent_statement(Node *statement)
{
	const bool *flag = concurrent_flag(statement);

	return flag != NULL && *flag && relation_has_replicated_schema(target_of(statement));
}

/* ---- the other nodes ---- */

static List *
add_locks(List *locks, const List *relids, LOCKMODE mode)
{
	ListCell   *cell;

	foreach(cell, relids)
	{
		TableLock  *lock = palloc(sizeof(TableLock));

		lock->relid = lfirst_oid(cell);
		lock->mode = mode;
		locks = lappend(locks, lock);
	}
	return locks;
}

void
concurrently_exclude_writers(const List *relids)
{
	List	   *locks = writer_is_multi_primary() ? add_locks(NIL, relids, ShareLock) : NIL;
	ListCell   *cell;

	/* New writers queue for the locks.  So first let the old ones finish, however long they take. */
	cluster_locks_await_holders(locks, false);
	cluster_locks_take(locks);
	foreach(cell, locks)
	{
		const ReplicatedTable *table = replicated_table_by_relid(((TableLock *) lfirst(cell))->relid);

		if (table != NULL)
			capture_note_new_index(table->table_id, table->relid);
	}
}

/* Rows must no longer be routed to the partition, nor refer to it by a foreign key. */
List *
tables_concerned_by_detach(Oid parent, Oid partition)
{
	List	   *relids = lcons_oid(parent, find_all_inheritors(partition, NoLock, NULL));
	ListCell   *cell;

	foreach(cell, internal_query_texts("SELECT conrelid FROM pg_constraint WHERE confrelid = $1",
									   OID_PARAMETER(partition)))
		if (relation_has_replicated_schema(atooid(lfirst(cell))))
			relids = list_concat_unique_oid(relids, find_all_inheritors(atooid(lfirst(cell)), NoLock, NULL));
	return relids;
}

static void
begin_detach(Oid parent, const PartitionCmd *command)
{
	Oid			partition = RangeVarGetRelid(command->name, NoLock, true);

	/* A statement that is about to fail must not make anybody wait. */
	if (!owns_table(GetUserId(), parent) || !OidIsValid(partition) || !get_rel_relispartition(partition) ||
		IsInTransactionBlock(true))
		return;

	/*
	 * PostgreSQL waits for this node's users of the parent, but apply would abort those on other nodes.  We
	 * have no control between the steps, and in the last one a wait would hold strong locks.  So wait now.
	 */
	cluster_locks_await_holders(add_locks(NIL, list_make1_oid(parent), AccessExclusiveLock), false);

	/* Later the statement holds locks that apply may need, and cannot wait for it any more. */
	concurrently_exclude_writers(tables_concerned_by_detach(parent, partition));
}

void
concurrently_begin(Node *statement, DdlRecord *record)
{
	const char *name = IsA(statement, IndexStmt) ? ((IndexStmt *) statement)->idxname : NULL;

	gate_check_may_write();
	writer_check();
	if (name != NULL && is_leftover_name(name))
		ereport(ERROR,
				(errcode(ERRCODE_RESERVED_NAME),
				 errmsg("cannot create index \"%s\" concurrently in a replicated schema", name),
				 errdetail("An invalid index of such a name is taken for a leftover of REINDEX, and dropped."),
				 errhint("Use a name that does not end in _ccnew or _ccold.")));
	running.record = record;
	running.parent = InvalidOid;
	if (detach_in(statement) != NULL)
		begin_detach(target_of(statement), detach_in(statement));
}

/*
 * Other nodes must drop the very index that is locked here, whatever the statement's name means by now.
 * Its schema can be renamed between the steps.
 */
static void
name_dropped_index(DdlStep step)
{
	ListCell   *cell;

	if (step == DDL_STEP_FIRST)
		foreach(cell, own_locks_list(ShareUpdateExclusiveLock))
			if (index_state_is_uncommitted(lfirst_oid(cell)) && !get_index_isvalid(lfirst_oid(cell)))
			{
				running.index_schema = get_rel_namespace(lfirst_oid(cell));
				namestrcpy(&running.index_name, get_rel_name(lfirst_oid(cell)));
			}
	running.record->statement = psprintf("DROP INDEX %s.%s", quote_identifier(get_namespace_name(running.index_schema)),
										 quote_identifier(NameStr(running.index_name)));
}

/* Ignores a rename by this transaction's event triggers, which replicas apply after the step. */
static char *
committed_name(Oid relid)
{
	Snapshot	snapshot = snapshot_without_own_changes();
	HeapTuple	tuple;
	Form_pg_class row;
	char	   *schema;

	tuple = catalog_scan_object(RelationRelationId, relid, snapshot);
	UnregisterSnapshot(snapshot);
	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "could not find tuple for relation %u", relid);
	row = (Form_pg_class) GETSTRUCT(tuple);
	schema = get_namespace_name(row->relnamespace);
	if (schema == NULL)
		elog(ERROR, "cache lookup failed for namespace %u", row->relnamespace);
	return quote_qualified_identifier(schema, NameStr(row->relname));
}

/* Neither table is locked between the steps, so both can be renamed or moved.  PostgreSQL continues by OID. */
static void
name_detached_tables(Node *statement, DdlStep step)
{
	if (step == DDL_STEP_FIRST)
	{
		running.parent = RangeVarGetRelid(castNode(AlterTableStmt, statement)->relation, NoLock, false);
		running.partition = RangeVarGetRelid(detach_in(statement)->name, NoLock, false);
	}
	else
		running.record->statement = psprintf("ALTER TABLE %s DETACH PARTITION %s CONCURRENTLY",
											 committed_name(running.parent), committed_name(running.partition));
}

void
concurrently_note_last_target(void)
{
	if (OidIsValid(running.parent))
		ddl_effects_note(RelationRelationId, running.parent);
}

/* The locks of DETACH's last transaction depend on the foreign keys, so look at what it has taken. */
static List *
held_table_locks(void)
{
	List	   *locks = NIL;
	ListCell   *cell;

	for (LOCKMODE mode = ShareLock; mode <= AccessExclusiveLock; mode++)
		foreach(cell, own_locks_list(mode))
			if (replicated_table_by_relid(lfirst_oid(cell)) != NULL)
				locks = add_locks(locks, list_make1_oid(lfirst_oid(cell)), mode);
	return locks;
}

void
concurrently_lock_step(Node *statement, DdlStep step)
{
	(void) replicated_schemas_lock(RowExclusiveLock);

	/* Apply must be able to end the statement from here on, because the statement waits for apply. */
	maintenance_scope_end();
	if (IsA(statement, IndexStmt))
		concurrently_exclude_writers(list_make1_oid(target_of(statement)));
	else if (detach_in(statement) != NULL && step == DDL_STEP_LAST)
		cluster_locks_take(held_table_locks());
	else
		cluster_locks_take(NIL);
	if (IsA(statement, DropStmt) && step != DDL_STEP_WHOLE)
		name_dropped_index(step);
	else if (detach_in(statement) != NULL && step != DDL_STEP_WHOLE)
		name_detached_tables(statement, step);
}

/* ---- the first commit ---- */

static void (*commit_action) (void *argument) = NULL;
static void *commit_argument;

pg_attribute_hot void
concurrently_xact(XactEvent event)
{
	void		(*action) (void *argument) = commit_action;

	if (event != XACT_EVENT_PRE_COMMIT || action == NULL)
		return;
	commit_action = NULL;
	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	action(commit_argument);
	PopActiveSnapshot();
}

void
concurrently_at_commit(void (*action) (void *argument), void *argument)
{
	commit_action = action;
	commit_argument = argument;
}
