/*
 * direct_writes.c
 *	  Recovers uncaptured changes to the tables of extensions from the heap; see the header.
 *
 * cron.unschedule(), for one, calls simple_heap_delete().  The server's counts then show more rows
 * than were captured.  The heap has the rest: row versions that this transaction created or deleted,
 * in a later command than the table's last captured change.  They cannot be pruned while the
 * transaction is open.  They are used only if their number is exactly the one that is missing, so a
 * wrong guess leaves the counts unequal, and the COMMIT is refused.
 *
 * Each search reads the whole table, which is why it is limited to small tables of extensions.
 *
 * Locks: ACCESS SHARE on the tables that are searched.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/relation_cache.h"
#include "transaction/capture/direct_writes.h"

#define MAX_TABLE_BYTES (64 * 1024 * 1024)

/* The first command whose changes to the table may be uncaptured. */
typedef struct TableMark
{
	CachedRelation header;
	uint64		transaction;	/* the mark of an earlier one counts as none */
	CommandId	first_command;
} TableMark;

typedef struct RowVersion
{
	Relation	relation;
	HeapTuple	tuple;
} RowVersion;

typedef struct Search
{
	int64		created;		/* versions, including those that came and went */
	int64		deleted;
	List	   *old_rows;		/* RowVersion * */
	List	   *new_rows;
} Search;

static RelationCache marks = {"pg_quorum captured commands", sizeof(TableMark), NULL};
static uint64 transaction_number = 1;
static CommandId first_command_of_all = FirstCommandId;

/* ---- marks ---- */

void
direct_writes_exclude(Oid relid)
{
	/* Marking the command as used makes sure that the next one has a higher ID. */
	CommandId	next = GetCurrentCommandId(true) + 1;
	TableMark  *mark;

	if (!OidIsValid(relid))
	{
		first_command_of_all = next;
		return;
	}
	mark = relation_cache_entry(&marks, relid);
	mark->transaction = transaction_number;
	mark->first_command = next;
}

static CommandId
first_command_of(Oid relid)
{
	const TableMark *mark = relation_cache_entry(&marks, relid);

	if (mark->transaction != transaction_number)
		return first_command_of_all;
	return Max(first_command_of_all, mark->first_command);
}

pg_attribute_hot void
direct_writes_reset(void)
{
	transaction_number++;
	first_command_of_all = FirstCommandId;
}

/* ---- the search ---- */

static bool
was_created(HeapTupleHeader row, CommandId first_command)
{
	return TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row)) &&
		HeapTupleHeaderGetCmin(row) >= first_command;
}

static bool
was_deleted(HeapTupleHeader row, CommandId first_command)
{
	return (row->t_infomask & HEAP_XMAX_INVALID) == 0 && !HEAP_XMAX_IS_LOCKED_ONLY(row->t_infomask) &&
		TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetUpdateXid(row)) &&
		HeapTupleHeaderGetCmax(row) >= first_command;
}

static void
search_table(Search *search, Relation relation)
{
	CommandId	first_command = first_command_of(RelationGetRelid(relation));
	TableScanDesc scan = table_beginscan(relation, SnapshotAny, 0, NULL);
	HeapTuple	tuple;

	while ((tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
	{
		Buffer		buffer = ((HeapScanDesc) scan)->rs_cbuf;
		bool		is_created;
		bool		is_deleted;
		RowVersion *version;

		CHECK_FOR_INTERRUPTS();
		LockBuffer(buffer, BUFFER_LOCK_SHARE);
		is_created = was_created(tuple->t_data, first_command);
		is_deleted = was_deleted(tuple->t_data, first_command);
		LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
		search->created += is_created;
		search->deleted += is_deleted;
		if (is_created == is_deleted)
			continue;
		version = palloc(sizeof(RowVersion));
		version->relation = relation;
		version->tuple = heap_copytuple(tuple);
		if (is_created)
			search->new_rows = lappend(search->new_rows, version);
		else
			search->old_rows = lappend(search->old_rows, version);
	}
	table_endscan(scan);
}

static List *
open_written_extension_tables(void)
{
	List	   *relids = NIL;
	List	   *relations = NIL;
	ListCell   *cell;

	FOREACH_WRITTEN(written)
		if (has_written(written))
			relids = list_append_unique_oid(relids, written_relid(written));
	foreach(cell, relids)
	{
		Oid			relid = lfirst_oid(cell);
		Relation	relation;

		if (replicated_table_by_relid(relid) == NULL || !relation_has_replicated_schema(relid) ||
			!OidIsValid(getExtensionOfObject(RelationRelationId, relid)))
			continue;
		relation = table_open(relid, AccessShareLock);
		if (relation->rd_tableam == GetHeapamTableAmRoutine() &&
			RelationGetNumberOfBlocks(relation) <= MAX_TABLE_BYTES / BLCKSZ)
			relations = lappend(relations, relation);
		else
			table_close(relation, NoLock);
	}
	return relations;
}

static void
visit_rows(const List *versions, bool are_new, DirectWriteVisitor visitor)
{
	ListCell   *cell;

	foreach(cell, versions)
	{
		const RowVersion *version = lfirst(cell);
		TupleTableSlot *slot = MakeSingleTupleTableSlot(RelationGetDescr(version->relation),
														&TTSOpsHeapTuple);

		ExecStoreHeapTuple(version->tuple, slot, false);
		visitor(version->relation, are_new ? NULL : slot, are_new ? slot : NULL);
		ExecDropSingleTupleTableSlot(slot);
	}
}

bool
direct_writes_visit(RowCounts uncaptured, DirectWriteVisitor visitor)
{
	List	   *relations = open_written_extension_tables();
	Search		search = {0};
	bool		is_exact;
	ListCell   *cell;

	if (relations == NIL)
		return false;

	/* Reading TOAST values needs a snapshot, and there is none at COMMIT. */
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(cell, relations)
		search_table(&search, lfirst(cell));
	is_exact = search.created == uncaptured.inserted + uncaptured.updated &&
		search.deleted == uncaptured.deleted + uncaptured.updated;
	if (is_exact)
	{
		visit_rows(search.old_rows, false, visitor);
		visit_rows(search.new_rows, true, visitor);
	}
	PopActiveSnapshot();
	foreach(cell, relations)
		table_close(lfirst(cell), NoLock);
	return is_exact;
}
