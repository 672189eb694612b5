/*
 * object_names.c
 *	  Checks that values name only objects that all nodes have; see object_names.h.
 *
 * All nodes have the built-in objects, the replicated tables with their unique indexes, and
 * everything in replicated schemas.  This node cannot tell whether they have any other object.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/index.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_index.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_ts_dict.h"
#include "catalog/pg_type.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/multirangetypes.h"
#include "utils/rangetypes.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/attempt.h"
#include "base/util/compat.h"
#include "log/rows/name_reader.h"
#include "log/rows/object_names.h"
#include "log/rows/type_parts.h"

static bool
names_objects(Oid type, void *context)
{
	return name_reader_is_name(type);
}

bool
type_names_objects(Oid type)
{
	return type_contains(type, names_objects, NULL);
}

bool
row_names_objects(TupleDesc descriptor)
{
	for (int i = 0; i < descriptor->natts; i++)
		if (!TupleDescAttr(descriptor, i)->attisdropped && type_names_objects(TupleDescAttr(descriptor, i)->atttypid))
			return true;
	return false;
}

/* ---- objects ---- */

static bool
index_is_unique(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(relid));
	bool		result = HeapTupleIsValid(tuple) && ((Form_pg_index) GETSTRUCT(tuple))->indisunique;

	if (HeapTupleIsValid(tuple))
		ReleaseSysCache(tuple);
	return result;
}

static bool
relation_is_everywhere(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	if (kind == '\0')
		return false;
	if (relation_has_replicated_schema(relid))
		return true;
	if (kind == RELKIND_INDEX)	/* non-unique indexes are local */
		return index_is_unique(relid) && replicated_table_by_relid(IndexGetRelation(relid, false)) != NULL;
	return replicated_table_by_relid(relid) != NULL;
}

static bool
role_is_everywhere(Oid role)
{
	return role < FirstNormalObjectId ||
		(database_is_replicated() && SearchSysCacheExists1(AUTHOID, ObjectIdGetDatum(role)));
}

static const struct
{
	Oid			type;
	Oid			class_id;
}			named_catalogs[] = {
	{REGCLASSOID, RelationRelationId},
	{REGCOLLATIONOID, CollationRelationId},
	{REGCONFIGOID, TSConfigRelationId},
	{REGDICTIONARYOID, TSDictionaryRelationId},
	{REGNAMESPACEOID, NamespaceRelationId},
	{REGOPERATOROID, OperatorRelationId},
	{REGOPEROID, OperatorRelationId},
	{REGPROCEDUREOID, ProcedureRelationId},
	{REGPROCOID, ProcedureRelationId},
	{REGROLEOID, AuthIdRelationId},
	{REGTYPEOID, TypeRelationId}
};

static Oid
catalog_of_names(Oid type)
{
	for (int i = 0; i < lengthof(named_catalogs); i++)
		if (named_catalogs[i].type == type)
			return named_catalogs[i].class_id;
	return InvalidOid;
}

Oid
type_that_names(Oid class_id)
{
	for (int i = 0; i < lengthof(named_catalogs); i++)
		if (named_catalogs[i].class_id == class_id)
			return named_catalogs[i].type;
	return InvalidOid;
}

static bool
is_in_replicated_schema(ObjectAddress object)
{
	Oid			table;

	if (!OidIsValid(object.classId) || !replicated_schemas_exist() ||
		!SearchSysCacheExists1(get_object_catcache_oid(object.classId), ObjectIdGetDatum(object.objectId)))
		return false;
	table = object.classId == TypeRelationId ? get_typ_typrelid(object.objectId) : InvalidOid;
	return OidIsValid(table) ? relation_has_replicated_schema(table) :
		schema_is_replicated(get_object_namespace(&object));
}

static bool
is_everywhere(Oid type, Datum value)
{
	Oid			object;

	if (type == ACLITEMOID)
		return role_is_everywhere(DatumGetAclItemP(value)->ai_grantee) &&
			role_is_everywhere(DatumGetAclItemP(value)->ai_grantor);
	object = DatumGetObjectId(value);

	/* A database may be local, and quorum.database may have another name on each node. */
	if (type == REGDATABASEOID)
		return !OidIsValid(object);
	if (object < FirstNormalObjectId)
		return true;
	switch (type)
	{
		case REGCLASSOID:
			return relation_is_everywhere(object);
		case REGROLEOID:
			return role_is_everywhere(object);
		case REGNAMESPACEOID:
			return SearchSysCacheExists1(NAMESPACEOID, ObjectIdGetDatum(object)) && schema_is_replicated(object);
		default:
			return is_in_replicated_schema((ObjectAddress) {.classId = catalog_of_names(type), .objectId = object});
	}
}

/*
 * If the whole database is replicated, an object exists, or has been dropped, on all nodes alike.
 * Only local relations and databases are exceptions.
 */
static bool
may_be_stored(Oid type, Datum value)
{
	return is_everywhere(type, value) ||
		(database_is_replicated() && type != REGDATABASEOID &&
		 (type != REGCLASSOID || get_rel_relkind(DatumGetObjectId(value)) == '\0'));
}

bool
name_is_shared(Oid class_id, Oid object_id, const char *name, Oid schema)
{
	bool		is_function = class_id == ProcedureRelationId;
	CatCList   *namesakes = SearchSysCacheList1(is_function ? PROCNAMEARGSNSP : OPERNAMENSP,
												CStringGetDatum(name));
	bool		is_shared = false;

	Assert(is_function || class_id == OperatorRelationId);
	for (int i = 0; i < namesakes->n_members; i++)
	{
		HeapTuple	tuple = &namesakes->members[i]->tuple;
		Form_pg_proc function = (Form_pg_proc) GETSTRUCT(tuple);
		Form_pg_operator operator = (Form_pg_operator) GETSTRUCT(tuple);

		is_shared |= is_function ? function->pronamespace == schema && function->oid != object_id :
			operator->oprnamespace == schema && operator->oid != object_id;
	}
	ReleaseSysCacheList(namesakes);
	return is_shared;
}

/* A regproc or regoper is written without argument types, so the other nodes could not resolve it. */
static bool
is_overloaded(Oid type, Datum value)
{
	ObjectAddress object = {.classId = catalog_of_names(type), .objectId = DatumGetObjectId(value)};
	const char *name = type == REGPROCOID ? get_func_name(object.objectId) :
		type == REGOPEROID ? get_opname(object.objectId) : NULL;

	return name != NULL &&
		name_is_shared(object.classId, object.objectId, name, get_object_namespace(&object));
}

/* ---- values ---- */

typedef struct CheckedColumn
{
	Relation	relation;
	Form_pg_attribute attribute;
	bool		(*test) (Oid type, Datum value);	/* NULL: raise an error for a local object */
	bool	   *is_found;		/* set if the test holds for some name */
} CheckedColumn;

static void
check_name(const CheckedColumn *column, Oid type, Datum value)
{
	Oid			output;
	bool		is_varlena;
	bool		is_ambiguous;

	if (column->test != NULL)
	{
		*column->is_found |= column->test(type, value);
		return;
	}
	is_ambiguous = is_overloaded(type, value);
	if (!is_ambiguous && may_be_stored(type, value))
		return;
	getTypeOutputInfo(type, &output, &is_varlena);
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot store \"%s\" in column \"%s\" of replicated table \"%s\"",
					OidOutputFunctionCall(output, value),
					NameStr(column->attribute->attname), RelationGetRelationName(column->relation)),
			 is_ambiguous ?
			 errdetail("A value of type %s is replicated as a name, and this name is overloaded.",
					   format_type_be(type)) :
			 errdetail("A value of type %s names an object, and the other nodes "
					   "need not have this one.", format_type_be(type)),
			 is_ambiguous ? errhint("Use type regprocedure or regoperator.") :
			 type == REGDATABASEOID ? errhint("Use type text.") :
			 errhint("Use type text, or replicate that table.")));
}

static void check_value(const CheckedColumn *column, Oid type, Datum value);

static void
check_elements(const CheckedColumn *column, Oid element_type, Datum array)
{
	Datum	   *elements;
	bool	   *nulls;
	int			count;
	int16		length;
	bool		by_value;
	char		alignment;

	get_typlenbyvalalign(element_type, &length, &by_value, &alignment);
	deconstruct_array(DatumGetArrayTypeP(array), element_type, length, by_value, alignment, &elements, &nulls, &count);
	for (int i = 0; i < count; i++)
		if (!nulls[i])
			check_value(column, element_type, elements[i]);
}

static void
check_row(const CheckedColumn *column, Datum value)
{
	/* Not DatumGetHeapTupleHeader(), which older minor releases do not export. */
	HeapTupleHeader row = (HeapTupleHeader) PG_DETOAST_DATUM(value);
	TupleDesc	descriptor = lookup_rowtype_tupdesc(HeapTupleHeaderGetTypeId(row), HeapTupleHeaderGetTypMod(row));
	Datum	   *values = palloc(descriptor->natts * sizeof(Datum));
	bool	   *nulls = palloc(descriptor->natts * sizeof(bool));
	HeapTupleData tuple = {.t_len = HeapTupleHeaderGetDatumLength(row), .t_data = row};

	heap_deform_tuple(&tuple, descriptor, values, nulls);
	for (int i = 0; i < descriptor->natts; i++)
		if (!nulls[i] && !TupleDescAttr(descriptor, i)->attisdropped)
			check_value(column, TupleDescAttr(descriptor, i)->atttypid, values[i]);
	ReleaseTupleDesc(descriptor);
}

static void
check_bounds(const CheckedColumn *column, Oid subtype, const RangeBound *lower, const RangeBound *upper)
{
	if (!lower->infinite)
		check_value(column, subtype, lower->val);
	if (!upper->infinite)
		check_value(column, subtype, upper->val);
}

static void
check_range(const CheckedColumn *column, Oid type, Datum value)
{
	TypeCacheEntry *facts = lookup_type_cache(type, TYPECACHE_RANGE_INFO);
	RangeBound	lower;
	RangeBound	upper;
	bool		is_empty;

	range_deserialize(facts, DatumGetRangeTypeP(value), &lower, &upper, &is_empty);
	if (!is_empty)
		check_bounds(column, facts->rngelemtype->type_id, &lower, &upper);
}

static void
check_multirange(const CheckedColumn *column, Oid type, Datum value)
{
	TypeCacheEntry *facts = lookup_type_cache(type, TYPECACHE_MULTIRANGE_INFO)->rngtype;
	MultirangeType *ranges = DatumGetMultirangeTypeP(value);

	for (uint32 i = 0; i < ranges->rangeCount; i++)
	{
		RangeBound	lower;
		RangeBound	upper;

		multirange_get_bounds(facts, ranges, i, &lower, &upper);
		check_bounds(column, facts->rngelemtype->type_id, &lower, &upper);
	}
}

static void
check_value(const CheckedColumn *column, Oid type, Datum value)
{
	type = getBaseType(type);
	if (!type_names_objects(type))
		return;
	if (OidIsValid(get_element_type(type)))
		check_elements(column, get_element_type(type), value);
	else if (get_typtype(type) == TYPTYPE_COMPOSITE)
		check_row(column, value);
	else if (get_typtype(type) == TYPTYPE_RANGE)
		check_range(column, type, value);
	else if (get_typtype(type) == TYPTYPE_MULTIRANGE)
		check_multirange(column, type, value);
	else
		check_name(column, type, value);
}

/*
 * An unchanged value passes even if its object is no longer on all nodes, since this statement is
 * not at fault.
 */
static bool
is_unchanged(Form_pg_attribute attribute, Datum value, TupleTableSlot *old_row)
{
	bool		is_null;
	Datum		old_value;

	if (old_row == NULL || !name_reader_knows(attribute->atttypid))
		return false;
	old_value = slot_getattr(old_row, attribute->attnum, &is_null);
	return !is_null && datum_image_eq(old_value, value, attribute->attbyval, attribute->attlen);
}

void
object_names_check(Relation relation, TupleTableSlot *row, TupleTableSlot *old_row)
{
	TupleDesc	descriptor = RelationGetDescr(relation);

	for (int i = 0; i < descriptor->natts; i++)
	{
		CheckedColumn column = {relation, TupleDescAttr(descriptor, i)};
		bool		is_null;
		Datum		value;

		if (column.attribute->attisdropped || !type_names_objects(column.attribute->atttypid))
			continue;
		value = slot_getattr(row, i + 1, &is_null);
		if (!is_null && !is_unchanged(column.attribute, value, old_row))
			check_value(&column, column.attribute->atttypid, value);
	}
}

static bool
holds_for_some_name(bool (*test) (Oid type, Datum value), Oid type, Datum value)
{
	bool		is_found = false;
	CheckedColumn column = {.test = test, .is_found = &is_found};

	check_value(&column, type, value);
	return is_found;
}

static bool
is_only_here(Oid type, Datum value)
{
	return !is_everywhere(type, value);
}

bool
value_names_only_here(Oid type, Datum value)
{
	return holds_for_some_name(is_only_here, type, value);
}

static bool
is_role(Oid type, Datum value)
{
	return type == ACLITEMOID || type == REGROLEOID;
}

bool
value_names_role(Oid type, Datum value)
{
	return holds_for_some_name(is_role, type, value);
}

/* Of the objects that initdb creates, only the superuser and schema public can be renamed. */
static bool
is_changeable(Oid type, Datum value)
{
	return is_role(type, value) || type == REGNAMESPACEOID || DatumGetObjectId(value) >= FirstNormalObjectId;
}

bool
value_has_changeable_name(Oid type, Datum value)
{
	return holds_for_some_name(is_changeable, type, value);
}

/* ---- types without input ---- */

/* The built-in types that have no working input function. */
static bool
is_made_by_server(Oid type)
{
	switch (type)
	{
		case PG_NODE_TREEOID:
		case PG_NDISTINCTOID:
		case PG_DEPENDENCIESOID:
		case PG_MCV_LISTOID:
		case PG_BRIN_BLOOM_SUMMARYOID:
		case PG_BRIN_MINMAX_MULTI_SUMMARYOID:
		case GTSVECTOROID:
			return true;
		default:
			return false;
	}
}

static void
read_empty_string(void *type)
{
	Oid			input;
	Oid			parameter;

	getTypeInputInfo(*(Oid *) type, &input, &parameter);
	(void) OidInputFunctionCall(input, pstrdup(""), parameter, -1);
}

/*
 * Tries the input function on an empty string.  An extension's type that cannot be read rejects any
 * text with ERRCODE_FEATURE_NOT_SUPPORTED.  Only superusers can create base types, so the call is
 * safe.
 */
static bool
refuses_to_read(Oid type, void *unused)
{
	const ErrorData *error;

	if (type < FirstNormalObjectId || get_typtype(type) != TYPTYPE_BASE)
		return is_made_by_server(type);
	error = attempt_try(read_empty_string, &type, false);
	return error != NULL && error->sqlerrcode == ERRCODE_FEATURE_NOT_SUPPORTED;
}

bool
type_has_input(Oid type)
{
	return !type_contains(type, refuses_to_read, NULL);
}
