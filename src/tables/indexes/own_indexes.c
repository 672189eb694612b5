/*
 * own_indexes.c
 *	  Maintains a table's indexes during apply, and invalidates those that reject a row on this node
 *	  only.  See own_indexes.h.
 *
 * Runs in the apply worker.  Must never invalidate a unique index without stopping this node from
 * proposing rows, because the other nodes rely on those rows being unique.
 *
 * An error in an index aborts the local transaction.  The indexes are processed one at a time, so
 * the failing one is known.  The next attempt marks it invalid in the same transaction that applies
 * the row, so no query uses an index that lacks a visible row.
 *
 * Locks: ROW EXCLUSIVE on each index.  ACCESS EXCLUSIVE on one that is invalidated, since a
 * transaction that has used it may use it again.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_am.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/invalid_indexes.h"
#include "base/util/attempt.h"
#include "base/util/own_locks.h"
#include "base/util/owner_privileges.h"
#include "base/util/require.h"
#include "tables/apply_internal.h"
#include "tables/indexes/index_notes.h"
#include "tables/indexes/own_indexes.h"
#include "tables/indexes/pending_lists.h"

/* The name is kept because the next attempt may rerun ALTER TABLE, which creates a new index OID. */
typedef struct FailedIndex
{
	Oid			index;
	Oid			table;
	NameData	name;
	bool		is_invalidated;	/* by the current transaction */
	char		reason[512];
} FailedIndex;

/* The index being processed, if it may be invalidated; otherwise its OID is InvalidOid. */
static FailedIndex current;
static List *to_invalidate = NIL;	/* of FailedIndex, in TopMemoryContext */
static DeferredCheck defer_check = NULL;

static bool
may_be_invalidated(Relation index)
{
	if (index->rd_index->indisprimary)
		return false;
	return !(index->rd_index->indisunique || index->rd_index->indisexclusion) || index_calls_functions_of_users(index);
}

/*
 * Leaves the index as a failed CREATE INDEX CONCURRENTLY would: neither maintained nor used until
 * REINDEX.  Returns whether it restricts rows, as a unique index or exclusion constraint.
 */
static bool
mark_invalid(Oid index_id, Relation table, bool is_to_be_built)
{
	Relation	catalog = table_open(IndexRelationId, RowExclusiveLock);
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index_id));
	Form_pg_index index;
	bool		restricts_rows;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for index %u", index_id);
	index = (Form_pg_index) GETSTRUCT(tuple);

	/* A transaction that has used the index would go on using it, and miss the later rows. */
	Assert(!index->indisvalid || own_locks_include(index_id, AccessExclusiveLock));
	restricts_rows = index->indisunique || index->indisexclusion;
	index->indcheckxmin = restricts_rows || is_to_be_built;	/* it awaits a rebuild */
	index->indisvalid = index->indisready = false;
	index->indislive = true;
	index->indisclustered = index->indisreplident = false;
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	CacheInvalidateRelcache(table);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
	return restricts_rows;
}

static void
invalidate_index(const FailedIndex *failed, Relation table)
{
	bool		restricts_rows = mark_invalid(failed->index, table, false);

	index_note_add(NOTE_INVALIDATED, failed->index, 0);
	index_notes_sync();
	ereport(WARNING,
			(errmsg("index \"%s\" of table \"%s\" is marked invalid: could not insert a replicated row",
					get_rel_name(failed->index), RelationGetRelationName(table)),
			 errdetail_internal("%s", failed->reason),
			 restricts_rows ?
			 errhint("To allow writes to the table again, make the index's functions match those on the "
					 "other nodes, then run REINDEX.") :
			 errhint("Fix the cause, then run REINDEX.")));
}

static void
invalidate_valid(const FailedIndex *failed, Relation table)
{
	LockRelationOid(failed->index, AccessExclusiveLock);
	if (get_index_isvalid(failed->index))
		invalidate_index(failed, table);
}

/*
 * Stops maintaining the leftover of a concurrent build.  If a unique one rejects a replicated row,
 * the other nodes have dropped the original index.  Taking the lock terminates its builder, and the
 * leftover is dropped later.  It may be marked valid, for example by VACUUM FULL.
 */
static void
stop_filling(Oid index, Relation table)
{
	const char *name;

	/* During this wait the builder may drop the index, or put it in the place of the original. */
	LockRelationOid(index, AccessExclusiveLock);
	name = get_rel_name(index);
	if (name == NULL || (get_index_isvalid(index) && !is_leftover_name(name)))
		return;
	index_set_state_flags(index, INDEX_DROP_CLEAR_VALID);
	CommandCounterIncrement();
	index_set_state_flags(index, INDEX_DROP_SET_DEAD);
	index_builder_want();
	CacheInvalidateRelcache(table);
	CommandCounterIncrement();
}

/* An invalid unique index may still be maintained.  The table's lock ends a statement that is building it. */
static void
stop_maintaining(Oid index, Relation table)
{
	LockRelationOid(RelationGetRelid(table), ShareUpdateExclusiveLock);
	LockRelationOid(index, AccessExclusiveLock);
	if (index_is_left_invalid(index))
		index_leave_invalid(index, false);
}

/* If another index fails later, the abort undoes this, and the next attempt invalidates them all. */
static void
invalidate_failed(Relation table)
{
	List	   *indexes = RelationGetIndexList(table);
	ListCell   *cell;

	foreach(cell, to_invalidate)
	{
		FailedIndex *failed = lfirst(cell);

		if (failed->table != RelationGetRelid(table))
			continue;
		failed->index = get_relname_relid(NameStr(failed->name), RelationGetNamespace(table));
		if (!list_member_oid(indexes, failed->index))
			continue;
		if (get_index_isvalid(failed->index) && !is_leftover_name(NameStr(failed->name)))
			invalidate_valid(failed, table);
		else if (index_is_left_invalid(failed->index))
			stop_maintaining(failed->index, table);
		else
			stop_filling(failed->index, table);
		failed->is_invalidated = true;
	}
	list_free(indexes);
}

void
own_indexes_note_commit(void)
{
	ListCell   *cell;

	Assert(!IsTransactionState());	/* an abort would make the indexes valid again */
	foreach(cell, to_invalidate)
	{
		FailedIndex *failed = lfirst(cell);

		if (!failed->is_invalidated)
			continue;
		to_invalidate = foreach_delete_current(to_invalidate, cell);
		pfree(failed);
	}
}

/* Index expressions are the owner's code, and this process is a superuser. */
static bool
runs_as_owner(Relation table)
{
	return GetUserId() == table->rd_rel->relowner && InSecurityRestrictedOperation();
}

static void
work_on(Relation index, bool is_own)
{
	current.index = is_own ? RelationGetRelid(index) : InvalidOid;
	current.table = index->rd_index->indrelid;
	current.name = index->rd_rel->relname;
}

/* BuildIndexInfo() may evaluate the index's expressions, and so can fail. */
static void
add_index(ResultRelInfo *table, Relation index, bool is_own)
{
	work_on(index, is_own);
	table->ri_IndexRelationDescs[table->ri_NumIndices] = index;
	table->ri_IndexRelationInfo[table->ri_NumIndices] = BuildIndexInfo(index);
	table->ri_NumIndices++;
	current.index = InvalidOid;
}

bool *
own_indexes_open(ResultRelInfo *table)
{
	List	   *indexes;
	ListCell   *cell;
	bool	   *are_own;

	Require(runs_as_owner(table->ri_RelationDesc));
	if (to_invalidate != NIL)
		invalidate_failed(table->ri_RelationDesc);
	indexes = RelationGetIndexList(table->ri_RelationDesc);
	table->ri_NumIndices = 0;
	table->ri_IndexRelationDescs = palloc(list_length(indexes) * sizeof(Relation));
	table->ri_IndexRelationInfo = palloc(list_length(indexes) * sizeof(IndexInfo *));
	are_own = palloc(list_length(indexes) * sizeof(bool));
	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), RowExclusiveLock);

		if (index->rd_index->indisready)
		{
			/* A parallel worker runs no code of users (replica/apply/parallel/bucket_rules.c). */
			Assert(defer_check == NULL || !index_calls_functions_of_users(index));

			/* An index that is ready but not valid is being built. */
			are_own[table->ri_NumIndices] = !index->rd_index->indisvalid ||
				is_leftover_name(RelationGetRelationName(index)) || may_be_invalidated(index);
			add_index(table, index, are_own[table->ri_NumIndices]);
		}
		else
			index_close(index, RowExclusiveLock);
	}
	list_free(indexes);
	return are_own;
}

void
own_indexes_defer_unique_checks(DeferredCheck callback)
{
	defer_check = callback;
}

static void
insert_into_gin(ResultRelInfo *table, TupleTableSlot *row, EState *estate, bool is_update,
				ConcernedIndexes concerned)
{
	Relation	index = table->ri_IndexRelationDescs[0];
	PendingListOptions saved = pending_list_begin_insert(table->ri_RelationDesc, index);

	PG_TRY();
	{
		insert_index_entries(table, row, estate, is_update, concerned, NULL);
	}
	PG_FINALLY();
	{
		pending_list_end_insert(index, saved);
	}
	PG_END_TRY();
}

/* PostgreSQL's function processes all indexes of the table, so show it one at a time. */
void
own_indexes_insert(ResultRelInfo *table, const bool *are_own, TupleTableSlot *row, EState *estate,
				   bool is_update, ConcernedIndexes concerned)
{
	int			count = table->ri_NumIndices;
	RelationPtr indexes = table->ri_IndexRelationDescs;
	IndexInfo **infos = table->ri_IndexRelationInfo;

	Require(runs_as_owner(table->ri_RelationDesc));
	table->ri_NumIndices = 1;
	for (int i = 0; i < count; i++)
	{
		Form_pg_index index = indexes[i]->rd_index;
		bool		defers = defer_check != NULL && index->indisunique && !index->indisprimary &&
			!index->indisexclusion;
		bool		may_be_duplicate = false;

		table->ri_IndexRelationDescs = &indexes[i];
		table->ri_IndexRelationInfo = &infos[i];
		work_on(indexes[i], are_own[i]);
		if (indexes[i]->rd_rel->relam == GIN_AM_OID)
			insert_into_gin(table, row, estate, is_update, concerned);
		else
			insert_index_entries(table, row, estate, is_update, concerned, defers ? &may_be_duplicate : NULL);
		if (may_be_duplicate)
			defer_check(indexes[i], &row->tts_tid);
	}
	current.index = InvalidOid;
	table->ri_NumIndices = count;
	table->ri_IndexRelationDescs = indexes;
	table->ri_IndexRelationInfo = infos;
}

bool
own_indexes_blame(const ErrorData *error, bool is_passing)
{
	FailedIndex blamed = current;
	FailedIndex *failed;
	MemoryContext old_context;
	ListCell   *cell;

	foreach(cell, to_invalidate)
		((FailedIndex *) lfirst(cell))->is_invalidated = false;
	current.index = InvalidOid;
	if (!OidIsValid(blamed.index) || (is_passing && !OidIsValid(owner_privileges_failed_function())))
		return false;
	old_context = MemoryContextSwitchTo(TopMemoryContext);
	failed = palloc(sizeof(FailedIndex));
	*failed = blamed;
	strlcpy(failed->reason, error->message, sizeof(failed->reason));
	to_invalidate = lappend(to_invalidate, failed);
	MemoryContextSwitchTo(old_context);
	return true;
}

void
own_indexes_forget_error(void)
{
	current.index = InvalidOid;
}

void
own_indexes_forget_blame(void)
{
	own_indexes_forget_error();
	list_free_deep(to_invalidate);
	to_invalidate = NIL;
}

/* ---- after a resync, or the creation of an index ---- */

static bool
is_own_index(Oid index_id)
{
	Relation	index = index_open(index_id, AccessShareLock);
	bool		result = may_be_invalidated(index);

	index_close(index, NoLock);
	return result;
}

static void
rebuild_one(void *index)
{
	rebuild_index(*(Oid *) index);
}

static void
rebuild_or_invalidate(Oid index, Relation table)
{
	ErrorData  *error = attempt_try(rebuild_one, &index, true);
	FailedIndex *failed;

	if (error == NULL)
		return;
	if (error_is_transient(error->sqlerrcode) && !OidIsValid(owner_privileges_failed_function()))
		ReThrowError(error);
	owner_privileges_forget_failed_function();
	failed = palloc0(sizeof(FailedIndex));
	failed->index = index;
	strlcpy(failed->reason, error->message, sizeof(failed->reason));
	invalidate_valid(failed, table);
}

static void
rebuild(Oid index, Relation table)
{
	if (index_is_left_invalid(index))
		index_leave_invalid(index, false);	/* the rows may violate it */
	else if (is_own_index(index))
		rebuild_or_invalidate(index, table);
	else
		rebuild_index(index);
	CommandCounterIncrement();
}

void
own_indexes_rebuild(Oid relid, bool with_toast)
{
	Relation	table = table_open(relid, AccessExclusiveLock);
	List	   *indexes;
	ListCell   *cell;

	foreach(cell, leftover_indexes_of(relid))
		leftover_index_drop(((InvalidIndex *) lfirst(cell))->index);
	indexes = RelationGetIndexList(table);
	foreach(cell, indexes)
		rebuild(lfirst_oid(cell), table);
	list_free(indexes);
	if (with_toast && OidIsValid(table->rd_rel->reltoastrelid))
		rebuild_indexes(table->rd_rel->reltoastrelid, 0);
	table_close(table, NoLock);
}

bool
own_indexes_invalidate_new(Oid index_id, const char *reason)
{
	Relation	table = table_open(IndexGetRelation(index_id, false), AccessShareLock);
	FailedIndex failed = {.index = index_id};
	bool		may_go = is_own_index(index_id);

	strlcpy(failed.reason, reason, sizeof(failed.reason));
	if (may_go)
		invalidate_index(&failed, table);
	table_close(table, NoLock);
	return may_go;
}

/* ---- indexes that are built in the background ---- */

bool
own_indexes_leave_to_builder(Oid index_id)
{
	Relation	table = table_open(IndexGetRelation(index_id, false), AccessShareLock);
	Relation	index = index_open(index_id, AccessShareLock);
	bool		may_wait = !index->rd_index->indisunique || !index_calls_functions_of_users(index);

	index_close(index, NoLock);
	if (may_wait)
	{
		(void) mark_invalid(index_id, table, true);
		index_note_add(NOTE_MEMORY, index_id, maintenance_work_mem);
		index_builder_want();
	}
	table_close(table, NoLock);
	return may_wait;
}

List *
own_indexes_unbuilt(Oid relid)
{
	List	   *unbuilt = NIL;
	ListCell   *table_cell;
	ListCell   *cell;

	foreach(table_cell, find_all_inheritors(relid, AccessShareLock, NULL))
	{
		Relation	table = relation_open(lfirst_oid(table_cell), AccessShareLock);

		foreach(cell, RelationGetIndexList(table))
			if (index_state(lfirst_oid(cell)) == INDEX_UNBUILT)
				unbuilt = lappend_oid(unbuilt, lfirst_oid(cell));
		relation_close(table, NoLock);
	}
	return unbuilt;
}

void
own_indexes_finish(Oid index_id)
{
	Oid			relid = IndexGetRelation(index_id, true);

	/* The lock keeps the index builder out. */
	Relation	table = OidIsValid(relid) ? try_table_open(relid, ShareUpdateExclusiveLock) : NULL;

	if (table == NULL)
		return;
	if (index_state(index_id) == INDEX_UNBUILT)
		rebuild(index_id, table);
	table_close(table, NoLock);
}
