/*
 * cascade.c
 *	  Compares what CASCADE drops on a replica with what it dropped on the origin; see the header.
 *
 * The server reports each object as it deletes it, so nothing is predicted, and an object that was created
 * while the statement waited for a lock is not missed.  Objects are compared by kind and qualified name.
 *
 * The list is among the record's constants.  Release 1.4 ignores it and writes none, so a statement from such
 * an origin may drop no local object here.
 *
 * Locks: ACCESS SHARE on catalogs.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/dependency.h"
#include "catalog/pg_depend.h"
#include "nodes/value.h"
#include "utils/guc.h"

#include "base/catalog/replicated_schemas.h"
#include "base/util/catalog_scan.h"
#include "schema/marked_tables/cascade.h"
#include "tables/definitions/table_dependents.h"

/* Longer than any column's name. */
#define DROPPED_KEY "a local object that the statement has dropped on its origin, by kind and name"

typedef struct DroppedObject
{
	ObjectAddress address;
	char	   *name;			/* NULL if its loss needs no consent */
	List	   *owners;			/* Form_pg_depend: the objects with which it is dropped even without CASCADE */
} DroppedObject;

/* Unlike getObjectDescription(), this depends neither on the search path nor on the language. */
static char *
name_of(const ObjectAddress *object)
{
	int			level = NewGUCNestLevel();
	char	   *name;

	(void) set_config_option("quote_all_identifiers", "off", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	name = psprintf("%s %s", getObjectTypeDescription(object, false), getObjectIdentity(object, false));
	AtEOXact_GUC(true, level);
	return name;
}

/* A temporary object does not count: one that a crash has left behind would stop the node. */
static bool
is_lasting_and_local(Oid class_id, Oid object_id)
{
	Oid			relid = ddl_relation_of(class_id, object_id);
	Oid			schema = ddl_schema_of(class_id, object_id);

	if (ddl_is_shared_part(class_id, object_id) || ddl_schema_is_temporary(schema))
		return false;
	if (OidIsValid(relid))
		return !relation_has_replicated_schema(relid);
	return !OidIsValid(schema) || !schema_is_replicated(schema);
}

void
cascade_note_drop(Oid class_id, Oid object_id, int sub_id, const ObjectAccessDrop *drop)
{
	DdlEffects *effects = ddl_effects_current();
	bool		is_internal = false;
	DroppedObject *object;
	MemoryContext old_context;
	ListCell   *cell;

	/* The server itself drops the indexes and keys that it creates again for a column's new type. */
	if (!ddl_effects_of_marked_table() || (drop->dropflags & PERFORM_DELETION_INTERNAL) != 0)
		return;
	old_context = MemoryContextSwitchTo(effects->context);
	object = palloc0(sizeof(DroppedObject));
	ObjectAddressSubSet(object->address, class_id, object_id, sub_id);
	foreach(cell, catalog_scan_dependencies(&object->address, NULL))
	{
		Form_pg_depend dependency = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(cell));

		if (dependency->objsubid != sub_id || dependency->deptype == DEPENDENCY_NORMAL)
			continue;
		object->owners = lappend(object->owners, dependency);
		is_internal |= dependency->deptype == DEPENDENCY_INTERNAL;
	}

	/* An internal object, such as a view's rule, is never dropped without its owner. */
	if (!is_internal && is_lasting_and_local(class_id, object_id))
		object->name = name_of(&object->address);
	effects->cascaded = lappend(effects->cascaded, object);
	MemoryContextSwitchTo(old_context);
}

void
cascade_describe(DdlRecord *record, const DdlEffects *effects)
{
	ListCell   *cell;

	foreach(cell, effects->cascaded)
		if (((DroppedObject *) lfirst(cell))->name != NULL)
			ddl_record_add_constant(record, CONSTANTS_CASCADE, DROPPED_KEY, ((DroppedObject *) lfirst(cell))->name);
}

/* Like the index of a dropped column, or the policy of a dropped table.  Only that owner is compared. */
static bool
goes_with_owner(const DroppedObject *object, const List *dropped)
{
	ListCell   *owner_cell;
	ListCell   *cell;

	foreach(owner_cell, object->owners)
	{
		Form_pg_depend owner = lfirst(owner_cell);

		foreach(cell, dropped)
		{
			const ObjectAddress *other = &((DroppedObject *) lfirst(cell))->address;

			if (other->classId == owner->refclassid && other->objectId == owner->refobjid &&
				(other->objectSubId == 0 || other->objectSubId == owner->refobjsubid))
				return true;
		}
	}
	return false;
}

void
cascade_check(const DdlRecord *record, const DdlEffects *effects)
{
	List	   *on_origin = NIL;
	StringInfoData lost;
	ListCell   *cell;

	Assert(effects->of_marked_table && (record->constant_groups & CONSTANTS_CASCADE) != 0);
	foreach(cell, ddl_record_constants(record, CONSTANTS_CASCADE, DROPPED_KEY))
		on_origin = lappend(on_origin, makeString(lfirst(cell)));
	initStringInfo(&lost);
	foreach(cell, effects->cascaded)
	{
		const DroppedObject *object = lfirst(cell);

		if (object->name != NULL && !list_member(on_origin, makeString(object->name)) &&
			!goes_with_owner(object, effects->cascaded))
			appendStringInfo(&lost, "%s%s", lost.len > 0 ? ", " : "", object->name);
	}
	if (lost.len > 0 && !table_dependents_may_drop())
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("cannot drop local objects that the statement does not drop on its origin"),
				 errdetail("CASCADE would drop %s.", lost.data),
				 errhint("Drop or change these objects first.")));
}
