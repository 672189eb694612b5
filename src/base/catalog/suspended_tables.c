/*
 * suspended_tables.c
 *	  Reads and changes quorum.suspended_table and quorum.suspended_key; see the header.
 *
 * Locks: SHARE ROW EXCLUSIVE on a table that is frozen or released.
 */
#include "postgres.h"

#include "commands/trigger.h"
#include "port/atomics.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "base/catalog/extension_version.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"

bool		transaction_is_upgrade = false;

static volatile bool *expects_resumption = NULL;

const SharedArea suspension_area = {
	.name = "pg_quorum suspension",
	.pointer = (void *) &expects_resumption,
	.size = sizeof(bool)
};

#define NAMED_RELIDS \
	"SELECT c.oid FROM quorum.suspended_table JOIN pg_class AS c ON c.oid = relation WHERE table_name <> ''"

/* Those, and the local tables that they reference.  The argument is a condition on the foreign key. */
#define REACHED_RELIDS \
	"WITH RECURSIVE reached (oid) AS (" NAMED_RELIDS " UNION SELECT confrelid" \
	" FROM reached JOIN pg_constraint ON conrelid = reached.oid AND contype = 'f'" \
	" WHERE confrelid NOT IN (SELECT relation FROM quorum.replicated_table) AND %s)" \
	" SELECT oid FROM reached ORDER BY 1"

static const char *const reference_conditions[] = {
	[REFERENCED_NONE] = "false",
	[REFERENCED_NEW] =			/* OIDs wrap around */
	"EXISTS (SELECT FROM quorum.suspended_table WHERE (confrelid::int8 - newest_oid::int8) & 2147483648 = 0)",
	[REFERENCED_ALL] = "true"
};

/*
 * Adds the present name of each table in the record, and the present table of each name.  A resumption
 * that is deleting the record is waited for, so that no new row outlasts it.
 */
static const char follow_names_query[] =
	"INSERT INTO quorum.suspended_table"
	" SELECT hashtextextended(format('%s %I.%I', c.oid, nspname, relname), 0) | (1::int8 << 63),"
	"  c.oid, nspname, relname, newest_oid, '', '', is_stale"
	" FROM quorum.suspended_table AS s"
	" JOIN pg_class AS c ON c.oid = ANY (ARRAY[relation, (SELECT t.oid FROM pg_class AS t"
	"  JOIN pg_namespace AS m ON m.oid = t.relnamespace"
	"  WHERE m.nspname = schema_name AND t.relname = table_name AND t.relkind IN ('r', 'p'))]::oid[])"
	" JOIN pg_namespace AS n ON n.oid = relnamespace"
	" WHERE table_name <> '' AND c.oid NOT IN (SELECT relation FROM quorum.replicated_table)"
	" AND (c.oid, nspname, relname) NOT IN (SELECT relation, schema_name, table_name FROM quorum.suspended_table)"
	" FOR SHARE OF s ON CONFLICT DO NOTHING RETURNING 1";

/* The same for the referenced table $1.  It is as stale as the others, which the upgrade may have copied into it. */
static const char add_referenced_query[] =
	"INSERT INTO quorum.suspended_table SELECT -$1::int8, $1, '', '', newest_oid, '', '', is_stale"
	" FROM quorum.suspended_table WHERE table_id >= 0 LIMIT 1 FOR SHARE ON CONFLICT DO NOTHING";

static const char unfrozen_query[] =
	"SELECT DISTINCT c.oid FROM quorum.suspended_table JOIN pg_class AS c ON c.oid = relation"
	" WHERE relkind IN ('r', 'p') AND NOT EXISTS (SELECT FROM pg_trigger"
	"  WHERE tgrelid = c.oid AND tgname = '" COPY_TRIGGER_NAME "' AND tgenabled = 'A') ORDER BY 1";

/* Writes an expression for the hash of the primary key of table $1, whose alias is $2. */
static const char key_hash_query[] =
	"SELECT format('hashtextextended(ROW(%s)::text, 0)', string_agg(format('%I.%I', $2, attname), ', ' ORDER BY n))"
	" FROM pg_constraint, unnest(conkey) WITH ORDINALITY AS k (attnum, n) JOIN pg_attribute USING (attnum)"
	" WHERE conrelid = $1 AND contype = 'p' AND attrelid = $1";

/* Are the keys of table $1 noted?  Release 1.5, which left checksums, noted them at the suspension. */
static const char keys_are_noted_query[] =
	"SELECT own_checksum <> '' OR EXISTS (SELECT FROM quorum.suspended_key WHERE relation = $1)"
	" FROM quorum.suspended_table WHERE relation = $1 AND table_id >= 0";

/* Returns the first value of the result, or NULL.  The statement may use the relation as $1. */
static char *
run_for(const char *sql, Oid relid)
{
	SqlResult	result = sql_execute(sql, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT,
									 .parameters = {OID_PARAMETER(relid)}});

	return sql_text(&result, 0, 0);
}

static char *
run(const char *sql)
{
	return run_for(sql, InvalidOid);
}

/* ---- questions ---- */

bool
suspended_tables_exist(void)
{
	return suspended_tables_first_id() != 0;
}

bool
suspended_table_has_id(uint64 table_id)
{
	return run(psprintf("SELECT 1 FROM quorum.suspended_table WHERE table_id = " INT64_FORMAT, (int64) table_id)) != NULL;
}

uint64
suspended_tables_first_id(void)
{
	char	   *id = run("SELECT min(table_id) FROM quorum.suspended_table WHERE table_id >= 0");

	return id != NULL ? (uint64) strtoi64(id, NULL, 10) : 0;
}

List *
suspended_tables_list(ReferencedTables referenced)
{
	return internal_query_oids(psprintf(REACHED_RELIDS, reference_conditions[referenced]));
}

bool
relation_awaits_resumption(Oid relid)
{
	return run_for("SELECT 1 FROM quorum.suspended_table WHERE relation = $1 AND table_name <> ''", relid) != NULL;
}

char *
suspended_tables_describe(void)
{
	return run("SELECT string_agg(format('%I.%I%s', schema_name, table_name, CASE WHEN is_stale THEN ' (stale)' END),"
			   " ', ' ORDER BY schema_name, table_name) FROM quorum.suspended_table WHERE table_id >= 0");
}

void
suspended_tables_expect_resumption(bool expects)
{
	*expects_resumption = expects;
	pg_memory_barrier();
}

bool
suspended_tables_are_private(void)
{
	return quorum_ddl == DDL_LOCAL && (expects_resumption == NULL || !*expects_resumption);
}

/* Our own statements are exempt: the comparison before a resumption alters the table, and rolls that back. */
bool
relation_is_frozen(Oid relid)
{
	return quorum_ddl != DDL_LOCAL && !am_apply_worker && !sql_is_running() && relation_is_suspended(relid);
}

void
report_suspended_table(Oid relid)
{
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("cannot change suspended table \"%s\"", get_rel_name(relid)),
			 errdetail("The table is read-only until quorum.resume_tables() is called."),
			 errhint("To upgrade this node's copy, set quorum.ddl to \"local\".")));
}

/* ---- the frozen tables ---- */

void
suspended_table_add(Oid relid, uint64 table_id, bool is_stale)
{
	replicated_table_leave_copy(relid, SUSPENDED_TRIGGER_ARGUMENT);
	(void) run_for(psprintf("INSERT INTO quorum.suspended_table"
							" SELECT " INT64_FORMAT ", c.oid, nspname, relname, %u, '', '', %s"
							" FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace WHERE c.oid = $1",
							(int64) table_id, get_trigger_oid(relid, COPY_TRIGGER_NAME, false),
							is_stale ? "true" : "false"), relid);
	replicated_tables_invalidate();
}

void
suspended_tables_follow_catalog(void)
{
	bool		has_grown = run(follow_names_query) != NULL;
	List	   *reached = suspended_tables_list(REFERENCED_ALL);
	List	   *recorded = internal_query_oids("SELECT relation::oid FROM quorum.suspended_table");
	List	   *referenced = internal_query_oids("SELECT relation::oid FROM quorum.suspended_table"
												 " WHERE table_name = ''");
	ListCell   *cell;

	foreach(cell, list_difference_oid(referenced, reached))
		suspended_table_release(lfirst_oid(cell));
	foreach(cell, list_difference_oid(reached, recorded))
	{
		(void) run_for(add_referenced_query, lfirst_oid(cell));
		has_grown = true;
	}

	/* CREATE TRIGGER waits for the table's writers, so no write commits after this transaction. */
	foreach(cell, internal_query_oids(unfrozen_query))
		replicated_table_leave_copy(lfirst_oid(cell), SUSPENDED_TRIGGER_ARGUMENT);
	if (has_grown)
		replicated_tables_invalidate();
}

void
suspended_table_release(Oid relid)
{
	replicated_table_end_copy(relid);
	if (!relation_is_suspended(relid))
		return;

	/* Also the rows of a dropped table whose name it has taken, or rule 1 would freeze it again. */
	(void) run_for("DELETE FROM quorum.suspended_table WHERE relation = $1"
				   " OR NOT EXISTS (SELECT FROM pg_class WHERE oid = relation) AND table_name <> ''"
				   " AND (schema_name, table_name) IN"
				   "  (SELECT schema_name, table_name FROM quorum.suspended_table WHERE relation = $1)", relid);
	replicated_tables_invalidate();
}

void
suspended_tables_release_all(void)
{
	List	   *relids;
	ListCell   *cell;

	/* DDL that commits meanwhile can add rows. */
	while ((relids = internal_query_oids("SELECT DISTINCT relation::oid FROM quorum.suspended_table ORDER BY 1")) != NIL)
	{
		foreach(cell, relids)
		{
			replicated_table_end_copy(lfirst_oid(cell));
			(void) run_for("DELETE FROM quorum.suspended_table WHERE relation = $1", lfirst_oid(cell));
		}
		replicated_tables_invalidate();
	}
	(void) run("DELETE FROM quorum.suspended_key");
}

/* ---- what an upgrade has done ---- */

static char *
key_hash(Oid relid, const char *alias)
{
	return internal_query_value(key_hash_query, 2, (Oid[]) {OIDOID, TEXTOID},
								(Datum[]) {ObjectIdGetDatum(relid), CStringGetTextDatum(alias)});
}

void
suspended_table_note_keys(Oid relid)
{
	const char *are_noted = run_for(keys_are_noted_query, relid);

	/*
	 * The statement asks again, so that one snapshot shows both the rows and that no other session has
	 * committed a change of them.  The hash 0 records that the keys are noted, also of an empty table.
	 */
	if (are_noted != NULL && are_noted[0] == 'f')
		(void) run_for(psprintf("INSERT INTO quorum.suspended_key SELECT $1, hash"
								" FROM (SELECT 0 UNION ALL SELECT %s FROM ONLY %s AS t) AS keys (hash)"
								" WHERE NOT (%s) ORDER BY hash",
								key_hash(relid, "t"), qualified_name_of(relid), keys_are_noted_query), relid);
}

void
suspended_table_before_write(Oid relid)
{
	/* An upgrade may have added a foreign key to a table that is still marked.  Its action must not stop apply. */
	if (am_apply_worker)
		return;
	if (quorum_ddl != DDL_LOCAL)
		report_suspended_table(relid);
	transaction_is_upgrade = true;
	suspended_table_note_keys(relid);
}

bool
suspended_table_is_unwritten(Oid relid)
{
	/* A subscription's rows fire no statement trigger. */
	return run_for(psprintf("SELECT 1 WHERE NOT (%s) AND $1 NOT IN (SELECT srrelid FROM pg_subscription_rel)",
							keys_are_noted_query), relid) != NULL;
}

char *
suspended_table_had_row(Oid relid, const char *alias)
{
	const char *are_noted = run_for(keys_are_noted_query, relid);

	if (are_noted == NULL)
		return "false";
	if (are_noted[0] == 'f')
		return "true";			/* no upgrade has added a row or changed a key */
	return psprintf("EXISTS (SELECT FROM quorum.suspended_key AS k WHERE k.relation = %u::oid AND k.key_hash = %s)",
					relid, key_hash(relid, alias));
}

void
suspended_tables_note_upgrade(void)
{
	/*
	 * The transaction that suspends the tables is no upgrade, whatever its settings are.  A locked row
	 * is being noted or deleted by another transaction.
	 */
	if (extension_age() == EXTENSION_CURRENT)
		(void) run("UPDATE quorum.suspended_table SET is_upgraded = true WHERE table_id IN"
				   " (SELECT table_id FROM quorum.suspended_table WHERE table_id >= 0 AND is_upgraded IS NULL"
				   "  AND xmin <> pg_current_xact_id()::xid FOR UPDATE SKIP LOCKED)");
}

UpgradeState
suspended_tables_upgrade(void)
{
	const char *state = extension_age() != EXTENSION_CURRENT ? NULL :
		run("SELECT bool_or(is_upgraded IS TRUE) FROM quorum.suspended_table");

	return state == NULL ? UPGRADE_IS_UNKNOWN : state[0] == 't' ? UPGRADE_HAS_BEGUN : UPGRADE_IS_AWAITED;
}
