/*
 * repack.c
 *	  pg_repack in a replicated database; see the header.
 *
 * pg_repack copies a table, logs concurrent changes with a trigger, and then swaps the files.  No
 * row changes, so nothing of it enters the log: its working objects are local, and the catalog rows
 * of the swap are permitted.
 *
 * Apply fires no triggers, so the copy misses every change that comes from another node.  An apply
 * worker that changes the table therefore disables pg_repack's trigger in the same transaction, and
 * the swap is refused unless the trigger is still enabled.  The swap holds ACCESS EXCLUSIVE, so no
 * apply transaction on the table is open then.
 *
 * Processes: client backends and apply workers.  Locks: only those that the caller holds.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_attribute.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "commands/trigger.h"
#include "nodes/parsenodes.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "schema/extensions/repack.h"
#include "transaction/capture/checks/catalog_rows.h"

#define REPACK_SCHEMA "repack"
#define REPACK_TRIGGER "repack_trigger" /* also the name of its function */

/* The transaction that has called repack_swap(). */
static LocalTransactionId swapping_transaction = InvalidLocalTransactionId;

static bool
is_repack_schema(Oid schema)
{
	return schema == get_namespace_oid(REPACK_SCHEMA, true) &&
		OidIsValid(get_extension_oid("pg_repack", true));
}

/* ---- the trigger ---- */

static Form_pg_trigger
trigger_form(HeapTuple tuple)
{
	return (Form_pg_trigger) GETSTRUCT(tuple);
}

/* Returns a copy of its catalog row, or NULL if the table has no such trigger. */
static HeapTuple
find_trigger(Oid relid)
{
	ListCell   *cell;

	foreach(cell, catalog_scan_by_oid(TriggerRelationId, TriggerRelidNameIndexId, NULL,
									  Anum_pg_trigger_tgrelid, relid))
		if (strcmp(NameStr(trigger_form(lfirst(cell))->tgname), REPACK_TRIGGER) == 0 &&
			is_repack_schema(get_func_namespace(trigger_form(lfirst(cell))->tgfoid)))
			return lfirst(cell);
	return NULL;
}

static void
update_trigger(HeapTuple tuple)
{
	Relation	catalog = table_open(TriggerRelationId, RowExclusiveLock);

	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	table_close(catalog, RowExclusiveLock);
	CacheInvalidateRelcacheByRelid(trigger_form(tuple)->tgrelid);
	CommandCounterIncrement();
}

void
repack_note_applied(Relation relation)
{
	const TriggerDesc *triggers = relation->trigdesc;
	bool		is_watched = false;
	HeapTuple	tuple;

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
		is_watched |= triggers->triggers[i].tgenabled != TRIGGER_DISABLED &&
			strcmp(triggers->triggers[i].tgname, REPACK_TRIGGER) == 0;
	tuple = is_watched ? find_trigger(RelationGetRelid(relation)) : NULL;
	if (tuple == NULL)
		return;
	trigger_form(tuple)->tgenabled = TRIGGER_DISABLED;
	update_trigger(tuple);
}

/* ---- statements ---- */

/* The table, if the statement is ALTER TABLE ... ENABLE ALWAYS TRIGGER repack_trigger. */
static Oid
table_of_enabled_trigger(Node *statement)
{
	const AlterTableStmt *alter = (AlterTableStmt *) statement;
	const AlterTableCmd *command;

	if (!IsA(statement, AlterTableStmt) || list_length(alter->cmds) != 1)
		return InvalidOid;
	command = linitial_node(AlterTableCmd, alter->cmds);
	if (command->subtype != AT_EnableAlwaysTrig || strcmp(command->name, REPACK_TRIGGER) != 0)
		return InvalidOid;
	return RangeVarGetRelid(alter->relation, NoLock, true);
}

/* The table, if the statement is DROP TRIGGER repack_trigger. */
static Oid
table_of_dropped_trigger(Node *statement)
{
	const DropStmt *drop = (DropStmt *) statement;
	List	   *names;

	if (!IsA(statement, DropStmt) || drop->removeType != OBJECT_TRIGGER)
		return InvalidOid;
	names = linitial(drop->objects);
	if (strcmp(strVal(llast(names)), REPACK_TRIGGER) != 0)
		return InvalidOid;
	names = list_truncate(list_copy(names), list_length(names) - 1);
	return RangeVarGetRelid(makeRangeVarFromNameList(names), NoLock, true);
}

/* Working objects are named after the OID of a relation, as in "log_16384". */
static Oid
oid_in_name(const char *name, const char *prefix)
{
	const char *digits;

	if (name == NULL || strncmp(name, prefix, strlen(prefix)) != 0)
		return InvalidOid;
	digits = name + strlen(prefix);
	return digits[strspn(digits, "0123456789")] == '\0' ? atooid(digits) : InvalidOid;
}

static bool
is_working_relation(const RangeVar *name, const char *prefix)
{
	return name->schemaname != NULL && strcmp(name->schemaname, REPACK_SCHEMA) == 0 &&
		OidIsValid(oid_in_name(name->relname, prefix));
}

/* The label of a composite type is gone by the time the server reports the type as dropped. */
static bool
drops_key_type(const DropStmt *statement)
{
	List	   *names;

	if (statement->removeType != OBJECT_TYPE || list_length(statement->objects) != 1)
		return false;
	names = linitial_node(TypeName, statement->objects)->names;
	return list_length(names) == 2 && is_working_relation(makeRangeVarFromNameList(names), "pk_");
}

/* With --only-indexes, the copy of an index is built on the table itself. */
static bool
is_copy_of_index(const IndexStmt *statement)
{
	Oid			original = oid_in_name(statement->idxname, "index_");

	return statement->concurrent && get_rel_relkind(original) == RELKIND_INDEX &&
		IndexGetRelation(original, true) == RangeVarGetRelid(statement->relation, NoLock, true);
}

static bool
creates_trigger(const CreateTrigStmt *statement)
{
	return strcmp(statement->trigname, REPACK_TRIGGER) == 0 &&
		strcmp(NameListToString(statement->funcname), REPACK_SCHEMA "." REPACK_TRIGGER) == 0;
}

static bool
has_trigger(Oid relid)
{
	return OidIsValid(relid) && find_trigger(relid) != NULL;
}

/* What else pg_repack does to these objects is local because they are. */
static bool
looks_like_repack(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_CompositeTypeStmt:
			return is_working_relation(((CompositeTypeStmt *) statement)->typevar, "pk_");
		case T_CreateStmt:
			return is_working_relation(((CreateStmt *) statement)->relation, "log_");
		case T_CreateTableAsStmt:
			return is_working_relation(((CreateTableAsStmt *) statement)->into->rel, "table_");
		case T_IndexStmt:
			return is_copy_of_index((IndexStmt *) statement);
		case T_CreateTrigStmt:
			return creates_trigger((CreateTrigStmt *) statement);
		case T_AlterTableStmt:
			return has_trigger(table_of_enabled_trigger(statement));
		case T_DropStmt:
			return has_trigger(table_of_dropped_trigger(statement)) ||
				drops_key_type((DropStmt *) statement);
		default:
			return false;
	}
}

/* These statements skip the rules for local objects, so a role must be allowed to use pg_repack. */
bool
repack_owns_statement(Node *statement)
{
	Oid			schema;

	if (!looks_like_repack(statement))
		return false;
	schema = get_namespace_oid(REPACK_SCHEMA, true);
	return OidIsValid(schema) && is_repack_schema(schema) &&
		DatumGetBool(DirectFunctionCall2(has_schema_privilege_id, ObjectIdGetDatum(schema),
										 CStringGetTextDatum("USAGE")));
}

/* ---- the swap ---- */

/* The swap may also give the new files' relations to the table's owner. */
static void
permit_swap(void)
{
	static const Oid catalogs[] = {RelationRelationId, DependRelationId, TypeRelationId,
	AttributeRelationId, SharedDependRelationId};

	for (int i = 0; i < lengthof(catalogs); i++)
		catalog_rows_permit(catalogs[i]);
}

pg_attribute_hot void
repack_note_function(Oid function)
{
	HeapTuple	tuple;
	Form_pg_proc form;
	Oid			schema;
	bool		swaps_table;
	bool		swaps_index;

	if (function < FirstNormalObjectId)
		return;
	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	if (!HeapTupleIsValid(tuple))
		return;
	form = (Form_pg_proc) GETSTRUCT(tuple);
	schema = form->pronamespace;
	swaps_table = form->prolang == ClanguageId && strcmp(NameStr(form->proname), "repack_swap") == 0;
	swaps_index = form->prolang == ClanguageId && strcmp(NameStr(form->proname), "repack_index_swap") == 0;
	ReleaseSysCache(tuple);
	if (swaps_table && is_repack_schema(schema))
		swapping_transaction = LOCAL_XID(MyProc);
	if (swaps_index && is_repack_schema(schema))
		permit_swap();
}

/* The last step of repack_swap() is to drop the trigger, and only that names the table. */
static void
check_swap(Oid relid)
{
	HeapTuple	tuple = find_trigger(relid);

	if (replicated_table_by_relid(relid) != NULL &&
		(tuple == NULL || trigger_form(tuple)->tgenabled != TRIGGER_FIRES_ALWAYS))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" received changes from another node while pg_repack was copying it",
						get_rel_name(relid)),
				 errdetail("The copy does not have those changes, so the table was left as it was."),
				 errhint("Run pg_repack on the leader in single-primary mode, or while no other node "
						 "writes to the table.")));
	permit_swap();
}

/* pg_dump skips internal triggers, so a node that copies this one does not get it. */
static void
hide_trigger(Oid relid)
{
	HeapTuple	tuple = find_trigger(relid);

	if (tuple == NULL || !relation_has_replicated_schema(relid))
		return;
	trigger_form(tuple)->tgisinternal = true;
	update_trigger(tuple);
	catalog_rows_explain(TriggerRelationId, 1);
}

void
repack_utility(UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;
	Oid			enabled = table_of_enabled_trigger(statement);

	if (swapping_transaction == LOCAL_XID(MyProc) && OidIsValid(table_of_dropped_trigger(statement)))
		check_swap(table_of_dropped_trigger(statement));
	utility_goes_on(call);
	if (OidIsValid(enabled))
	{
		CommandCounterIncrement();
		hide_trigger(enabled);
	}
}
