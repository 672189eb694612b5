/*
 * early_commits.c
 *	  See early_commits.h.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "utils/lsyscache.h"

#include "base/util/run_sql.h"
#include "ipc/positions/early_commits.h"

bool
early_commits_are_available(void)
{
	Oid			schema = get_namespace_oid("quorum", true);

	return OidIsValid(schema) && OidIsValid(get_relname_relid("early_commit", schema));
}

/* The statement may use $1 and $2. */
static SqlResult
execute(const char *sql, uint64 number, uint64 index)
{
	Oid			types[2] = {INT8OID, INT8OID};
	Datum		values[2] = {Int64GetDatum((int64) number), Int64GetDatum((int64) index)};

	if (!early_commits_are_available())
		return (SqlResult) {0};
	return sql_execute(sql, (SqlOptions) {.flags = SQL_AS_SUPERUSER, .parameters = {2, types, values}});
}

void
early_commit_add(PreparedId id, uint64 index)
{
	/* No transaction is prepared without the table, so it has been dropped. */
	if (!early_commits_are_available())
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("table quorum.early_commit does not exist")));
	(void) execute("INSERT INTO quorum.early_commit VALUES ($1, $2) ON CONFLICT DO NOTHING", id.number, index);
}

bool
early_commit_exists(PreparedId id)
{
	return execute("SELECT FROM quorum.early_commit WHERE number = $1", id.number, 0).processed > 0;
}

bool
early_commit_take(PreparedId id)
{
	return execute("DELETE FROM quorum.early_commit WHERE number = $1", id.number, 0).processed > 0;
}

uint64
early_commits_count(uint64 *last_index)
{
	SqlResult	result = execute("SELECT count(*), max(log_index) FROM quorum.early_commit", 0, 0);

	*last_index = sql_number(&result, 0, 1);
	return sql_number(&result, 0, 0);
}

void
early_commits_forget(void)
{
	(void) execute("DELETE FROM quorum.early_commit", 0, 0);
}
