/*
 * invalid_indexes.c
 *	  Finds and marks invalid indexes of replicated schemas; see the header.
 *
 * Locks: those of the catalogs.  A caller that changes an index holds SHARE UPDATE EXCLUSIVE on its table.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/given_up_index.h"
#include "base/catalog/index_remains.h"
#include "base/catalog/invalid_indexes.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/owner_rights.h"

static bool
is_candidate(const FormData_pg_index *index)
{
	return !index->indisvalid && !index_awaits_rebuild(index) && relation_has_replicated_schema(index->indrelid);
}

/* Returns NULL for the index of a partitioned table, whose validity follows from its partitions. */
static InvalidIndex *
describe(const FormData_pg_index *index, Snapshot snapshot)
{
	Relation	catalog = table_open(RelationRelationId, AccessShareLock);
	InvalidIndex *invalid = NULL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_class_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(index->indexrelid));
	scan = systable_beginscan(catalog, ClassOidIndexId, true, snapshot, 1, &key);
	tuple = systable_getnext(scan);
	if (HeapTupleIsValid(tuple) && ((Form_pg_class) GETSTRUCT(tuple))->relkind == RELKIND_INDEX)
	{
		invalid = palloc(sizeof(InvalidIndex));
		invalid->index = index->indexrelid;
		invalid->table = index->indrelid;
		invalid->schema = ((Form_pg_class) GETSTRUCT(tuple))->relnamespace;
		invalid->name = ((Form_pg_class) GETSTRUCT(tuple))->relname;
		invalid->is_unique = index->indisunique;
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return invalid;
}

List *
invalid_indexes_before(CommandId command)
{
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	List	   *found = NIL;
	SysScanDesc scan;
	HeapTuple	tuple;

	/* This includes what others committed while the statement waited for its locks. */
	snapshot->curcid = command;
	scan = systable_beginscan(catalog, InvalidOid, false, snapshot, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_index index = (Form_pg_index) GETSTRUCT(tuple);
		InvalidIndex *invalid = is_candidate(index) ? describe(index, snapshot) : NULL;

		if (invalid != NULL)
			found = lappend(found, invalid);
	}
	systable_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(catalog, AccessShareLock);
	return found;
}

bool
index_state_is_uncommitted(Oid index)
{
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index));
	bool		result;

	if (!HeapTupleIsValid(tuple))
		return false;
	result = TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data));
	ReleaseSysCache(tuple);
	return result;
}

bool
index_looks_left_invalid(Oid index_id)
{
	Relation	index = try_relation_open(index_id, AccessShareLock);
	bool		result;

	if (index == NULL)
		return false;
	result = index->rd_rel->relkind == RELKIND_INDEX && !index->rd_index->indisvalid &&
		!index_awaits_rebuild(index->rd_index) && !is_name_of_remains(RelationGetRelationName(index)) &&
		(index->rd_index->indisunique || index->rd_index->indisready || !index->rd_index->indislive ||
		 !index_calls_functions_of_users(index));
	relation_close(index, AccessShareLock);
	return result;
}

bool
index_is_left_invalid(Oid index)
{
	return relation_has_replicated_schema(index) && index_looks_left_invalid(index);
}

void
index_leave_invalid(Oid index_id, bool is_maintained)
{
	Relation	catalog = table_open(IndexRelationId, RowExclusiveLock);
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index_id));
	Form_pg_index index;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for index %u", index_id);
	index = (Form_pg_index) GETSTRUCT(tuple);
	index->indisvalid = index->indisclustered = index->indisreplident = false;
	index->indisready &= is_maintained;
	index->indcheckxmin = false;	/* or the index builder would take it up */
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	CacheInvalidateRelcacheByRelid(index->indrelid);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}
