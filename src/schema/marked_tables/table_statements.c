/*
 * table_statements.c
 *	  Classifies the statements that can name a marked table; see the header.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "commands/tablecmds.h"
#include "utils/syscache.h"

#include "base/catalog/invalid_indexes.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "schema/marked_tables/table_statements.h"

static TableScope
scope_of_command(const AlterTableCmd *command)
{
	switch (command->subtype)
	{
		case AT_AddColumn:
		case AT_DropColumn:
		case AT_AlterColumnType:
		case AT_ColumnDefault:
		case AT_SetNotNull:
		case AT_DropNotNull:
#if PG_VERSION_NUM >= 170000
		case AT_SetExpression:
#endif
		case AT_DropExpression:
		case AT_AddIdentity:
		case AT_SetIdentity:
		case AT_DropIdentity:
		case AT_AddConstraint:
		case AT_AlterConstraint:
		case AT_ValidateConstraint:
		case AT_DropConstraint:
			return TABLE_SHARED;
		case AT_SetStatistics:
		case AT_SetOptions:
		case AT_ResetOptions:
		case AT_SetCompression:
		case AT_ChangeOwner:
		case AT_ClusterOn:
		case AT_DropCluster:
		case AT_SetTableSpace:
		case AT_SetRelOptions:
		case AT_ResetRelOptions:
		case AT_ReplicaIdentity:
		case AT_EnableRowSecurity:
		case AT_DisableRowSecurity:
		case AT_ForceRowSecurity:
		case AT_NoForceRowSecurity:
		case AT_EnableTrigAll:	/* see schema/relations/all_triggers.c */
		case AT_DisableTrigAll:
		case AT_EnableTrigUser:
		case AT_DisableTrigUser:
			return TABLE_LOCAL;
		case AT_SetStorage:
			/* With PLAIN, this node could not store a long value that the others accept. */
			return command->def != NULL && pg_strcasecmp(strVal(command->def), "plain") == 0 ?
				TABLE_REFUSED : TABLE_LOCAL;
		default:
			return TABLE_REFUSED;
	}
}

static TableStatement
on_relation(TableScope scope, RangeVar *name, LOCKMODE lock_mode, const char *action)
{
	return (TableStatement) {name != NULL ? scope : TABLE_LOCAL, list_make1(name), lock_mode, action, NULL};
}

static TableStatement
classify_alter_table(const AlterTableStmt *statement)
{
	bool		has[TABLE_REFUSED + 1] = {false};
	TableStatement result;
	ListCell   *cell;

	foreach(cell, statement->cmds)
		has[scope_of_command(lfirst_node(AlterTableCmd, cell))] = true;
	if (!has[TABLE_SHARED] && !has[TABLE_REFUSED])
		return (TableStatement) {TABLE_LOCAL};
	result = on_relation(has[TABLE_REFUSED] || has[TABLE_LOCAL] ? TABLE_REFUSED : TABLE_SHARED,
						 statement->relation, AlterTableGetLockLevel(statement->cmds), "alter");
	foreach(cell, statement->cmds)
	{
		result.cascades |= lfirst_node(AlterTableCmd, cell)->behavior == DROP_CASCADE;
		result.converts |= lfirst_node(AlterTableCmd, cell)->subtype == AT_AlterColumnType;
	}
	if (!has[TABLE_REFUSED])
		result.hint = "Use one ALTER TABLE for columns and constraints, which all nodes share, and another for "
			"the properties that are local to this node.";
	return result;
}

static TableScope
scope_of_rename(const RenameStmt *statement)
{
	/* A copy that an older release took over may have other names, and this is how to correct them. */
	bool		may_be_local = quorum_ddl == DDL_LOCAL && !am_apply_worker;

	switch (statement->renameType)
	{
		case OBJECT_TABCONSTRAINT:
		case OBJECT_INDEX:		/* ALTER INDEX also renames a table, which guard_note_rename() notices */
			return may_be_local ? TABLE_LOCAL : TABLE_SHARED;
		case OBJECT_TABLE:
		case OBJECT_COLUMN:
			return TABLE_SHARED;
		case OBJECT_ATTRIBUTE:	/* ALTER TYPE also accepts a table */
		case OBJECT_TRIGGER:
			return TABLE_REFUSED;
		default:
			return TABLE_LOCAL;
	}
}

static TableStatement
classify_drop(const DropStmt *statement)
{
	TableStatement result = {TABLE_SHARED, NIL, AccessExclusiveLock, "drop a unique index of", NULL};
	ListCell   *cell;

	if (statement->removeType != OBJECT_TABLE && statement->removeType != OBJECT_INDEX)
		return (TableStatement) {TABLE_LOCAL};
	foreach(cell, statement->objects)
		result.names = lappend(result.names, makeRangeVarFromNameList(lfirst_node(List, cell)));
	if (statement->removeType == OBJECT_TABLE)
		result.action = "drop";
	result.cascades = statement->behavior == DROP_CASCADE;

	/* Otherwise restoring a pg_dump --clean would drop the table on all nodes, and create it on one. */
	if (statement->removeType == OBJECT_TABLE && statement->behavior != DROP_CASCADE)
	{
		result.scope = TABLE_REFUSED;
		result.hint = "Empty the table and use DROP TABLE ... CASCADE to drop it on all nodes, with the objects "
			"that depend on it there. To keep it on the other nodes, call quorum.unreplicate() first.";
	}
	return result;
}

TableStatement
table_statement_classify(Node *statement)
{
	const IndexStmt *index = (IndexStmt *) statement;

	switch (nodeTag(statement))
	{
		case T_AlterTableStmt:
			return classify_alter_table((AlterTableStmt *) statement);
		case T_RenameStmt:
			return on_relation(scope_of_rename((RenameStmt *) statement), ((RenameStmt *) statement)->relation,
							   AccessExclusiveLock, "rename or rename parts of");
		case T_AlterObjectSchemaStmt:
			return on_relation(TABLE_SHARED, ((AlterObjectSchemaStmt *) statement)->relation,
							   AccessExclusiveLock, "move to another schema");
		case T_IndexStmt:
			return on_relation(index->excludeOpNames != NIL ? TABLE_REFUSED : index->unique ? TABLE_SHARED : TABLE_LOCAL,
							   index->relation, index->concurrent ? ShareUpdateExclusiveLock : ShareLock,
							   "create a unique index on");
		case T_RuleStmt:
			return on_relation(TABLE_REFUSED, ((RuleStmt *) statement)->relation, AccessExclusiveLock,
							   "create a rule on");
		case T_DropStmt:
			return classify_drop((DropStmt *) statement);
		default:
			return (TableStatement) {TABLE_LOCAL};
	}
}

/*
 * An invalid unique index is the leftover of a failed concurrent build on this node, unless it was given
 * up: that one is valid on the other nodes.
 */
Oid
marked_table_of(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(relid));

	if (HeapTupleIsValid(tuple))
	{
		Form_pg_index index = (Form_pg_index) GETSTRUCT(tuple);
		bool		is_shared = index->indisunique && index->indislive &&
			(index->indisvalid || unique_index_is_invalidated(index));

		relid = is_shared ? index->indrelid : InvalidOid;
		ReleaseSysCache(tuple);
	}
	return relation_is_marked(relid) ? relid : InvalidOid;
}
