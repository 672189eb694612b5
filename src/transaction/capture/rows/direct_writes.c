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
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/compat.h"
#include "base/util/relation_cache.h"
#include "transaction/capture/rows/direct_writes.h"

#define MAX_TABLE_BYTES (64 * 1024 * 1024)

/* Asking whether a table belongs to an extension costs as much as counting its rows this often. */
#define STATEMENTS_WITHOUT_FILTER 100

/* The first command whose changes to the table may be uncaptured. */
typedef struct TableMark
{
	CachedRelation header;
	uint64		transaction;	/* the mark of an earlier one counts as none */
	CommandId	first_command;
	SubTransactionId set_in;
} TableMark;

/* A mark as it was before a subtransaction first advanced it. */
typedef struct SavedMark
{
	struct SavedMark *earlier;
	TableMark  *mark;
	CommandId	first_command;
	SubTransactionId set_in;
	SubTransactionId replaced_in;
} SavedMark;

typedef struct RowVersion
{
	Relation	relation;
	HeapTuple	tuple;
} RowVersion;

typedef struct Search
{
	int64		created;		/* versions, including those that came and went */
	int64		deleted;
	CommandId	last_command;	/* that created or deleted one of them */
	List	   *old_rows;		/* RowVersion * */
	List	   *new_rows;
} Search;

static RelationCache marks = {"pg_quorum captured commands", sizeof(TableMark), NULL};
static uint64 transaction_number = 1;
static TableMark mark_of_all;
static SavedMark *saved_marks = NULL;	/* the latest first, in TopTransactionContext */

static uint64 statement_count = 0;
static bool has_written_member = false;

/* By nesting level: the newest of the server's counts that was examined.  In TopTransactionContext. */
static List *examined = NIL;

/* ---- marks ---- */

static TableMark *
mark_of(Oid relid)
{
	TableMark  *mark = OidIsValid(relid) ? relation_cache_entry(&marks, relid) : &mark_of_all;

	if (mark->transaction != transaction_number)
	{
		mark->transaction = transaction_number;
		mark->first_command = FirstCommandId;
		mark->set_in = TopSubTransactionId;
	}
	return mark;
}

static void
advance_mark(Oid relid, CommandId first_command)
{
	TableMark  *mark = mark_of(relid);
	SubTransactionId current = GetCurrentSubTransactionId();

	if (first_command <= mark->first_command)
		return;
	if (current != TopSubTransactionId && current != mark->set_in)
	{
		SavedMark  *saved = MemoryContextAlloc(TopTransactionContext, sizeof(SavedMark));

		*saved = (SavedMark) {saved_marks, mark, mark->first_command, mark->set_in, current};
		saved_marks = saved;
	}
	mark->first_command = first_command;
	mark->set_in = current;
}

void
direct_writes_exclude(Oid relid)
{
	/* Marking the command as used makes sure that the next one has a higher ID. */
	advance_mark(relid, GetCurrentCommandId(true) + 1);

	/* That follows DDL, which may have added a table to an extension. */
	if (!OidIsValid(relid))
		examined = NIL;
}

static CommandId
first_command_of(Oid relid)
{
	return Max(mark_of(InvalidOid)->first_command, mark_of(relid)->first_command);
}

/* A subtransaction with a higher ID began later, and hence within the one that is rolled back. */
void
direct_writes_roll_back(SubTransactionId id)
{
	while (saved_marks != NULL && saved_marks->replaced_in >= id)
	{
		SavedMark  *saved = saved_marks;

		saved->mark->first_command = saved->first_command;
		saved->mark->set_in = saved->set_in;
		saved_marks = saved->earlier;
		pfree(saved);
	}
}

pg_attribute_hot void
direct_writes_reset(void)
{
	transaction_number++;
	saved_marks = NULL;
	statement_count = 0;
	has_written_member = false;
	examined = NIL;
}

/* ---- is a search needed? ---- */

static bool
is_member(Oid relid)
{
	return OidIsValid(getExtensionOfObject(RelationRelationId, relid));
}

/* While a level exists, the server only adds to its list, at the front. */
static void
examine_new_tables(const PgStat_SubXactStatus *level)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);
	PgStat_TableXactStatus *newest = level->first;
	ListCell   *known;

	while (list_length(examined) < level->nest_level)
		examined = lappend(examined, NULL);
	MemoryContextSwitchTo(old_context);
	known = list_nth_cell(examined, level->nest_level - 1);

	/* A table with counts at an outer level too is examined there. */
	for (const PgStat_TableXactStatus *written = newest; written != lfirst(known); written = written->next)
		if (written->upper == NULL && is_member(written_relid(written)))
			has_written_member = true;
	lfirst(known) = newest;
}

bool
direct_writes_are_possible(void)
{
	/* The levels outside the last one that was examined have not been current since. */
	int			outermost = list_length(examined);

	if (has_written_member || ++statement_count <= STATEMENTS_WITHOUT_FILTER)
		return true;
	for (const PgStat_SubXactStatus *level = pgstat_get_xact_stack_level(GetCurrentTransactionNestLevel());
		 level != NULL && level->nest_level >= outermost; level = level->prev)
		examine_new_tables(level);
	return has_written_member;
}

void
direct_writes_end_level(int nest_level)
{
	examined = list_truncate(examined, nest_level - 1);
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
	TableScanDesc scan = begin_table_scan(relation, SnapshotAny);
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
		if (is_created)
			search->last_command = Max(search->last_command, HeapTupleHeaderGetCmin(tuple->t_data));
		if (is_deleted)
			search->last_command = Max(search->last_command, HeapTupleHeaderGetCmax(tuple->t_data));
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
			!is_member(relid))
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

		/* Not past the current command, which may be about to run and to write such rows too. */
		advance_mark(InvalidOid, search.last_command + 1);
	}
	PopActiveSnapshot();
	foreach(cell, relations)
		table_close(lfirst(cell), NoLock);
	return is_exact;
}
