/*
 * from_backup.c
 *	  quorum.create_cluster_from_backup(): an instance that was restored from a backup of a node becomes the first node of a new cluster.
 *
 * Runs in a client backend.  A backup has the tables and their numbers, but neither journal nor identity, so the instance belongs to nobody and knows no
 * address of the cluster that it comes from.  Must never change that: the new cluster has an id of its own, which all others refuse.
 *
 * Invariants
 *	 1. The new log begins behind all that the earlier cluster can have written since the backup.  So a place in its log (a lock's token, an index that a client has
 *		noted) is never given out again, and what somebody asks about the earlier ones is answered with "no longer known".
 *	 2. The new cluster has a generation.  So it takes in no other restored instance with its tables as they are (join.c): that may come from a cluster that
 *		went on in another way, which their position does not tell.
 *
 * Locks: see membership.c.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "api/cluster/membership.h"
#include "api/cluster/one_writer.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/internal_query.h"
#include "transaction/remote/node_check.h"

/* The new log begins at a multiple of this; the distance fits the 32 bits that a write set has for one (docs/internals/PROTOCOL.md). */
#define PLACES_LEFT_OUT UINT64CONST(1000000000)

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

/* quorum.replicate() was under way when the backup was made: what of the table is here is not known to be all. */
static void
check_table(Oid relid)
{
	const ReplicatedTable *table = replicated_table_by_relid(relid);

	if (table == NULL || get_rel_name(relid) == NULL)
		return;
	if (table->state != REPLICATED_TABLE_ACTIVE)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("quorum.replicate() was still copying table \"%s\" at the recovery target", get_rel_name(relid)),
				 errhint("Restore the backup to another recovery target.")));
	if (table->quarantined_index != 0)
		ereport(WARNING,
				(errmsg("table \"%s\" was known to differ from the other nodes' copies when the backup was taken", get_rel_name(relid)),
				 errhint("Use a backup of another node if you have one.")));
}

static uint64
first_place(void)
{
	uint64		position = strtou64(internal_query_value("SELECT applied_index FROM quorum.position", 0, NULL, NULL), NULL, 10);

	return (position / PLACES_LEFT_OUT + 2) * PLACES_LEFT_OUT;
}

/* The default of the argument is 'unchanged' from extension 1.2 on, and 'any' before. */
static WritesMode
choose_write_mode(const char *argument)
{
	char	   *recorded = NULL;

	if (strcmp(argument, "unchanged") != 0)
		return writes_mode_of(argument);
	if (internal_query_value("SELECT to_regclass('quorum.write_mode')", 0, NULL, NULL) != NULL)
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
	create_first_node(node_name, conninfo, first_place());
	if (writes != WRITES_ANY)
		one_writer_set(writes);
	ereport(NOTICE, (errmsg("the write mode of the new cluster is \"%s\"", writes_mode_name(writes))));
	PG_RETURN_VOID();
}
