/*
 * ddl_models.c
 *	  LIKE clauses that name a table which only the origin has; see the header.
 *
 * Process: the client backend that runs the statement, and the apply workers.  The scripts are among
 * the record's constants, each under the name of its temporary table.
 *
 * Locks: the statement's, which include ACCESS SHARE on the model.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "nodes/makefuncs.h"
#include "nodes/parsenodes.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/util/fixed_settings.h"
#include "base/util/internal_query.h"
#include "base/util/owner_privileges.h"
#include "schema/common/exact_expressions.h"
#include "schema/common/schema_tables.h"
#include "schema/relations/ddl_models.h"
#include "schema/relations/like_copies.h"
#include "schema/replay/ddl_run.h"
#include "tables/definitions/table_definition.h"

static char *
model_name(int clause_number)
{
	return psprintf("quorum_model_%d", clause_number);
}

/* ---- the origin ---- */

/*
 * $1 is the model and $2 the name of its stand-in.  Expressions may use objects that other nodes lack,
 * so they are included only if the clause copies them: $3 defaults, $4 generated columns,
 * $5 CHECK constraints, $6 indexes, $7 statistics.  LIKE does not keep the names of the last two.
 *
 * The script runs as a superuser, and a quoted name can contain anything.  So the head of an index's
 * definition is cut off by its exact length; if that head is unexpected, the script is a syntax error.
 */
static const char script_query[] =
	"WITH att AS (SELECT * FROM pg_attribute WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped),"
	" con AS (SELECT * FROM pg_constraint WHERE conrelid = $1 AND (contype = 'n' OR (contype = 'c' AND $5))),"
	" ind AS (SELECT c.oid, c.reloptions, i.indisunique, k.oid AS con, k.contype, $2 || '_' || c.oid AS name,"
	"   pg_get_indexdef(c.oid) AS def, format('CREATE %sINDEX %I ON %s%s.%I USING ',"
	"    CASE WHEN i.indisunique THEN 'UNIQUE ' END, c.relname, CASE c.relkind WHEN 'I' THEN 'ONLY ' END,"
	"    CASE t.relpersistence WHEN 't' THEN 'pg_temp' ELSE t.relnamespace::regnamespace::text END, t.relname) AS head"
	"  FROM pg_index AS i JOIN pg_class AS c ON c.oid = i.indexrelid JOIN pg_class AS t ON t.oid = i.indrelid"
	"  LEFT JOIN pg_constraint AS k ON k.conindid = c.oid AND k.contype IN ('p', 'u', 'x')"
	"  WHERE t.oid = $1 AND i.indislive AND $6),"
	" sta AS (SELECT *, $2 || '_' || oid AS name FROM pg_statistic_ext WHERE stxrelid = $1 AND $7)"
	" SELECT string_agg(statement, E';\\n' ORDER BY step, place) FROM ("

	"SELECT 1 AS step, 0::oid AS place, format('CREATE TEMPORARY TABLE %I (%s)', $2, concat_ws(', ', string_agg(concat("
	"  quote_ident(attname), ' ', format_type(atttypid, atttypmod),"
	"  CASE attcompression WHEN 'p' THEN ' COMPRESSION pglz' WHEN 'l' THEN ' COMPRESSION lz4' END,"
	"  ' COLLATE ' || nullif(attcollation, 0)::regcollation,"
	"  CASE WHEN attnotnull THEN coalesce((SELECT format(' CONSTRAINT %I NOT NULL%s', conname,"
	"   CASE WHEN connoinherit THEN ' NO INHERIT' END) FROM con WHERE contype = 'n' AND conkey[1] = attnum),"
	"   ' NOT NULL') END,"
	"  (SELECT CASE WHEN attgenerated = '' AND $3 THEN format(' DEFAULT (%s)', pg_get_expr(adbin, $1))"
	"   WHEN attgenerated <> '' AND $4 THEN format(' GENERATED ALWAYS AS (%s) %s', pg_get_expr(adbin, $1),"
	"    CASE attgenerated WHEN 's' THEN 'STORED' ELSE 'VIRTUAL' END) END"
	"   FROM pg_attrdef WHERE adrelid = $1 AND adnum = attnum),"
	"  (SELECT format(' GENERATED %s AS IDENTITY (START %s INCREMENT %s MINVALUE %s MAXVALUE %s CACHE %s%s)',"
	"   CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END,"
	"   seqstart, seqincrement, seqmin, seqmax, seqcache, CASE WHEN seqcycle THEN ' CYCLE' END)"
	"   FROM pg_sequence JOIN pg_depend ON classid = 'pg_class'::regclass AND objid = seqrelid"
	"   WHERE refclassid = classid AND refobjid = $1 AND refobjsubid = attnum AND deptype = 'i')"
	" ), ', ' ORDER BY attnum), (SELECT string_agg(format('CONSTRAINT %I %s', conname, pg_get_constraintdef(oid)), ', ')"
	"  FROM con WHERE contype = 'c'))) AS statement FROM att"

	" UNION ALL SELECT 2, 0, format('ALTER TABLE pg_temp.%I ALTER %I SET STORAGE %s', $2, attname,"
	"  CASE attstorage WHEN 'p' THEN 'PLAIN' WHEN 'e' THEN 'EXTERNAL' WHEN 'm' THEN 'MAIN' ELSE 'EXTENDED' END)"
	"  FROM att JOIN pg_type AS t ON t.oid = atttypid WHERE attstorage <> typstorage"
	" UNION ALL SELECT 4, oid, CASE WHEN con IS NOT NULL"
	"  THEN format('ALTER TABLE pg_temp.%I ADD CONSTRAINT %I %s', $2, name, pg_get_constraintdef(con))"
	"  ELSE format('CREATE %sINDEX %I ON pg_temp.%I USING %s', CASE WHEN indisunique THEN 'UNIQUE ' END,"
	"   name, $2, CASE WHEN starts_with(def, head) THEN substr(def, length(head) + 1) END) END FROM ind"
	" UNION ALL SELECT 5, oid, format('ALTER INDEX pg_temp.%I SET (%I = %L)', name, option_name, option_value)"
	"  FROM ind, pg_options_to_table(reloptions) WHERE contype IN ('p', 'u')"
	" UNION ALL SELECT 6, oid, format('CREATE STATISTICS pg_temp.%I %s ON %s FROM pg_temp.%I', name,"
	"  (SELECT '(' || string_agg(CASE k WHEN 'd' THEN 'ndistinct' WHEN 'f' THEN 'dependencies'"
	"   WHEN 'm' THEN 'mcv' END, ', ') || ')' FROM unnest(stxkind) AS k),"
	"  pg_get_statisticsobjdef_columns(oid), $2) FROM sta"

	" UNION ALL SELECT 7, 0, format('COMMENT ON %s IS %L', object, comment) FROM ("
	"  SELECT format('COLUMN pg_temp.%I.%I', $2, attname), col_description($1, attnum) FROM att"
	"  UNION ALL SELECT format('CONSTRAINT %I ON pg_temp.%I', conname, $2), obj_description(oid, 'pg_constraint')"
	"   FROM con"
	"  UNION ALL SELECT format('INDEX pg_temp.%I', name), obj_description(oid, 'pg_class') FROM ind"
	"  UNION ALL SELECT format('STATISTICS pg_temp.%I', name), obj_description(oid, 'pg_statistic_ext') FROM sta"
	"  ) AS c (object, comment) WHERE comment IS NOT NULL"
	" UNION ALL SELECT 8, 0, format('GRANT SELECT ON pg_temp.%I TO PUBLIC', $2)) AS statements";

static char *
describe_model(Oid model, const char *name, uint32 options)
{
	Oid			types[] = {OIDOID, TEXTOID, BOOLOID, BOOLOID, BOOLOID, BOOLOID, BOOLOID};
	Datum		values[] = {ObjectIdGetDatum(model), CStringGetTextDatum(name),
		BoolGetDatum((options & CREATE_TABLE_LIKE_DEFAULTS) != 0),
		BoolGetDatum((options & CREATE_TABLE_LIKE_GENERATED) != 0),
		BoolGetDatum((options & CREATE_TABLE_LIKE_CONSTRAINTS) != 0),
		BoolGetDatum((options & CREATE_TABLE_LIKE_INDEXES) != 0),
		BoolGetDatum((options & CREATE_TABLE_LIKE_STATISTICS) != 0)};

	return internal_query_value(script_query, lengthof(types), types, values);
}

static bool
is_on_all_nodes(Oid relid)
{
	return relid < FirstNormalObjectId || relation_has_replicated_schema(relid) ||
		OidIsValid(getExtensionOfObject(RelationRelationId, relid));
}

/* The copy of a serial column's default would still call the model's sequence. */
static void
check_defaults(Oid model)
{
	ListCell   *cell;

	foreach(cell, internal_query_texts("SELECT refobjid FROM pg_attrdef AS a JOIN pg_depend ON objid = a.oid"
									   " WHERE classid = a.tableoid AND refclassid = 'pg_class'::regclass"
									   " AND adrelid = $1 AND refobjid <> $1", OID_PARAMETER(model)))
		if (!is_on_all_nodes(atooid(lfirst(cell))))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot copy the defaults of \"%s\" to a replicated table", get_rel_name(model)),
					 errdetail("A default uses \"%s\", which exists only on this node.",
							   get_rel_name(atooid(lfirst(cell)))),
					 errhint("Add EXCLUDING DEFAULTS to the LIKE clause, and set the defaults afterwards.")));
}

void
ddl_models_note(DdlStatement *statement)
{
	ListCell   *cell;

	foreach(cell, like_clauses(statement->node))
	{
		const TableLikeClause *like = lfirst(cell);
		Oid			model = RangeVarGetRelid(like->relation, NoLock, true);
		char	   *name = model_name(foreach_current_index(cell));

		if (!OidIsValid(model) || is_on_all_nodes(model))
			continue;
		if ((like->options & CREATE_TABLE_LIKE_DEFAULTS) != 0)
			check_defaults(model);
		ddl_record_add_constant(&statement->record, CONSTANTS_LIKE, name,
								describe_model(model, name, like->options));
	}
}

/* ---- the other nodes ---- */

typedef struct ModelScript
{
	const char *text;
	Oid			role;
} ModelScript;

static void
run_statements(void *argument)
{
	const char *text = argument;
	ListCell   *cell;

	foreach(cell, parse_with_exact_expressions(&text))
		ddl_run_parsed(lfirst_node(RawStmt, cell), text);
}

/* The server may evaluate parts of the model's expressions, which must not run as a superuser. */
static void
run_script(void *argument)
{
	const ModelScript *script = argument;

	fix_text_settings();
	owner_privileges_watch(script->role, run_statements, (void *) script->text);
}

void
ddl_models_create(DdlStatement *statement)
{
	ListCell   *cell;

	foreach(cell, like_clauses(statement->node))
	{
		char	   *name = model_name(foreach_current_index(cell));
		ModelScript script = {ddl_record_constant(&statement->record, CONSTANTS_LIKE, name),
		get_role_oid(statement->record.role, true)};

		if (script.text == NULL)
			continue;
		if (!OidIsValid(script.role))
			script.role = role_of_nobody();
		schema_do_own_work(run_script, &script);
		lfirst_node(TableLikeClause, cell)->relation = makeRangeVar("pg_temp", name, -1);
		statement->models = lappend(statement->models, name);
	}
}

void
ddl_models_drop(DdlStatement *statement)
{
	ListCell   *cell;

	foreach(cell, statement->models)
		schema_do_own_work(run_statements, psprintf("DROP TABLE pg_temp.%s", (char *) lfirst(cell)));
}
