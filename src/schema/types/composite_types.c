/*
 * composite_types.c
 *	  Makes it safe to add or drop an attribute of a composite type, or a column of a table whose row type
 *	  is stored elsewhere.
 *
 * A composite value is replicated as text, with one field for each attribute that the type has when the
 * row is written.  So the row must reach the log before the next change of the type.  PostgreSQL does
 * not lock the tables that store the type; this file does, and then certification sees them too.  Renaming
 * an attribute does not change the text, and needs nothing.
 *
 * The object access hook sees each change, whichever statement causes it: ALTER TYPE ... CASCADE, DROP
 * DOMAIN ... CASCADE, CREATE OR REPLACE VIEW, an extension's script.
 *
 * Process: client backends, and the workers that replay their statements.
 *
 * Locks: SHARE on the replicated tables that store a changed type; ACCESS SHARE on the composite types of
 * new columns, and SHARE on their enum labels.
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "log/rows/type_labels.h"
#include "log/rows/type_parts.h"
#include "transaction/capture/keys/certified_keys.h"
#include "transaction/capture/rows/written_tables.h"

/* What has to wait until the statement has finished with the catalogs.  Lists of relation OIDs. */
typedef struct Changes
{
	MemoryContext context;
	List	   *with_new_columns;
	List	   *with_dropped_columns;
} Changes;

static Changes *current = NULL;

/* The replicated tables that store the row type of a relation. */
static List *
users_of(Oid relid)
{
	Oid			type = get_rel_type_id(relid);

	return OidIsValid(type) ? tables_that_use_type(type) : NIL;
}

/* ---- before the change ---- */

static void
check_is_replicated(Oid relid, Oid user)
{
	if (!relation_has_replicated_schema(user))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot alter type \"%s\", which replicated table \"%s\" uses",
						get_rel_name(relid), get_rel_name(user)),
				 errdetail("The types that a replicated table uses must be the same on all nodes."),
				 errhint("Create a new type on every node, and convert the table's column to it with "
						 "ALTER TABLE ... ALTER COLUMN ... TYPE.")));

	/* Only a type of an extension can be outside the replicated schemas. */
	if (!relation_has_replicated_schema(relid) && !(creating_extension && database_is_replicated()))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot alter type \"%s\", which replicated table \"%s\" uses",
						get_rel_name(relid), get_rel_name(user)),
				 errdetail("The type is not in a replicated schema, so it would change on this node only."),
				 errhint("Change the table's column to another type first, such as text.")));
}

static void
lock_users(Oid relid)
{
	ListCell   *cell;

	foreach(cell, users_of(relid))
	{
		if (!am_apply_worker)
		{
			check_is_replicated(relid, lfirst_oid(cell));
			certified_keys_note_table(lfirst_oid(cell));
		}
		LockRelationOid(lfirst_oid(cell), ShareLock);
	}
}

static bool
adds_or_drops_columns(const AlterTableStmt *statement)
{
	ListCell   *cell;

	foreach(cell, statement->cmds)
		if (lfirst_node(AlterTableCmd, cell)->subtype == AT_AddColumn ||
			lfirst_node(AlterTableCmd, cell)->subtype == AT_DropColumn)
			return true;
	return false;
}

/*
 * In the hook the type is locked already.  A writer that we wait for there may need to read the type's
 * definition, which would be a deadlock.  So the usual statements lock the tables first.
 */
static void
lock_users_early(const AlterTableStmt *statement)
{
	Oid			relid = InvalidOid;
	ListCell   *cell;

	if (adds_or_drops_columns(statement))
		relid = RangeVarGetRelid(statement->relation, NoLock, true);
	if (OidIsValid(relid) && owns_table(GetUserId(), relid))
		foreach(cell, find_all_inheritors(relid, NoLock, NULL))
			lock_users(lfirst_oid(cell));
}

/* ---- after the change ---- */

static List *
composites_of_columns(Relation relation)
{
	TupleDesc	descriptor = RelationGetDescr(relation);
	List	   *relids = NIL;

	for (int i = 0; i < descriptor->natts; i++)
		if (!TupleDescAttr(descriptor, i)->attisdropped)
			relids = composites_within(relids, TupleDescAttr(descriptor, i)->atttypid);
	return relids;
}

/* Until this transaction commits, a session that changes these types cannot find the new column. */
static void
lock_types_of_columns(Oid relid)
{
	Relation	relation;
	ListCell   *cell;

	if (get_rel_relkind(relid) == RELKIND_INDEX ||
		!(relation_has_replicated_schema(relid) || relation_is_marked(relid)))
		return;
	relation = relation_open(relid, AccessShareLock);
	foreach(cell, composites_of_columns(relation))
		LockRelationOid(lfirst_oid(cell), AccessShareLock);
	for (int i = 0; i < RelationGetNumberOfAttributes(relation); i++)
		if (!TupleDescAttr(RelationGetDescr(relation), i)->attisdropped)
			type_labels_lock(TupleDescAttr(RelationGetDescr(relation), i)->atttypid, ShareLock);
	relation_close(relation, NoLock);
}

static void
explain_rebuild(void *index)
{
	errcontext("rebuilding index \"%s\" because an attribute of its composite type was dropped",
			   (char *) index);
}

/*
 * Without the attribute, values sort in another order and may become equal.  PostgreSQL leaves such an
 * index corrupt, but replicas need it to find the row that a change is meant for.
 */
static void
rebuild_if_indexes_type(Oid index_id, Oid type_relid)
{
	Relation	index = relation_open(index_id, AccessShareLock);
	bool		is_stale = index->rd_index->indisvalid && list_member_oid(composites_of_columns(index), type_relid);
	ErrorContextCallback on_error = {error_context_stack, explain_rebuild, get_rel_name(index_id)};

	relation_close(index, NoLock);
	if (!is_stale)
		return;
	error_context_stack = &on_error;
	rebuild_index(index_id);
	error_context_stack = on_error.previous;
	CommandCounterIncrement();
}

static void
rebuild_indexes_of_users(Oid relid)
{
	ListCell   *user;
	ListCell   *cell;

	foreach(user, users_of(relid))
	{
		Relation	table = relation_open(lfirst_oid(user), ShareLock);

		foreach(cell, RelationGetIndexList(table))
			rebuild_if_indexes_type(lfirst_oid(cell), relid);
		relation_close(table, NoLock);
	}
}

static void
finish_changes(const Changes *changes)
{
	ListCell   *cell;

	if (changes->with_new_columns == NIL && changes->with_dropped_columns == NIL)
		return;
	CommandCounterIncrement();
	foreach(cell, changes->with_new_columns)
		lock_types_of_columns(lfirst_oid(cell));
	foreach(cell, changes->with_dropped_columns)
		rebuild_indexes_of_users(lfirst_oid(cell));
}

/* ---- the hooks ---- */

void
composite_note_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id)
{
	MemoryContext old_context;

	if (current == NULL || class_id != RelationRelationId)
		return;
	if (sub_id > 0 && (access == OAT_POST_CREATE || access == OAT_DROP))
		lock_users(object_id);
	old_context = MemoryContextSwitchTo(current->context);
	if (access == OAT_DROP && sub_id > 0)
		current->with_dropped_columns = list_append_unique_oid(current->with_dropped_columns, object_id);
	else if (!am_apply_worker && (access == OAT_POST_CREATE || (access == OAT_POST_ALTER && sub_id > 0)))
		current->with_new_columns = list_append_unique_oid(current->with_new_columns, object_id);
	MemoryContextSwitchTo(old_context);
}

void
composite_utility(UtilityCall *call)
{
	Node	   *node = call->statement->utilityStmt;
	Changes		changes = {CurrentMemoryContext, NIL, NIL};
	Changes    *outer = current;

	if (call->context == PROCESS_UTILITY_SUBCOMMAND || !IsTransactionState() ||
		GetCommandLogLevel(node) != LOGSTMT_DDL || !in_quorum_database())
	{
		utility_goes_on(call);
		return;
	}
	if (IsA(node, AlterTableStmt))
		lock_users_early((AlterTableStmt *) node);
	current = &changes;
	PG_TRY();
	{
		utility_goes_on(call);
	}
	PG_FINALLY();
	{
		current = outer;
	}
	PG_END_TRY();
	finish_changes(&changes);
}
