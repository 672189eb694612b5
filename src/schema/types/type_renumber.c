/*
 * type_renumber.c
 *	  Changes the OID of a new type or enum label; see the header.
 *
 * In general the OID of a type cannot change: arrays, composite values and stored expressions contain
 * it.  But right after its CREATE statement no value or expression exists yet, and only the catalog
 * rows that the same statement wrote refer to the type.  They are found through pg_depend, and a
 * dependent of any kind that is not listed here makes us leave the type alone.
 *
 * The server's binary-upgrade variables are no alternative.  They also demand OIDs for relations, and
 * do not cover the labels of CREATE TYPE or ADD VALUE BEFORE.
 *
 * Process: apply workers; any backend refreshes its type cache.  Locks: ROW EXCLUSIVE on catalogs.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_cast.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_range.h"
#include "catalog/pg_seclabel.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "schema/common/ddl_effects.h"
#include "schema/types/type_renumber.h"

#define MOST_KEYS 3
#define MOST_COLUMNS 4

typedef struct OidMap
{
	const List *from;
	const List *to;
} OidMap;

/* How to find rows of a catalog, and which of their columns may hold the OID.  Both lists end with 0. */
typedef struct Reference
{
	Oid			catalog;
	Oid			index;
	AttrNumber	keys[MOST_KEYS + 1];
	AttrNumber	columns[MOST_COLUMNS + 1];
} Reference;

static const Reference type_row = {TypeRelationId, TypeOidIndexId, {Anum_pg_type_oid},
								   {Anum_pg_type_oid, Anum_pg_type_typelem, Anum_pg_type_typarray}};
static const Reference range_row = {RangeRelationId, RangeTypidIndexId, {Anum_pg_range_rngtypid},
									{Anum_pg_range_rngtypid, Anum_pg_range_rngmultitypid}};
static const Reference labels_of_type = {EnumRelationId, EnumTypIdLabelIndexId, {Anum_pg_enum_enumtypid},
										 {Anum_pg_enum_enumtypid}};
static const Reference label_row = {EnumRelationId, EnumOidIndexId, {Anum_pg_enum_oid}, {Anum_pg_enum_oid}};
static const Reference dependencies = {DependRelationId, DependDependerIndexId,
									   {Anum_pg_depend_classid, Anum_pg_depend_objid}, {Anum_pg_depend_objid}};
static const Reference dependents = {DependRelationId, DependReferenceIndexId,
									 {Anum_pg_depend_refclassid, Anum_pg_depend_refobjid},
									 {Anum_pg_depend_refobjid}};
static const Reference roles = {SharedDependRelationId, SharedDependDependerIndexId,
								{Anum_pg_shdepend_dbid, Anum_pg_shdepend_classid, Anum_pg_shdepend_objid},
								{Anum_pg_shdepend_objid}};
static const Reference security_labels = {SecLabelRelationId, SecLabelObjectIndexId,
										  {Anum_pg_seclabel_objoid, Anum_pg_seclabel_classoid},
										  {Anum_pg_seclabel_objoid}};

/*
 * The objects that come with a type: a composite type's relation, a domain's constraints, a range's
 * constructors and cast, and the function that created a shell type by returning it.
 */
static const Reference companions[] = {
	{RelationRelationId, ClassOidIndexId, {Anum_pg_class_oid}, {Anum_pg_class_reltype}},
	{ConstraintRelationId, ConstraintOidIndexId, {Anum_pg_constraint_oid}, {Anum_pg_constraint_contypid}},
	{ProcedureRelationId, ProcedureOidIndexId, {Anum_pg_proc_oid},
	 {Anum_pg_proc_prorettype, Anum_pg_proc_provariadic, Anum_pg_proc_proargtypes, Anum_pg_proc_proallargtypes}},
	{CastRelationId, CastOidIndexId, {Anum_pg_cast_oid}, {Anum_pg_cast_castsource, Anum_pg_cast_casttarget}}
};

static uint64 range_changes = 0;
static uint64 range_changes_seen = 0;

/* ---- catalog rows ---- */

static Oid
map_oid(const OidMap *map, Oid oid)
{
	ListCell   *from;
	ListCell   *to;

	forboth(from, map->from, to, map->to)
		if (lfirst_oid(from) == oid)
			return lfirst_oid(to);
	return oid;
}

/* An oidvector has the layout of an array. */
static Datum
map_value(const OidMap *map, Datum value, Oid type)
{
	ArrayType  *array;
	Oid		   *elements;

	if (type == OIDOID)
		return ObjectIdGetDatum(map_oid(map, DatumGetObjectId(value)));
	array = DatumGetArrayTypePCopy(value);
	Assert(ARR_ELEMTYPE(array) == OIDOID && !ARR_HASNULL(array));
	elements = (Oid *) ARR_DATA_PTR(array);
	for (int i = 0; i < ArrayGetNItems(ARR_NDIM(array), ARR_DIMS(array)); i++)
		elements[i] = map_oid(map, elements[i]);
	return PointerGetDatum(array);
}

/* Returns copies of the rows. */
static List *
find_rows(const Reference *reference, const Oid *values)
{
	ScanKeyData keys[MOST_KEYS];
	int			count = 0;

	for (; reference->keys[count] != 0; count++)
		ScanKeyInit(&keys[count], reference->keys[count], BTEqualStrategyNumber, F_OIDEQ,
					ObjectIdGetDatum(values[count]));
	return catalog_scan(reference->catalog, reference->index, NULL, count, keys);
}

/* A row may be updated twice, which is harmless because no new OID is also an old one. */
static void
update_rows(const Reference *reference, const Oid *key_values, const OidMap *map)
{
	Relation	catalog = table_open(reference->catalog, RowExclusiveLock);
	TupleDesc	descriptor = RelationGetDescr(catalog);
	Datum	   *values = palloc(descriptor->natts * sizeof(Datum));
	bool	   *nulls = palloc(descriptor->natts * sizeof(bool));
	ListCell   *cell;

	foreach(cell, find_rows(reference, key_values))
	{
		HeapTuple	row = lfirst(cell);

		heap_deform_tuple(row, descriptor, values, nulls);
		for (const AttrNumber *column = reference->columns; *column != 0; column++)
			if (!nulls[*column - 1])
				values[*column - 1] = map_value(map, values[*column - 1],
												TupleDescAttr(descriptor, *column - 1)->atttypid);
		CatalogTupleUpdate(catalog, &row->t_self, heap_form_tuple(descriptor, values, nulls));
	}
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

/* The OIDs come from a peer.  If a local session takes one meanwhile, the unique index raises an error. */
static bool
are_free(const List *oids, int cache)
{
	List	   *sorted = list_copy(oids);
	ListCell   *cell;

	foreach(cell, oids)
		if (lfirst_oid(cell) < FirstNormalObjectId ||
			SearchSysCacheExists1(cache, ObjectIdGetDatum(lfirst_oid(cell))))
			return false;
	list_sort(sorted, list_oid_cmp);
	list_deduplicate_oid(sorted);
	return list_length(sorted) == list_length(oids);
}

/* ---- types ---- */

static const Reference *
companion_in(Oid catalog)
{
	for (int i = 0; i < lengthof(companions); i++)
		if (companions[i].catalog == catalog)
			return &companions[i];
	return NULL;
}

static bool
can_follow(const FormData_pg_depend *dependent)
{
	switch (dependent->classid)
	{
		case TypeRelationId:	/* its array or multirange */
		case RelationRelationId:
			return dependent->deptype == DEPENDENCY_INTERNAL && dependent->objsubid == 0;
		case ConstraintRelationId:	/* not a CHECK whose expression names the domain itself */
			return dependent->deptype == DEPENDENCY_AUTO;
		default:
			return companion_in(dependent->classid) != NULL;
	}
}

static List *
dependents_of(const List *types)
{
	List	   *rows = NIL;
	ListCell   *cell;

	foreach(cell, types)
		rows = list_concat(rows, find_rows(&dependents, (Oid[]) {TypeRelationId, lfirst_oid(cell)}));
	return rows;
}

bool
type_renumber(Oid created, const List *from, const List *to)
{
	OidMap		map = {from, to};
	List	   *rows = dependents_of(from);
	ListCell   *cell;

	if (!are_free(to, TYPEOID))
		return false;
	foreach(cell, rows)
	{
		Form_pg_depend dependent = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(cell));

		if (!can_follow(dependent) ||
			(dependent->classid == TypeRelationId && !list_member_oid(from, dependent->objid)))
			return false;
	}
	foreach(cell, rows)
	{
		Form_pg_depend dependent = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(cell));

		if (dependent->classid != TypeRelationId)
			update_rows(companion_in(dependent->classid), &dependent->objid, &map);
	}

	/* These rows name the array and the multirange, and must follow even if `created` keeps its OID. */
	update_rows(&type_row, &created, &map);
	update_rows(&range_row, &created, &map);
	foreach(cell, from)
	{
		Oid			type = lfirst_oid(cell);

		update_rows(&type_row, &type, &map);
		update_rows(&labels_of_type, &type, &map);
		update_rows(&dependencies, (Oid[]) {TypeRelationId, type}, &map);
		update_rows(&dependents, (Oid[]) {TypeRelationId, type}, &map);
		update_rows(&roles, (Oid[]) {MyDatabaseId, TypeRelationId, type}, &map);
		update_rows(&security_labels, (Oid[]) {type, TypeRelationId}, &map);
		ddl_effects_renumber(TypeRelationId, type, map_oid(&map, type));
	}
	type_renumber_refresh_cache();
	return true;
}

/* ---- enum labels ---- */

static int
compare_positions(const ListCell *left, const ListCell *right)
{
	float4		a = ((Form_pg_enum) GETSTRUCT((HeapTuple) lfirst(left)))->enumsortorder;
	float4		b = ((Form_pg_enum) GETSTRUCT((HeapTuple) lfirst(right)))->enumsortorder;

	return (a > b) - (a < b);
}

/* The server compares two labels with even OIDs by those OIDs alone, so indexes depend on this. */
static bool
keeps_order(Oid type, const OidMap *map)
{
	List	   *rows = find_rows(&labels_of_type, &type);
	Oid			previous = InvalidOid;
	ListCell   *cell;

	list_sort(rows, compare_positions);
	foreach(cell, rows)
	{
		Oid			oid = map_oid(map, ((Form_pg_enum) GETSTRUCT((HeapTuple) lfirst(cell)))->oid);

		if (oid % 2 != 0)
			continue;
		if (oid <= previous)
			return false;
		previous = oid;
	}
	return true;
}

bool
type_renumber_labels(Oid type, const List *from, const List *to)
{
	OidMap		map = {from, to};
	ListCell   *cell;

	if (!are_free(to, ENUMOID) || !keeps_order(type, &map))
		return false;
	foreach(cell, from)
		update_rows(&label_row, &lfirst_oid(cell), &map);
	return true;
}

/* ---- the type cache ---- */

static void
note_range_change(Datum argument, int cache, uint32 hash)
{
	range_changes++;
}

void
type_renumber_init(void)
{
	CacheRegisterSyscacheCallback(RANGETYPE, note_range_change, (Datum) 0);
}

static bool
is_stale(const TypeCacheEntry *entry, const FormData_pg_range *range)
{
	return entry->rngelemtype != NULL &&
		(entry->rng_collation != range->rngcollation ||
		 entry->rng_canonical_finfo.fn_oid != range->rngcanonical ||
		 entry->rng_subdiff_finfo.fn_oid != range->rngsubdiff ||
		 !SearchSysCacheExists1(PROCOID, ObjectIdGetDatum(entry->rng_cmp_proc_finfo.fn_oid)));
}

/*
 * The server never reloads a range type's support functions, because it does not expect an OID to
 * return.  Here it does, after a dry run or a resync, and the functions then have new OIDs.  Only stale
 * entries are touched: a running query may be using the others.
 */
void
type_renumber_refresh_cache(void)
{
	static const Reference all_ranges = {RangeRelationId, RangeTypidIndexId};
	uint64		changes = range_changes;
	ListCell   *cell;

	if (likely(changes == range_changes_seen) || !IsTransactionState())
		return;
	foreach(cell, find_rows(&all_ranges, NULL))
	{
		Form_pg_range range = (Form_pg_range) GETSTRUCT((HeapTuple) lfirst(cell));
		TypeCacheEntry *entry;

		if (range->rngtypid < FirstNormalObjectId ||
			!SearchSysCacheExists1(TYPEOID, ObjectIdGetDatum(range->rngtypid)))
			continue;
		entry = lookup_type_cache(range->rngtypid, 0);
		if (!is_stale(entry, range))
			continue;

		/* Others may hold a pointer to the entry, so a cancel must not leave it half filled. */
		HOLD_INTERRUPTS();
		entry->rngelemtype = NULL;
		(void) lookup_type_cache(range->rngtypid, TYPECACHE_RANGE_INFO);
		RESUME_INTERRUPTS();
	}
	range_changes_seen = changes;
}
