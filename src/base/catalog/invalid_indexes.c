/*
 * invalid_indexes.c
 *	  Tells apart, finds and marks the invalid indexes of replicated tables; see the header.
 *
 * Locks: those of the catalogs, and ACCESS SHARE on an index that is examined.  A caller that changes
 * an index holds SHARE UPDATE EXCLUSIVE on its table.
 */
#include "postgres.h"

#include "access/attmap.h"
#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/invalid_indexes.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/catalog_scan.h"
#include "base/util/owner_privileges.h"

#define SUFFIX_LENGTH 6			/* of "_ccnew" and "_ccold" */

/* ---- the state of one index ---- */

bool
is_leftover_name(const char *name)
{
	size_t		length = strlen(name);

	/* PostgreSQL may have appended a number to make the name unique. */
	while (length > 0 && name[length - 1] >= '0' && name[length - 1] <= '9')
		length--;
	return length > SUFFIX_LENGTH &&
		(strncmp(name + length - SUFFIX_LENGTH, "_ccnew", SUFFIX_LENGTH) == 0 ||
		 strncmp(name + length - SUFFIX_LENGTH, "_ccold", SUFFIX_LENGTH) == 0);
}

/* Is it valid in the cluster, but invalidated or not built yet on this node? */
static bool
awaits_rebuild(const FormData_pg_index *index)
{
	return index->indislive && !index->indisvalid && !index->indisready && index->indcheckxmin;
}

bool
unique_index_is_invalidated(const FormData_pg_index *index)
{
	return (index->indisunique || index->indisexclusion) && awaits_rebuild(index);
}

static IndexState
state_of(Relation index)
{
	const FormData_pg_index *form = index->rd_index;

	if (form == NULL)
		return INDEX_MISSING;
	if (form->indisvalid)
		return INDEX_VALID;

	/* A unique index that calls no user-defined function is never invalidated. */
	if (unique_index_is_invalidated(form) && (form->indisexclusion || index_calls_functions_of_users(index)))
		return INDEX_INVALIDATED;

	/* A builder that was ended after its swap leaves the old index with the flags of an unbuilt one. */
	if (is_leftover_name(RelationGetRelationName(index)))
		return INDEX_LEFTOVER;
	if (awaits_rebuild(form))
		return INDEX_UNBUILT;
	if (index->rd_rel->relkind != RELKIND_INDEX)
		return INDEX_INCOMPLETE;
	if (!form->indisunique && !form->indisready && form->indislive && index_calls_functions_of_users(index))
		return INDEX_MAYBE_FAILED;
	return INDEX_LEFT_INVALID;
}

IndexState
index_state(Oid index_id)
{
	Relation	index = try_relation_open(index_id, AccessShareLock);
	IndexState	state;

	if (index == NULL)
		return INDEX_MISSING;
	state = state_of(index);
	relation_close(index, AccessShareLock);
	return state;
}

bool
index_is_left_invalid(Oid index)
{
	return relation_has_replicated_schema(index) && index_state(index) == INDEX_LEFT_INVALID;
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

static bool
has_same_definition(Relation index, Relation other, AttrMap *columns)
{
	return CompareIndexInfo(BuildIndexInfo(index), BuildIndexInfo(other), index->rd_indcollation,
							other->rd_indcollation, index->rd_opfamily, other->rd_opfamily,
							columns);
}

bool
index_is_replaced(Relation table, Relation index)
{
	AttrMap    *columns = make_attrmap(RelationGetNumberOfAttributes(table));
	bool		is_replaced = false;
	ListCell   *cell;

	/* Both indexes are on the same table, so each column maps to itself. */
	for (int i = 0; i < columns->maplen; i++)
		columns->attnums[i] = (AttrNumber) (i + 1);
	foreach(cell, RelationGetIndexList(table))
	{
		Relation	other = index_open(lfirst_oid(cell), AccessShareLock);

		is_replaced |= other->rd_index->indisvalid && has_same_definition(index, other, columns);
		index_close(other, NoLock);
	}
	free_attrmap(columns);
	return is_replaced;
}

/* ---- lists ---- */

/* Returns NULL for the index of a partitioned table, whose validity follows from its partitions. */
static InvalidIndex *
describe(const FormData_pg_index *index, Snapshot snapshot)
{
	HeapTuple	tuple = catalog_scan_object(RelationRelationId, index->indexrelid, snapshot);
	InvalidIndex *invalid;

	if (tuple == NULL || ((Form_pg_class) GETSTRUCT(tuple))->relkind != RELKIND_INDEX)
		return NULL;
	invalid = palloc(sizeof(InvalidIndex));
	invalid->index = index->indexrelid;
	invalid->table = index->indrelid;
	invalid->schema = ((Form_pg_class) GETSTRUCT(tuple))->relnamespace;
	invalid->name = ((Form_pg_class) GETSTRUCT(tuple))->relname;
	invalid->is_unique = index->indisunique;
	return invalid;
}

/* Lists either the leftovers, or all that await no rebuild.  Without a key, it looks at all tables. */
static List *
list_invalid(ScanKey table, Snapshot snapshot, bool only_leftovers)
{
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, IndexIndrelidIndexId, table != NULL, snapshot,
										  table != NULL, table);
	List	   *found = NIL;
	HeapTuple	tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_index index = (Form_pg_index) GETSTRUCT(tuple);
		InvalidIndex *invalid = index->indisvalid ? NULL : describe(index, snapshot);

		if (invalid == NULL)
			continue;
		if (is_leftover_name(NameStr(invalid->name)))
		{
			/* A table that is being copied is not replicated yet. */
			if (table != NULL || relation_has_replicated_schema(index->indrelid) ||
				relation_is_marked_or_suspended(index->indrelid))
				found = lappend(found, invalid);
		}
		else if (!only_leftovers && !awaits_rebuild(index) && relation_has_replicated_schema(index->indrelid))
			found = lappend(found, invalid);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

static List *
list_invalid_before(CommandId command, bool only_leftovers)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	List	   *found;

	/* This includes what others committed while the statement waited for its locks. */
	snapshot->curcid = command;
	found = list_invalid(NULL, snapshot, only_leftovers);
	UnregisterSnapshot(snapshot);
	return found;
}

List *
invalid_indexes_before(CommandId command)
{
	return list_invalid_before(command, false);
}

List *
leftover_indexes_before(CommandId command)
{
	return list_invalid_before(command, true);
}

List *
leftover_indexes(void)
{
	return list_invalid(NULL, NULL, true);
}

List *
leftover_indexes_of(Oid table)
{
	ScanKeyData key;

	ScanKeyInit(&key, Anum_pg_index_indrelid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(table));
	return list_invalid(&key, NULL, true);
}

/* ---- changes ---- */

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

void
leftover_index_drop(Oid index)
{
	ObjectAddress address;

	ObjectAddressSet(address, RelationRelationId, index);
	performDeletion(&address, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
	CommandCounterIncrement();
}

void
leftover_indexes_drop_rebuilt(List *leftovers)
{
	ListCell   *cell;

	foreach(cell, leftovers)
	{
		const InvalidIndex *before = lfirst(cell);
		Oid			index = get_relname_relid(NameStr(before->name), get_rel_namespace(before->table));

		if (OidIsValid(index) && IndexGetRelation(index, true) == before->table && get_index_isvalid(index))
			leftover_index_drop(index);
	}
}
