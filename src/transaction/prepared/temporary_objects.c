/*
 * temporary_objects.c
 *	  See temporary_objects.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_namespace.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/smgr.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "ipc/proposals/prepared_commits.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/prepared/temporary_objects.h"

static bool has_left_orphan = false;

static void
refuse(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot commit replicated and local changes together with the creation or removal "
					"of a temporary object"),
			 errdetail("The transaction has created a temporary object that outlasts it, or has dropped "
					   "or truncated an older temporary table. It was rolled back."),
			 errhint("Split the transaction, create the table with ON COMMIT DROP, or empty it with DELETE.")));
}

/* ---- tables and their files ---- */

static bool
was_inserted_here(HeapTupleHeader row)
{
	return TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row));
}

static bool
was_deleted_here(HeapTupleHeader row)
{
	return (row->t_infomask & HEAP_XMAX_INVALID) == 0 && !HEAP_XMAX_IS_LOCKED_ONLY(row->t_infomask) &&
		TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetUpdateXid(row));
}

static SMgrRelation
open_temporary_file(Oid tablespace, Oid number)
{
#if PG_VERSION_NUM >= 170000
	return smgropen((RelFileLocator) {tablespace, MyDatabaseId, number}, MyProcNumber);
#elif PG_VERSION_NUM >= 160000
	return smgropen((RelFileLocator) {tablespace, MyDatabaseId, number}, MyBackendId);
#else
	return smgropen((RelFileNode) {tablespace, MyDatabaseId, number}, MyBackendId);
#endif
}

/* An abort after this finds the file gone, and does not mind. */
static void
remove_file(Form_pg_class form)
{
	Oid			tablespace = OidIsValid(form->reltablespace) ? form->reltablespace : MyDatabaseTableSpace;
	SMgrRelation file = open_temporary_file(tablespace, form->relfilenode);

	smgrdounlinkall(&file, 1, false);
	smgrclose(file);
}

/*
 * The server's list of files to delete is private, and a PREPARE discards its temporary part.  But each
 * file is named by a version of a row in pg_class, and the transaction's own versions are all there.
 */
static void
check_tables_and_remove_files(void)
{
	Relation	catalog = table_open(RelationRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, SnapshotAny, 0, NULL);
	List	   *before = NIL;	/* file numbers, or the OIDs of relations without a file */
	List	   *after = NIL;
	List	   *transient = NIL;	/* rows */
	HeapTuple	tuple;
	ListCell   *cell;

	while ((tuple = systable_getnext(scan)) != NULL)
	{
		Form_pg_class form = (Form_pg_class) GETSTRUCT(tuple);
		Oid			number = OidIsValid(form->relfilenode) ? form->relfilenode : form->oid;

		if (!isTempOrTempToastNamespace(form->relnamespace))
			continue;
		if (was_inserted_here(tuple->t_data) && was_deleted_here(tuple->t_data))
			transient = lappend(transient, heap_copytuple(tuple));
		else if (was_inserted_here(tuple->t_data))
			after = lappend_oid(after, number);
		else if (was_deleted_here(tuple->t_data))
			before = lappend_oid(before, number);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);

	if (list_difference_oid(before, after) != NIL || list_difference_oid(after, before) != NIL)
		refuse();
	foreach(cell, transient)
	{
		Form_pg_class form = (Form_pg_class) GETSTRUCT((HeapTuple) lfirst(cell));

		if (OidIsValid(form->relfilenode) && !list_member_oid(after, form->relfilenode))
			remove_file(form);
	}
}

/* ---- the temporary schema ---- */

static Oid
temporary_schema(void)
{
	Oid			schema;
	Oid			toast_schema;

	GetTempNamespaceState(&schema, &toast_schema);
	return schema;
}

static bool
schema_is_new(Oid schema)
{
	HeapTuple	tuple = SearchSysCache1(NAMESPACEOID, ObjectIdGetDatum(schema));
	bool		is_new = HeapTupleIsValid(tuple) && was_inserted_here(tuple->t_data);

	if (HeapTupleIsValid(tuple))
		ReleaseSysCache(tuple);
	return is_new;
}

/*
 * A schema that this transaction has created may be rolled back.  So the session forgets it, as at an
 * abort, and looks it up again when it next needs one.
 */
static void
check_schema(Oid schema)
{
	if (!schema_is_new(schema))
		return;
	if (catalog_scan_dependents(NamespaceRelationId, schema) != NIL)
		refuse();
	AtEOXact_Namespace(false, false);
}

/* ---- the end of the session ---- */

/*
 * The session drops its temporary tables next.  It would wait for the locks of its own orphan with
 * interrupts held, and so hang a shutdown.  So that step is interrupted, and autovacuum drops the tables,
 * as after a crash.
 */
static void
keep_tables_at_exit(int code, Datum argument)
{
	if (own_prepared_commit == NULL && !(has_left_orphan && prepared_commits_have_orphans()))
		return;
	ProcDiePending = InterruptPending = true;
	InterruptHoldoffCount = 0;
	SetLatch(MyLatch);
}

void
temporary_objects_note_orphan(void)
{
	has_left_orphan = true;
}

void
temporary_objects_before_prepare(void)
{
	static bool has_exit_callback = false;

	if ((MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE) == 0)
		return;
	PreCommit_on_commit_actions();
	CommandCounterIncrement();
	if (!written_counts_are_reliable() || !row_counts_are_zero(written_rows_of(RelationRelationId)))
		check_tables_and_remove_files();
	check_schema(temporary_schema());

	/*
	 * Exit callbacks run in reverse order, so ours must be registered after the server's.  That is done
	 * when the session's first use of its schema commits, which we bring forward.
	 */
	if (!has_exit_callback && OidIsValid(temporary_schema()))
	{
		AtEOXact_Namespace(true, false);
		before_shmem_exit(keep_tables_at_exit, (Datum) 0);
		has_exit_callback = true;
	}
	MyXactFlags &= ~XACT_FLAGS_ACCESSEDTEMPNAMESPACE;
}
