/*
 * replicated_schemas.c
 *	  Caches which schemas are replicated as a whole; see replicated_schemas.h.
 *
 * The list is short and rarely changes, so it is simply reloaded whenever the table or the name of
 * any schema may have changed.
 *
 * Locks: AccessShareLock on quorum.replicated_schema while it is read.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "commands/seclabel.h"
#include "miscadmin.h"
#include "nodes/pg_list.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/database_state.h"
#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "base/util/relcache_callbacks.h"

#define NAME_ATTRIBUTE 1
#define DDL_LOCK_OBJECT 1		/* sub-ID of a separate lock on quorum.replicated_schema */

static List *schemas = NIL;		/* OIDs, in TopMemoryContext */
static bool has_database = false;	/* all schemas but the local ones are replicated */
static List *local_schema_oids = NIL; /* OIDs of local schemas, in TopMemoryContext */
static bool has_complete_capture = false;
static bool has_lost_database = false;
static bool is_assumed = false;
static bool are_listed = false;
static Oid	listed_relid = InvalidOid;	/* InvalidOid if the table does not exist yet */

static Oid
find_relation(void)
{
	Oid			schema = get_namespace_oid("quorum", true);

	if (!OidIsValid(schema))
		return InvalidOid;

	/* In another database, a user may own a schema of that name. */
	if (!in_home_database())
	{
		Oid			extension = getExtensionOfObject(NamespaceRelationId, schema);

		if (!OidIsValid(extension) || extension != get_extension_oid("pg_quorum", true))
			return InvalidOid;
	}
	return get_relname_relid("replicated_schema", schema);
}

static void
note_relation_change(Datum argument, Oid relid)
{
	if (relid == InvalidOid || !OidIsValid(listed_relid) || relid == listed_relid)
		are_listed = false;
}

static void
note_schema_change(Datum argument, int cache_id, uint32 hash)
{
	are_listed = false;
}

static void
add_schema(Relation relation, HeapTuple tuple)
{
	bool		is_null;
	Datum		name = column_of_row(tuple, NAME_ATTRIBUTE, RelationGetDescr(relation), &is_null);
	Oid			schema = get_namespace_oid(NameStr(*DatumGetName(name)), true);
	MemoryContext old_context;

	has_database |= NameStr(*DatumGetName(name))[0] == '\0';
	if (!OidIsValid(schema))
		return;
	old_context = MemoryContextSwitchTo(TopMemoryContext);
	schemas = lappend_oid(schemas, schema);
	MemoryContextSwitchTo(old_context);
}

static void
read_list(void)
{
	Relation	relation = table_open(listed_relid, AccessShareLock);

	/* A fresh snapshot, not the transaction's. */
	Snapshot	snapshot = RegisterSnapshot(GetCatalogSnapshot(listed_relid));
	TableScanDesc scan = begin_table_scan(relation, snapshot);
	HeapTuple	tuple;

	while ((tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
		add_schema(relation, tuple);
	table_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(relation, AccessShareLock);
}

static void
read_local_schemas(void)
{
	List	   *found = local_schemas();
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);

	local_schema_oids = list_copy(found);
	MemoryContextSwitchTo(old_context);
}

static void
load_list(void)
{
	listed_relid = find_relation();
	if (!OidIsValid(listed_relid))
		return;
	read_list();
	has_database |= is_assumed;
	if (has_database)
		read_local_schemas();
	if (is_assumed || relation_has_cluster_label(listed_relid, COMPLETE_LABEL))
	{
		has_complete_capture = has_database;
		has_lost_database = !has_database;
	}
}

static void
ensure_listed(void)
{
	static bool is_registered = false;

	if (are_listed)
		return;
	if (!is_registered)
	{
		relcache_callback_add(note_relation_change);
		CacheRegisterSyscacheCallback(NAMESPACEOID, note_schema_change, (Datum) 0);
		is_registered = true;
	}
	list_free(schemas);
	list_free(local_schema_oids);
	schemas = local_schema_oids = NIL;
	has_database = has_complete_capture = has_lost_database = false;
	are_listed = true;			/* an invalidation during the load resets it */
	PG_TRY();
	{
		load_list();
	}
	PG_CATCH();
	{
		are_listed = false;
		PG_RE_THROW();
	}
	PG_END_TRY();
}

void
replicated_schemas_assume_database(bool assumes)
{
	are_listed &= is_assumed == assumes;
	is_assumed = assumes;
}

bool
replicated_schemas_exist(void)
{
	ensure_listed();
	return schemas != NIL || has_database;
}

bool
database_is_replicated(void)
{
	ensure_listed();
	return has_database;
}

bool
database_capture_is_complete(void)
{
	ensure_listed();
	return has_complete_capture;
}

bool
database_list_looks_lost(void)
{
	ensure_listed();
	return has_lost_database;
}

void
database_capture_set_complete(bool is_complete)
{
	ObjectAddress list = {RelationRelationId, find_relation(), 0};

	database_state_publish_at_commit();
	if (!OidIsValid(list.objectId) || relation_has_cluster_label(list.objectId, COMPLETE_LABEL) == is_complete)
		return;
	SetSecurityLabel(&list, CLUSTER_LABEL_PROVIDER, is_complete ? COMPLETE_LABEL : NULL);
	replicated_schemas_invalidate();
}

/* Excludes system schemas, the extension's schema and temporary schemas. */
static bool
is_user_schema(Oid schema)
{
	return schema == PG_PUBLIC_NAMESPACE ||
		(schema >= FirstNormalObjectId && schema != get_namespace_oid("quorum", true) &&
		 !isAnyTempNamespace(schema));
}

bool
schema_is_replicated(Oid schema)
{
	ensure_listed();
	return list_member_oid(schemas, schema) ||
		(has_database && is_user_schema(schema) && !list_member_oid(local_schema_oids, schema));
}

bool
relation_has_replicated_schema(Oid relid)
{
	return replicated_schemas_exist() && schema_is_replicated(get_rel_namespace(relid)) &&
		!object_is_local(RelationRelationId, relid);
}

bool
replicated_schemas_lock(LOCKMODE mode)
{
	ensure_listed();
	if (!OidIsValid(listed_relid))
		return false;
	LockRelationOid(listed_relid, mode);
	return true;
}

void
replicated_schemas_lock_ddl(LOCKMODE mode)
{
	ResourceOwner saved = CurrentResourceOwner;

	ensure_listed();
	if (!OidIsValid(listed_relid))
		return;
	CurrentResourceOwner = TopTransactionResourceOwner;
	LockDatabaseObject(RelationRelationId, listed_relid, DDL_LOCK_OBJECT, mode);
	CurrentResourceOwner = saved;
}

void
replicated_schemas_unlock_ddl(LOCKMODE mode)
{
	ResourceOwner saved = CurrentResourceOwner;
	LOCKTAG		tag;

	ensure_listed();
	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, RelationRelationId, listed_relid, DDL_LOCK_OBJECT);
	CurrentResourceOwner = TopTransactionResourceOwner;
	while (lock_is_held(&tag, mode) && LockRelease(&tag, mode, false))
		continue;
	CurrentResourceOwner = saved;
}

void
replicated_schemas_invalidate(void)
{
	Oid			relid = find_relation();

	if (OidIsValid(relid))
		CacheInvalidateRelcacheByRelid(relid);
	CommandCounterIncrement();
	are_listed = false;
}
