/*
 * report_standby.c
 *	  Decides whether a server without a known write mode reports itself as a standby; see the header.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relscan.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/former_member.h"
#include "base/node/identity.h"
#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/util/own_locks.h"
#include "base/util/relation_name.h"
#include "ipc/apply/rows_to_keep.h"
#include "ipc/proposals/leader_term.h"
#include "transaction/sessions/report_standby.h"

static bool
mode_is_published(void)
{
	return pg_atomic_read_u32(&LeaderTermShmem->writes) != LEADER_TERM_WRITES_UNKNOWN;
}

static const FormerMember *
record_in_force(void)
{
	return mode_is_published() ? NULL : former_member_get();
}

static const FormerMember *
record_of_database(void)
{
	const FormerMember *record = record_in_force();

	return record != NULL && former_member_had_database(record, MyDatabaseId) ? record : NULL;
}

bool
former_member_reports_standby(void)
{
	const FormerMember *record = record_in_force();

	return record != NULL && record->must_report_standby;
}

bool
database_was_replicated(void)
{
	return record_of_database() != NULL;
}

/* The mode in quorum.write_mode (replica/config/write_mode.h), or LEADER_TERM_WRITES_UNKNOWN. */
static uint32
recorded_write_mode(void)
{
	Oid			relid = relation_in_schema("quorum", "write_mode");
	uint32		mode = LEADER_TERM_WRITES_UNKNOWN;
	Relation	table;
	SysScanDesc scan;

	/* Without the extension, any role may have created a relation of that name. */
	if (!OidIsValid(relid) || !OidIsValid(getExtensionOfObject(RelationRelationId, relid)) ||
		get_rel_relkind(relid) != RELKIND_RELATION || get_atttype(relid, 1) != TEXTOID)
		return mode;

	/* No query, because that would fix the snapshot of the client's transaction. */
	table = table_open(relid, AccessShareLock);
	scan = systable_beginscan(table, InvalidOid, false, NULL, 0, NULL);
	if (HeapTupleIsValid(systable_getnext(scan)))
	{
		bool		is_null;
		Datum		name = slot_getattr(scan->slot, 1, &is_null);

		if (!is_null)
			mode = strcmp(TextDatumGetCString(name), "any") == 0 ? WRITES_ANY : WRITES_LEADER;
	}
	systable_endscan(scan);
	table_close(table, AccessShareLock);
	return mode;
}

/* A new node has recorded no mode yet, but knows the configuration that admitted it. */
static uint32
last_known_write_mode(void)
{
	NodeStatus	status;

	shmem_get_status(&status);
	return rows_to_keep_pending() && status.member_count > 0 ? (uint32) status.writes :
		recorded_write_mode();
}

bool
database_reports_standby(void)
{
	if (mode_is_published())
		return false;
	if (former_member_reports_standby() && database_was_replicated())
		return true;

	/* An instance is replicated only in single-primary mode. */
	if (!in_home_database())
		return own_database_tag() != 0;
	if (identity_exists())
		return last_known_write_mode() != WRITES_ANY;

	/* A clone, a restored backup, or a member that has lost its directory: all refuse writes. */
	return recorded_write_mode() == WRITES_LEADER &&
		(replicated_schemas_exist() || replicated_tables_exist());
}

static bool
wrote_one_of(const List *tables)
{
	ListCell   *cell;

	foreach(cell, list_concat(own_locks_list(RowExclusiveLock), own_locks_list(AccessExclusiveLock)))
		if (list_member_oid(tables, lfirst_oid(cell)))
			return true;
	return false;
}

/* An administrator may have to prepare the database before the rejoin can succeed. */
static const FormerMember *
record_of_rejoin(void)
{
	const FormerMember *record = record_of_database();

	return record != NULL && record->is_rejoining && quorum_ddl != DDL_LOCAL ? record : NULL;
}

pg_attribute_hot void
refuse_write_during_rejoin(void)
{
	const FormerMember *record = record_of_rejoin();

	if (record != NULL && TransactionIdIsValid(GetTopTransactionIdIfAny()) &&
		(record->has_whole_databases || wrote_one_of(record->tables)))
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("this server is rejoining a cluster: the transaction was not committed"),
				 errdetail("The cluster's data is about to replace what the transaction has changed."),
				 errhint("Connect to a member. If quorum.rejoin_cluster() has failed, call it again, "
						 "or abandon the rejoin with quorum.release_server(). To drop a local object "
						 "that blocks the rejoin, first set quorum.ddl to \"local\".")));
}

/* The catalogs and the extension's views stay readable, so that the rejoin can be watched. */
static bool
is_outdated(const FormerMember *record, Oid relid)
{
	if (relid < FirstNormalObjectId || get_rel_persistence(relid) == RELPERSISTENCE_TEMP ||
		get_rel_namespace(relid) == get_namespace_oid("quorum", true))
		return false;
	if (!record->has_whole_databases)
		return list_member_oid(record->tables, relid);

	/* pg_dump queries sequences, and must be able to save what only this server has. */
	return get_rel_relkind(relid) != RELKIND_VIEW && get_rel_relkind(relid) != RELKIND_SEQUENCE;
}

pg_attribute_hot void
refuse_read_during_rejoin(const PlannedStmt *plan)
{
	const FormerMember *record = record_of_rejoin();
	ListCell   *cell;

	if (record == NULL || quorum_read_consistency != READ_LINEARIZABLE)
		return;
	foreach(cell, plan->rtable)
		if (is_outdated(record, lfirst_node(RangeTblEntry, cell)->relid))
			ereport(ERROR,
					(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
					 errmsg("this server is rejoining a cluster, and lacks its latest commits"),
					 errhint("Connect to a member. SET quorum.read_consistency = 'local' reads what "
							 "this server has.")));
}
