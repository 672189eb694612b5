/*
 * parallel_worker.c
 *	  A parallel worker that applies buckets, or reads the pages that they will need; see
 *	  parallel_batch.h.
 *
 * Locks: those of row_apply.c, which the apply worker holds too.  A worker never waits long for
 * another lock.  It fails instead, and the apply worker meets that lock when it redoes the entries.
 */
#include "postgres.h"
#undef ENABLE_GSS				/* as in hooks.c */

#include "access/genam.h"
#include "access/parallel.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "executor/tuptable.h"
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_tables.h"
#include "base/util/compat.h"
#include "base/util/owner_privileges.h"
#include "base/util/require.h"
#include "ipc/flow/flow_control.h"
#include "log/rows/writeset_row.h"
#include "replica/apply/apply_process.h"
#include "replica/apply/locks/lock_checks.h"
#include "replica/apply/parallel/parallel_worker.h"
#include "tables/apply_internal.h"
#include "tables/indexes/own_indexes.h"
#include "tables/rows/whole_row.h"

typedef void (*ChangeAction) (WriteSetReader *reader, WriteSetOperation operation, uint64 table_id);

static SharedBatch *shared;
static char *changes;
static UniqueRecheck *rechecks;
static int	worker_number;
static const PQcommMethods *server_methods;

static void
take_buckets(ChangeAction action)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum lane",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	uint32		number;

	while ((number = pg_atomic_fetch_add_u32(&shared->next_bucket, 1)) < shared->bucket_count)
	{
		const ChangeBucket *bucket = &shared->buckets[number];
		WriteSetReader reader = {.header.change_count = bucket->change_count};
		WriteSetOperation operation;
		uint64		table_id;

		reader.data.data = changes + bucket->start;
		reader.data.len = (int) bucket->length;
		while (writeset_read_operation(&reader, &operation, &table_id))
		{
			int			start = reader.data.cursor;

			CHECK_FOR_INTERRUPTS();
			action(&reader, operation, table_id);
			if (!shared->only_prefetch)
				flow_control_count_work(reader.data.cursor - start);
			MemoryContextReset(context);
		}
		pg_atomic_fetch_add_u32(&shared->finished_buckets, 1);
	}
	MemoryContextSwitchTo(old_context);
}

/* ---- prefetching ---- */

static void
look_up(Relation table, Relation index, TupleTableSlot *key)
{
	ScanKeyData keys[INDEX_MAX_KEYS];
	int			key_count = IndexRelationGetNumberOfKeyAttributes(index);
	TupleTableSlot *found;
	IndexScanDesc scan;

	if (!whole_row_make_keys(index, key, keys))
		return;
	found = table_slot_create(table, NULL);
	scan = begin_index_scan(table, index, GetActiveSnapshot(), key_count);
	index_rescan(scan, keys, key_count, NULL, 0);
	(void) index_getnext_slot(scan, ForwardScanDirection, found);
	index_endscan(scan);
	ExecDropSingleTupleTableSlot(found);
}

/* Reads the pages to which the primary key leads.  Only tables that have one get here. */
static void
prefetch_change(WriteSetReader *reader, WriteSetOperation operation, uint64 table_id)
{
	Relation	table = table_open(replicated_table_by_id(table_id)->relid, AccessShareLock);
	Relation	index = index_open(primary_key_index(table), AccessShareLock);
	TupleTableSlot *key = MakeSingleTupleTableSlot(RelationGetDescr(table), &TTSOpsVirtual);
	OwnerPrivileges saved;

	owner_privileges_assume(&saved, table->rd_rel->relowner);
	if (operation == WRITESET_INSERT)
		writeset_read_row(reader, table, key);
	else
		writeset_read_key(reader, table, key);
	if (operation == WRITESET_UPDATE)
		writeset_skip_updated_row(reader);
	look_up(table, index, key);
	owner_privileges_restore(&saved);
	ExecDropSingleTupleTableSlot(key);
	index_close(index, NoLock);
	table_close(table, NoLock);
}

/* ---- applying ---- */

static void
note_recheck(Relation index, ItemPointer row)
{
	uint32		place = pg_atomic_fetch_add_u32(&shared->recheck_count, 1);

	if (place >= shared->max_rechecks)
		elog(ERROR, "more unique checks were deferred than the round has index entries");
	rechecks[place] = (UniqueRecheck) {RelationGetRelid(index), *row};
}

/* The server expects a process that sends an error or a warning to its leader to be a worker. */
static int
put_message_as_worker(char type, const char *bytes, size_t length)
{
	int			saved_number = ParallelWorkerNumber;
	int			result;

	ParallelWorkerNumber = worker_number;
	result = server_methods->putmessage(type, bytes, length);
	ParallelWorkerNumber = saved_number;
	return result;
}

/*
 * Page locks do not conflict within a lock group, but GIN and HNSW rely on them to keep two inserters
 * apart.  So the worker leaves the group for good, with the steps that ProcKill() takes at its exit,
 * and is then an ordinary session to the lock manager.  That is safe for these reasons:
 *
 *	- Each lock records its holder's group, so a process may change groups only while it holds none.
 *	  We have only the lock on our virtual transaction ID, for which no member waits.  Another process
 *	  may move that one into the lock table, and reads our group under fpInfoLock to do so.
 *	- The deadlock detector and pg_blocking_pids() follow the group's fields under all partition locks.
 *	- The leader outlives its workers, so we are not the last member, which must free its PGPROC.
 *	- A group prevents a hidden deadlock, in which a worker waits for a session that waits for the
 *	  leader.  Our timer cancels such a wait, and the holder of a page lock needs no lock of the leader.
 */
static void
leave_lock_group(void)
{
	LWLock	   *group_lock = LockHashPartitionLockByProc(MyProc->lockGroupLeader);

	Assert(hash_get_num_entries(GetLockMethodLocalHash()) == 0);
	LWLockAcquire(&MyProc->fpInfoLock, LW_EXCLUSIVE);
	LWLockAcquire(group_lock, LW_EXCLUSIVE);
	dlist_delete(&MyProc->lockGroupLink);
	MyProc->lockGroupLeader = NULL;
	LWLockRelease(group_lock);
	LWLockRelease(&MyProc->fpInfoLock);
}

/*
 * The server forbids writing in a parallel worker, because it has no way to share command IDs
 * between processes.  Buckets do not need to share them, so we switch off both of its guards.
 */
static void
apply_buckets(void)
{
	static PQcommMethods methods;

	/* With the guards off, a worker without the leader's transaction ID would assign one of its own. */
	Require(TransactionIdIsValid(GetCurrentTransactionIdIfAny()));
	Require(!XLogLogicalInfoActive());
	if (shared->uses_page_locks)
		leave_lock_group();
	worker_number = ParallelWorkerNumber;
	server_methods = PqCommMethods;
	methods = *server_methods;
	methods.putmessage = put_message_as_worker;
	PqCommMethods = &methods;
	own_indexes_defer_unique_checks(note_recheck);
	ExitParallelMode();
	ParallelWorkerNumber = -1;
	PG_TRY();
	{
		take_buckets(row_apply_change);
		row_apply_close_tables();	/* also stores the rows that were held back */
	}
	PG_FINALLY();
	{
		ParallelWorkerNumber = worker_number;
		EnterParallelMode();
	}
	PG_END_TRY();
}

void
quorum_lane_worker_main(dsm_segment *segment, shm_toc *toc)
{
	int			guc_level = NewGUCNestLevel();

	shared = shm_toc_lookup(toc, BATCH_KEY_SHARED, false);
	changes = shm_toc_lookup(toc, BATCH_KEY_CHANGES, false);
	rechecks = shm_toc_lookup(toc, BATCH_KEY_RECHECKS, false);
	apply_process_start();

	/* The apply worker gets our messages and logs them.  An error only costs a serial retry. */
	(void) set_config_option("log_min_messages", "panic", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, 0, false);
	lock_checks_start();
	if (shared->only_prefetch)
		take_buckets(prefetch_change);
	else
		apply_buckets();
	lock_checks_stop();
	AtEOXact_GUC(true, guc_level);
}
