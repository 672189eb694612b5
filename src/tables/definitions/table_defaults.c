/*
 * table_defaults.c
 *	  Gives a copy of a table the origin's defaults; see the header.
 *
 * Must never drop a sequence, because local objects may use it.  PostgreSQL can only turn a serial column into
 * an identity column, or back, by replacing the sequence.  The two differ in nothing but attidentity and the kind
 * of the sequence's dependency, so those are changed directly.  The sequence keeps its name, its position and its
 * privileges.
 *
 * Locks: ACCESS EXCLUSIVE on a table that is changed, and what the statements take.
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "storage/lmgr.h"

#include "base/node/workers.h"
#include "base/util/internal_query.h"
#include "base/util/owner_privileges.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"
#include "log/sequences/sequence_place.h"
#include "tables/definitions/table_defaults.h"

const char	table_defaults_query[] = "SELECT coalesce(jsonb_agg(c), '[]') FROM (" COLUMN_DEFAULTS("$1") ") AS c";

/* The changed columns of table $1, the statements that prepare them, and those that set their defaults. */
static const char changes_query[] =
	"SELECT string_agg(DISTINCT quote_ident(name), ', '), string_agg(statement, ';' ORDER BY rank) FILTER (WHERE rank < 5),"
	" string_agg(statement, ';') FILTER (WHERE rank = 5)"
	" FROM (" COLUMN_DEFAULTS("$1") ") AS here JOIN jsonb_to_recordset($2::jsonb) AS there (name text, identity text,"
	"  value text, form text, sequence text, type text, minimum int8, maximum int8, options text) USING (name),"
	" format('ALTER TABLE %s ALTER %I ', $1::regclass, name) AS alter_column,"
	" coalesce(here.sequence, there.sequence) AS own, LATERAL ("
	"SELECT 1, format('CREATE SEQUENCE %1$s AS %2$s %3$s; ALTER SEQUENCE %1$s OWNER TO %4$s;"
	" ALTER SEQUENCE %1$s OWNED BY %5$s.%6$I', own, there.type, there.options, relowner::regrole, $1::regclass, name)"
	"  FROM pg_class WHERE oid = $1 AND here.form <> there.form AND here.sequence IS NULL AND own IS NOT NULL"

	/*
	 * A sequence that is beyond the narrower type keeps its own, and quorum.verify_schema() reports that.  A trial
	 * ($3 has no positions) skips this: its lock on the sequence would outlast the rollback, and block apply.
	 */
	" UNION ALL SELECT 2, format('ALTER SEQUENCE %s AS %s %s', own, there.type, there.options) WHERE here.type <> there.type"
	"  AND ($3::jsonb ->> here.sequence::regclass::oid::text)::int8 BETWEEN there.minimum AND there.maximum"
	" UNION ALL SELECT 3, alter_column || 'DROP DEFAULT' WHERE here.form <> there.form AND here.value IS NOT NULL"
	" UNION ALL SELECT 4, format('UPDATE pg_attribute SET attidentity = %L WHERE attrelid = %s AND attname = %L;"
	" UPDATE pg_depend SET deptype = %L WHERE classid = ''pg_class''::regclass AND objid = %L::regclass"
	" AND refobjid = %2$s AND refobjsubid > 0', there.identity, $1, name,"
	"  CASE there.identity WHEN '' THEN 'a' ELSE 'i' END, own) WHERE here.identity <> there.identity"

	/* The sequence gets its local name.  Only a whole constant is replaced, never a part of a quoted name or string. */
	" UNION ALL SELECT 5, alter_column || 'SET DEFAULT ' || (SELECT string_agg(CASE token[1]"
	"  WHEN format('%L::regclass', there.sequence) THEN format('%L::regclass', own) ELSE token[1] END, '' ORDER BY place)"
	"  FROM regexp_matches(there.value, '(?:''[^'']*'')+(?:::regclass)?|\"[^\"]*\"|[^''\"]+', 'g')"
	"  WITH ORDINALITY AS tokens (token, place))"
	"  WHERE here.form <> there.form AND there.value IS NOT NULL"
	") AS changes (rank, statement)";

static void
run_statements(void *sql)
{
	run_sql(sql);
}

/* A JSON object by OID.  pg_sequence_last_value() would not show where an unused sequence is to start. */
static Datum
sequence_positions(Oid relid)
{
	char	   *pairs = "";
	SequenceState state;
	ListCell   *cell;

	foreach(cell, am_apply_worker ? getOwnedSequences(relid) : NIL)
		if (sequence_state_read(lfirst_oid(cell), &state))
			pairs = psprintf("%s%s\"%u\": " INT64_FORMAT, pairs, pairs[0] ? "," : "", lfirst_oid(cell), state.place.value);
	return CStringGetTextDatum(psprintf("{%s}", pairs));
}

void
table_defaults_take(Oid relid, const char *wanted, Oid role)
{
	Datum		values[] = {ObjectIdGetDatum(relid), CStringGetTextDatum(wanted), sequence_positions(relid)};
	Oid			types[] = {OIDOID, TEXTOID, TEXTOID};
	SqlResult	changes = sql_execute(changes_query, (SqlOptions) {.parameters = {lengthof(types), types, values}});

	if (sql_text(&changes, 0, 0) == NULL)
		return;
	LockRelationOid(relid, AccessExclusiveLock);
	if (sql_text(&changes, 0, 1) != NULL)
		run_sql(sql_text(&changes, 0, 1));
	if (sql_text(&changes, 0, 2) != NULL)
		owner_privileges_watch(role, run_statements, sql_text(&changes, 0, 2));
	if (am_apply_worker)
		ereport(WARNING,
				(errmsg("local table %s gets the defaults of the replicated table", qualified_name_of(relid)),
				 errdetail("These columns had another default, identity or sequence type: %s.",
						   sql_text(&changes, 0, 0))));
}
