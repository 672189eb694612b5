/*
 * existing_copy.c
 *	  Keeps or replaces the rows of a copy when its table is marked; see the header.
 *
 * The origin always sends its rows, because a node that is down may need them.  Each node compares its
 * copy with the origin's checksum when it applies the marking, and skips the rows if they are equal.
 *
 * Must never delete a row unless the caller has asked for it, and it has been set aside.
 * Locks: the caller's.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "storage/lmgr.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/util/error_names.h"
#include "base/util/own_locks.h"
#include "base/util/require.h"
#include "log/rows/table_rows.h"
#include "tables/apply_internal.h"
#include "tables/definitions/name_conflicts.h"
#include "tables/rows/existing_copy.h"
#include "tables/rows/referenced_rows.h"

/* The IDs (uint64) of the latest marking's tables whose rows were kept, in TopMemoryContext. */
static List *kept_tables = NIL;

static bool
add_row(void *context, const TableRow *row)
{
	/* row->hash leaves out the columns that name objects. */
	table_sum_add(&((TableSum *) context)[row->bucket], row_hash(row->bytes, row->length));
	return true;
}

TableSum *
existing_copy_sums(Oid relid, uint32 bucket_count)
{
	TableSum   *sums = palloc0(Max(bucket_count, 1) * sizeof(TableSum));
	Relation	relation = table_open(relid, AccessShareLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());

	(void) table_rows_visit(relation, snapshot, bucket_count, add_row, sums);
	UnregisterSnapshot(snapshot);
	table_close(relation, AccessShareLock);
	return sums;
}

static void
note_kept(uint64 table_id)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);
	uint64	   *id = palloc(sizeof(uint64));

	*id = table_id;
	kept_tables = lappend(kept_tables, id);
	MemoryContextSwitchTo(old_context);
}

bool
existing_copy_take_rows(Oid relid, const NewTable *table, bool may_overwrite, bool is_accepted)
{
	const TableSum *sum = existing_copy_sums(relid, 0);

	/* The checksum decides what is kept or deleted, so no row may change after it was computed. */
	Require(own_locks_include(relid, ShareRowExclusiveLock));
	if (table_sum_equal(sum, &table->sum))
		note_kept(table->table_id);
	else if (sum->row_count > 0)
	{
		Relation	relation;

		if (!may_overwrite)
			return false;

		LockRelationOid(relid, ExclusiveLock);	/* keeps new references out */
		name_conflict_save_rows(relid);
		referenced_rows_remember(relid, is_accepted ? REFERENCES_WERE_ACCEPTED : 0);

		/* With TRUNCATE, a transaction that has an older snapshot would find the table empty. */
		relation = table_open(relid, RowExclusiveLock);
		table_apply_delete_rows(relation);
		table_close(relation, NoLock);
		CommandCounterIncrement();
	}
	return true;
}

bool
existing_copy_has_rows(uint64 table_id)
{
	ListCell   *cell;

	foreach(cell, kept_tables)
		if (*(uint64 *) lfirst(cell) == table_id)
			return true;
	return false;
}

void
existing_copies_forget(void)
{
	list_free_deep(kept_tables);
	kept_tables = NIL;
}

void
existing_copy_report(const NewTable *table)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errname(ERRNAME_OTHER_ROWS),
			 errmsg("local table \"%s.%s\" has other rows than the table that was marked", table->schema_name, table->table_name),
			 errdetail("Taking the origin's rows would delete rows that only this node has."),
			 errhint("Save the rows that you need, and empty the table on this node. It then receives "
					 "the cluster's rows.")));
}

const char *
existing_copy_stops_apply(const ErrorData *error)
{
	if (referenced_rows_were_refused(error))
		return error->detail;
	return error_has_name(error, ERRNAME_OTHER_ROWS) ? error->message : NULL;
}
