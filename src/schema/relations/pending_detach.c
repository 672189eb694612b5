/*
 * pending_detach.c
 *	  Refuses DDL that skips a partition which is pending detach; see the header.
 *
 * Locks: the statement's, which keep a detach from beginning.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "utils/lsyscache.h"

#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "schema/relations/pending_detach.h"

static const char pending_query[] =
	"WITH RECURSIVE tree AS (SELECT * FROM pg_inherits WHERE inhparent = $1"
	" UNION ALL SELECT child.* FROM tree JOIN pg_inherits AS child ON child.inhparent = tree.inhrelid)"
	" SELECT inhparent, inhrelid FROM tree WHERE inhdetachpending LIMIT 1";

static bool
changes_partitions(const AlterTableCmd *command)
{
	switch (command->subtype)
	{
		case AT_AddColumn:
		case AT_DropColumn:
		case AT_AlterColumnType:
		case AT_SetNotNull:
		case AT_AddConstraint:
		case AT_DropConstraint:
			return true;
		default:
			return false;
	}
}

static bool
recurses(const Node *statement)
{
	ListCell   *cell;

	if (IsA(statement, RenameStmt))
		return ((const RenameStmt *) statement)->renameType == OBJECT_COLUMN ||
			((const RenameStmt *) statement)->renameType == OBJECT_TABCONSTRAINT;
	if (IsA(statement, AlterTableStmt))
		foreach(cell, ((const AlterTableStmt *) statement)->cmds)
			if (changes_partitions(lfirst_node(AlterTableCmd, cell)))
				return true;
	return IsA(statement, IndexStmt);
}

void
pending_detach_check(DdlStatement *statement)
{
	Oid			relid;
	List	   *found;

	if (!recurses(statement->node) || !statement->relation->inh)
		return;
	relid = RangeVarGetRelid(statement->relation, NoLock, true);
	if (get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE)
		return;
	found = internal_query_texts(pending_query, OID_PARAMETER(relid));
	if (found != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot change table \"%s\" while its partition \"%s\" is pending detach",
						get_rel_name(relid), get_rel_name(atooid(lsecond(found)))),
				 errdetail("The change would skip that partition, and no node could copy the result."),
				 errhint("Wait for the detach, or complete it with ALTER TABLE %s DETACH PARTITION %s FINALIZE.",
						 qualified_name_of(atooid(linitial(found))), qualified_name_of(atooid(lsecond(found))))));
}
