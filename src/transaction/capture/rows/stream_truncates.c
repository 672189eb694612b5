/*
 * stream_truncates.c
 *	  Announces each TRUNCATE in the write set; see stream_truncates.h.
 *
 * No hook runs between the truncation and the AFTER TRUNCATE triggers.  So the announcement is made
 * before the first change that is captured once a table has its new file, or else at the end.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_tables.h"
#include "base/util/compat.h"
#include "log/markers/stream_operations.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/rows/stream_truncates.h"

typedef struct Truncation
{
	struct Truncation *outer;	/* a trigger of that one runs this one */
	bool		is_statement;
	uint8		flags;
	SubTransactionId begun_in;
	SubTransactionId announced_in;	/* InvalidSubTransactionId: not yet */
	List	   *named;			/* Oid, in the server's order; may have more than the next */
	List	   *captured;		/* Oid */
	List	   *old_files;		/* Oid, one for each of those */
} Truncation;

static Truncation *innermost = NULL;	/* in TopTransactionContext */

/* ---- announcing ---- */

/* A consumer empties all partitions, so the table is named only if that has happened here too. */
static bool
is_emptied_parent(const Truncation *truncation, Oid relid)
{
	ListCell   *cell;
	bool		has_any = false;

	if (get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE)
		return false;
	foreach(cell, find_all_inheritors(relid, NoLock, NULL))
	{
		if (replicated_table_by_relid(lfirst_oid(cell)) == NULL)
			continue;
		if (!list_member_oid(truncation->captured, lfirst_oid(cell)))
			return false;
		has_any = true;
	}
	return has_any;
}

static void
announce(Truncation *truncation)
{
	List	   *relids = NIL;
	StringInfoData operation;
	ListCell   *cell;

	if (truncation->announced_in != InvalidSubTransactionId || truncation->captured == NIL)
		return;
	truncation->announced_in = GetCurrentSubTransactionId();
	foreach(cell, truncation->named)
		if (list_member_oid(truncation->captured, lfirst_oid(cell)) ||
			is_emptied_parent(truncation, lfirst_oid(cell)))
			relids = lappend_oid(relids, lfirst_oid(cell));
	initStringInfo(&operation);
	stream_put_truncate(&operation, relids, truncation->flags);
	capture_add_rows(operation.data, operation.len);
	pfree(operation.data);
}

static Oid
file_of(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	Oid			file;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for relation %u", relid);
	file = ((Form_pg_class) GETSTRUCT(tuple))->relfilenode;
	ReleaseSysCache(tuple);
	return file;
}

static bool
has_happened(const Truncation *truncation)
{
	for (int i = 0; i < list_length(truncation->captured); i++)
		if (file_of(list_nth_oid(truncation->captured, i)) != list_nth_oid(truncation->old_files, i))
			return true;
	return false;
}

/* An outer truncation that had happened was announced when the inner one began. */
pg_attribute_hot void
stream_truncates_flush(void)
{
	if (innermost != NULL && innermost->announced_in == InvalidSubTransactionId &&
		has_happened(innermost))
		announce(innermost);
}

/* ---- noting ---- */

static void
push(bool is_statement, uint8 flags)
{
	Truncation *truncation = MemoryContextAlloc(TopTransactionContext, sizeof(Truncation));

	*truncation = (Truncation) {.outer = innermost, .is_statement = is_statement, .flags = flags,
	.begun_in = GetCurrentSubTransactionId()};
	innermost = truncation;
}

void
stream_truncates_begin(const TruncateStmt *statement)
{
	if (!markers_in_write_sets())
		return;
	stream_truncates_flush();
	push(true, (statement->restart_seqs ? STREAM_TRUNCATE_RESTARTS_IDENTITY : 0) |
		 (statement->behavior == DROP_CASCADE ? STREAM_TRUNCATE_CASCADES : 0));
}

static void
pop(void)
{
	announce(innermost);
	innermost = innermost->outer;
}

void
stream_truncates_end(void)
{
	if (innermost != NULL && innermost->is_statement)
		pop();
}

pg_attribute_hot void
stream_truncates_finish(void)
{
	while (innermost != NULL)
		pop();
}

static void
add_name(Oid relid)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);

	innermost->named = list_append_unique_oid(innermost->named, relid);
	MemoryContextSwitchTo(old_context);
}

void
stream_truncates_note_access(Oid relid)
{
	if (innermost != NULL && innermost->is_statement)
		add_name(relid);
}

/* A subscription reports no tables to the hook, but it has locked those that it was sent. */
static void
add_locked_ancestors(Relation relation)
{
	ListCell   *cell;

	if (!relation->rd_rel->relispartition)
		return;
	foreach(cell, get_partition_ancestors(RelationGetRelid(relation)))
	{
		LOCKTAG		tag;

		SET_LOCKTAG_RELATION(tag, MyDatabaseId, lfirst_oid(cell));
		if (lock_is_held(&tag, AccessExclusiveLock))
			add_name(lfirst_oid(cell));
	}
}

bool
stream_truncates_note_table(Relation relation, bool is_in_statement)
{
	MemoryContext old_context;

	if (!is_in_statement && markers_in_write_sets())
	{
		stream_truncates_flush();
		if (innermost != NULL && innermost->announced_in != InvalidSubTransactionId)
			pop();
		if (innermost == NULL)
			push(false, 0);
		add_locked_ancestors(relation);
	}
	if (innermost == NULL)
		return false;
	add_name(RelationGetRelid(relation));
	old_context = MemoryContextSwitchTo(TopTransactionContext);
	innermost->captured = lappend_oid(innermost->captured, RelationGetRelid(relation));
	innermost->old_files = lappend_oid(innermost->old_files, relation->rd_rel->relfilenode);
	MemoryContextSwitchTo(old_context);
	return true;
}

/* A subtransaction with a higher ID began later, and hence within the one that is rolled back. */
void
stream_truncates_roll_back(SubTransactionId id)
{
	while (innermost != NULL && innermost->begun_in >= id)
		innermost = innermost->outer;
	if (innermost != NULL && innermost->announced_in >= id)
		innermost->announced_in = InvalidSubTransactionId;
}

pg_attribute_hot void
stream_truncates_forget(void)
{
	innermost = NULL;
}
