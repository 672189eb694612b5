/*
 * compat.c
 *	  See compat.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "access/xloginsert.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "commands/alter.h"
#include "commands/defrem.h"
#include "commands/matview.h"
#include "commands/sequence.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "parser/parse_relation.h"
#include "storage/bufmgr.h"
#include "storage/latch.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/sinvaladt.h"
#include "utils/acl.h"
#include "utils/backend_status.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/timeout.h"
#include "utils/wait_event.h"

#if PG_VERSION_NUM < 190000
#include "commands/cluster.h"
#else
#include "commands/repack.h"
#include "commands/sequence_xlog.h"
#endif

#include "base/util/compat.h"

bool
lock_is_held(const LOCKTAG *tag, LOCKMODE mode)
{
#if PG_VERSION_NUM < 170000
	return LockHeldByMe(tag, mode);
#else
	return LockHeldByMe(tag, mode, false);
#endif
}

PROCLOCK *
next_own_lock(int partition, const PROCLOCK *previous)
{
#if PG_VERSION_NUM < 160000
	const SHM_QUEUE *head = &MyProc->myProcLocks[partition];

	return (PROCLOCK *) SHMQueueNext(head, previous != NULL ? &previous->procLink : head, offsetof(PROCLOCK, procLink));
#else
	const dlist_node *head = &MyProc->myProcLocks[partition].head;
	dlist_node *next = previous != NULL ? previous->procLink.next : head->next;

	return next == head ? NULL : dlist_container(PROCLOCK, procLink, next);
#endif
}

void
stop_transaction_timeout(void)
{
#if PG_VERSION_NUM >= 170000
	if (TransactionTimeout > 0)
		disable_timeout(TRANSACTION_TIMEOUT, false);
#endif
}

bool
login_triggers_will_fire(void)
{
#if PG_VERSION_NUM < 170000
	return false;
#else
	return MyDatabaseHasLoginEventTriggers;
#endif
}

void
skip_login_triggers(void)
{
#if PG_VERSION_NUM >= 170000
	MyDatabaseHasLoginEventTriggers = false;
#endif
}

/* ---- the executor ---- */

#if PG_VERSION_NUM >= 190000
static ExecutorCheckPerms_hook_type others_permissions = NULL;
static void (*before_key_check) (RangeTblEntry *referenced) = NULL;

/* The check makes up a range table, which unlike that of a query has no column names. */
static bool
permissions_hook(List *range_table, List *permissions, bool raises_error)
{
	RangeTblEntry *entry = list_length(range_table) == 1 ? linitial(range_table) : NULL;

	if (others_permissions != NULL && !others_permissions(range_table, permissions, raises_error))
		return false;
	if (entry != NULL && entry->eref == NULL && entry->rellockmode == RowShareLock && InNoForceRLSOperation())
		before_key_check(entry);
	return true;
}
#endif

void
hook_foreign_key_checks(void (*function) (RangeTblEntry *referenced))
{
#if PG_VERSION_NUM >= 190000
	before_key_check = function;
	others_permissions = ExecutorCheckPerms_hook;
	ExecutorCheckPerms_hook = permissions_hook;
#endif
}

void
run_to_end(QueryDesc *query)
{
#if PG_VERSION_NUM < 180000
	ExecutorRun(query, ForwardScanDirection, 0, true);
#else
	ExecutorRun(query, ForwardScanDirection, 0);
#endif
}

void
init_range_table(EState *estate, Relation relation)
{
	RangeTblEntry *entry = makeNode(RangeTblEntry);
#if PG_VERSION_NUM >= 160000
	List	   *permissions = NIL;
#endif

	entry->rtekind = RTE_RELATION;
	entry->relid = RelationGetRelid(relation);
	entry->relkind = relation->rd_rel->relkind;
	entry->rellockmode = RowExclusiveLock;
#if PG_VERSION_NUM < 160000
	ExecInitRangeTable(estate, list_make1(entry));
#else
	addRTEPermissionInfo(&permissions, entry);	/* an update looks up its changed columns there */
#if PG_VERSION_NUM < 180000
	ExecInitRangeTable(estate, list_make1(entry), permissions);
#else
	ExecInitRangeTable(estate, list_make1(entry), permissions, bms_make_singleton(1));
#endif
#endif
}

void
insert_index_entries(ResultRelInfo *table, TupleTableSlot *row, EState *estate, bool is_update,
					 ConcernedIndexes concerned, bool *may_be_duplicate)
{
#if PG_VERSION_NUM < 160000
	list_free(ExecInsertIndexTuples(table, row, estate, is_update, may_be_duplicate != NULL, may_be_duplicate, NIL));
#elif PG_VERSION_NUM < 190000
	list_free(ExecInsertIndexTuples(table, row, estate, is_update, may_be_duplicate != NULL, may_be_duplicate, NIL,
									concerned == INDEXES_SUMMARIZING));
#else
	uint32		flags = (is_update ? EIIT_IS_UPDATE : 0) | (may_be_duplicate != NULL ? EIIT_NO_DUPE_ERROR : 0) |
		(concerned == INDEXES_SUMMARIZING ? EIIT_ONLY_SUMMARIZING : 0);

	list_free(ExecInsertIndexTuples(table, estate, flags, row, NIL, may_be_duplicate));
#endif
}

#if PG_VERSION_NUM < 160000
typedef bool TU_UpdateIndexes;
#endif

static ConcernedIndexes
concerned_indexes(TU_UpdateIndexes indexes)
{
#if PG_VERSION_NUM < 160000
	return indexes ? INDEXES_ALL : INDEXES_NONE;
#else
	return indexes == TU_None ? INDEXES_NONE : indexes == TU_Summarizing ? INDEXES_SUMMARIZING : INDEXES_ALL;
#endif
}

ConcernedIndexes
update_row_of_table(Relation relation, ItemPointer old_row, TupleTableSlot *row, Snapshot snapshot)
{
	TU_UpdateIndexes indexes;

	simple_table_tuple_update(relation, old_row, row, snapshot, &indexes);
	return concerned_indexes(indexes);
}

bool
try_update_row_of_table(Relation relation, ItemPointer old_row, TupleTableSlot *row, ConcernedIndexes *concerned)
{
	TU_UpdateIndexes indexes;
	TM_FailureData failure;
	LockTupleMode mode;
	TM_Result	result;

#if PG_VERSION_NUM < 190000
	result = table_tuple_update(relation, old_row, row, GetCurrentCommandId(true), InvalidSnapshot,
								InvalidSnapshot, true, &failure, &mode, &indexes);
#else
	result = table_tuple_update(relation, old_row, row, GetCurrentCommandId(true), 0, InvalidSnapshot,
								InvalidSnapshot, true, &failure, &mode, &indexes);
#endif
	if (result != TM_Ok)
		return false;
	*concerned = concerned_indexes(indexes);
	return true;
}

bool
try_delete_row_of_table(Relation relation, ItemPointer row)
{
	TM_FailureData failure;

#if PG_VERSION_NUM < 190000
	return table_tuple_delete(relation, row, GetCurrentCommandId(true), InvalidSnapshot,
							  InvalidSnapshot, true, &failure, false) == TM_Ok;
#else
	return table_tuple_delete(relation, row, GetCurrentCommandId(true), 0, InvalidSnapshot,
							  InvalidSnapshot, true, &failure) == TM_Ok;
#endif
}

bool
lock_row_by_primary_key(Relation relation, TupleTableSlot *key, TupleTableSlot *found)
{
	Oid			index = primary_key_index(relation);

#if PG_VERSION_NUM < 190000
	return RelationFindReplTupleByIndex(relation, index, LockTupleNoKeyExclusive, key, found);
#else
	/* The index identifies the row, so the other columns are not compared. */
	return RelationFindReplTupleByIndex(relation, index, true, LockTupleNoKeyExclusive, key, found);
#endif
}

void
update_heap_row(Relation relation, ItemPointer old_row, HeapTuple row)
{
#if PG_VERSION_NUM < 160000
	simple_heap_update(relation, old_row, row);
#else
	TU_UpdateIndexes concerned;

	simple_heap_update(relation, old_row, row, &concerned);
#endif
}

Datum
column_of_row(HeapTuple row, int column, TupleDesc descriptor, bool *is_null)
{
	if (column > HeapTupleHeaderGetNatts(row->t_data))
		return getmissingattr(descriptor, column, is_null);
	return fastgetattr(row, column, descriptor, is_null);
}

/* ---- tables ---- */

TableScanDesc
begin_table_scan(Relation relation, Snapshot snapshot)
{
#if PG_VERSION_NUM < 190000
	return table_beginscan(relation, snapshot, 0, NULL);
#else
	return table_beginscan(relation, snapshot, 0, NULL, SO_NONE);
#endif
}

IndexFetchTableData *
begin_index_fetch(Relation relation)
{
#if PG_VERSION_NUM < 190000
	return table_index_fetch_begin(relation);
#else
	return table_index_fetch_begin(relation, SO_NONE);
#endif
}

IndexScanDesc
begin_index_scan(Relation relation, Relation index, Snapshot snapshot, int key_count)
{
#if PG_VERSION_NUM < 180000
	return index_beginscan(relation, index, snapshot, key_count, 0);
#elif PG_VERSION_NUM < 190000
	return index_beginscan(relation, index, snapshot, NULL, key_count, 0);
#else
	return index_beginscan(relation, index, snapshot, NULL, key_count, 0, SO_NONE);
#endif
}

Oid
primary_key_index(Relation relation)
{
#if PG_VERSION_NUM < 180000
	return RelationGetPrimaryKeyIndex(relation);
#else
	return RelationGetPrimaryKeyIndex(relation, false);
#endif
}

Oid
identity_sequence(Relation relation, AttrNumber column)
{
#if PG_VERSION_NUM < 170000
	return getIdentitySequence(RelationGetRelid(relation), column, true);
#else
	return getIdentitySequence(relation, column, true);
#endif
}

bool
owns_table(Oid role, Oid relid)
{
#if PG_VERSION_NUM < 160000
	return pg_class_ownercheck(relid, role);
#else
	return object_ownercheck(RelationRelationId, relid, role);
#endif
}

bool
owns_type(Oid role, Oid type)
{
#if PG_VERSION_NUM < 160000
	return pg_type_ownercheck(type, role);
#else
	return object_ownercheck(TypeRelationId, type, role);
#endif
}

bool
owns_schema(Oid role, Oid schema)
{
#if PG_VERSION_NUM < 160000
	return pg_namespace_ownercheck(schema, role);
#else
	return object_ownercheck(NamespaceRelationId, schema, role);
#endif
}

void
enable_trigger_always(Relation relation, const char *trigger_name)
{
#if PG_VERSION_NUM < 160000
	EnableDisableTrigger(relation, trigger_name, TRIGGER_FIRES_ALWAYS, false, ShareRowExclusiveLock);
#else
	EnableDisableTrigger(relation, trigger_name, InvalidOid, TRIGGER_FIRES_ALWAYS, false, false, ShareRowExclusiveLock);
#endif
}

void
truncate_relations(List *relations, List *relids, List *logged_relids, bool restarts_identity)
{
#if PG_VERSION_NUM < 160000
	ExecuteTruncateGuts(relations, relids, logged_relids, DROP_RESTRICT, restarts_identity);
#else
	ExecuteTruncateGuts(relations, relids, logged_relids, DROP_RESTRICT, restarts_identity, false);
#endif
}

void
rebuild_indexes(Oid relid, int flags)
{
	ReindexParams parameters = {0};

#if PG_VERSION_NUM < 170000
	(void) reindex_relation(relid, flags, &parameters);
#else
	(void) reindex_relation(NULL, relid, flags, &parameters);
#endif
}

void
rebuild_index(Oid index)
{
	ReindexParams parameters = {0};

#if PG_VERSION_NUM < 170000
	reindex_index(index, false, get_rel_persistence(index), &parameters);
#else
	reindex_index(NULL, index, false, get_rel_persistence(index), &parameters);
#endif
}

Oid
define_unbuilt_index(Oid relid, IndexStmt *statement)
{
#if PG_VERSION_NUM < 160000
	return DefineIndex(relid, statement, InvalidOid, InvalidOid, InvalidOid, false, false, true, true, false).objectId;
#elif PG_VERSION_NUM < 190000
	return DefineIndex(relid, statement, InvalidOid, InvalidOid, InvalidOid, -1, false, false, true,
					   true, false).objectId;
#else
	return DefineIndex(NULL, relid, statement, InvalidOid, InvalidOid, InvalidOid, -1, false, false,
					   true, true, false).objectId;
#endif
}

Oid
create_unbuilt_index_copy(Relation table, Oid index, const char *name)
{
#if PG_VERSION_NUM < 190000
	return index_concurrently_create_copy(table, index, get_rel_tablespace(index), name);
#else
	return index_create_copy(table, INDEX_CREATE_CONCURRENT | INDEX_CREATE_SKIP_BUILD | INDEX_CREATE_SUPPRESS_PROGRESS,
							 index, get_rel_tablespace(index), name);
#endif
}

/* Only the header differs. */
void
set_clustered_index(Relation table, Oid index)
{
	mark_index_clustered(table, index, true);
}

void
prune_heap_page(Relation relation, Buffer buffer)
{
#if PG_VERSION_NUM < 190000
	heap_page_prune_opt(relation, buffer);
#else
	Buffer		visibility_map = InvalidBuffer;

	heap_page_prune_opt(relation, buffer, &visibility_map, false);
	if (BufferIsValid(visibility_map))
		ReleaseBuffer(visibility_map);
#endif
}

void
log_sequence_row(Relation sequence, Buffer buffer, HeapTupleHeader row, Size length)
{
	xl_seq_rec	record = {sequence->rd_locator};
	XLogRecPtr	end;

	XLogBeginInsert();
	XLogRegisterBuffer(0, buffer, REGBUF_WILL_INIT);
	XLogRegisterData((char *) &record, sizeof(record));
	XLogRegisterData((char *) row, length);
	end = XLogInsert(RM_SEQ_ID, XLOG_SEQ_LOG);
	PageSetLSN(BufferGetPage(buffer), end); /* the macro evaluates its argument twice */
}

void
change_owner_of_object(Oid class_id, Oid object_id, Oid owner)
{
#if PG_VERSION_NUM < 170000
	Relation	catalog = table_open(class_id, RowExclusiveLock);

	AlterObjectOwner_internal(catalog, object_id, owner);
	table_close(catalog, RowExclusiveLock);
#else
	AlterObjectOwner_internal(class_id, object_id, owner);
#endif
}

void
replace_role_in_initial_privileges(const ObjectAddress *object, Oid old_role, Oid new_role)
{
#if PG_VERSION_NUM >= 170000
	ReplaceRoleInInitPriv(old_role, new_role, object->classId, object->objectId, object->objectSubId);
#endif
}

void
refresh_materialized_view(RefreshMatViewStmt *statement, const char *query)
{
#if PG_VERSION_NUM < 180000
	(void) ExecRefreshMatView(statement, query, NULL, NULL);
#else
	(void) ExecRefreshMatView(statement, query, NULL);
#endif
}

/* ---- waiting ---- */

WaitEventSet *
create_wait_event_set(int events)
{
#if PG_VERSION_NUM < 170000
	return CreateWaitEventSet(TopMemoryContext, events);
#else
	return CreateWaitEventSet(NULL, events);
#endif
}

uint32
named_wait_event(const char *name)
{
#if PG_VERSION_NUM < 170000
	return PG_WAIT_EXTENSION;
#else
	return WaitEventExtensionNew(name);
#endif
}

void
show_worker(void)
{
	InitProcessPhase2();		/* wait events are looked up in the proc array */
#if PG_VERSION_NUM < 170000

	/*
	 * Assigns the backend ID that indexes its status entry; send-only, since the worker reads no
	 * catalogs.
	 */
	SharedInvalBackendInit(true);
#endif
	InitializeSessionUserIdStandalone();
	pgstat_beinit();
#if PG_VERSION_NUM < 180000
	pgstat_bestart();
#else
	pgstat_bestart_initial();	/* the step between these two is only for clients */
	pgstat_bestart_final();
#endif
	pgstat_report_activity(STATE_IDLE, NULL);
}
