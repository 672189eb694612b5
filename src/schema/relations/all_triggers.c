/*
 * all_triggers.c
 *	  ENABLE TRIGGER ALL and DISABLE TRIGGER ALL leave the triggers of capture as they are.
 *
 * Those triggers are internal, like the triggers of foreign keys, and the server lets only a
 * superuser say ALL of a table that has an internal trigger.  If ours are the only ones, ALL means
 * the same as USER, so the statement of any other role is run with that word.
 *
 * On a marked table, ALL also stands for the foreign keys of other nodes' local tables.  This node may
 * have no trigger of a key that would show it, so the capture trigger does by an argument.
 *
 * Process: client backends, and the workers that replay their statements.  Locks: the statement's.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "catalog/pg_trigger.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/rel.h"

#include "base/catalog/replicated_tables.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "schema/relations/all_triggers.h"
#include "transaction/capture/rows/key_changes.h"

static bool
says_all(const AlterTableCmd *command)
{
	return command->subtype == AT_EnableTrigAll || command->subtype == AT_DisableTrigAll;
}

static bool
concerns_all_triggers(const Node *statement)
{
	ListCell   *cell;

	if (IsA(statement, AlterTableStmt))
		foreach(cell, ((const AlterTableStmt *) statement)->cmds)
			if (says_all(lfirst(cell)))
				return true;
	return false;
}

/* Returns the names of our internal triggers, and sets *other to that of another one, if any. */
static List *
find_internal_triggers(Oid relid, char **other)
{
	Relation	relation = relation_open(relid, NoLock);
	List	   *ours = NIL;

	for (int i = 0; relation->trigdesc != NULL && i < relation->trigdesc->numtriggers; i++)
	{
		const Trigger *trigger = &relation->trigdesc->triggers[i];

		if (!trigger->tgisinternal)
			continue;
		if (strcmp(trigger->tgname, CAPTURE_TRIGGER_NAME) == 0 ||
			strcmp(trigger->tgname, TRUNCATE_TRIGGER_NAME) == 0)
			ours = lappend(ours, pstrdup(trigger->tgname));
		else if (*other == NULL)
			*other = pstrdup(trigger->tgname);
	}
	relation_close(relation, NoLock);
	return ours;
}

static PlannedStmt *
with_user_triggers(const PlannedStmt *original)
{
	PlannedStmt *statement = copyObject(unconstify(PlannedStmt *, original));
	ListCell   *cell;

	foreach(cell, castNode(AlterTableStmt, statement->utilityStmt)->cmds)
	{
		AlterTableCmd *command = lfirst(cell);

		if (says_all(command))
			command->subtype =
				command->subtype == AT_EnableTrigAll ? AT_EnableTrigUser : AT_DisableTrigUser;
	}
	return statement;
}

static void
enable_again(Oid relid, const List *names)
{
	Relation	relation;
	ListCell   *cell;

	CommandCounterIncrement();
	relation = relation_open(relid, NoLock);
	foreach(cell, names)
		enable_trigger_always(relation, lfirst(cell));
	relation_close(relation, NoLock);
	CommandCounterIncrement();
}

static void
note_keys_disabled(Oid relid, const AlterTableStmt *statement)
{
	Oid			trigger = get_trigger_oid(relid, CAPTURE_TRIGGER_NAME, true);
	int			columns[] = {Anum_pg_trigger_tgnargs, Anum_pg_trigger_tgargs};
	bool		nulls[] = {false, false};
	Datum		values[2];
	bool		are_disabled = false;
	Relation	catalog;
	HeapTuple	tuple;
	ListCell   *cell;

	if (!OidIsValid(trigger))
		return;
	foreach(cell, statement->cmds)
		if (says_all(lfirst(cell)))
			are_disabled = lfirst_node(AlterTableCmd, cell)->subtype == AT_DisableTrigAll;
	values[0] = Int16GetDatum(are_disabled ? 1 : 0);
	values[1] = DirectFunctionCall1(byteain, CStringGetDatum(are_disabled ? KEYS_DISABLED_ARGUMENT "\\000" : ""));
	CommandCounterIncrement();
	catalog = table_open(TriggerRelationId, RowExclusiveLock);
	tuple = heap_modify_tuple_by_cols(catalog_scan_object(TriggerRelationId, trigger, NULL), RelationGetDescr(catalog),
									  lengthof(columns), columns, values, nulls);
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	table_close(catalog, RowExclusiveLock);
	CacheInvalidateRelcacheByRelid(relid);
	CommandCounterIncrement();
}

void
all_triggers_utility(UtilityCall *call)
{
	AlterTableStmt *statement = (AlterTableStmt *) call->statement->utilityStmt;
	Oid			relid = InvalidOid;
	List	   *ours = NIL;
	char	   *other = NULL;

	/* This checks the ownership and takes the lock, as the server is about to. */
	if (concerns_all_triggers((Node *) statement) && !XactReadOnly)
		relid = AlterTableLookupRelation(statement, AlterTableGetLockLevel(statement->cmds));
	if (OidIsValid(relid))
		ours = find_internal_triggers(relid, &other);
	if (ours != NIL && !superuser())
	{
		/* The server would refuse too, but blame our trigger. */
		if (other != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					 errmsg("permission denied: \"%s\" is a system trigger", other)));
		call->statement = with_user_triggers(call->statement);
	}
	utility_goes_on(call);
	if (ours != NIL && superuser())
		enable_again(relid, ours);
	if (ours != NIL && relation_is_marked(relid))
		note_keys_disabled(relid, statement);
}
