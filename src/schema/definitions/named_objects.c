/*
 * named_objects.c
 *	  Finds objects of all kinds by name; see the header.
 *
 * Each catalog is read once for all names, through its index on the name unless a sequential scan is cheaper.
 *
 * Process: client backends.  Locks: ACCESS SHARE on the catalogs, during each scan.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/pg_am.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_conversion.h"
#include "catalog/pg_event_trigger.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_foreign_data_wrapper.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_language.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_opclass.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_opfamily.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_publication.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_ts_dict.h"
#include "catalog/pg_ts_parser.h"
#include "catalog/pg_ts_template.h"
#include "catalog/pg_type.h"
#include "storage/bufmgr.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/compat.h"
#include "schema/definitions/named_objects.h"

typedef struct NamedCatalog
{
	Oid			relid;
	Oid			name_index;
	bool		has_many_namesakes; /* as when each tenant has a schema with the same objects */
} NamedCatalog;

static const NamedCatalog named_catalogs[] = {
	{AccessMethodRelationId, AmNameIndexId},
	{AuthIdRelationId, AuthIdRolnameIndexId},
	{RelationRelationId, ClassNameNspIndexId, true},
	{CollationRelationId, CollationNameEncNspIndexId},
	{ConversionRelationId, ConversionNameNspIndexId},
	{EventTriggerRelationId, EventTriggerNameIndexId},
	{ExtensionRelationId, ExtensionNameIndexId},
	{ForeignDataWrapperRelationId, ForeignDataWrapperNameIndexId},
	{ForeignServerRelationId, ForeignServerNameIndexId},
	{LanguageRelationId, LanguageNameIndexId},
	{NamespaceRelationId, NamespaceNameIndexId},
	{OperatorClassRelationId, OpclassAmNameNspIndexId},
	{OperatorRelationId, OperatorNameNspIndexId},
	{OperatorFamilyRelationId, OpfamilyAmNameNspIndexId},
	{ProcedureRelationId, ProcedureNameArgsNspIndexId, true},
	{PublicationRelationId, PublicationNameIndexId},
	{StatisticExtRelationId, StatisticExtNameIndexId},
	{TSConfigRelationId, TSConfigNameNspIndexId},
	{TSDictionaryRelationId, TSDictionaryNameNspIndexId},
	{TSParserRelationId, TSParserNameNspIndexId},
	{TSTemplateRelationId, TSTemplateNameNspIndexId},
	{TypeRelationId, TypeNameNspIndexId, true}
};

static bool
takes_user_type(Oid catalog, HeapTuple row)
{
	if (catalog == OperatorRelationId)
	{
		Form_pg_operator form = (Form_pg_operator) GETSTRUCT(row);

		return form->oprleft >= FirstNormalObjectId || form->oprright >= FirstNormalObjectId;
	}
	if (catalog == ProcedureRelationId)
	{
		Form_pg_proc form = (Form_pg_proc) GETSTRUCT(row);

		for (int i = 0; i < form->pronargs; i++)
			if (form->proargtypes.values[i] >= FirstNormalObjectId)
				return true;
	}
	return false;
}

static Datum
value_of(Relation catalog, HeapTuple row, AttrNumber column)
{
	bool		is_null;

	return column_of_row(row, column, RelationGetDescr(catalog), &is_null);
}

static NamedObject *
object_of_row(Relation catalog, HeapTuple row)
{
	Oid			relid = RelationGetRelid(catalog);
	NamedObject *object = palloc0(sizeof(NamedObject));

	object->address.classId = relid;
	object->address.objectId = DatumGetObjectId(value_of(catalog, row, get_object_attnum_oid(relid)));
	object->name = pstrdup(NameStr(*DatumGetName(value_of(catalog, row, get_object_attnum_name(relid)))));
	if (get_object_attnum_namespace(relid) != InvalidAttrNumber)
		object->schema = DatumGetObjectId(value_of(catalog, row, get_object_attnum_namespace(relid)));
	object->version = HeapTupleHeaderGetRawXmin(row->t_data);
	object->takes_user_type = takes_user_type(relid, row);
	return object;
}

static bool
is_listed(const List *names, const char *name)
{
	ListCell   *cell;

	foreach(cell, names)
		if (name[0] == *(char *) lfirst(cell) && strcmp(name, lfirst(cell)) == 0)
			return true;
	return false;
}

/*
 * WHERE name = ANY (names) AND schema = ANY (schemas).  Only an index scan understands such keys.  It
 * searches once for each pair of values, so unless a name can be in many schemas, it is faster to check
 * the schema afterwards.
 */
static List *
scan_catalog(const NamedCatalog *named, const List *names, Datum name_array, const List *schemas, Datum schema_array,
			 bool has_many_schemas, Snapshot snapshot)
{
	Relation	catalog = table_open(named->relid, AccessShareLock);
	AttrNumber	name_column = get_object_attnum_name(named->relid);
	AttrNumber	schema_column = get_object_attnum_namespace(named->relid);
	bool		is_sequential;
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	row;
	List	   *objects = NIL;

	/*
	 * The indexes of operator classes and families begin with the access method, so each name costs a scan
	 * of the whole index.  Most other catalogs have at most one page, which is cheaper to read than an index.
	 */
	is_sequential = named->relid == OperatorClassRelationId || named->relid == OperatorFamilyRelationId ?
		list_length(names) > 2 : RelationGetNumberOfBlocks(catalog) <= 1;

	ScanKeyEntryInitialize(&keys[0], SK_SEARCHARRAY, name_column,
						   BTEqualStrategyNumber, NAMEOID, C_COLLATION_OID, F_NAMEEQ, name_array);
	ScanKeyEntryInitialize(&keys[1], SK_SEARCHARRAY, schema_column,
						   BTEqualStrategyNumber, OIDOID, InvalidOid, F_OIDEQ, schema_array);
	scan = is_sequential ? systable_beginscan(catalog, InvalidOid, false, snapshot, 0, NULL) :
		systable_beginscan_ordered(catalog, index_open(named->name_index, AccessShareLock), snapshot,
								   named->has_many_namesakes && has_many_schemas ? 2 : 1, keys);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
		if ((!is_sequential || is_listed(names, NameStr(*DatumGetName(value_of(catalog, row, name_column))))) &&
			(schema_column == InvalidAttrNumber ||
			 list_member_oid(schemas, DatumGetObjectId(value_of(catalog, row, schema_column)))))
			objects = lappend(objects, object_of_row(catalog, row));
	systable_endscan(scan);		/* closes the index too */
	table_close(catalog, AccessShareLock);
	return objects;
}

List *
named_objects_find(Oid catalog, const List *names, const List *schemas, Snapshot snapshot)
{
	Datum	   *values = palloc(Max(list_length(names), list_length(schemas)) * sizeof(Datum));
	Relation	namespaces = table_open(NamespaceRelationId, AccessShareLock);
	bool		has_many_schemas = RelationGetNumberOfBlocks(namespaces) > 1;
	ArrayType  *name_array;
	ArrayType  *schema_array;
	List	   *objects = NIL;
	ListCell   *cell;

	table_close(namespaces, AccessShareLock);
	foreach(cell, names)
		values[foreach_current_index(cell)] = DirectFunctionCall1(namein, CStringGetDatum(lfirst(cell)));
	name_array = construct_array(values, list_length(names), NAMEOID, NAMEDATALEN, false, TYPALIGN_CHAR);
	foreach(cell, schemas)
		values[foreach_current_index(cell)] = ObjectIdGetDatum(lfirst_oid(cell));
	schema_array = construct_array(values, list_length(schemas), OIDOID, sizeof(Oid), true, TYPALIGN_INT);

	for (int i = 0; i < lengthof(named_catalogs); i++)
		if (!OidIsValid(catalog) || catalog == named_catalogs[i].relid)
			objects = list_concat(objects, scan_catalog(&named_catalogs[i], names, PointerGetDatum(name_array),
														schemas, PointerGetDatum(schema_array), has_many_schemas, snapshot));
	return objects;
}
