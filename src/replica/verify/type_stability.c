/*
 * type_stability.c
 *	  Has a type within a table's columns changed since a snapshot?  See the header.
 *
 * Locks: ACCESS SHARE on the catalogs, during each scan.
 */
#include "postgres.h"

#include "catalog/pg_attribute.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_type.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/catalog_scan.h"
#include "log/rows/type_parts.h"
#include "replica/verify/type_stability.h"

/* Compares row versions, not their contents, so a change that was undone again counts too. */
static bool
rows_have_changed(Oid catalog, Oid index, AttrNumber column, Oid value, Snapshot snapshot)
{
	Snapshot	latest = RegisterSnapshot(GetLatestSnapshot());
	List	   *before = catalog_scan_by_oid(catalog, index, snapshot, column, value);
	List	   *now = catalog_scan_by_oid(catalog, index, latest, column, value);
	ListCell   *old_row;
	ListCell   *new_row;

	UnregisterSnapshot(latest);
	forboth(old_row, before, new_row, now)
		if (!ItemPointerEquals(&((HeapTuple) lfirst(old_row))->t_self, &((HeapTuple) lfirst(new_row))->t_self))
			return true;
	return list_length(before) != list_length(now);
}

static bool
has_changed(Oid type, void *snapshot)
{
	switch (get_typtype(type))
	{
		case TYPTYPE_ENUM:
			return rows_have_changed(EnumRelationId, EnumTypIdSortOrderIndexId, Anum_pg_enum_enumtypid, type, snapshot);
		case TYPTYPE_COMPOSITE:
			return rows_have_changed(AttributeRelationId, AttributeRelidNumIndexId, Anum_pg_attribute_attrelid,
									 get_typ_typrelid(type), snapshot);
		default:
			return false;
	}
}

bool
column_types_are_stable(Relation relation, Snapshot snapshot)
{
	for (int i = 0; i < RelationGetNumberOfAttributes(relation); i++)
	{
		Form_pg_attribute column = TupleDescAttr(RelationGetDescr(relation), i);

		if (!column->attisdropped && type_contains(column->atttypid, has_changed, snapshot))
			return false;
	}
	return true;
}

void
column_types_require_stable(Relation relation, Snapshot snapshot)
{
	if (!column_types_are_stable(relation, snapshot))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not compare table \"%s\"", RelationGetRelationName(relation)),
				 errdetail("An enum or composite type of its columns was changed meanwhile."),
				 errhint("Try again.")));
}
