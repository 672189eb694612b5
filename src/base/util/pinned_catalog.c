/*
 * pinned_catalog.c
 *	  Lets a read-only transaction see the system catalogs as of its snapshot; see the header.
 *
 * Locks: ACCESS SHARE on a catalog while it is read; ProcArrayLock for a moment.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/util/compat.h"
#include "base/util/fixed_settings.h"
#include "base/util/internal_query.h"
#include "base/util/kept_files.h"
#include "base/util/pinned_catalog.h"

Snapshot	pinned_snapshot = NULL;

static LocalTransactionId importing_transaction = InvalidLocalTransactionId;

/* ---- pinning ---- */

pg_attribute_hot void
pinned_catalog_xact(XactEvent event)
{
	if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE || event == XACT_EVENT_ABORT)
		catalog_unpin();
}

/*
 * CREATE INDEX CONCURRENTLY waits for older snapshots, whose owners might use the new index.  We
 * cannot even see it.  The flag does not affect vacuum, and is cleared when the transaction ends.
 */
static void
let_index_builds_pass(void)
{
	LWLockAcquire(ProcArrayLock, LW_EXCLUSIVE);
	MyProc->statusFlags |= PROC_IN_SAFE_IC;
	ProcGlobal->statusFlags[MyProc->pgxactoff] = MyProc->statusFlags;
	LWLockRelease(ProcArrayLock);
}

void
catalog_pin(void)
{
	if (catalog_is_pinned())
		return;
	if (!IsolationUsesXactSnapshot() || !XactReadOnly)
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("a copy must be read in a transaction with REPEATABLE READ, READ ONLY")));

	/* A parallel worker would read the current catalogs. */
	(void) set_config_option("max_parallel_workers_per_gather", "0", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_LOCAL, true, 0, false);
	let_index_builds_pass();

	/*
	 * The transaction snapshot stays registered until the transaction ends.  GetTransactionSnapshot()
	 * goes on returning it as the historic one, but asserts that it has not made one itself.
	 */
	pinned_snapshot = GetTransactionSnapshot();
	FirstSnapshotSet = false;
	SetupHistoricSnapshot(pinned_snapshot, NULL);
	InvalidateSystemCaches();
}

void
catalog_unpin(void)
{
	if (!catalog_is_pinned())
		return;
	pinned_snapshot = NULL;
	TeardownHistoricSnapshot(false);
	FirstSnapshotSet = true;
	InvalidateSystemCaches();
}

Snapshot
latest_or_pinned_snapshot(void)
{
	return catalog_is_pinned() ? pinned_snapshot : GetLatestSnapshot();
}

/* ---- what has changed since ---- */

void
pinned_catalog_report_change(const char *detail)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("the replicated tables have changed since the snapshot was taken"),
			 errdetail_internal("%s", detail),
			 errhint("Begin again with a new snapshot.")));
}

static Snapshot
register_current_snapshot(void)
{
	InvalidateCatalogSnapshot();
	return RegisterSnapshot(GetNonHistoricCatalogSnapshot(RelationRelationId));
}

static bool
has_file(Relation classes, Snapshot snapshot, const FormData_pg_class *pinned)
{
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		result;

	ScanKeyInit(&key, Anum_pg_class_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(pinned->oid));
	scan = systable_beginscan(classes, ClassOidIndexId, true, snapshot, 1, &key);
	tuple = systable_getnext(scan);
	result = tuple != NULL &&
		((Form_pg_class) GETSTRUCT(tuple))->relfilenode == pinned->relfilenode &&
		((Form_pg_class) GETSTRUCT(tuple))->reltablespace == pinned->reltablespace;
	systable_endscan(scan);
	return result;
}

bool
pinned_file_is_current(Oid relid)
{
	Relation	classes = table_open(RelationRelationId, AccessShareLock);
	Snapshot	current = register_current_snapshot();
	HeapTuple	tuple = SearchSysCacheCopy1(RELOID, ObjectIdGetDatum(relid));
	bool		result = tuple != NULL && has_file(classes, current, (Form_pg_class) GETSTRUCT(tuple));

	if (tuple != NULL)
		heap_freetuple(tuple);
	UnregisterSnapshot(current);
	table_close(classes, AccessShareLock);
	return result;
}

static bool
has_kept_file(const FormData_pg_class *pinned)
{
	return file_is_kept(&(RelationFile) {OidIsValid(pinned->reltablespace) ? pinned->reltablespace :
						MyDatabaseTableSpace, MyDatabaseId, pinned->relfilenode});
}

bool
pinned_file_is_readable(Oid relid)
{
	Relation	relation;
	bool		result;

	if (pinned_file_is_current(relid))
		return true;
	relation = RelationIdGetRelation(relid);
	if (relation == NULL)
		return false;

	/* Under a historic snapshot, the server may open the current file of a table with user_catalog_table. */
	result = !RelationIsUsedAsCatalogTable(relation) && has_kept_file(relation->rd_rel);
	RelationClose(relation);
	return result;
}

void
pinned_catalog_check_files(void)
{
	Relation	classes = table_open(RelationRelationId, AccessShareLock);
	Snapshot	current = register_current_snapshot();
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_class_oid, BTLessStrategyNumber, F_OIDLT, ObjectIdGetDatum(FirstGenbkiObjectId));
	scan = systable_beginscan(classes, ClassOidIndexId, true, pinned_snapshot, 1, &key);
	while ((tuple = systable_getnext(scan)) != NULL)
	{
		Form_pg_class catalog = (Form_pg_class) GETSTRUCT(tuple);

		/* A mapped catalog is always read from its current file.  A removed index is an error. */
		if (catalog->relkind == RELKIND_RELATION && OidIsValid(catalog->relfilenode) &&
			!has_file(classes, current, catalog) && !has_kept_file(catalog))
			pinned_catalog_report_change(psprintf("Catalog \"%s\" was rewritten.", NameStr(catalog->relname)));
	}
	systable_endscan(scan);
	UnregisterSnapshot(current);
	table_close(classes, AccessShareLock);
}

void
pinned_catalog_report_rewritten(Oid relid)
{
	pinned_catalog_report_change(psprintf("Table \"%s.%s\" was truncated, rewritten or dropped.",
										  get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid)));
}

void
pinned_catalog_check_own_files(void)
{
	ListCell   *cell;

	pinned_catalog_check_files();
	foreach(cell, internal_query_texts("SELECT oid FROM pg_catalog.pg_class"
									   " WHERE relnamespace = 'quorum'::regnamespace AND relkind = 'r'", 0, NULL, NULL))
		if (!pinned_file_is_readable(atooid(lfirst(cell))))
			pinned_catalog_report_rewritten(atooid(lfirst(cell)));
}

static bool
row_has_changed(HeapTuple tuple, Buffer buffer, Snapshot current)
{
	TransactionId inserter = HeapTupleHeaderGetXmin(tuple->t_data);

	if (HeapTupleSatisfiesVisibility(tuple, pinned_snapshot, buffer))
		return !HeapTupleSatisfiesVisibility(tuple, current, buffer);

	/* It counts even if it has been deleted again. */
	return TransactionIdIsNormal(inserter) && XidInMVCCSnapshot(inserter, pinned_snapshot) &&
		TransactionIdDidCommit(inserter);
}

bool
pinned_catalog_has_changed(Oid catalog_id)
{
	Relation	catalog = table_open(catalog_id, AccessShareLock);
	Snapshot	current = register_current_snapshot();
	TableScanDesc scan = begin_table_scan(catalog, SnapshotAny);
	bool		has_changed = false;
	HeapTuple	tuple;

	while (!has_changed && (tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
	{
		Buffer		buffer = ((HeapScanDesc) scan)->rs_cbuf;

		LockBuffer(buffer, BUFFER_LOCK_SHARE);
		has_changed = row_has_changed(tuple, buffer, current);
		LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
	}
	table_endscan(scan);
	UnregisterSnapshot(current);
	table_close(catalog, AccessShareLock);
	return has_changed;
}

/* ---- locks ---- */

void
pinned_catalog_release_locks(void)
{
	ResourceOwner statement_owner = CurrentResourceOwner;

	LockReleaseCurrentOwner(NULL, 0);

	/* The transaction owns the locks of parse analysis and those of earlier statements. */
	CurrentResourceOwner = CurTransactionResourceOwner;
	LockReleaseCurrentOwner(NULL, 0);
	CurrentResourceOwner = statement_owner;
}

/* pg_get_viewdef(), for example, leaves the view's tables locked. */
void
pinned_catalog_after_run(const QueryDesc *query)
{
	/* Not after a nested query, nor for a cursor, which goes on reading. */
	if (ActivePortal != NULL && ActivePortal->queryDesc == query &&
		(ActivePortal->name[0] == '\0' || !ActivePortal->visible))
		pinned_catalog_release_locks();
}

/* ---- imported snapshots ---- */

bool
snapshot_was_imported(void)
{
	return importing_transaction == LOCAL_XID(MyProc);
}

const char *
snapshot_named_by(const Node *statement)
{
	const VariableSetStmt *set = (const VariableSetStmt *) statement;

	if (!IsA(statement, VariableSetStmt) || set->kind != VAR_SET_MULTI ||
		strcmp(set->name, "TRANSACTION SNAPSHOT") != 0)
		return NULL;
	return strVal(&linitial_node(A_Const, set->args)->val);
}

/* pg_dump locks every table to keep its definition stable.  With pinned catalogs it need not. */
void
pinned_catalog_utility(UtilityCall *call)
{
	bool		imports = snapshot_named_by(call->statement->utilityStmt) != NULL;

	if (catalog_is_pinned() && IsA(call->statement->utilityStmt, LockStmt))
		return;
	utility_goes_on(call);
	if (catalog_is_pinned() && IsA(call->statement->utilityStmt, CallStmt) &&
		call->context == PROCESS_UTILITY_TOPLEVEL)
		pinned_catalog_release_locks();
	if (!imports)
		return;
	importing_transaction = LOCAL_XID(MyProc);
	if (strcmp(application_name, DUMP_APPLICATION_NAME) == 0 && superuser())
		catalog_pin();
}
