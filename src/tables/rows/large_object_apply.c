/*
 * large_object_apply.c
 *	  Applies changes of large objects; see the header.
 *
 * The catalogs are written directly, so that an object gets the origin's owner and privileges
 * whatever the default privileges are here, and has its holes in the same places.  No code of users
 * runs.  The bytes come from another node: every number in them is checked before it is used.
 *
 * Locks: ROW EXCLUSIVE on the catalogs.
 */
#include "postgres.h"

#include <limits.h>

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_type.h"
#include "commands/comment.h"
#include "commands/seclabel.h"
#include "storage/large_object.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "log/rows/large_object_changes.h"
#include "tables/apply_internal.h"
#include "tables/definitions/table_definition.h"
#include "tables/rows/large_object_apply.h"
#include "transaction/capture/rows/large_objects.h"
#include "transaction/sessions/writer.h"

#define SHORTEST_ACL_ITEM (4 + 4 + 1 + 1)

/* ---- creation ---- */

/* A role that only the origin has must not stop apply.  Returns InvalidOid for such a role. */
static Oid
find_role(const char *name, Oid object)
{
	Oid			role;

	if (name[0] == '\0' || strlen(name) >= NAMEDATALEN)
		writeset_malformed("a large object has an invalid role name");
	role = get_role_oid(name, true);
	if (!OidIsValid(role))
		ereport(WARNING,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("role \"%s\" of large object %u does not exist on this node", name, object),
				 errdetail("The object is created without that role's ownership and privileges.")));
	return role;
}

/* NULL for the default privileges. */
static Acl *
read_acl(WriteSetReader *reader, Oid object, Oid owner)
{
	uint32		count = writeset_read_u32(reader);
	Acl		   *acl;

	if (count == LARGE_OBJECT_DEFAULT_ACL)
		return NULL;
	if (count > (uint32) (reader->data.len - reader->data.cursor) / SHORTEST_ACL_ITEM)
		writeset_malformed("a large object has too many privileges");
	acl = repalloc(make_empty_acl(), ACL_N_SIZE(count));
	for (uint32 i = 0; i < count; i++)
	{
		const char *grantee = writeset_read_text(reader);
		Oid			grantor = find_role(writeset_read_text(reader), object);
		AclMode		privileges = writeset_read_u8(reader);
		AclMode		options = writeset_read_u8(reader);
		bool		is_public = grantee[0] == '\0';
		AclItem		item;

		if ((privileges & ~ACL_ALL_RIGHTS_LARGEOBJECT) != 0 || (options & ~privileges) != 0 ||
			(is_public && options != 0))
			writeset_malformed("a large object has invalid privileges");
		item.ai_grantee = is_public ? ACL_ID_PUBLIC : find_role(grantee, object);
		item.ai_grantor = OidIsValid(grantor) ? grantor : owner;
		ACLITEM_SET_PRIVS_GOPTIONS(item, privileges, options);

		/* InvalidOid is also ACL_ID_PUBLIC, which must not inherit a missing role's privileges. */
		if (is_public || OidIsValid(item.ai_grantee))
			ACL_DAT(acl)[ACL_NUM(acl)++] = item;
	}
	SET_VARSIZE(acl, ACL_N_SIZE(ACL_NUM(acl)));
	return acl;
}

static void
insert_metadata(Oid object, Oid owner, Acl *acl)
{
	Relation	catalog = table_open(LargeObjectMetadataRelationId, RowExclusiveLock);
	Datum		values[Natts_pg_largeobject_metadata];
	bool		nulls[Natts_pg_largeobject_metadata] = {false};

	values[Anum_pg_largeobject_metadata_oid - 1] = ObjectIdGetDatum(object);
	values[Anum_pg_largeobject_metadata_lomowner - 1] = ObjectIdGetDatum(owner);
	values[Anum_pg_largeobject_metadata_lomacl - 1] = PointerGetDatum(acl);
	nulls[Anum_pg_largeobject_metadata_lomacl - 1] = acl == NULL;
	CatalogTupleInsert(catalog, heap_form_tuple(RelationGetDescr(catalog), values, nulls));
	table_close(catalog, RowExclusiveLock);
	recordDependencyOnOwner(LargeObjectRelationId, object, owner);
	recordDependencyOnNewAcl(LargeObjectRelationId, object, 0, owner, acl);
}

/*
 * A write that is concurrent with an unlink leaves pages without an object, and those are not
 * replicated.  A new object with the same OID would inherit them.
 */
static void
delete_orphan_pages(Oid object)
{
	Relation	catalog = table_open(LargeObjectRelationId, RowExclusiveLock);
	LargeObjectScan pages;
	HeapTuple	page;

	large_object_scan_begin(&pages, object, 0, NULL);
	while (HeapTupleIsValid(page = large_object_scan_next(&pages)))
		CatalogTupleDelete(catalog, &page->t_self);
	large_object_scan_end(&pages);
	table_close(catalog, NoLock);
}

static void
apply_create(WriteSetReader *reader, Oid object)
{
	Oid			owner = find_role(writeset_read_text(reader), object);
	const char *comment = writeset_read_text(reader);
	ObjectAddress address;

	if (LargeObjectExists(object))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("large object %u already exists on this node", object),
				 errdetail("The origin created a large object with that OID."),
				 errhint("Call quorum.resync() on this node.")));
	if (!OidIsValid(owner))
		owner = role_of_nobody();
	insert_metadata(object, owner, read_acl(reader, object, owner));
	delete_orphan_pages(object);
	if (comment[0] != '\0')
		CreateComments(object, LargeObjectRelationId, 0, comment);
	ObjectAddressSet(address, LargeObjectRelationId, object);
	for (uint32 labels = writeset_read_u32(reader); labels > 0; labels--)
	{
		const char *provider = writeset_read_text(reader);

		SetSecurityLabel(&address, provider, writeset_read_text(reader));
	}
}

/* ---- pages ---- */

/* Deletes the page if data is NULL. */
static void
store_page(Relation catalog, CatalogIndexState indexes, Snapshot snapshot, Oid object, int32 number,
		   bytea *data)
{
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	old;

	ScanKeyInit(&keys[0], Anum_pg_largeobject_loid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(object));
	ScanKeyInit(&keys[1], Anum_pg_largeobject_pageno, BTEqualStrategyNumber, F_INT4EQ,
				Int32GetDatum(number));
	scan = systable_beginscan(catalog, LargeObjectLOidPNIndexId, true, snapshot, 2, keys);
	old = systable_getnext(scan);
	if (data != NULL)
	{
		Datum		values[] = {ObjectIdGetDatum(object), Int32GetDatum(number), PointerGetDatum(data)};
		bool		nulls[lengthof(values)] = {false};
		HeapTuple	page = heap_form_tuple(RelationGetDescr(catalog), values, nulls);

		if (HeapTupleIsValid(old))
			CatalogTupleUpdateWithInfo(catalog, &old->t_self, page, indexes);
		else
			CatalogTupleInsertWithInfo(catalog, page, indexes);
	}
	else if (HeapTupleIsValid(old))
		CatalogTupleDelete(catalog, &old->t_self);
	systable_endscan(scan);
}

static bytea *
read_page(WriteSetReader *reader)
{
	uint32		length = writeset_read_u32(reader);

	if (length == LARGE_OBJECT_DELETED_PAGE)
		return NULL;
	if (length > LOBLKSIZE)
		writeset_malformed("a page of a large object is too long");
	return cstring_to_text_with_len(writeset_take(reader, length), (int) length);
}

static void
apply_pages(WriteSetReader *reader, Oid object)
{
	uint32		page_size = writeset_read_u32(reader);
	int64		previous = -1;
	Relation	catalog;
	CatalogIndexState indexes;
	Snapshot	snapshot;

	if (page_size != LOBLKSIZE)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("large object %u has pages of %u bytes, but this server uses %d", object,
						page_size, LOBLKSIZE),
				 errhint("Build all nodes with the same block size.")));

	/*
	 * In multi-primary mode another node may have unlinked the object before this dry run.
	 * Certification then rejects the transaction, with an error that its client knows to retry.
	 */
	if (!LargeObjectExists(object) && !(apply_is_tentative && writer_is_multi_primary()))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("large object %u does not exist on this node", object),
				 errdetail("The origin wrote to a large object with that OID."),
				 errhint("Call quorum.resync() on this node.")));
	catalog = table_open(LargeObjectRelationId, RowExclusiveLock);
	indexes = CatalogOpenIndexes(catalog);
	snapshot = RegisterSnapshot(GetCatalogSnapshot(LargeObjectRelationId));
	for (uint32 count = writeset_read_u32(reader); count > 0; count--)
	{
		uint32		number = writeset_read_u32(reader);

		if (number <= previous || number > PG_INT32_MAX)
			writeset_malformed("a page of a large object has an invalid number");
		previous = number;
		store_page(catalog, indexes, snapshot, object, (int32) number, read_page(reader));
	}
	UnregisterSnapshot(snapshot);
	CatalogCloseIndexes(indexes);
	table_close(catalog, NoLock);
}

/* ---- unlinking ---- */

static void
unlink_object(Oid object)
{
	(void) inv_drop(object);

	/* One transaction applies many entries, whose objects would overflow the lock table. */
	UnlockDatabaseObject(LargeObjectRelationId, object, 0, AccessExclusiveLock);
}

void
large_object_unlink_all(void)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum large object",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	Oid			object = InvalidOid;

	large_objects_block_local_commits();
	while (OidIsValid(object = large_object_next(object, NULL)))
	{
		unlink_object(object);
		MemoryContextReset(context);
	}
	MemoryContextSwitchTo(old_context);
	MemoryContextDelete(context);
}

bool
large_object_apply(WriteSetReader *reader, uint64 object)
{
	uint8		step = writeset_read_u8(reader);
	MemoryContext context;
	MemoryContext old_context;

	if (object > OID_MAX || (object == InvalidOid) != (step == LARGE_OBJECT_UNLINK_ALL))
		writeset_malformed("a large object has an invalid OID");
	context = AllocSetContextCreate(CurrentMemoryContext, "quorum large object", ALLOCSET_DEFAULT_SIZES);
	old_context = MemoryContextSwitchTo(context);
	CommandCounterIncrement();
	switch (step)
	{
		case LARGE_OBJECT_CREATE:
			apply_create(reader, (Oid) object);
			break;
		case LARGE_OBJECT_PAGES:
			apply_pages(reader, (Oid) object);
			break;
		case LARGE_OBJECT_UNLINK:
			/* It may have been created in the same transaction, or dropped by a replayed DROP OWNED. */
			if (LargeObjectExists((Oid) object))
				unlink_object((Oid) object);
			break;
		case LARGE_OBJECT_UNLINK_ALL:
			large_object_unlink_all();
			break;
		default:
			writeset_malformed("unknown change of a large object");
	}
	CommandCounterIncrement();
	MemoryContextSwitchTo(old_context);
	MemoryContextDelete(context);
	return step == LARGE_OBJECT_CREATE;
}
