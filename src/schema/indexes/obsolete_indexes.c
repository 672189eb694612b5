/*
 * obsolete_indexes.c
 *	  Drops stand-ins (tables/indexes/stand_in_indexes.h) and leftovers (base/catalog/invalid_indexes.h) before
 *	  a statement that recreates or adopts the indexes of their table.
 *
 * Recreating one can fail on this node alone, as for lower(c) when c becomes an integer.  One that a
 * partitioned index has adopted takes the place of the index that the other nodes create.
 *
 * Process: client backends and the workers that apply entries.
 *
 * Locks: only if there is such an index, ACCESS EXCLUSIVE on its table.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "base/catalog/invalid_indexes.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/compat.h"
#include "schema/indexes/obsolete_indexes.h"
#include "tables/indexes/stand_in_indexes.h"

/* The index of a partition cannot be dropped once it is attached. */
static List *
obsolete_indexes_of(Oid table)
{
	List	   *indexes = stand_ins_of(table);
	ListCell   *cell;

	if (relation_has_replicated_schema(table) || relation_is_marked_or_suspended(table))
		foreach(cell, leftover_indexes_of(table))
			indexes = list_append_unique_oid(indexes, ((InvalidIndex *) lfirst(cell))->index);
	foreach(cell, indexes)
		if (get_rel_relispartition(lfirst_oid(cell)))
			indexes = foreach_delete_current(indexes, cell);
	return indexes;
}

/* The mode is the statement's own for that table, which has to be locked before its partitions. */
static void
drop_in_tree(const RangeVar *name, LOCKMODE mode)
{
	Oid			root = RangeVarGetRelid(name, NoLock, true);
	ListCell   *table;
	ListCell   *index;

	if (!OidIsValid(root))
		return;
	foreach(table, name->inh ? find_all_inheritors(root, NoLock, NULL) : list_make1_oid(root))
	{
		/* A statement that is about to fail must not make anybody wait. */
		if (obsolete_indexes_of(lfirst_oid(table)) == NIL || !owns_table(GetUserId(), root))
			continue;
		LockRelationOid(root, mode);
		LockRelationOid(lfirst_oid(table), AccessExclusiveLock);
		PushActiveSnapshot(GetTransactionSnapshot());
		foreach(index, obsolete_indexes_of(lfirst_oid(table)))
			leftover_index_drop(lfirst_oid(index));
		PopActiveSnapshot();
	}
}

static bool
recreates_indexes(const AlterTableCmd *command)
{
#if PG_VERSION_NUM >= 170000
	if (command->subtype == AT_SetExpression)
		return true;
#endif
	return command->subtype == AT_AlterColumnType;
}

static bool
adopts_indexes(const IndexStmt *statement)
{
	return !statement->concurrent && statement->relation->inh &&
		get_rel_relkind(RangeVarGetRelid(statement->relation, NoLock, true)) == RELKIND_PARTITIONED_TABLE;
}

void
obsolete_indexes_drop(Node *statement)
{
	ListCell   *cell;

	if (IsA(statement, IndexStmt) && adopts_indexes((IndexStmt *) statement))
		drop_in_tree(((IndexStmt *) statement)->relation, ShareLock);
	if (!IsA(statement, AlterTableStmt))
		return;
	foreach(cell, ((AlterTableStmt *) statement)->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);

		if (recreates_indexes(command))
			drop_in_tree(((AlterTableStmt *) statement)->relation, AccessExclusiveLock);
		else if (command->subtype == AT_AttachPartition)
			drop_in_tree(castNode(PartitionCmd, command->def)->name, AccessExclusiveLock);
	}
}

void
obsolete_indexes_before(DdlStatement *statement)
{
	obsolete_indexes_drop(statement->node);
}
