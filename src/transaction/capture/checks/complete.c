/*
 * complete.c
 *	  The check before COMMIT and PREPARE that a replicated database leaves nothing behind.
 *
 * The server counts the rows that a transaction writes to each heap, whichever code writes them.
 * Every heap in those counts must be of a kind that is listed here, so a way of writing that nobody
 * has thought of is refused.  docs/internals/CAPTURE.md describes the whole mechanism.
 *
 * Locks: ROW EXCLUSIVE on quorum.replicated_schema after a warning.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_replication_origin.h"
#include "catalog/pg_statistic.h"
#include "catalog/pg_statistic_ext_data.h"
#include "catalog/pg_subscription.h"
#include "catalog/pg_subscription_rel.h"
#include "miscadmin.h"
#include "replication/logicalworker.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/relation_name.h"
#include "transaction/capture/checks/complete.h"
#include "transaction/capture/rows/written_tables.h"

static pg_atomic_uint64 *warning_count = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u64(warning_count, 0);
}

const SharedArea complete_area = {
	.name = "pg_quorum changes left behind",
	.pointer = &warning_count,
	.size = sizeof(pg_atomic_uint64),
	.initialize = initialize_shared
};

uint64
complete_warning_count(void)
{
	return pg_atomic_read_u64(warning_count);
}

void
complete_count_warning(void)
{
	pg_atomic_fetch_add_u64(warning_count, 1);
}

/* ---- reporting ---- */

static void
report(int sqlstate, const char *what, const char *detail, const char *hint)
{
	if (detail == NULL)
		detail = "The database is replicated, but the other nodes would not get this change.";

	/* The call that completes the database must see this transaction, or come before it. */
	if (!database_capture_is_complete())
		(void) replicated_schemas_lock(RowExclusiveLock);
	if (database_capture_is_complete())
		ereport(ERROR,
				(errcode(sqlstate),
				 errmsg("cannot replicate %s", what),
				 errdetail("%s", detail),
				 errhint("%s", hint)));
	complete_count_warning();
	ereport(WARNING,
			(errmsg("cannot replicate %s", what),
			 errdetail("The change stays on this node, because the database is still replicated "
					   "as in pg_quorum 1.1."),
			 errhint("Call quorum.replicate_database() again. "
					 "From then on, such a change is replicated or refused.")));
}

void
report_left_behind(const char *what, const char *detail, const char *hint)
{
	report(ERRCODE_FEATURE_NOT_SUPPORTED, what, detail, hint);
}

/* ---- tables ---- */

static bool
table_may_be_written(Oid relid)
{
	HeapTuple	tuple;
	Form_pg_class form;
	Oid			schema;
	bool		is_permanent_table;

	/* capture.c compares the counts of these with the write set. */
	if (replicated_table_by_relid(relid) != NULL)
		return true;
	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	if (!HeapTupleIsValid(tuple))
		return true;			/* dropped, as the transient heap of a rewrite is */
	form = (Form_pg_class) GETSTRUCT(tuple);
	schema = form->relnamespace;

	/* TOAST values go with their rows, and a materialized view is filled by DDL. */
	is_permanent_table = form->relpersistence == RELPERSISTENCE_PERMANENT &&
		form->relkind != RELKIND_TOASTVALUE && form->relkind != RELKIND_MATVIEW;
	ReleaseSysCache(tuple);
	return !is_permanent_table || schema == get_namespace_oid("quorum", true) ||
		table_keeps_rows_local(relid) || object_is_local(RelationRelationId, relid) ||
		object_is_local(NamespaceRelationId, schema);
}

static void
report_table(Oid relid)
{
	char	   *name = qualified_name_of(relid);

	report_left_behind(psprintf("a change of table %s", name),
					   "The table is neither replicated nor declared local.",
					   "Declare the table local with quorum.keep_rows_local(), or set quorum.ddl "
					   "to \"local\" for this transaction.");
}

/* ---- catalogs ---- */

static bool
catalog_is_of_this_node(Oid catalog)
{
	return catalog == StatisticRelationId || catalog == StatisticExtDataRelationId ||
		catalog == SubscriptionRelationId || catalog == SubscriptionRelRelationId ||
		catalog == ReplicationOriginRelationId || get_rel_relkind(catalog) == RELKIND_TOASTVALUE;
}

/* TRUNCATE resets the counts, so no number of explained rows can cover it. */
static void
check_catalogs(List *truncated)
{
	StringInfoData names = {0};
	bool		has_large_objects = false;
	ListCell   *cell;

	foreach(cell, list_concat_unique_oid(catalogs_unexplained(), truncated))
	{
		Oid			catalog = lfirst_oid(cell);

		if (catalog_is_of_this_node(catalog))
			continue;
		if (names.data == NULL)
			initStringInfo(&names);
		appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "", get_rel_name(catalog));
		has_large_objects |= catalog == LargeObjectRelationId ||
			catalog == LargeObjectMetadataRelationId;
	}
	if (names.data != NULL)
		report_left_behind(psprintf("a change of %s (%s)",
									has_large_objects ? "large objects" : "system catalogs",
									names.data),
						   "The catalogs were written outside of a DDL statement, so the other "
						   "nodes would not get the change.",
						   "Use a DDL statement, or set quorum.ddl to \"local\" for this "
						   "transaction and make the change on each node.");
}

/* ---- the check ---- */

/* Autovacuum and an exiting backend only analyze tables and drop temporary objects. */
static bool
is_checked(void)
{
	return TransactionIdIsValid(GetTopTransactionIdIfAny()) && !am_apply_worker &&
		MyBackendType != B_AUTOVAC_WORKER && !proc_exit_inprogress && in_quorum_database() &&
		database_is_replicated();
}

void
complete_check(void)
{
	List	   *left_behind = NIL;
	List	   *truncated_catalogs = NIL;
	bool		has_catalogs = false;
	ListCell   *cell;

	if (!is_checked())
		return;
	if (!written_counts_are_reliable())
		report(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
			   "a transaction in which track_counts was off",
			   "Without the server's row counts, changes could stay on this node unnoticed.",
			   "Set track_counts to on.");
	if (quorum_ddl == DDL_LOCAL)
		return;
	FOREACH_WRITTEN(written)
	{
		Oid			relid = written_relid(written);

		if (IsCatalogRelationOid(relid))
		{
			has_catalogs = true;
			if (written->truncdropped)
				truncated_catalogs = lappend_oid(truncated_catalogs, relid);
		}
		else if (has_written(written) && !table_may_be_written(relid))
			left_behind = list_append_unique_oid(left_behind, relid);
	}
	foreach(cell, left_behind)
		report_table(lfirst_oid(cell));

	/* A subscription's worker truncates tables without a statement. */
	if (has_catalogs && !IsLogicalWorker())
		check_catalogs(truncated_catalogs);
}
