/*
 * frozen_rows.c
 *	  Refuses to read data that the log does not keep current on this node; see the header.
 *
 * The catalogs stay readable, so that such a table or database can be examined and dropped.  Our own
 * queries pass too.
 *
 * Locks: ACCESS SHARE on pg_db_role_setting, briefly.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/parallel.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_db_role_setting.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/database_state.h"
#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/identity.h"
#include "base/node/workers.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/run_sql.h"
#include "base/util/wait.h"
#include "ipc/proposals/leader_term.h"
#include "transaction/capture/rows/large_objects.h"
#include "transaction/reads/frozen_rows.h"
#include "transaction/sessions/stale_rows.h"
#include "transaction/sessions/writer.h"

#define START_TIMEOUT_MS 10000
#define START_POLL_MS 20

/* A database becomes a frozen copy before its server admits clients, so a session need not look again. */
static bool database_is_current = false;

/* ---- unlogged tables ---- */

/* A transaction that began on the primary has its rows until it ends. */
static bool
is_on_follower(void)
{
	return leader_term_is_elsewhere() && !writer_is_single_primary();
}

/*
 * On a standby, pg_dump omits the rows of unlogged tables, and the workers of other extensions do not
 * run.  Neither expects an error.
 */
static bool
expects_no_rows(void)
{
	return strcmp(application_name, "pg_dump") == 0 || (MyBackendType == B_BG_WORKER && !IsParallelWorker());
}

static void
refuse_if_unlogged(Oid relid)
{
	if (table_is_emptied_at_failover(relid) && database_capture_is_complete() && !expects_no_rows())
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("cannot use unlogged table \"%s\" on a follower", get_rel_name(relid)),
				 errdetail("The rows of an unlogged table are not replicated, so only the leader has them."),
				 errhint("Connect to the leader. To give each node its own rows, call "
						 "quorum.keep_rows_local() there. For a dump, use --no-unlogged-table-data.")));
}

/* ---- copies of other databases ---- */

/* A join marks its copies with this setting.  The session's value does not tell, since clients override it. */
static bool
database_is_read_only(void)
{
	Relation	catalog = table_open(DbRoleSettingRelationId, AccessShareLock);
	bool		is_read_only = false;
	ListCell   *cell;

	foreach(cell, catalog_scan_by_oid(DbRoleSettingRelationId, DbRoleSettingDatidRolidIndexId, NULL,
									  Anum_pg_db_role_setting_setdatabase, MyDatabaseId))
	{
		HeapTuple	row = lfirst(cell);
		bool		is_null;
		Datum		config = column_of_row(row, Anum_pg_db_role_setting_setconfig,
										   RelationGetDescr(catalog), &is_null);
		Datum	   *entries;
		int			count;

		if (is_null || OidIsValid(((Form_pg_db_role_setting) GETSTRUCT(row))->setrole))
			continue;
		deconstruct_array(DatumGetArrayTypeP(config), TEXTOID, -1, false, TYPALIGN_INT,
						  &entries, NULL, &count);
		for (int i = 0; i < count; i++)
			if (strcmp(TextDatumGetCString(entries[i]), "default_transaction_read_only=on") == 0)
				is_read_only = true;
	}
	table_close(catalog, AccessShareLock);
	return is_read_only;
}

/* The first node and independent servers are no copies, so their databases are read-only by choice. */
static bool
server_is_copy(void)
{
	Deadline	deadline = deadline_in_ms(START_TIMEOUT_MS);
	IdentityFile identity;

	/* After a start, shared memory has neither answer at once. */
	if (!identity_exists())
		return false;
	identity_read(&identity);
	if (identity.node_id == FIRST_NODE_ID)
		return false;
	while (database_state() == DATABASE_UNKNOWN)
		if (!wait_until(deadline, START_POLL_MS, WAIT_TURN))
			return !writer_is_multi_primary();
	return !server_is_independent();
}

static void
refuse_if_frozen_copy(void)
{
	const char *name;

	if (quorum_read_consistency != READ_LINEARIZABLE)
		return;
	database_is_current = !database_is_read_only() || !server_is_copy();
	if (database_is_current)
		return;
	name = get_database_name(MyDatabaseId);
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("database \"%s\" is a frozen copy on this node", name),
			 errdetail("The database is not replicated, and is read-only on a node that was copied from "
					   "another server. Changes of the original do not arrive here."),
			 errhint("Connect to the node that has the original, or replicate all databases. "
					 "SET quorum.read_consistency = 'local' reads what this node has. If this is the "
					 "original, set that with ALTER DATABASE.")));
}

/* ---- the checks ---- */

pg_attribute_hot bool
frozen_rows_may_exist(void)
{
	return !am_apply_worker && IsTransactionState() &&
		(in_quorum_database() ? is_on_follower() : !database_is_current) && !sql_is_running();
}

void
frozen_rows_check(Oid relid)
{
	if (relid < FirstNormalObjectId || !frozen_rows_may_exist())
		return;
	if (in_quorum_database())
		refuse_if_unlogged(relid);
	else if (get_rel_persistence(relid) != RELPERSISTENCE_TEMP)
		refuse_if_frozen_copy();
}

pg_attribute_hot void
frozen_rows_note_function(Oid function)
{
	if (large_objects_function_looks_up(function) && frozen_rows_may_exist() && !in_quorum_database())
		refuse_if_frozen_copy();
}
