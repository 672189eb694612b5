/*
 * dangling.c
 *	  Refuses a COMMIT that would leave a dependency on a dropped object; see the header.
 *
 * Except in recent minor releases, PostgreSQL does not lock the types, functions and so on that a
 * new definition refers to.  So the definition and a concurrent DROP can both commit, which replicas
 * cannot reproduce.  The second of the two to commit sees the other's catalog rows, and is refused.
 *
 * Process: client backends on the origin.  Locks: ACCESS SHARE on the catalogs, during each scan.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_depend.h"
#include "miscadmin.h"
#include "utils/inval.h"
#include "utils/memutils.h"

#include "base/util/catalog_scan.h"
#include "schema/common/ddl_effects.h"
#include "schema/common/ddl_targets.h"
#include "schema/definitions/dangling.h"

static bool
is_written_here(HeapTuple row)
{
	return TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row->t_data));
}

/* getObjectDescription() would look up the missing object, for example as an argument type. */
static char *
describe(const ObjectAddress *object)
{
	char	   *kind = getObjectTypeDescription(object, true);
	Datum		name;

	if (is_objectclass_supported(object->classId) &&
		get_object_attnum_name(object->classId) != InvalidAttrNumber &&
		ddl_object_column(object->classId, object->objectId,
						  get_object_attnum_name(object->classId), &name))
		return psprintf("%s \"%s\"", kind, DatumGetCString(name));
	return psprintf("%s with OID %u", kind, object->objectId);
}

static void
check_edge(HeapTuple row)
{
	Form_pg_depend edge = (Form_pg_depend) GETSTRUCT(row);
	ObjectAddress object = {edge->classid, edge->objid, 0};
	ObjectAddress needed = {edge->refclassid, edge->refobjid, 0};

	if (is_objectclass_supported(needed.classId) &&
		catalog_scan_object(needed.classId, needed.objectId, NULL) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to concurrent DDL"),
				 errdetail("One transaction made the %s depend on the %s, which another dropped. "
						   "Nothing of this transaction was committed.",
						   describe(&object), describe(&needed)),
				 errhint("Retry the transaction.")));
}

/* Only new dependencies count: for one that was dangling before, a retry would not help. */
static void
check_changed(const ObjectAddress *object)
{
	ListCell   *cell;

	foreach(cell, ddl_dependencies_of(object, NULL))
		if (is_written_here(lfirst(cell)))
			check_edge(lfirst(cell));
}

static void
check_dropped(const ObjectAddress *object)
{
	List	   *edges = catalog_scan_dependents(object->classId, object->objectId);

	/* The DROP removed all that it could see.  If it was rolled back, the object exists. */
	if (edges != NIL)
		check_edge(linitial(edges));
}

static void
check_each(const List *objects, void (*check) (const ObjectAddress *object))
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum dependencies",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	ListCell   *cell;

	foreach(cell, objects)
	{
		CHECK_FOR_INTERRUPTS();
		check(lfirst(cell));
		MemoryContextReset(context);
	}
	MemoryContextSwitchTo(old_context);
	MemoryContextDelete(context);
}

void
dangling_check(const List *changed, const List *dropped)
{
	CommandCounterIncrement();
	AcceptInvalidationMessages();
	check_each(changed, check_changed);
	check_each(dropped, check_dropped);
}
