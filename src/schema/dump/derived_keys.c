/*
 * derived_keys.c
 *	  Keeps a script's constraints apart from derived foreign keys; see the header.
 *
 * Locks: ACCESS SHARE on the partitions, which the statement then locks more strongly.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "nodes/parsenodes.h"
#include "utils/lsyscache.h"

#include "base/util/internal_query.h"
#include "schema/dump/derived_keys.h"

static void
free_name(Oid relid, const char *name)
{
	Oid			constraint = name != NULL ? get_relation_constraint_oid(relid, name, true) : InvalidOid;

	if (!OidIsValid(constraint))
		return;
	internal_query_run(psprintf("UPDATE pg_constraint SET conname = concat('derived_', oid)"
								" WHERE oid = %u AND contype = 'f' AND conparentid <> 0", constraint));
	CommandCounterIncrement();
}

/*
 * PostgreSQL adopts a partition's key only if it has the parent's match type.  Those are lowercase letters,
 * so an uppercase one hides the key.
 */
static void
set_hidden(Oid tree, bool is_hidden)
{
	internal_query_run(psprintf("UPDATE pg_constraint SET confmatchtype = translate(confmatchtype::text, %s)::\"char\""
								" WHERE conrelid = ANY (ARRAY(SELECT relid::oid FROM pg_partition_tree(%u)) || %u::oid)"
								" AND contype = 'f' AND %s",
								is_hidden ? "'fs', 'FS'" : "'FS', 'fs'", tree, tree,
								is_hidden ? "conparentid = 0" : "confmatchtype IN ('F', 'S')"));
	CommandCounterIncrement();
}

Oid
derived_keys_before(Node *statement)
{
	AlterTableStmt *alter = (AlterTableStmt *) statement;
	AlterTableCmd *command = IsA(statement, AlterTableStmt) ? linitial(alter->cmds) : NULL;
	Oid			relid = command != NULL ? RangeVarGetRelid(alter->relation, NoLock, true) : InvalidOid;
	Oid			tree = InvalidOid;

	if (!OidIsValid(relid))
		return InvalidOid;
	if (command->subtype == AT_AddConstraint)
	{
		free_name(relid, castNode(Constraint, command->def)->conname);
		if (castNode(Constraint, command->def)->contype == CONSTR_FOREIGN)
			tree = relid;
	}
	else if (command->subtype == AT_AttachPartition)
		tree = RangeVarGetRelid(castNode(PartitionCmd, command->def)->name, NoLock, true);
	if (!OidIsValid(tree) || get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE)
		return InvalidOid;
	set_hidden(tree, true);
	return tree;
}

void
derived_keys_after(Oid tree)
{
	if (OidIsValid(tree))
		set_hidden(tree, false);
}
