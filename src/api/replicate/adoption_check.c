/*
 * adoption_check.c
 *	  quorum.adoption_check(), and the same checks for the adoption itself.
 *
 * Runs in a client backend, also before the server is a member and on a standby.  Must never write.
 * The checks are those of quorum.replicate_database().  Each runs in a subtransaction, as if the
 * database were replicated, and its error becomes a row.
 *
 * Locks: ACCESS SHARE on partitioned tables, and on a table while its indexes are tried.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "commands/dbcommands.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/tuplestore.h"

#include "api/replicate/adoption_check.h"
#include "api/replicate/schema_check.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/attempt.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "schema/common/schema_tables.h"
#include "schema/dump/schema_dump.h"
#include "schema/dump/script_details.h"
#include "schema/extensions/extension_limits.h"
#include "schema/relations/local_rows.h"
#include "tables/indexes/index_damage.h"
#include "transaction/capture/checks/index_check.h"
#include "transaction/remote/node_check.h"

#define COLUMNS 4

PG_FUNCTION_INFO_V1(quorum_adoption_check);

/* Raises an error for the first item that it refuses. */
typedef void (*Check) (const List *items);
typedef char *(*NameOfItem) (void *item);

/* ---- running a check ---- */

static void
add_row(ReturnSetInfo *result, const char *severity, const char *object, const char *problem, const char *remedy)
{
	const char *texts[COLUMNS] = {severity, object, problem, remedy};
	Datum		values[COLUMNS];
	bool		nulls[COLUMNS];

	for (int i = 0; i < COLUMNS; i++)
	{
		nulls[i] = texts[i] == NULL;
		values[i] = nulls[i] ? (Datum) 0 : CStringGetTextDatum(texts[i]);
	}
	tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
}

static ErrorData *
try_check(Check check, const List *items)
{
	ErrorData  *volatile error = NULL;
	Attempt		attempt;

	attempt_begin(&attempt);
	PG_TRY();
	{
		check(items);
		replicated_schemas_assume_database(false);
		attempt_take_back(&attempt);
	}
	PG_CATCH();
	{
		replicated_schemas_assume_database(false);
		error = attempt_failed(&attempt);
	}
	PG_END_TRY();
	return error;
}

/* A cancel or a lock timeout says nothing about the object. */
static bool
is_finding(const ErrorData *error)
{
	int			category = ERRCODE_TO_CATEGORY(error->sqlerrcode);

	return category != ERRCODE_OPERATOR_INTERVENTION && category != ERRCODE_TRANSACTION_ROLLBACK &&
		error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE;
}

/* Without a result, the first error is raised. */
static void
run_check(ReturnSetInfo *result, Check check, List *items, NameOfItem name_of)
{
	ErrorData  *error = try_check(check, items);
	int			half = list_length(items) / 2;

	if (error == NULL)
		return;
	if (result == NULL || !is_finding(error))
		ReThrowError(error);
	if (half > 0)
	{
		/* Bisect, so that many objects with few problems need few subtransactions. */
		run_check(result, check, list_truncate(list_copy(items), half), name_of);
		run_check(result, check, list_copy_tail(items, half), name_of);
		return;
	}
	add_row(result, "error", items != NIL ? name_of(linitial(items)) : get_database_name(MyDatabaseId),
			error->detail != NULL ? psprintf("%s. %s", error->message, error->detail) : error->message,
			error->hint);
}

static char *
name_itself(void *name)
{
	return name;
}

static char *
name_of_object(void *object)
{
	return getObjectIdentity(object, true);
}

/* ---- the checks ---- */

static void
check_extensions(const List *none)
{
	extensions_check_supported();
}

static void
check_objects(const List *objects)
{
	replicated_schemas_assume_database(true);
	schema_check_objects(objects);
}

static void
check_local_rows(const List *none)
{
	replicated_schemas_assume_database(true);
	local_rows_check_neighbors();
}

/* The adoption needs no dump, but a logical join and every resync will. */
static void
check_dump(const List *none)
{
	(void) schema_dump_roles();
}

static void
check_indexes(const List *tables)
{
	ListCell   *cell;

	foreach(cell, tables)
	{
		Relation	table = try_table_open(((ObjectAddress *) lfirst(cell))->objectId, AccessShareLock);

		if (table == NULL)
			continue;
		index_check_sample(table);
		table_close(table, AccessShareLock);
	}
}

/* Takes one table, because bisecting would read the indexes again and again. */
static void
check_unique_indexes(const List *one_table)
{
	Relation	table = try_table_open(((ObjectAddress *) linitial(one_table))->objectId, AccessShareLock);

	if (table == NULL)
		return;
	index_damage_refuse(table);
	table_close(table, AccessShareLock);
}

static List *
tables_with_index(const char *condition)
{
	List	   *relids = internal_query_oids(psprintf("SELECT DISTINCT indrelid FROM pg_index WHERE %s",
													  condition));
	List	   *tables = NIL;
	ListCell   *cell;

	foreach(cell, schema_tables_to_adopt(relids))
	{
		ObjectAddress *table = palloc(sizeof(ObjectAddress));

		ObjectAddressSet(*table, RelationRelationId, lfirst_oid(cell));
		tables = lappend(tables, table);
	}
	return tables;
}

static void
check_definitions(ReturnSetInfo *result)
{
	run_check(result, check_extensions, NIL, NULL);
	run_check(result, schema_refuse_marked_tables, schema_marked_tables(InvalidOid), name_itself);
	run_check(result, check_objects, schema_objects(InvalidOid), name_of_object);
	run_check(result, check_local_rows, NIL, NULL);
	run_check(result, schema_refuse_event_triggers, schema_replica_event_triggers(), name_itself);
}

static void
check_all(ReturnSetInfo *result)
{
	ListCell   *cell;

	check_definitions(result);
	run_check(result, check_dump, NIL, NULL);
	run_check(result, check_indexes, tables_with_index("indexprs IS NOT NULL OR indpred IS NOT NULL"),
			  name_of_object);
	foreach(cell, tables_with_index("indisunique"))
		run_check(result, check_unique_indexes, list_make1(lfirst(cell)), name_of_object);
}

void
adoption_check_all(void)
{
	check_all(NULL);
}

void
adoption_check_definitions(void)
{
	check_definitions(NULL);
}

/* ---- what is only reported ---- */

static const char schemas_query[] =
	"SELECT 'error', quote_ident(schema_name), 'the schema is already replicated',"
	" 'Call quorum.unreplicate_schema(), and drop its copies on the other nodes.'"
	" FROM quorum.replicated_schema";

static const char warnings_query[] =
	"SELECT 'warning', current_database()::text, 'the cluster has several members, so all rows would go"
	" through the log while writes are blocked', 'Adopt the database before other nodes join.'"
	" WHERE (SELECT count(*) FROM quorum.nodes) > 1"
	" UNION ALL SELECT 'warning', 'process ' || pid, 'its transaction has been writing for more than a"
	" minute, and the adoption waits for it', 'Let it finish, or end it.' FROM pg_stat_activity"
	" WHERE datname = current_database() AND backend_xid IS NOT NULL AND pid <> pg_backend_pid()"
	" AND xact_start < clock_timestamp() - interval '1 minute'"
	" UNION ALL SELECT 'warning', gid, 'the adoption waits for this prepared transaction',"
	" 'Commit it or roll it back.' FROM pg_prepared_xacts WHERE database = current_database()"
	" UNION ALL SELECT 'warning', 'max_prepared_transactions', 'a transaction that uses replicated tables"
	" cannot be prepared', 'Make sure that the application does not use two-phase commit.'"
	" WHERE current_setting('max_prepared_transactions') <> '0'";

/* Physical copies have such triggers, so they do not prevent the adoption. */
static void
warn_of_triggers(ReturnSetInfo *result)
{
	List	   *tables = script_details_tables_with_tied_triggers("");
	ListCell   *cell;

	foreach(cell, tables)
		add_row(result, "warning", lfirst(cell),
				"an extension has tied an internal trigger to another table, which only a physical copy preserves",
				"Add nodes with quorumctl join or from a base backup.");
}

/*
 * Before the adoption the view also lists what the adoption will replicate.  Tables that keep only
 * their rows local are not told apart from those yet.
 */
static const char local_query[] =
	"SELECT 'local', object, kind || ': ' || reason, NULL FROM quorum.unreplicated_objects"
	" WHERE reason IN ('declared local', 'the schema is local', 'another database', 'each server has its own')"
	" UNION ALL SELECT 'local', c.oid::regclass::text,"
	" CASE WHEN l.objoid IS NULL THEN 'rows: unlogged' ELSE 'rows: keep_rows_local() was called' END,"
	" CASE WHEN l.objoid IS NULL THEN 'A failover empties the table. To replicate its rows, run ALTER TABLE"
	" ... SET LOGGED.' ELSE 'To replicate its rows, call quorum.replicate_rows().' END"
	" FROM pg_class AS c LEFT JOIN pg_seclabel AS l ON l.objoid = c.oid AND l.classoid = c.tableoid"
	" AND l.provider = '" CLUSTER_LABEL_PROVIDER "' AND l.label = '" LOCAL_ROWS_LABEL "'"
	" WHERE c.relkind = 'r' AND (c.relpersistence = 'u' OR l.objoid IS NOT NULL)"
	" AND " IS_WANTED("c.relnamespace");

static void
add_rows(ReturnSetInfo *result, const char *query)
{
	List	   *texts = schema_query_texts(query, InvalidOid);

	for (int i = 0; i < list_length(texts); i += COLUMNS)
		add_row(result, list_nth(texts, i), list_nth(texts, i + 1), list_nth(texts, i + 2), list_nth(texts, i + 3));
}

Datum
quorum_adoption_check(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;

	require_shared_state();
	InitMaterializedSRF(fcinfo, 0);
	if (!database_is_replicated())
	{
		if (!pgstat_track_counts)
			add_row(result, "error", "track_counts",
					"replicated tables cannot be written while track_counts is off", "Set track_counts to on.");
		add_rows(result, schemas_query);

		/* The tables of such a schema would all be reported as replicated individually. */
		if (!replicated_schemas_exist())
			check_all(result);
		add_rows(result, warnings_query);
		warn_of_triggers(result);
	}
	add_rows(result, local_query);
	return (Datum) 0;
}
