/*
 * large_object_changes.c
 *	  Encodes large objects; see the header.
 *
 * Everything is read under the encoder's snapshot, even the names of roles: a node that takes a
 * copy has the roles as of that snapshot.  Memory does not depend on the size or number of objects.
 *
 * Locks: ACCESS SHARE on the catalogs while they are read.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_description.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_seclabel.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "port/pg_bswap.h"
#include "storage/large_object.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/require.h"
#include "log/entries/writeset.h"
#include "log/rows/large_object_changes.h"

#define OPERATION_BYTES (64 * 1024) /* of pages; checksums depend on this number */
#define PAGE_COUNT_OFFSET (1 + 8 + 1 + 4)

void
large_object_encoder_begin(LargeObjectEncoder *encoder, Snapshot snapshot, LargeObjectSink sink,
						   void *argument)
{
	/* pg_largeobject has no cache, so its catalog snapshot is always a new one. */
	if (snapshot == NULL)
	{
		CommandCounterIncrement();
		snapshot = GetCatalogSnapshot(LargeObjectRelationId);
	}
	encoder->snapshot = RegisterSnapshot(snapshot);
	encoder->sink = sink;
	encoder->argument = argument;
	encoder->scratch = AllocSetContextCreate(CurrentMemoryContext, "quorum large object",
											 ALLOCSET_DEFAULT_SIZES);
	encoder->page_count = 0;
	initStringInfo(&encoder->operation);
}

void
large_object_encoder_end(LargeObjectEncoder *encoder)
{
	Require(encoder->page_count == 0);
	pfree(encoder->operation.data);
	MemoryContextDelete(encoder->scratch);
	UnregisterSnapshot(encoder->snapshot);
}

static void
begin_operation(LargeObjectEncoder *encoder, Oid object, LargeObjectStep step)
{
	Require(encoder->page_count == 0);
	resetStringInfo(&encoder->operation);
	pq_sendbyte(&encoder->operation, WRITESET_LARGE_OBJECT);
	pq_sendint64(&encoder->operation, object);
	pq_sendbyte(&encoder->operation, step);
}

static void
end_operation(LargeObjectEncoder *encoder)
{
	encoder->sink(encoder->argument, encoder->operation.data, encoder->operation.len);
}

void
large_object_encode_unlink(LargeObjectEncoder *encoder, Oid object)
{
	begin_operation(encoder, object, OidIsValid(object) ? LARGE_OBJECT_UNLINK : LARGE_OBJECT_UNLINK_ALL);
	end_operation(encoder);
}

/* ---- creation ---- */

/* Copies of the rows whose first indexed column is the OID, in the order of the index. */
static List *
read_rows(Oid catalog_id, Oid index_id, AttrNumber column, Oid value, Snapshot snapshot,
		  TupleDesc *descriptor)
{
	Relation	catalog = table_open(catalog_id, AccessShareLock);
	List	   *rows = catalog_scan_by_oid(catalog_id, index_id, snapshot, column, value);

	if (rows != NIL && descriptor != NULL)
		*descriptor = CreateTupleDescCopy(RelationGetDescr(catalog));
	table_close(catalog, AccessShareLock);
	return rows;
}

static char *
text_column(HeapTuple row, int column, TupleDesc descriptor)
{
	bool		is_null;
	Datum		value = column_of_row(row, column, descriptor, &is_null);

	return is_null ? "" : TextDatumGetCString(value);
}

static void
put_role(LargeObjectEncoder *encoder, Oid role)
{
	List	   *rows = read_rows(AuthIdRelationId, AuthIdOidIndexId, Anum_pg_authid_oid, role,
								 encoder->snapshot, NULL);

	if (rows == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("a large object refers to role %u, which does not exist", role)));
	writeset_put_text(&encoder->operation,
					  NameStr(((Form_pg_authid) GETSTRUCT((HeapTuple) linitial(rows)))->rolname));
}

static void
put_comment(LargeObjectEncoder *encoder, Oid object)
{
	const char *comment = "";
	TupleDesc	descriptor = NULL;
	ListCell   *cell;

	foreach(cell, read_rows(DescriptionRelationId, DescriptionObjIndexId, Anum_pg_description_objoid,
							object, encoder->snapshot, &descriptor))
	{
		HeapTuple	row = lfirst(cell);

		if (((Form_pg_description) GETSTRUCT(row))->classoid == LargeObjectRelationId)
			comment = text_column(row, Anum_pg_description_description, descriptor);
	}
	writeset_put_text(&encoder->operation, comment);
}

static void
put_acl(LargeObjectEncoder *encoder, HeapTuple metadata, TupleDesc descriptor)
{
	bool		is_null;
	Datum		value = column_of_row(metadata, Anum_pg_largeobject_metadata_lomacl, descriptor, &is_null);
	Acl		   *acl = is_null ? NULL : DatumGetAclP(value);
	int			count = is_null ? 0 : ArrayGetNItems(ARR_NDIM(acl), ARR_DIMS(acl));

	pq_sendint32(&encoder->operation, is_null ? LARGE_OBJECT_DEFAULT_ACL : (uint32) count);
	for (int i = 0; i < count; i++)
	{
		AclItem		item = ACL_DAT(acl)[i];

		if (item.ai_grantee == ACL_ID_PUBLIC)
			writeset_put_text(&encoder->operation, "");
		else
			put_role(encoder, item.ai_grantee);
		put_role(encoder, item.ai_grantor);
		pq_sendbyte(&encoder->operation, ACLITEM_GET_PRIVS(item) & ACL_ALL_RIGHTS_LARGEOBJECT);
		pq_sendbyte(&encoder->operation, ACLITEM_GET_GOPTIONS(item) & ACL_ALL_RIGHTS_LARGEOBJECT);
	}
}

static void
put_labels(LargeObjectEncoder *encoder, Oid object)
{
	TupleDesc	descriptor = NULL;
	List	   *rows = read_rows(SecLabelRelationId, SecLabelObjectIndexId, Anum_pg_seclabel_objoid,
								 object, encoder->snapshot, &descriptor);
	ListCell   *cell;

	foreach(cell, rows)
		if (((FormData_pg_seclabel *) GETSTRUCT((HeapTuple) lfirst(cell)))->classoid != LargeObjectRelationId)
			rows = foreach_delete_current(rows, cell);
	pq_sendint32(&encoder->operation, (uint32) list_length(rows));
	foreach(cell, rows)
	{
		writeset_put_text(&encoder->operation, text_column(lfirst(cell), Anum_pg_seclabel_provider, descriptor));
		writeset_put_text(&encoder->operation, text_column(lfirst(cell), Anum_pg_seclabel_label, descriptor));
	}
}

bool
large_object_encode_create(LargeObjectEncoder *encoder, Oid object)
{
	MemoryContext old_context = MemoryContextSwitchTo(encoder->scratch);
	TupleDesc	descriptor = NULL;
	List	   *rows = read_rows(LargeObjectMetadataRelationId, LargeObjectMetadataOidIndexId,
								 Anum_pg_largeobject_metadata_oid, object, encoder->snapshot, &descriptor);
	bool		exists = rows != NIL;

	if (exists)
	{
		HeapTuple	metadata = linitial(rows);

		begin_operation(encoder, object, LARGE_OBJECT_CREATE);
		put_role(encoder, ((Form_pg_largeobject_metadata) GETSTRUCT(metadata))->lomowner);
		put_comment(encoder, object);
		put_acl(encoder, metadata, descriptor);
		put_labels(encoder, object);
	}
	MemoryContextSwitchTo(old_context);
	MemoryContextReset(encoder->scratch);
	if (exists)
		end_operation(encoder);
	return exists;
}

/* ---- pages ---- */

void
large_object_scan_begin(LargeObjectScan *pages, Oid object, int32 first_page, Snapshot snapshot)
{
	ScanKeyData keys[2];

	ScanKeyInit(&keys[0], Anum_pg_largeobject_loid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(object));
	ScanKeyInit(&keys[1], Anum_pg_largeobject_pageno, BTGreaterStrategyNumber, F_INT4GT,
				Int32GetDatum(first_page - 1));
	pages->table = table_open(LargeObjectRelationId, AccessShareLock);
	pages->index = index_open(LargeObjectLOidPNIndexId, AccessShareLock);
	pages->scan = systable_beginscan_ordered(pages->table, pages->index, snapshot, 2, keys);
}

HeapTuple
large_object_scan_next(LargeObjectScan *pages)
{
	CHECK_FOR_INTERRUPTS();
	return systable_getnext_ordered(pages->scan, ForwardScanDirection);
}

void
large_object_scan_end(LargeObjectScan *pages)
{
	systable_endscan_ordered(pages->scan);
	index_close(pages->index, AccessShareLock);
	table_close(pages->table, AccessShareLock);
}

void
large_object_encode_flush(LargeObjectEncoder *encoder)
{
	uint32		count = pg_hton32(encoder->page_count);

	if (encoder->page_count == 0)
		return;
	memcpy(encoder->operation.data + PAGE_COUNT_OFFSET, &count, sizeof(count));
	encoder->page_count = 0;
	end_operation(encoder);
}

static void
begin_page(LargeObjectEncoder *encoder, Oid object, int32 number, uint32 length)
{
	if (encoder->operation.len >= OPERATION_BYTES)
		large_object_encode_flush(encoder);
	if (encoder->page_count == 0)
	{
		begin_operation(encoder, object, LARGE_OBJECT_PAGES);
		pq_sendint32(&encoder->operation, LOBLKSIZE);
		pq_sendint32(&encoder->operation, 0);
	}
	encoder->page_count++;
	pq_sendint32(&encoder->operation, (uint32) number);
	pq_sendint32(&encoder->operation, length);
}

void
large_object_encode_page(LargeObjectEncoder *encoder, HeapTuple page)
{
	Form_pg_largeobject form = (Form_pg_largeobject) GETSTRUCT(page);
	bytea	   *data = HeapTupleHasNulls(page) ? NULL : pg_detoast_datum_packed(&form->data);

	if (data == NULL || VARSIZE_ANY_EXHDR(data) > LOBLKSIZE)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("page %d of large object %u has an invalid size", form->pageno, form->loid)));
	begin_page(encoder, form->loid, form->pageno, VARSIZE_ANY_EXHDR(data));
	appendBinaryStringInfo(&encoder->operation, VARDATA_ANY(data), VARSIZE_ANY_EXHDR(data));
	if (data != &form->data)
		pfree(data);
}

void
large_object_encode_deleted_page(LargeObjectEncoder *encoder, Oid object, int32 number)
{
	begin_page(encoder, object, number, LARGE_OBJECT_DELETED_PAGE);
}

void
large_object_encode_contents(LargeObjectEncoder *encoder, Oid object)
{
	MemoryContext old_context = MemoryContextSwitchTo(encoder->scratch);
	LargeObjectScan pages;
	HeapTuple	page;

	large_object_scan_begin(&pages, object, 0, encoder->snapshot);
	MemoryContextSwitchTo(old_context);
	while (HeapTupleIsValid(page = large_object_scan_next(&pages)))
		large_object_encode_page(encoder, page);
	large_object_scan_end(&pages);
	MemoryContextReset(encoder->scratch);
	large_object_encode_flush(encoder);
}

/* ---- all objects ---- */

Oid
large_object_next(Oid after, Snapshot snapshot)
{
	Relation	catalog = table_open(LargeObjectMetadataRelationId, AccessShareLock);
	Relation	index = index_open(LargeObjectMetadataOidIndexId, AccessShareLock);
	Oid			object = InvalidOid;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	CHECK_FOR_INTERRUPTS();
	ScanKeyInit(&key, Anum_pg_largeobject_metadata_oid, BTGreaterStrategyNumber, F_OIDGT,
				ObjectIdGetDatum(after));
	scan = systable_beginscan_ordered(catalog, index, snapshot, 1, &key);
	row = systable_getnext_ordered(scan, ForwardScanDirection);
	if (HeapTupleIsValid(row))
		object = ((Form_pg_largeobject_metadata) GETSTRUCT(row))->oid;
	systable_endscan_ordered(scan);
	index_close(index, AccessShareLock);
	table_close(catalog, AccessShareLock);
	return object;
}

uint64
large_object_encode_all(LargeObjectEncoder *encoder)
{
	Oid			object = InvalidOid;

	for (uint64 count = 0;; count++)
	{
		MemoryContext old_context = MemoryContextSwitchTo(encoder->scratch);

		object = large_object_next(object, encoder->snapshot);
		MemoryContextSwitchTo(old_context);
		if (!OidIsValid(object))
			return count;
		(void) large_object_encode_create(encoder, object);
		large_object_encode_contents(encoder, object);
	}
}
