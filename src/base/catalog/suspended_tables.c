/*
 * suspended_tables.c
 *	  Reads and changes quorum.suspended_table and quorum.suspended_key; see the header.
 *
 * Locks: ACCESS EXCLUSIVE on a table that is released; an advisory lock that confirms an upgrade.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"

#define UPGRADE_LOCK_CLASS 0x5159	/* in the advisory lock's tag; PostgreSQL uses 1 and 2 */

/* Writes an expression for the hash of the primary key of table $1, whose alias is $2. */
static const char key_hash_query[] =
	"SELECT format('hashtextextended(ROW(%s)::text, 0)', string_agg(format('%I.%I', $2, attname), ', ' ORDER BY n))"
	" FROM pg_constraint, unnest(conkey) WITH ORDINALITY AS k (attnum, n) JOIN pg_attribute USING (attnum)"
	" WHERE conrelid = $1 AND contype = 'p' AND attrelid = $1";

/* Returns the first value of the result, or NULL. */
static char *
run(const char *sql)
{
	SqlResult	result = sql_execute(sql, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT});

	return sql_text(&result, 0, 0);
}

bool
suspended_tables_exist(void)
{
	return run("SELECT 1 FROM quorum.suspended_table LIMIT 1") != NULL;
}

bool
relation_is_suspended(Oid relid)
{
	return run(psprintf("SELECT 1 FROM quorum.suspended_table WHERE relation = %u::oid", relid)) != NULL;
}

bool
suspended_table_has_id(uint64 table_id)
{
	return run(psprintf("SELECT 1 FROM quorum.suspended_table WHERE table_id = " INT64_FORMAT, (int64) table_id)) != NULL;
}

List *
suspended_tables_list(void)
{
	return internal_query_oids(SUSPENDED_RELIDS " GROUP BY 1 ORDER BY 1");
}

char *
suspended_tables_describe(void)
{
	return run("SELECT string_agg(format('%I.%I%s', schema_name, table_name, CASE WHEN is_stale THEN ' (stale)' END),"
			   " ', ' ORDER BY schema_name, table_name) FROM quorum.suspended_table");
}

/* Our own statements are exempt: the comparison before a resumption alters the table, and rolls that back. */
bool
relation_is_frozen(Oid relid)
{
	return quorum_ddl != DDL_LOCAL && !am_apply_worker && !sql_is_running() &&
		OidIsValid(get_trigger_oid(relid, COPY_TRIGGER_NAME, true)) && relation_is_suspended(relid);
}

void
report_suspended_table(Oid relid)
{
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("cannot change suspended table \"%s\"", get_rel_name(relid)),
			 errdetail("The marked tables are read-only until quorum.resume_tables() is called."),
			 errhint("To upgrade this node's copy, set quorum.ddl to \"local\".")));
}

/* ---- changes ---- */

static char *
key_hash(Oid relid, const char *alias)
{
	return internal_query_value(key_hash_query, 2, (Oid[]) {OIDOID, TEXTOID},
								(Datum[]) {ObjectIdGetDatum(relid), CStringGetTextDatum(alias)});
}

void
suspended_table_add(Oid relid, uint64 table_id, const char *shared_sum, const char *own_sum)
{
	replicated_table_leave_copy(relid, SUSPENDED_TRIGGER_ARGUMENT);
	(void) run(psprintf("INSERT INTO quorum.suspended_table"
						" SELECT " INT64_FORMAT ", c.oid, nspname, relname, %u, %s, %s, false"
						" FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace WHERE c.oid = %u",
						(int64) table_id, get_trigger_oid(relid, COPY_TRIGGER_NAME, false),
						quote_literal_cstr(shared_sum), quote_literal_cstr(own_sum), relid));
	(void) run(psprintf("INSERT INTO quorum.suspended_key SELECT %u::oid, %s FROM ONLY %s AS t",
						relid, key_hash(relid, "t"), qualified_name_of(relid)));
	replicated_tables_invalidate();
}

void
suspended_tables_note_stale(bool are_all_stale)
{
	if (suspended_tables_exist() &&
		run(psprintf("UPDATE quorum.suspended_table SET is_stale = true WHERE own_checksum <> shared_checksum OR %s"
					 " RETURNING 1", are_all_stale ? "true" : "false")) != NULL)
		replicated_tables_invalidate();
}

char *
suspended_table_had_row(Oid relid, const char *alias)
{
	if (!relation_is_suspended(relid))
		return "false";
	return psprintf("EXISTS (SELECT FROM quorum.suspended_key AS k WHERE k.relation = %u::oid AND k.key_hash = %s)",
					relid, key_hash(relid, alias));
}

void
suspended_table_release(Oid relid)
{
	LockRelationOid(relid, AccessExclusiveLock);
	if (get_rel_name(relid) != NULL)
		(void) replicated_table_end_copy(relid);
	if (!relation_is_suspended(relid))
		return;
	(void) run(psprintf("DELETE FROM quorum.suspended_table WHERE relation = %u::oid", relid));
	(void) run(psprintf("DELETE FROM quorum.suspended_key WHERE relation = %u::oid", relid));
	replicated_tables_invalidate();
}

void
suspended_tables_release_all(void)
{
	ListCell   *cell;

	foreach(cell, internal_query_oids("SELECT relation::oid FROM quorum.suspended_table ORDER BY 1"))
		suspended_table_release(lfirst_oid(cell));
}

/* ---- confirming an upgrade ---- */

uint64
suspended_tables_first_id(void)
{
	char	   *id = run("SELECT min(table_id) FROM quorum.suspended_table");

	return id != NULL ? (uint64) strtoi64(id, NULL, 10) : 0;
}

/* The tag has a table's ID, so that a confirmation does not count for a later suspension too. */
static bool
lock_confirmation(uint64 table_id, LOCKMODE mode, bool dont_wait)
{
	LOCKTAG		tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, (uint32) (table_id >> 32), (uint32) table_id, UPGRADE_LOCK_CLASS);
	return LockAcquire(&tag, mode, false, dont_wait) != LOCKACQUIRE_NOT_AVAIL;
}

void
upgrade_confirm(uint64 table_id, bool overwrite)
{
	(void) lock_confirmation(table_id, overwrite ? RowShareLock : AccessShareLock, false);
}

bool
upgrade_is_confirmed(bool with_overwrite)
{
	/* EXCLUSIVE conflicts only with the stronger of the two modes above. */
	return !lock_confirmation(suspended_tables_first_id(), with_overwrite ? ExclusiveLock : AccessExclusiveLock, true);
}
