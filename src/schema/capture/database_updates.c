/*
 * database_updates.c
 *	  Replicates or refuses a query that has written pg_database directly; see the header.
 *
 * Locks: those of ALTER DATABASE.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/sysattr.h"
#include "access/xact.h"
#include "catalog/pg_database.h"
#include "executor/executor.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

#include "base/catalog/instance.h"
#include "base/util/catalog_scan.h"
#include "base/util/run_sql.h"
#include "schema/capture/catalog_updates.h"
#include "schema/capture/database_updates.h"
#include "schema/common/ddl_effects.h"
#include "transaction/capture/rows/written_tables.h"

/* The member that stands for a column in the executor's set of updated columns. */
#define COLUMN(name) (Anum_pg_database_##name - FirstLowInvalidHeapAttributeNumber)

/* The rows (Form_pg_database) of replicated databases that the query has written. */
static List *
written_databases(const EState *query)
{
	List	   *databases = NIL;
	ListCell   *cell;

	foreach(cell, catalog_scan(DatabaseRelationId, InvalidOid, SnapshotSelf, 0, NULL))
	{
		HeapTuple	row = lfirst(cell);

		if (TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row->t_data)) &&
			HeapTupleHeaderGetCmin(row->t_data) >= query->es_output_cid &&
			database_name_is_shared(((Form_pg_database) GETSTRUCT(row))->oid))
			databases = lappend(databases, GETSTRUCT(row));
	}
	return databases;
}

/* Is each of the columns either this node's own, or set by an option of ALTER DATABASE? */
static bool
are_supported(const Bitmapset *columns)
{
	static const int supported[] = {
		COLUMN(datfrozenxid), COLUMN(datminmxid), COLUMN(dattablespace), COLUMN(datcollversion),
		COLUMN(datallowconn), COLUMN(datistemplate), COLUMN(datconnlimit)
	};
	Bitmapset  *others = bms_copy(columns);

	for (int i = 0; i < lengthof(supported); i++)
		others = bms_del_member(others, supported[i]);

	/* If only one database is replicated, each node has its own name for it. */
	if (!instance_is_replicated())
		others = bms_del_member(others, COLUMN(datname));
	return bms_is_empty(others);
}

/* Also for a value that was already set here: another node may have a different one. */
static void
alter_database(const FormData_pg_database *database, const Bitmapset *columns)
{
	StringInfoData options;

	initStringInfo(&options);

	/* As with ALTER DATABASE, whether quorum.database allows connections is up to each node. */
	if (bms_is_member(COLUMN(datallowconn), columns) && tagged_database_by_oid(database->oid) != NULL)
		appendStringInfo(&options, " ALLOW_CONNECTIONS %s", database->datallowconn ? "true" : "false");
	if (bms_is_member(COLUMN(datistemplate), columns))
		appendStringInfo(&options, " IS_TEMPLATE %s", database->datistemplate ? "true" : "false");
	if (bms_is_member(COLUMN(datconnlimit), columns))
		appendStringInfo(&options, " CONNECTION LIMIT %d", database->datconnlimit);
	if (options.len > 0)
		run_sql(psprintf("ALTER DATABASE %s%s", quote_identifier(NameStr(database->datname)),
						 options.data));
}

void
database_updates_replicate(ResultRelInfo *result, EState *query)
{
	const Bitmapset *columns = ExecGetUpdatedCols(result, query);
	RowCounts	written = written_rows_of(DatabaseRelationId);
	List	   *databases;
	ListCell   *cell;

	/* After such a change, the rows no longer tell whether it concerned a replicated database. */
	if (written.inserted > 0 || written.deleted > 0 || bms_is_member(COLUMN(oid), columns))
	{
		catalog_updates_report(DatabaseRelationId, NULL);
		return;
	}
	databases = written_databases(query);
	if (databases != NIL && !are_supported(columns))
	{
		catalog_updates_report(DatabaseRelationId,
							   "An UPDATE of a replicated database's row is replicated only for the "
							   "columns datallowconn, datconnlimit and datistemplate.");
		return;
	}
	foreach(cell, databases)
		alter_database(lfirst(cell), columns);
}
