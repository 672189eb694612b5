/*
 * catalog_scan.c
 *	  Reads rows of a system catalog; see the header.
 *
 * Locks: ACCESS SHARE on the catalog, during the scan.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_inherits.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/util/catalog_scan.h"

List *
catalog_scan(Oid catalog, Oid index, Snapshot snapshot, int key_count, ScanKey keys)
{
	Relation	relation = table_open(catalog, AccessShareLock);
	SysScanDesc scan = systable_beginscan(relation, index, OidIsValid(index), snapshot, key_count, keys);
	List	   *rows = NIL;
	HeapTuple	row;

	while (HeapTupleIsValid(row = systable_getnext(scan)))
		rows = lappend(rows, heap_copytuple(row));
	systable_endscan(scan);
	table_close(relation, AccessShareLock);
	return rows;
}

List *
catalog_scan_by_oid(Oid catalog, Oid index, Snapshot snapshot, AttrNumber column, Oid value)
{
	ScanKeyData key;

	ScanKeyInit(&key, column, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(value));
	return catalog_scan(catalog, index, snapshot, 1, &key);
}

HeapTuple
catalog_scan_object(Oid catalog, Oid object, Snapshot snapshot)
{
	List	   *rows = catalog_scan_by_oid(catalog, get_object_oid_index(catalog), snapshot,
										   get_object_attnum_oid(catalog), object);

	return rows != NIL ? linitial(rows) : NULL;
}

static List *
scan_depend(Oid index, AttrNumber class_column, Oid class_id, Oid object_id, Snapshot snapshot)
{
	ScanKeyData keys[2];

	/* In both directions, the object's column follows that of its class. */
	ScanKeyInit(&keys[0], class_column, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(class_id));
	ScanKeyInit(&keys[1], (AttrNumber) (class_column + 1), BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object_id));
	return catalog_scan(DependRelationId, index, snapshot, 2, keys);
}

List *
catalog_scan_dependencies(const ObjectAddress *object, Snapshot snapshot)
{
	return scan_depend(DependDependerIndexId, Anum_pg_depend_classid, object->classId, object->objectId, snapshot);
}

List *
catalog_scan_dependents(Oid class_id, Oid object_id)
{
	return scan_depend(DependReferenceIndexId, Anum_pg_depend_refclassid, class_id, object_id, NULL);
}

Oid
relation_file_number(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	Oid			file;

	if (!HeapTupleIsValid(tuple))
		return InvalidOid;
	file = ((Form_pg_class) GETSTRUCT(tuple))->relfilenode;
	ReleaseSysCache(tuple);
	return file;
}

Snapshot
snapshot_without_own_changes(void)
{
	Snapshot	snapshot;

	/* Registering makes a copy.  As of its first command, a transaction has changed nothing. */
	InvalidateCatalogSnapshot();
	snapshot = RegisterSnapshot(GetCatalogSnapshot(RelationRelationId));
	snapshot->curcid = FirstCommandId;
	return snapshot;
}

List *
relation_with_partitions(Oid relid)
{
	if (get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE)
		return list_make1_oid(relid);
	return find_all_inheritors(relid, NoLock, NULL);
}
