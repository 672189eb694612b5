/*
 * type_parts.c
 *	  Walks the components of a type; see type_parts.h.
 *
 * Must never run user code: it only reads catalogs.  Locks: none.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/typcache.h"

#include "log/rows/type_parts.h"

static bool
columns_contain(Oid row_type, TypeTest test, void *context)
{
	TupleDesc	descriptor = lookup_rowtype_tupdesc(row_type, -1);
	bool		found = false;

	for (int i = 0; i < descriptor->natts && !found; i++)
		found = !TupleDescAttr(descriptor, i)->attisdropped &&
			type_contains(TupleDescAttr(descriptor, i)->atttypid, test, context);
	ReleaseTupleDesc(descriptor);
	return found;
}

bool
type_contains(Oid type, TypeTest test, void *context)
{
	Oid			base_type = getBaseType(type);
	Oid			element_type = get_element_type(base_type);

	check_stack_depth();
	if (test(type, context) || (base_type != type && test(base_type, context)))
		return true;
	if (OidIsValid(element_type))
		return type_contains(element_type, test, context);
	switch (get_typtype(base_type))
	{
		case TYPTYPE_RANGE:
			return type_contains(get_range_subtype(base_type), test, context);
		case TYPTYPE_MULTIRANGE:
			return type_contains(get_multirange_range(base_type), test, context);
		case TYPTYPE_COMPOSITE:
			return columns_contain(base_type, test, context);
		default:
			return false;
	}
}

static bool
note_composite(Oid type, void *relids)
{
	if (get_typtype(type) == TYPTYPE_COMPOSITE)
		*(List **) relids = list_append_unique_oid(*(List **) relids, get_typ_typrelid(type));
	return false;
}

List *
composites_within(List *relids, Oid type)
{
	(void) type_contains(type, note_composite, &relids);
	return relids;
}
