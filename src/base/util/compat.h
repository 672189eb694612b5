/*
 * compat.h
 *	  Wrappers for what differs among PostgreSQL 15 to 19.
 *
 * Differences belong here, or in compat_query.h, compat_replication.h or compat_settings.h.
 * Where only a name differs, the code uses the newest version's name.
 */
#ifndef QUORUM_COMPAT_H
#define QUORUM_COMPAT_H

#include "postgres.h"

/* With a newer server the code may compile and yet replicate wrongly. */
#if PG_VERSION_NUM < 150000 || PG_VERSION_NUM >= 200000
#error "pg_quorum supports PostgreSQL 15 to 19 only; set PG_CONFIG to the pg_config of one of these versions"
#endif

#include "access/attnum.h"
#include "access/htup.h"
#include "access/tupdesc.h"
#include "nodes/pg_list.h"
#include "storage/buf.h"
#include "storage/itemptr.h"
#include "utils/relcache.h"

struct EState;
struct IndexFetchTableData;
struct LOCKTAG;
struct ObjectAddress;
struct PROCLOCK;
struct QueryDesc;
struct RangeTblEntry;
struct ResultRelInfo;
struct SnapshotData;
struct TableScanDescData;
struct TupleTableSlot;
struct WaitEventSet;

/* ---- names ---- */

#if PG_VERSION_NUM < 180000
#define pg_noreturn pg_attribute_noreturn()
#endif

#if PG_VERSION_NUM < 160000
#define RelationSetNewRelfilenumber RelationSetNewRelfilenode
#define pgstat_get_local_beentry_by_index pgstat_fetch_stat_local_beentry
#define RelationMapFilenumberToOid RelationMapFilenodeToOid
#define rd_locator rd_node
#define rd_firstRelfilelocatorSubid rd_firstRelfilenodeSubid
#else
#include "varatt.h"
#endif

#if PG_VERSION_NUM < 170000
#define TransamVariables ShmemVariableCache
#define INVALID_PROC_NUMBER (-1)
#endif

#if PG_VERSION_NUM < 190000
#define RepackStmt ClusterStmt	/* from 19 on, CLUSTER is a form of REPACK */
#define T_RepackStmt T_ClusterStmt
#define OnConflictActionState OnConflictSetState
#define REGDATABASEOID 6490		/* no older type has this OID */
#define log_analyze_min_duration log_min_duration
#endif

/* Items of a list that only 19 and later can have.  Any comma belongs inside the parentheses. */
#if PG_VERSION_NUM < 190000
#define FROM_19_ON(...)
#else
#define FROM_19_ON(...) __VA_ARGS__
#endif

/* From 19 on, DDL waits for a member with the oldest version, if one is running.  Release 1.3 did not ask. */
#define OLDEST_SERVER_CONFIRMS (PG_VERSION_NUM >= 190000)

/* CleanQuerytext() */
#if PG_VERSION_NUM < 160000
#include "utils/queryjumble.h"
#else
#include "nodes/queryjumble.h"
#endif

/* The table that a PgStat_TableStatus counts for. */
#if PG_VERSION_NUM < 160000
#define COUNTED_TABLE(status) ((status)->t_id)
#else
#define COUNTED_TABLE(status) ((status)->id)
#endif

/* ---- backends and their transactions ---- */

/* A backend's number is 1 to MaxBackends, or 0 for none.  From 17 on, the server counts from 0. */
#if PG_VERSION_NUM < 170000
#include "storage/backendid.h"
#define VXID_BACKEND_ID(vxid) ((vxid).backendId)
#define LOCAL_XID(proc) ((proc)->lxid)
#else
#include "storage/procnumber.h"
typedef int BackendId;
#define InvalidBackendId 0
#define MyBackendId (MyProcNumber + 1)
#define BackendIdGetProc(id) ProcNumberGetProc((id) - 1)
#define VXID_BACKEND_ID(vxid) ((vxid).procNumber + 1)
#define LOCAL_XID(proc) ((proc)->vxid.lxid)
#endif

#if PG_VERSION_NUM >= 170000
#define pq_buffer_has_data() (pq_buffer_remaining_data() > 0)
#endif

/* Disables transaction_timeout (from 17 on) for the rest of the transaction. */
extern void stop_transaction_timeout(void);

/* Login event triggers exist from 17 on.  Call these before the session has fired them. */
extern bool login_triggers_will_fire(void);
extern void skip_login_triggers(void);

/* Whether this transaction holds the lock in exactly this mode. */
extern bool lock_is_held(const struct LOCKTAG *tag, int mode);

/*
 * Iterates over this process's locks in one partition of the shared lock table.  Returns the entry
 * after `previous`, the first if that is NULL, or NULL at the end.
 */
extern struct PROCLOCK *next_own_lock(int partition, const struct PROCLOCK *previous);

/* The length of a process's fpRelId. */
#if PG_VERSION_NUM < 180000
#define FAST_PATH_SLOTS FP_LOCK_SLOTS_PER_BACKEND
#else
#define FAST_PATH_SLOTS FastPathLockSlotsPerBackend()
#endif

/* ---- the executor ---- */

/*
 * Parameters and arguments of an ExecutorRun() hook:
 *		static void my_run(EXECUTOR_RUN_PARAMETERS) { standard_ExecutorRun(EXECUTOR_RUN_ARGUMENTS); }
 * `query`, `direction` and `count` may be used in it.
 */
#if PG_VERSION_NUM < 180000
#define EXECUTOR_RUN_PARAMETERS QueryDesc *query, ScanDirection direction, uint64 count, bool execute_once
#define EXECUTOR_RUN_ARGUMENTS query, direction, count, execute_once
#define EXECUTOR_RUN_OF(call) (call).query, (call).direction, (call).count, (call).execute_once
#define EXECUTOR_RUN_ONCE execute_once
#else
#define EXECUTOR_RUN_PARAMETERS QueryDesc *query, ScanDirection direction, uint64 count
#define EXECUTOR_RUN_ARGUMENTS query, direction, count
#define EXECUTOR_RUN_OF(call) (call).query, (call).direction, (call).count
#define EXECUTOR_RUN_ONCE true
#endif

/*
 * From 19 on, most checks of a foreign key run no query.  This installs a hook that calls the function
 * before each of those, with the referenced table.  It does nothing for older servers.
 */
extern void hook_foreign_key_checks(void (*function) (struct RangeTblEntry *referenced));

/* Runs a started query to its end. */
extern void run_to_end(struct QueryDesc *query);

/* Makes `relation` the only entry of the executor's range table, as one that is written to. */
extern void init_range_table(struct EState *estate, Relation relation);

/* Which indexes need new entries after an update. */
typedef enum ConcernedIndexes
{
	INDEXES_NONE,				/* a HOT update: the old entries find the new row */
	INDEXES_ALL,
	INDEXES_SUMMARIZING			/* only summarizing indexes, such as BRIN */
} ConcernedIndexes;

/* The row must exist, and no other transaction may change it concurrently. */
extern ConcernedIndexes update_row_of_table(Relation relation, ItemPointer old_row,
											struct TupleTableSlot *row,
											struct SnapshotData *snapshot);

/* Waits for any transaction that has locked the row.  Returns false if the row was changed. */
extern bool try_update_row_of_table(Relation relation, ItemPointer old_row,
									struct TupleTableSlot *row, ConcernedIndexes *concerned);

/* Likewise. */
extern bool try_delete_row_of_table(Relation relation, ItemPointer row);

/* Finds the row with that primary key and locks it FOR NO KEY UPDATE, waiting for other transactions. */
extern bool lock_row_by_primary_key(Relation relation, struct TupleTableSlot *key,
									struct TupleTableSlot *found);

/*
 * Inserts into the table's open indexes.  If may_be_duplicate is given, a unique index sets it
 * instead of raising an error.
 */
extern void insert_index_entries(struct ResultRelInfo *table, struct TupleTableSlot *row,
								 struct EState *estate, bool is_update,
								 ConcernedIndexes concerned, bool *may_be_duplicate);

/* ---- tables ---- */

extern struct TableScanDescData *begin_table_scan(Relation relation, struct SnapshotData *snapshot);
extern struct IndexFetchTableData *begin_index_fetch(Relation relation);
extern struct IndexScanDescData *begin_index_scan(Relation relation, Relation index,
												  struct SnapshotData *snapshot, int key_count);
extern Oid	primary_key_index(Relation relation);	/* or InvalidOid */
extern Oid	identity_sequence(Relation relation, AttrNumber column);	/* or InvalidOid */
extern bool owns_table(Oid role, Oid relid);
extern bool owns_type(Oid role, Oid type);
extern bool owns_schema(Oid role, Oid schema);

extern void enable_trigger_always(Relation relation, const char *trigger_name);
extern void truncate_relations(List *relations, List *relids, List *logged_relids, bool restarts_identity);
extern void refresh_materialized_view(struct RefreshMatViewStmt *statement, const char *query);

/* For objects other than relations and types. */
extern void change_owner_of_object(Oid class_id, Oid object_id, Oid owner);

/* In pg_init_privs.  Does nothing before 17, which records no dependencies for that catalog. */
extern void replace_role_in_initial_privileges(const struct ObjectAddress *object, Oid old_role, Oid new_role);

extern void rebuild_indexes(Oid relid, int flags);	/* REINDEX_REL_... */
extern void rebuild_index(Oid index);

/* CREATE INDEX without building the index. */
extern Oid	define_unbuilt_index(Oid relid, struct IndexStmt *statement);

/* As REINDEX CONCURRENTLY begins: an unbuilt, invalid copy in the same tablespace. */
extern Oid	create_unbuilt_index_copy(Relation table, Oid index, const char *name);

/* Marks the index for CLUSTER, or none if it is InvalidOid. */
extern void set_clustered_index(Relation table, Oid index);

/* Prunes a pinned heap page that is about to be written to, if that is worthwhile. */
extern void prune_heap_page(Relation relation, Buffer buffer);

/* For a table without indexes. */
extern void update_heap_row(Relation relation, ItemPointer old_row, HeapTuple row);

/* Writes the same WAL record as setval(), and sets the page's LSN.  Call it in a critical section. */
extern void log_sequence_row(Relation sequence, Buffer buffer, HeapTupleHeader row, Size length);

/* Replaces heap_getattr(), which calls a function that only the newest minor releases have. */
extern Datum column_of_row(HeapTuple row, int column, TupleDesc descriptor, bool *is_null);

/* ---- waiting ---- */

extern struct WaitEventSet *create_wait_event_set(int events);	/* lasts until it is freed */
extern uint32 named_wait_event(const char *name);	/* 15 and 16 show all as "Extension" */

/*
 * The postmaster of 15 computes its sleep time before it handles the signals that arrived while it
 * was busy.  So a worker that exits just then may be restarted a minute late.
 */
#define POSTMASTER_OVERSLEEPS (PG_VERSION_NUM < 160000)

/* Makes a worker without a database connection appear in pg_stat_activity, as others do. */
extern void show_worker(void);

#endif							/* QUORUM_COMPAT_H */
