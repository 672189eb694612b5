/*
 * registry.c
 *	  The tables that record cluster subscriptions; see the header.
 *
 * A connection string moves between pg_subscription and the rows within one query, so it is never
 * in a statement's text or parameters, which an error or another extension could log.
 *
 * Locks: those of the queries.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/namespace.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/instance.h"
#include "base/catalog/lineage.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/relation_name.h"
#include "ipc/proposals/leader_term.h"
#include "replica/subscriptions/manager.h"
#include "replica/subscriptions/registry.h"
#include "replica/subscriptions/subscriptions.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

#define DEFINITIONS_TABLE "subscription"
#define PROGRESS_TABLE "subscription_progress"

/* Newer options are left out at their defaults, so that an older major version can take over. */
#if PG_VERSION_NUM >= 160000
#define OPTIONS_OF_16 \
	", CASE WHEN NOT s.subpasswordrequired THEN 'password_required = false' END" \
	", CASE WHEN s.subrunasowner THEN 'run_as_owner = true' END" \
	", 'origin = ' || quote_literal(nullif(s.suborigin, 'any'))"
#else
#define OPTIONS_OF_16 ""
#endif
#if PG_VERSION_NUM >= 170000
#define OPTIONS_OF_17 ", CASE WHEN s.subfailover THEN 'failover = true' END"
#else
#define OPTIONS_OF_17 ""
#endif
#define OPTIONS_OF_19 FROM_19_ON( \
	", CASE WHEN s.subretaindeadtuples THEN 'retain_dead_tuples = true' END" \
	", 'max_retention_duration = ' || nullif(s.submaxretention, 0)" \
	", 'wal_receiver_timeout = ' || quote_literal(nullif(s.subwalrcvtimeout, '-1'))")
#define OPTIONS \
	"concat_ws(', ', 'binary = ' || s.subbinary, 'disable_on_error = ' || s.subdisableonerr," \
	" 'synchronous_commit = ' || quote_literal(s.subsynccommit)," \
	" 'streaming = ' || CASE left(s.substream::text, 1)" \
	"  WHEN 'p' THEN 'parallel' WHEN 't' THEN 'on' ELSE 'off' END" OPTIONS_OF_16 OPTIONS_OF_17 OPTIONS_OF_19 ")"

#define DEFINITION_COLUMNS "name, enabled, conninfo, slot_name, publications, options, skip_lsn, comment"
#define DEFINITION_VALUES \
	"s.subname, s.subenabled, s.subconninfo, s.subslotname, s.subpublications, " OPTIONS "," \
	" s.subskiplsn, obj_description(s.oid, 'pg_subscription')"
#define OWNER_COLUMNS "owner, owner_is_superuser"
#define OWNER_VALUES \
	"pg_get_userbyid(s.subowner), (SELECT rolsuper FROM pg_authid WHERE oid = s.subowner)"

/* Takes the subid. */
#define LOCAL_TABLES \
	"(SELECT n.nspname AS schema_name, c.relname AS table_name, sr.* FROM pg_subscription_rel AS sr" \
	" JOIN pg_class AS c ON c.oid = sr.srrelid JOIN pg_namespace AS n ON n.oid = c.relnamespace" \
	" WHERE sr.srsubid = %u)"

/* ---- this node ---- */

int64
current_term(void)
{
	if (writer_is_multi_primary())
		return TERM_MULTI_PRIMARY;
	return (int64) pg_atomic_read_u64(&LeaderTermShmem->held_index);
}

void
registry_catch_up(void)
{
	uint64		read_index;

	if (current_term() == TERM_MULTI_PRIMARY && !read_wait_for_quorum(READ_CHOSEN, &read_index))
		report_no_linearizable_read();
}

char *
sql_node_name(void)
{
	NodeIdentity identity;

	shmem_get_identity(&identity);
	return quote_literal_cstr(identity.node_name);
}

char *
sql_lineage(void)
{
	Lineage		lineage;

	if (!lineage_of_node(&lineage))
		gate_report_no_writes();
	return psprintf("'" INT64_FORMAT "/" INT64_FORMAT "'", lineage.cluster_id, lineage.branch);
}

char *
sql_runs_here(void)
{
	int64		term = current_term();

	/* After a restore or force_new_cluster() the recorded node may not exist any more. */
	if (term == TERM_MULTI_PRIMARY)
		return psprintf("(r.node_name = %s OR r.lineage <> %s)", sql_node_name(), sql_lineage());
	return pstrdup(term != TERM_NONE ? "true" : "false");
}

/* ---- the tables ---- */

static void
set_until_end_of_level(const char *name, const char *value)
{
	(void) set_config_option(name, value, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
}

SqlResult
registry_query(const char *format, ...)
{
	int			level = NewGUCNestLevel();
	StringInfoData sql;
	SqlResult	result;
	int			needed;

	initStringInfo(&sql);
	do
	{
		va_list		arguments;

		va_start(arguments, format);
		needed = appendStringInfoVA(&sql, format, arguments);
		va_end(arguments);
		enlargeStringInfo(&sql, needed);
	} while (needed > 0);

	/* A node without a quorum must still be able to remove its copies and run its own subscriptions. */
	set_until_end_of_level("quorum.read_consistency", "local");
	PushActiveSnapshot(GetTransactionSnapshot());
	result = sql_execute(sql.data, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT});
	PopActiveSnapshot();
	AtEOXact_GUC(true, level);
	pfree(sql.data);
	return result;
}

bool
is_subscription_table(Relation relation)
{
	return RelationGetRelid(relation) == relation_in_schema("quorum", DEFINITIONS_TABLE) ||
		RelationGetRelid(relation) == relation_in_schema("quorum", PROGRESS_TABLE);
}

bool
registry_is_installed(void)
{
	return OidIsValid(relation_in_schema("quorum", "subscription_copy"));
}

bool
registry_is_replicated(void)
{
	Oid			relid = relation_in_schema("quorum", PROGRESS_TABLE);
	const ReplicatedTable *table = OidIsValid(relid) ? replicated_table_by_relid(relid) : NULL;

	return table != NULL && table->state == REPLICATED_TABLE_ACTIVE;
}

bool
registry_can_adopt(void)
{
	return current_term() > 0 && node_has_started() && in_home_database() && replicated_data_exists();
}

void
registry_replicate(void)
{
	int			level;

	if (registry_is_replicated())
		return;
	LockRelationOid(relation_in_schema("quorum", DEFINITIONS_TABLE), ShareRowExclusiveLock);
	if (registry_is_replicated())
		return;
	level = NewGUCNestLevel();
	set_until_end_of_level("client_min_messages", "warning");
	(void) registry_query("SELECT quorum.replicate('quorum." DEFINITIONS_TABLE "'),"
						  " quorum.replicate('quorum." PROGRESS_TABLE "')");
	AtEOXact_GUC(true, level);
}

/* ---- reading ---- */

SubscriptionRole
registry_role_of(Oid subid)
{
	SubscriptionRole role = {0};
	SqlResult	row;

	if (!registry_is_installed())
		return role;
	row = registry_query("SELECT c.id, c.term, (" IS_DUPLICATE ")::int FROM pg_subscription AS s"
						 " LEFT JOIN quorum.subscription_copy AS c ON c.subid = s.oid"
						 " WHERE s.oid = %u", subid);
	role.id = sql_text(&row, 0, 0);
	if (role.id != NULL)
		role.term = strtoi64(sql_text(&row, 0, 1), NULL, 10);
	role.is_duplicate = sql_number(&row, 0, 2) != 0;
	return role;
}

bool
registry_matches(const char *id, Oid subid)
{
	/* If the recorded owner does not exist, the role was renamed from another database. */
	return registry_query("SELECT FROM quorum.subscription AS r, pg_subscription AS s"
						  " WHERE r.id = '%s' AND s.oid = %u AND r.node_name = %s AND r.lineage = %s"
						  " AND (" DEFINITION_COLUMNS ") IS NOT DISTINCT FROM (" DEFINITION_VALUES ")"
						  " AND NOT EXISTS (SELECT FROM pg_authid"
						  "  WHERE rolname = r.owner AND oid <> s.subowner)"
						  " AND NOT EXISTS (SELECT FROM " LOCAL_TABLES " AS t FULL JOIN"
						  "  (SELECT * FROM quorum.subscription_progress"
						  "   WHERE id = '%s' AND NOT " IS_MAIN_PROGRESS ") AS p"
						  "  USING (schema_name, table_name)"
						  "  WHERE p.state IS DISTINCT FROM t.srsubstate)",
						  id, subid, sql_node_name(), sql_lineage(), subid, id).processed > 0;
}

bool
registry_is_adoptable(Oid subid)
{
	/* The rows of local tables could not move with the subscription. */
	return registry_query("SELECT FROM pg_subscription AS s WHERE s.oid = %u AND NOT " IS_COPY
						  " AND s.subname NOT IN (SELECT name FROM quorum.subscription)"
						  " AND NOT " IS_DUPLICATE " AND " HAS_MOVABLE_OPTIONS
						  " AND NOT " HAS_LOCAL_TABLE " AND (%s OR " HAS_REPLICATED_TABLE ")",
						  subid, database_is_replicated() ? "true" : "false").processed > 0;
}

bool
registry_is_streaming(Oid subid)
{
	return registry_query("SELECT FROM pg_stat_subscription"
						  " WHERE subid = %u AND relid IS NULL AND received_lsn IS NOT NULL",
						  subid).processed > 0;
}

void
subscriptions_require_replicated_tables(void)
{
	SqlResult	row;

	if (!registry_is_replicated())
		return;
	row = registry_query("SELECT r.name, t.relid::regclass FROM quorum.subscription AS r"
						 " JOIN quorum.subscription_progress AS p USING (id)"
						 " JOIN pg_namespace AS n ON n.nspname = p.schema_name"
						 " JOIN pg_class AS c ON c.relnamespace = n.oid AND c.relname = p.table_name,"
						 " LATERAL (SELECT c.oid WHERE c.relkind NOT IN ('p', 'S') UNION"
						 "  SELECT relid::oid FROM pg_partition_tree(c.oid) WHERE isleaf) AS t (relid)"
						 " WHERE t.relid NOT IN " REPLICATED_RELIDS " LIMIT 1");
	if (row.row_count > 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("subscription \"%s\" follows the leader, so table \"%s\" must be replicated",
						sql_text(&row, 0, 0), sql_text(&row, 0, 1)),
				 errdetail("After a failover, the new leader would never receive the rows that the "
						   "subscription had written to a local table."),
				 errhint("Remove the table from the subscription, or drop the subscription.")));
}

/* ---- writing ---- */

void
registry_record_definition(const char *id, Oid subid)
{
	(void) registry_query("UPDATE quorum.subscription AS r"
						  " SET (" DEFINITION_COLUMNS ", " OWNER_COLUMNS ")"
						  "  = (" DEFINITION_VALUES ", " OWNER_VALUES "), last_error = NULL"
						  " FROM pg_subscription AS s WHERE r.id = '%s' AND s.oid = %u", id, subid);
}

/* Deletes the progress of the tables that the copy does not have any more. */
static List *
forget_removed_tables(const char *id, Oid subid)
{
	SqlResult	rows = registry_query("WITH gone AS (DELETE FROM quorum.subscription_progress AS p"
									  "  WHERE id = '%s' AND NOT " IS_MAIN_PROGRESS
									  "  AND NOT EXISTS (SELECT FROM " LOCAL_TABLES " AS t"
									  "   WHERE t.schema_name = p.schema_name"
									  "   AND t.table_name = p.table_name) RETURNING sync_slot)"
									  " SELECT sync_slot FROM gone WHERE sync_slot IS NOT NULL",
									  id, subid);
	List	   *slots = NIL;

	for (uint64 i = 0; i < rows.row_count; i++)
		slots = lappend(slots, sql_text(&rows, i, 0));
	return slots;
}

void
registry_record_sequences(const char *id, Oid subid)
{
	(void) registry_query("UPDATE quorum.subscription_progress AS p"
						  " SET state = t.srsubstate, lsn = coalesce(t.srsublsn, '0/0')"
						  " FROM " LOCAL_TABLES " AS t JOIN pg_sequence ON seqrelid = t.srrelid"
						  " WHERE p.id = '%s' AND p.schema_name = t.schema_name"
						  " AND p.table_name = t.table_name AND p.state <> t.srsubstate", subid, id);
}

List *
registry_record_tables(const char *id, Oid subid)
{
	/* Only an adoption finds syncs under way.  These are PostgreSQL's names for origins and slots. */
	(void) registry_query("INSERT INTO quorum.subscription_progress"
						  " SELECT '%s', schema_name, table_name, srsubstate,"
						  "  coalesce(CASE srsubstate WHEN 'f' THEN o.remote_lsn ELSE srsublsn END, '0/0'),"
						  "  CASE WHEN srsubstate IN ('d', 'f') THEN"
						  "   concat('pg_', srsubid, '_sync_', srrelid, '_" UINT64_FORMAT "') END"
						  " FROM " LOCAL_TABLES " AS t LEFT JOIN pg_replication_origin_status AS o"
						  "  ON o.external_id = concat('pg_', srsubid, '_', srrelid)"
						  " WHERE NOT EXISTS (SELECT FROM quorum.subscription_progress AS p"
						  "  WHERE p.id = '%s' AND p.schema_name = t.schema_name"
						  "  AND p.table_name = t.table_name)",
						  id, GetSystemIdentifier(), subid, id);
	registry_record_sequences(id, subid);
	return forget_removed_tables(id, subid);
}

void
registry_adopt(Oid subid)
{
	SqlResult	row = registry_query("INSERT INTO quorum.subscription"
									 " (id, node_name, lineage, " DEFINITION_COLUMNS ", " OWNER_COLUMNS ")"
									 " SELECT gen_random_uuid(), %s, %s, " DEFINITION_VALUES ", " OWNER_VALUES
									 " FROM pg_subscription AS s WHERE s.oid = %u RETURNING id",
									 sql_node_name(), sql_lineage(), subid);
	const char *id = sql_text(&row, 0, 0);

	/* The caller's lock keeps the workers from committing, so the origins do not move. */
	(void) registry_query("INSERT INTO quorum.subscription_progress"
						  " VALUES ('%s', '', '', NULL, coalesce((SELECT remote_lsn"
						  "  FROM pg_replication_origin_status WHERE external_id = 'pg_%u'), '0/0'))",
						  id, subid);
	(void) registry_record_tables(id, subid);
	(void) registry_query("INSERT INTO quorum.subscription_copy VALUES (%u, '%s', " INT64_FORMAT ")",
						  subid, id, current_term());
	subscriptions_count_adoption();
}

List *
registry_forget(const char *id, Oid subid)
{
	List	   *slots = forget_removed_tables(id, InvalidOid);

	(void) registry_query("DELETE FROM quorum.subscription_progress WHERE id = '%s'", id);
	(void) registry_query("DELETE FROM quorum.subscription WHERE id = '%s'", id);
	(void) registry_query("DELETE FROM quorum.subscription_copy WHERE subid = %u", subid);
	return slots;
}

void
registry_forget_dropped_tables(const char *condition)
{
	(void) registry_query("DELETE FROM quorum.subscription_progress AS p USING quorum.subscription AS r"
						  " WHERE r.id = p.id AND %s AND NOT " IS_MAIN_PROGRESS
						  " AND NOT EXISTS (SELECT FROM pg_class AS c"
						  "  JOIN pg_namespace AS n ON n.oid = c.relnamespace"
						  "  WHERE n.nspname = p.schema_name AND c.relname = p.table_name)", condition);
}
