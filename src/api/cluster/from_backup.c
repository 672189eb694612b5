/*
 * from_backup.c
 *	  quorum.create_cluster_from_backup(): turns a server restored from a node's backup into the
 *	  first node of a new cluster.
 *
 * Runs in a client backend.  A backup contains the tables and their IDs, but neither the journal
 * nor the node identity, so the server belongs to no cluster and knows no address of its former
 * one.  Must never change that: the new cluster gets its own ID, which all other clusters reject.
 *
 * Invariants
 *	 1. The new log starts after any index that the former cluster can have reached since the
 *		backup.  So a log index (a fencing token, or an index that a client recorded) is never
 *		reused, and a question about an earlier index is answered with "no longer known".
 *	 2. The new cluster has a generation.  So it does not accept the tables of another restored
 *		server as they are (join.c).  That server may come from a cluster whose history has
 *		diverged, which the log position of its tables does not reveal.
 *
 * Locks: see membership.c.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "api/cluster/commits_in_doubt.h"
#include "api/cluster/membership.h"
#include "api/cluster/set_writes.h"
#include "base/catalog/instance.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/internal_query.h"
#include "ipc/positions/early_commits.h"
#include "transaction/remote/node_check.h"

/*
 * The new log starts at a multiple of this.  The gap fits in the 32 bits that a write set has for a
 * distance between indexes (docs/internals/PROTOCOL.md).
 */
#define LOG_INDEX_GAP UINT64CONST(1000000000)

PG_FUNCTION_INFO_V1(quorum_create_cluster_from_backup);

static void
refuse_new_database(void)
{
	if (!database_has_remains())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this database is not from a backup of a cluster's node"),
				 errdetail("The database has no replicated tables."),
				 errhint("Use quorum.create_cluster() instead.")));
}

/* Rejects a table that quorum.replicate() was still copying, since it may be incomplete. */
static void
check_table(Oid relid)
{
	const ReplicatedTable *table = replicated_table_by_relid(relid);

	if (table == NULL || get_rel_name(relid) == NULL)
		return;
	if (table->state != REPLICATED_TABLE_ACTIVE)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("quorum.replicate() was still copying table \"%s\" at the recovery target",
						get_rel_name(relid)),
				 errhint("Restore the backup to another recovery target.")));
	if (table->quarantined_index != 0)
		ereport(WARNING,
				(errmsg("table \"%s\" was known to differ from the other nodes' copies when the "
						"backup was taken", get_rel_name(relid)),
				 errhint("Use a backup of another node if you have one.")));
}

static uint64
first_log_index(void)
{
	uint64		position =
		strtou64(internal_query_value("SELECT applied_index FROM quorum.position", 0, NULL, NULL), NULL, 10);

	return (position / LOG_INDEX_GAP + 2) * LOG_INDEX_GAP;
}

static WritesMode
choose_write_mode(const char *argument)
{
	char	   *recorded;

	if (strcmp(argument, "unchanged") != 0)
		return writes_mode_of(argument);
	recorded = internal_query_value("SELECT writes FROM quorum.write_mode", 0, NULL, NULL);
	if (recorded != NULL)
		return writes_mode_of(recorded);
	ereport(WARNING,
			(errmsg("the backup does not record the write mode of its cluster"),
			 errdetail("The backup was taken before the extension was updated to version 1.2."),
			 errhint("For single-primary mode, call quorum.set_writes('leader').")));
	return WRITES_ANY;
}

Datum
quorum_create_cluster_from_backup(PG_FUNCTION_ARGS)
{
	char	   *node_name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	char	   *conninfo = text_to_cstring(PG_GETARG_TEXT_PP(1));
	WritesMode	writes;

	begin_first_node(node_name, conninfo);
	refuse_new_database();
	replicated_tables_visit(check_table);
	writes = choose_write_mode(text_to_cstring(PG_GETARG_TEXT_PP(2)));
	set_writes_check_mode(writes);
	if (writes == WRITES_ANY && instance_is_replicated())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a backup of a replicated instance needs single-primary mode"),
				 errhint("Call the function with writes => 'leader'.")));
	commits_in_doubt_roll_back();
	early_commits_forget();
	create_first_node(node_name, conninfo, first_log_index());
	if (writes != WRITES_ANY)
		set_writes(writes);
	ereport(NOTICE, (errmsg("the write mode of the new cluster is \"%s\"", writes_mode_name(writes))));
	PG_RETURN_VOID();
}
