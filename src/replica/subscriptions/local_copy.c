/*
 * local_copy.c
 *	  This node's copies of cluster subscriptions; see the header.
 *
 * The server's commands are called directly.  Through ProcessUtility() they would fire event
 * triggers, and show the connection string to other extensions' hooks.
 *
 * Locks: ACCESS EXCLUSIVE on a subscription that is changed; ACCESS SHARE on a new copy's tables.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_replication_origin.h"
#include "catalog/pg_subscription.h"
#include "catalog/pg_subscription_rel.h"
#include "commands/comment.h"
#include "commands/subscriptioncmds.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parser.h"
#include "replication/logicallauncher.h"
#include "replication/origin.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/pg_lsn.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/util/compat_replication.h"
#include "base/util/internal_identity.h"
#include "replica/subscriptions/local_copy.h"
#include "replica/subscriptions/registry.h"
#include "replica/subscriptions/subscriptions.h"
#include "transaction/capture/checks/catalog_rows.h"

#define RESTORED_NOTE \
	"disabled because the cluster was restored or forced into a new one, and may lack changes " \
	"that it had confirmed to the publisher"

typedef struct Definition
{
	const char *id;
	char	   *name;
	char	   *owner;
	bool		owner_is_superuser;
	bool		enabled;
	char	   *conninfo;
	char	   *slot_name;		/* NULL: none */
	char	   *publications;	/* quoted, with commas */
	char	   *options;
	XLogRecPtr	skip_lsn;
	char	   *comment;
} Definition;

/* ---- origins ---- */

XLogRecPtr
lsn_of_text(const char *text)
{
	return DatumGetLSN(DirectFunctionCall1(pg_lsn_in, CStringGetDatum(text)));
}

static char *
origin_name(Oid subid, Oid relid)
{
	return OidIsValid(relid) ? psprintf("pg_%u_%u", subid, relid) : psprintf("pg_%u", subid);
}

void
local_copy_set_origin(Oid subid, Oid relid, XLogRecPtr lsn)
{
	char	   *name = origin_name(subid, relid);
	ReplOriginId origin = replorigin_by_name(name, true);

	if (origin == InvalidReplOriginId)
		origin = replorigin_create(name);
	if (replorigin_get_progress(origin, false) == lsn)
		return;
	LockRelationOid(ReplicationOriginRelationId, RowExclusiveLock);
	replorigin_advance(origin, lsn, InvalidXLogRecPtr, true, true);
}

/* ---- pg_subscription ---- */

static HeapTuple
copy_of_catalog_row(Oid subid)
{
	HeapTuple	tuple = SearchSysCacheCopy1(SUBSCRIPTIONOID, ObjectIdGetDatum(subid));

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for subscription %u", subid);
	return tuple;
}

/* So that DROP SUBSCRIPTION finds no slot to drop. */
static void
detach_from_publisher(Oid subid)
{
	Relation	catalog = table_open(SubscriptionRelationId, RowExclusiveLock);
	int			column = Anum_pg_subscription_subslotname;
	Datum		value = (Datum) 0;
	bool		is_null = true;
	HeapTuple	tuple = heap_modify_tuple_by_cols(copy_of_catalog_row(subid), RelationGetDescr(catalog),
												  1, &column, &value, &is_null);

	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	table_close(catalog, NoLock);
	RemoveSubscriptionRel(subid, InvalidOid);
	CommandCounterIncrement();
}

/* The caller has locked it. */
static void
remove_copy(Oid subid)
{
	SqlResult	syncs = registry_query("SELECT srrelid FROM pg_subscription_rel"
									   " WHERE srsubid = %u AND srsubstate <> 'r'", subid);
	DropSubscriptionStmt *drop = makeNode(DropSubscriptionStmt);
	InternalIdentity saved;
	CatalogBracket bracket;

	drop->subname = get_subscription_name(subid, false);
	internal_identity_assume(&saved);
	catalog_bracket_open(&bracket);
	detach_from_publisher(subid);
	DropSubscription(drop, false);
	for (uint64 i = 0; i < syncs.row_count; i++)
		replorigin_drop_by_name(origin_name(subid, (Oid) sql_number(&syncs, i, 0)), true, false);
	DeleteComments(subid, SubscriptionRelationId, 0);
	catalog_bracket_close(&bracket);
	internal_identity_restore(&saved);
	(void) registry_query("DELETE FROM quorum.subscription_copy WHERE subid = %u", subid);
}

static Definition
read_definition(const char *id)
{
	SqlResult	row = registry_query("SELECT name, owner, owner_is_superuser::int, enabled::int, conninfo,"
									 " slot_name, array_to_string(ARRAY(SELECT quote_ident(p)"
									 "  FROM unnest(publications) AS p), ', '), %s, skip_lsn, comment"
									 " FROM quorum.subscription WHERE id = '%s'",
									 PG_VERSION_NUM >= 160000 ? "options" :
									 "replace(options, 'streaming = parallel', 'streaming = on')", id);

	return (Definition) {
		.id = id,
		.name = sql_text(&row, 0, 0),
		.owner = sql_text(&row, 0, 1),
		.owner_is_superuser = sql_number(&row, 0, 2) != 0,
		.enabled = sql_number(&row, 0, 3) != 0,
		.conninfo = sql_text(&row, 0, 4),
		.slot_name = sql_text(&row, 0, 5),
		.publications = sql_text(&row, 0, 6),
		.options = sql_text(&row, 0, 7),
		.skip_lsn = lsn_of_text(sql_text(&row, 0, 8)),
		.comment = sql_text(&row, 0, 9)
	};
}

static Oid
owner_here(const Definition *definition)
{
	Oid			owner = get_role_oid(definition->owner, true);

	if (!OidIsValid(owner))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("role \"%s\", the owner of subscription \"%s\", does not exist on this node",
						definition->owner, definition->name),
				 errhint("Create the role on each node.")));
	if (superuser_arg(owner) && !definition->owner_is_superuser)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("role \"%s\", the owner of subscription \"%s\", is a superuser only on this node",
						definition->owner, definition->name),
				 errhint("Give the role the same attributes on each node.")));
	return owner;
}

static Oid
create_unconnected(const Definition *definition)
{
	const char *slot = definition->slot_name != NULL ? quote_literal_cstr(definition->slot_name) : "NONE";
	char	   *text = psprintf("CREATE SUBSCRIPTION %s CONNECTION '' PUBLICATION %s"
								" WITH (connect = false, slot_name = %s, %s)",
								quote_identifier(definition->name), definition->publications, slot,
								definition->options);
	RawStmt    *parsed = linitial_node(RawStmt, raw_parser(text, RAW_PARSE_DEFAULT));
	CreateSubscriptionStmt *create = castNode(CreateSubscriptionStmt, parsed->stmt);
	int			level = NewGUCNestLevel();
	Oid			subid;

	if (OidIsValid(get_subscription_oid(definition->name, true)))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("this node has a subscription of its own that is also named \"%s\"",
						definition->name),
				 errhint("Rename or drop the node's own subscription.")));

	/* The server would warn that the tables have yet to be subscribed. */
	(void) set_config_option("client_min_messages", "error", PGC_SUSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	(void) set_config_option("log_min_messages", "error", PGC_SUSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	create->conninfo = definition->conninfo;
	subid = CreateSubscription(make_parsestate(NULL), create, false).objectId;
	AtEOXact_GUC(true, level);
	CommandCounterIncrement();
	return subid;
}

/* ALTER SUBSCRIPTION would check again what was permitted when the user ran it. */
static void
restore_owner_and_state(Oid subid, Oid owner, const Definition *definition)
{
	Relation	catalog = table_open(SubscriptionRelationId, RowExclusiveLock);
	HeapTuple	tuple = copy_of_catalog_row(subid);
	Form_pg_subscription form = (Form_pg_subscription) GETSTRUCT(tuple);

	form->subowner = owner;
	form->subenabled = definition->enabled;
	form->subskiplsn = definition->skip_lsn;
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	table_close(catalog, NoLock);
	changeDependencyOnOwner(SubscriptionRelationId, subid, owner);
}

static void
restore_tables(Oid subid, const char *id)
{
	SqlResult	rows = registry_query("SELECT schema_name, table_name, state, lsn"
									  " FROM quorum.subscription_progress"
									  " WHERE id = '%s' AND NOT " IS_MAIN_PROGRESS, id);

	for (uint64 i = 0; i < rows.row_count; i++)
	{
		RangeVar   *name = makeRangeVar(sql_text(&rows, i, 0), sql_text(&rows, i, 1), -1);
		Oid			relid = RangeVarGetRelid(name, AccessShareLock, true);
		char		state = sql_text(&rows, i, 2)[0];
		XLogRecPtr	lsn = state == SUBREL_STATE_SYNCDONE || state == SUBREL_STATE_READY ?
			lsn_of_text(sql_text(&rows, i, 3)) : InvalidXLogRecPtr;

		if (!OidIsValid(relid))
			continue;
#if PG_VERSION_NUM >= 170000
		AddSubscriptionRelState(subid, relid, state, lsn, true);
#else
		AddSubscriptionRelState(subid, relid, state, lsn);
#endif
	}
}

/* Leaves the origins at 0.  They are not transactional, so each worker sets its own when it starts. */
static Oid
create_copy(const Definition *definition, Oid owner)
{
	InternalIdentity saved;
	CatalogBracket bracket;
	Oid			subid;

	internal_identity_assume(&saved);
	catalog_bracket_open(&bracket);
	subid = create_unconnected(definition);
	restore_owner_and_state(subid, owner, definition);
	restore_tables(subid, definition->id);
	CreateComments(subid, SubscriptionRelationId, 0, definition->comment);
	catalog_bracket_close(&bracket);
	internal_identity_restore(&saved);
	CommandCounterIncrement();
	return subid;
}

/* ---- following the leader ---- */

/* Of one subscription, or of all if subid is InvalidOid. */
static SqlResult
unwanted_copies(Oid subid, const char *runs_here)
{
	return registry_query("SELECT s.oid, s.subname FROM pg_subscription AS s"
						  " LEFT JOIN quorum.subscription_copy AS c ON c.subid = s.oid"
						  " LEFT JOIN quorum.subscription AS r ON r.id = c.id"
						  " WHERE " IN_THIS_DATABASE " AND %u IN (0, s.oid) AND"
						  " CASE WHEN c.id IS NULL THEN " IS_DUPLICATE
						  " ELSE r.id IS NULL OR r.name <> s.subname OR NOT %s END ORDER BY s.oid",
						  subid, runs_here);
}

static void
remove_unwanted(bool is_member)
{
	SqlResult	copies = unwanted_copies(InvalidOid, is_member ? sql_runs_here() : "false");

	for (uint64 i = 0; i < copies.row_count; i++)
	{
		Oid			subid = (Oid) sql_number(&copies, i, 0);

		LockSharedObject(SubscriptionRelationId, subid, 0, AccessExclusiveLock);
		if (unwanted_copies(subid, is_member ? sql_runs_here() : "false").row_count == 0)
			continue;
		remove_copy(subid);
		ereport(LOG,
				(errmsg("removed this node's copy of subscription \"%s\"", sql_text(&copies, i, 1)),
				 errdetail("The replication slot on the publisher is not affected.")));
	}

	/* pg_upgrade changes the OIDs of subscriptions. */
	(void) registry_query("DELETE FROM quorum.subscription_copy"
						  " WHERE subid NOT IN (SELECT oid FROM pg_subscription)");
}

void
local_copies_remove_unwanted(void)
{
	remove_unwanted(true);
}

static Oid
find_copy(const char *id, bool *is_valid)
{
	SqlResult	row = registry_query("SELECT c.subid, (c.term = " INT64_FORMAT ")::int"
									 " FROM quorum.subscription_copy AS c"
									 " JOIN pg_subscription AS s ON s.oid = c.subid WHERE c.id = '%s'",
									 current_term(), id);
	Oid			subid = (Oid) sql_number(&row, 0, 0);

	*is_valid = sql_number(&row, 0, 1) != 0 && registry_matches(id, subid);
	return subid;
}

static Oid
create_copy_from_rows(const char *id)
{
	Definition	definition = read_definition(id);
	Oid			subid = create_copy(&definition, owner_here(&definition));

	registry_forget_dropped_tables(psprintf("r.id = '%s'", id));
	ereport(LOG, (errmsg("taking over subscription \"%s\"", definition.name)));
	return subid;
}

/* Why a valid copy does not run, or NULL. */
static const char *
obstacle(bool was_restored)
{
	if (was_restored)
		return RESTORED_NOTE;
	return max_logical_replication_workers == 0 ? "max_logical_replication_workers is 0" : NULL;
}

Oid
local_copy_take_over(const char *id)
{
	bool		is_valid;
	Oid			subid = find_copy(id, &is_valid);
	SqlResult	row;
	bool		was_restored;

	if (is_valid)
		return subid;
	if (OidIsValid(subid))
		LockSharedObject(SubscriptionRelationId, subid, 0, AccessExclusiveLock);

	/* The row's lock keeps out other takeovers, and the commit fails unless the term still lasts. */
	row = registry_query("UPDATE quorum.subscription AS r SET node_name = %s WHERE id = '%s' AND %s"
						 " RETURNING name, ((enabled AND lineage <> %s) OR"
						 "  (NOT enabled AND last_error IS NOT DISTINCT FROM '" RESTORED_NOTE "'))::int",
						 sql_node_name(), id, sql_runs_here(), sql_lineage());
	if (row.row_count == 0)
		return InvalidOid;
	subid = find_copy(id, &is_valid);
	if (is_valid)
		return subid;
	was_restored = sql_number(&row, 0, 1) != 0;
	(void) registry_query("UPDATE quorum.subscription SET lineage = %s, enabled = enabled AND %s"
						  " WHERE id = '%s'", sql_lineage(), was_restored ? "false" : "true", id);
	if (OidIsValid(subid))
		LockSharedObject(SubscriptionRelationId, subid, 0, AccessExclusiveLock);
	if (OidIsValid(subid) && !registry_matches(id, subid))
	{
		remove_copy(subid);
		subid = InvalidOid;
	}
	if (!OidIsValid(subid))
		subid = create_copy_from_rows(id);
	(void) registry_query("DELETE FROM quorum.subscription_copy WHERE id = '%s'", id);
	(void) registry_query("INSERT INTO quorum.subscription_copy VALUES (%u, '%s', " INT64_FORMAT ")",
						  subid, id, current_term());

	/* Another major version may have spelled the options differently. */
	registry_record_definition(id, subid);
	if (!registry_matches(id, subid))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("a table of subscription \"%s\" was renamed during its takeover",
						sql_text(&row, 0, 0)),
				 errhint("Retry the transaction.")));
	if (obstacle(was_restored) != NULL)
	{
		(void) registry_query("UPDATE quorum.subscription SET last_error = '%s' WHERE id = '%s'",
							  obstacle(was_restored), id);
		ereport(WARNING,
				(errmsg("subscription \"%s\" does not run: %s", sql_text(&row, 0, 0),
						obstacle(was_restored))));
	}
	ApplyLauncherWakeupAtCommit();
	return subid;
}

/* ---- leaving the cluster ---- */

static void
keep_as_own(const char *id, Departure departure)
{
	Definition	definition = read_definition(id);
	Oid			owner = get_role_oid(definition.owner, true);
	SqlResult	rows;
	Oid			subid;

	/* An unfit owner must not keep the node from leaving. */
	if (!OidIsValid(owner) || (superuser_arg(owner) && !definition.owner_is_superuser))
	{
		owner = BOOTSTRAP_SUPERUSERID;
		departure = DEPARTURE_IN_DOUBT;
	}
	if (departure == DEPARTURE_IN_DOUBT && definition.slot_name != NULL)
	{
		ereport(WARNING,
				(errmsg("subscription \"%s\" is disabled, and detached from replication slot \"%s\"",
						definition.name, definition.slot_name),
				 errdetail("The cluster may still use the slot, or may have read further than this server."),
				 errhint("If neither is so, set the subscription's slot_name again and enable it.")));
		definition.enabled = false;
		definition.slot_name = NULL;
	}
	subid = create_copy(&definition, owner);
	rows = registry_query("SELECT lsn FROM quorum.subscription_progress"
						  " WHERE id = '%s' AND " IS_MAIN_PROGRESS, id);
	local_copy_set_origin(subid, InvalidOid, lsn_of_text(sql_text(&rows, 0, 0)));

	/* Without the rows, a table sync looks for its slot under the new OID. */
	rows = registry_query("SELECT table_name, sync_slot, (state = 'f')::int"
						  " FROM quorum.subscription_progress WHERE id = '%s' AND sync_slot IS NOT NULL", id);
	for (uint64 i = 0; i < rows.row_count; i++)
		ereport(WARNING,
				(errmsg("subscription \"%s\" leaves replication slot \"%s\" on the publisher",
						definition.name, sql_text(&rows, i, 1)),
				 sql_number(&rows, i, 2) == 0 ? 0 :
				 errdetail("Table \"%s\" had not caught up after its copy. Remove it from the "
						   "subscription, empty it, and add it again.", sql_text(&rows, i, 0)),
				 errhint("Drop the slot there, unless the cluster still runs the subscription.")));
	ApplyLauncherWakeupAtCommit();
}

void
subscriptions_stop(void)
{
	remove_unwanted(false);
}

void
subscriptions_leave_cluster(Departure departure)
{
	SqlResult	ids = registry_query("SELECT id FROM quorum.subscription");

	for (uint64 i = 0; i < ids.row_count && departure != DEPARTURE_OTHERS_GO_ON; i++)
		keep_as_own(sql_text(&ids, i, 0), departure);
	(void) registry_query("DELETE FROM quorum.subscription_progress");
	(void) registry_query("DELETE FROM quorum.subscription");
}
