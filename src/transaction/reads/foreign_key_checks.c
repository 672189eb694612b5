/*
 * foreign_key_checks.c
 *	  See foreign_key_checks.h.
 *
 * The only hook on the server's way names the table, but not the row.  So for the length of one check,
 * the table's relcache entry points to a copy of its access method in which two functions are wrapped.
 * A check ends in one of two ways: it locks the row that it has found, or it raises an error.
 *
 * Invariant: while check.table is set, the server has that table open.
 *
 * Locks: the check's ROW SHARE on the table.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/workers.h"
#include "base/util/relcache_callbacks.h"
#include "transaction/capture/keys/certified_keys.h"
#include "transaction/capture/keys/row_keys.h"
#include "transaction/reads/active_snapshot.h"
#include "transaction/reads/foreign_key_checks.h"
#include "transaction/reads/read_barrier.h"

static struct
{
	Relation	table;			/* NULL: no check is being watched */
	uint64		table_id;
	int			nest_level;
	Snapshot	before_barrier; /* the active snapshot when the check began */
	Snapshot	snapshot;		/* the one after the read barrier */
	const TableAmRoutine *original;
	TableAmRoutine wrapped;
}			check;

static void
stop_watching(void)
{
	check.table->rd_tableam = check.original;
	check.table = NULL;
}

/* An invalidation has rebuilt the entry. */
static void
watch_again(Datum argument, Oid relid)
{
	if (check.table != NULL)
		check.table->rd_tableam = &check.wrapped;
}

/* In READ COMMITTED, the read barrier may have replaced the snapshot that the server passes here. */
static bool
fetch_row(IndexFetchTableData *scan, ItemPointer row, Snapshot snapshot, TupleTableSlot *slot,
		  bool *call_again, bool *all_dead)
{
	return check.original->index_fetch_tuple(scan, row, snapshot == check.before_barrier ? check.snapshot : snapshot,
											 slot, call_again, all_dead);
}

static TM_Result
lock_row(Relation table, ItemPointer row, Snapshot snapshot, TupleTableSlot *slot, CommandId command,
		 LockTupleMode mode, LockWaitPolicy wait_policy, uint8 flags, TM_FailureData *failure)
{
	TM_Result	result = check.original->tuple_lock(table, row, snapshot, slot, command, mode, wait_policy,
													flags, failure);

	/* A query that a user's operator runs to lock rows has an active snapshot of its own. */
	if (GetActiveSnapshot() != check.snapshot || result != TM_Ok)
		return result;
	stop_watching();

	/* The slot has the version that was locked, which is a newer one if the check has waited. */
	row_keys_add_row_lock(table, check.table_id, &slot->tts_tid, CERTIFIER_KEY_SHARE);
	return result;
}

/* The row of the watched check will not be known, so its whole table counts as locked. */
static void
give_up_row(void)
{
	Oid			relid = RelationGetRelid(check.table);

	stop_watching();
	certified_keys_add_table_lock(row_keys_table_hash(check.table_id), CERTIFIER_TABLE_SHARE, check.table_id, relid);
}

void
foreign_key_check_begin(RangeTblEntry *referenced)
{
	Snapshot	before_barrier = GetActiveSnapshot();
	const ReplicatedTable *table;
	PlannedStmt plan = {.type = T_PlannedStmt};
	uint64		table_id;

	if (am_apply_worker || !in_quorum_database())
		return;

	/* The operator of another check has run a statement. */
	if (check.table != NULL)
		give_up_row();
	plan.rtable = list_make1(referenced);
	plan.relationOids = list_make1_oid(referenced->relid);
	quarantine_check_plan(&plan);
	if (!plan_names_replicated_table(&plan))
		return;
	barrier_before_key_check(&plan);
	table = replicated_table_by_relid(referenced->relid);
	if (table == NULL || table->state != REPLICATED_TABLE_ACTIVE)
		return;
	table_id = table->table_id;
	certified_keys_note_table(referenced->relid);
	relcache_callback_add(watch_again);

	check.table = RelationIdGetRelation(referenced->relid);
	RelationClose(check.table);
	check.table_id = table_id;
	check.nest_level = GetCurrentTransactionNestLevel();
	check.before_barrier = before_barrier;
	check.snapshot = GetActiveSnapshot();
	snapshot_mark_used(check.snapshot); /* or a query in a user's cast or operator could replace it */
	check.original = check.table->rd_tableam;
	check.wrapped = *check.original;
	check.wrapped.index_fetch_tuple = fetch_row;
	check.wrapped.tuple_lock = lock_row;
	check.table->rd_tableam = &check.wrapped;
}

/* These callbacks run before the server closes the tables of an aborted transaction. */
pg_attribute_hot void
foreign_key_checks_xact(XactEvent event)
{
	if (likely(check.table == NULL))
		return;
	if (event == XACT_EVENT_ABORT || event == XACT_EVENT_PARALLEL_ABORT)
		stop_watching();
	else if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE)
	{
		/* The server works differently than described above, and has closed the table. */
		check.table = NULL;
		elog(FATAL, "a foreign key check has succeeded without locking a row");
	}
}

void
foreign_key_checks_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	if (event != SUBXACT_EVENT_ABORT_SUB || check.table == NULL || check.nest_level < GetCurrentTransactionNestLevel())
		return;

	/* Whoever catches the violation has learned that the key does not exist. */
	if (IsolationIsSerializable())
		certified_keys_add_table_read(check.table_id, RelationGetRelid(check.table));
	stop_watching();
}
