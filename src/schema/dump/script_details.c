/*
 * script_details.c
 *	  What a script carries beyond pg_dump's output; see the header.
 *
 * The last steps compute what is to change from the catalogs, so they also correct a node that keeps
 * its definitions.
 *
 * Locks: those of the statements that are run.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_type.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "lib/stringinfo.h"
#include "nodes/makefuncs.h"
#include "parser/parser.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/catalog/local_objects.h"
#include "base/util/internal_query.h"
#include "schema/common/schema_script.h"
#include "schema/dump/script_details.h"

#define BEGIN_MARK "exact copy"
#define TRIGGER_MARK "internal trigger"
#define CONSTRAINT_MARK "constraint trigger"
#define SEQUENCE_MARK "identity sequence"
#define FOREIGN_KEY_MARK "foreign key of partition"

/* The relation or other object c, if it is in the script of schema $1. */
#define IN_SCRIPT(relid) " JOIN pg_class AS c ON c.oid = " relid OBJECT_IN_SCRIPT("c.relnamespace")
#define OBJECT_IN_SCRIPT(schema) \
	" JOIN pg_namespace AS n ON n.oid = " schema \
	" WHERE n.nspname !~ '^pg_' AND n.nspname NOT IN ('quorum', 'information_schema')" \
	" AND $1 IN (n.nspname, '') AND NOT EXISTS (SELECT FROM pg_seclabel" \
	"  WHERE provider = '" LOCAL_OBJECT_PROVIDER "' AND (classoid, objoid) IN ((c.tableoid, c.oid), (n.tableoid, n.oid)))"

/*
 * Internal triggers other than those of constraints, of pg_quorum and of a running pg_repack.  One that
 * is tied to another relation was made by C code, and has this server's OIDs in it, as pg_ivm's have.
 */
#define WITH_TRIGGERS \
	"WITH here AS (SELECT t.oid, tgrelid, tgparentid, nspname::text, relname::text, tgname::text," \
	"  tgenabled::text, EXISTS (SELECT FROM pg_depend WHERE classid = t.tableoid AND objid = t.oid" \
	"   AND refclassid = c.tableoid AND refobjid <> c.oid) AS is_tied" \
	" FROM pg_trigger AS t" IN_SCRIPT("t.tgrelid") \
	" AND tgisinternal AND tgconstraint = 0 AND tgname !~ '^(!quorum_|repack_trigger$)')"

/* The names of these triggers have an OID in them, so they are known by a key. */
#define CONSTRAINT_TRIGGERS \
	"SELECT t.oid, tgrelid, nspname::text, relname::text, tgname, tgenabled::text," \
	" concat_ws(' ', (SELECT proname FROM pg_proc WHERE oid = tgfoid)," \
	"  (SELECT relname FROM pg_class WHERE oid = tgconstrrelid)," \
	"  (SELECT conname FROM pg_constraint WHERE oid = tgconstraint AND conparentid = 0)) AS key" \
	" FROM pg_trigger AS t" IN_SCRIPT("t.tgrelid") " AND tgisinternal AND tgconstraint <> 0" \
	" AND NOT EXISTS (SELECT FROM pg_seclabel WHERE provider = '" LOCAL_OBJECT_PROVIDER "'" \
	"  AND classoid = c.tableoid AND objoid = tgconstrrelid)"

/*
 * The foreign keys that are derived for the partitions of either table.  Their names depend on the order in
 * which keys and partitions were added, and later statements use or avoid them.
 */
#define DERIVED_KEYS \
	"WITH RECURSIVE family (oid, root_table, root) AS (SELECT oid, conrelid, conname FROM pg_constraint" \
	"   WHERE contype = 'f' AND conparentid = 0" \
	"  UNION ALL SELECT k.oid, root_table, root FROM family JOIN pg_constraint AS k ON conparentid = family.oid)" \
	" SELECT k.oid, conrelid, nspname::text, relname::text, root::text, conname::text," \
	"  format('%s %I %s', root_table::regclass, root, confrelid::regclass) AS key" \
	" FROM family JOIN pg_constraint AS k USING (oid)" IN_SCRIPT("conrelid") " AND conparentid <> 0"

/* Each row of a catalog that belongs to a child table, with each ancestor's row of the same name. */
#define INHERITED(catalog, relid, name) \
	"WITH RECURSIVE family (child, ancestor) AS (SELECT inhrelid, inhparent FROM pg_inherits" \
	"  UNION SELECT child, inhparent FROM family JOIN pg_inherits ON inhrelid = ancestor)" \
	" SELECT DISTINCT nspname, relname, own." name " FROM family" \
	" JOIN " catalog " AS own ON own." relid " = child" \
	" JOIN " catalog " AS above ON above." relid " = ancestor AND above." name " = own." name \
	IN_SCRIPT("child")
#define INHERITED_COLUMNS INHERITED("pg_attribute", "attrelid", "attname") " AND NOT own.attisdropped"

#define PARTITIONED_INDEXES \
	"SELECT nspname, relname, '' FROM pg_index" IN_SCRIPT("indexrelid") " AND relkind = 'I'"
#define SET_VALIDITY(value) \
	"UPDATE pg_index SET indisvalid = " value " WHERE indexrelid = to_regclass(format('%%I.%%I', %L, %L))"

/*
 * A state that a restore does not reproduce.  Both nodes run the query, and the receiver corrects the
 * objects that only the donor has found.
 */
typedef struct Correction
{
	const char *mark;
	const char *query;			/* returns schema, name, and a column or constraint or '' */
	const char *statement;		/* for format(), with those three; NULL: store_null_default() */
} Correction;

static const Correction corrections[] = {
	/* ALTER TYPE leaves this of "varchar(n) DEFAULT NULL".  SET DEFAULT would store nothing. */
	{"null default",
		"SELECT nspname, relname, attname FROM pg_attrdef"
		" JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum" IN_SCRIPT("adrelid")
		" AND attgenerated = '' AND adbin::text ~ '^[{]CONST .*:constisnull true'",
	NULL},

	/* pg_dump prints DEFAULT NULL for these, which is stored if the type has a modifier or is a domain. */
	{"no default",
		INHERITED_COLUMNS " AND above.atthasdef AND NOT own.atthasdef AND own.attidentity = ''",
	"ALTER TABLE IF EXISTS ONLY %I.%I ALTER %I DROP DEFAULT"},

	/* A new child or domain takes the next three from its parent. */
#if PG_VERSION_NUM < 180000
	{"nullable",
		INHERITED_COLUMNS " AND above.attnotnull AND NOT own.attnotnull",
	"ALTER TABLE IF EXISTS ONLY %I.%I ALTER %I DROP NOT NULL"},
#endif
	{"domain without default",
		"SELECT nspname, c.typname, '' FROM pg_type AS base JOIN pg_type AS c ON c.typbasetype = base.oid"
		OBJECT_IN_SCRIPT("c.typnamespace") " AND base.typtype = 'd' AND c.typdefaultbin IS NULL",
	"ALTER DOMAIN %I.%I DROP DEFAULT"},

	/* VALIDATE would run the owner's code, on rows that are about to be replaced by the donor's. */
	{"valid constraint",
		INHERITED("pg_constraint", "conrelid", "conname")
		" AND own.contype = 'c' AND own.convalidated AND NOT above.convalidated",
		"UPDATE pg_constraint SET convalidated = true"
	" WHERE conrelid = to_regclass(format('%%I.%%I', %L, %L)) AND conname = %L"},

#if PG_VERSION_NUM >= 180000
	/* pg_dump omits the default name, but a restore numbers it if LIKE has given it to another table. */
	{"default name of not null",
		"SELECT nspname, relname, conname FROM pg_constraint AS k"
		" JOIN pg_attribute ON attrelid = conrelid AND attnum = conkey[1]" IN_SCRIPT("conrelid")
		" AND contype = 'n' AND conname = concat(relname, '_', attname, '_not_null')"
		" AND EXISTS (SELECT FROM pg_constraint AS other WHERE other.oid <> k.oid"
		"  AND (other.conname, other.connamespace) = (k.conname, k.connamespace))",
		"UPDATE pg_constraint SET conname = %3$L FROM pg_attribute"
		" WHERE conrelid = to_regclass(format('%%I.%%I', %1$L, %2$L)) AND contype = 'n'"
	" AND attrelid = conrelid AND attnum = conkey[1] AND concat(%2$L, '_', attname, '_not_null') = %3$L"},
#endif

	/* A restore derives this from the partitions' indexes, but the server does not follow their later changes. */
	{"valid partitioned index", PARTITIONED_INDEXES " AND indisvalid", SET_VALIDITY("true")},
	{"invalid partitioned index", PARTITIONED_INDEXES " AND NOT indisvalid", SET_VALIDITY("false")},

	/* DROP INDEX leaves this, and no statement sets it. */
	{"replica identity without index",
		"SELECT nspname, relname, '' FROM pg_class AS c" OBJECT_IN_SCRIPT("c.relnamespace")
		" AND relreplident = 'i' AND c.oid NOT IN (SELECT indrelid FROM pg_index WHERE indisreplident)",
	"UPDATE pg_class SET relreplident = 'i' WHERE oid = to_regclass(format('%%I.%%I', %L, %L))"},
};

/* ---- the node that is dumped ---- */

/* A partition gets its copy of a trigger from its parent. */
static const char details_query[] =
	WITH_TRIGGERS
	" SELECT format('SELECT ''" TRIGGER_MARK "'', %L, %L, %L, %L, %L;', nspname, relname, tgname, tgenabled,"
	"  CASE WHEN tgparentid = 0 THEN pg_get_triggerdef(oid) ELSE '' END) FROM here WHERE NOT is_tied"
	" UNION ALL SELECT format('SELECT ''" CONSTRAINT_MARK "'', %L, %L, %L, %L;', nspname, relname, key, tgenabled)"
	" FROM (" CONSTRAINT_TRIGGERS " AND tgenabled <> 'O') AS t"
	" UNION ALL SELECT format('SELECT ''" FOREIGN_KEY_MARK "'', %L, %L, %L, %L;', nspname, relname, key, conname)"
	" FROM (" DERIVED_KEYS ") AS k WHERE conname <> root"
	" UNION ALL SELECT format('SELECT ''" SEQUENCE_MARK "'', %L, %L, %L;', nspname, relname, t.typname)"
	" FROM pg_sequence AS s JOIN pg_type AS t ON t.oid = s.seqtypid"
	" JOIN pg_depend AS d ON d.classid = 'pg_class'::regclass AND d.objid = s.seqrelid AND d.deptype = 'i'"
	" JOIN pg_attribute AS a ON a.attrelid = d.refobjid AND a.attnum = d.refobjsubid"
	IN_SCRIPT("s.seqrelid") " AND a.atttypid <> s.seqtypid";

char *
script_details_add(const char *schema_name, const char *definitions)
{
	StringInfoData script;
	ListCell   *cell;

	initStringInfo(&script);
	appendStringInfo(&script, "SELECT '" BEGIN_MARK "', '%d';\n%s\n", PG_MAJORVERSION_NUM, definitions);
	if (schema_name[0] == '\0')
		appendStringInfo(&script, "%s\n", extension_members_statements());
	foreach(cell, internal_query_texts(details_query, TEXT_PARAMETER(schema_name)))
		appendStringInfo(&script, "%s\n", (char *) lfirst(cell));
	for (int i = 0; i < lengthof(corrections); i++)
	{
		char	   *query = psprintf("SELECT format('SELECT ''%s'', %%L, %%L, %%L;', a, b, c)"
									 " FROM (%s) AS found (a, b, c)",
									 corrections[i].mark, corrections[i].query);

		foreach(cell, internal_query_texts(query, TEXT_PARAMETER(schema_name)))
			appendStringInfo(&script, "%s\n", (char *) lfirst(cell));
	}
	return script.data;
}

List *
script_details_tables_with_tied_triggers(const char *schema_name)
{
	return internal_query_texts(WITH_TRIGGERS " SELECT DISTINCT tgrelid::regclass FROM here WHERE is_tied",
								TEXT_PARAMETER(schema_name));
}

void
script_details_check_triggers(const char *schema_name)
{
	List	   *found = script_details_tables_with_tied_triggers(schema_name);

	if (found != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot copy the internal triggers of table %s", (char *) linitial(found)),
				 errdetail("An extension has tied them to another table by OID, as pg_ivm does."),
				 errhint("Drop the object that the triggers maintain, or adopt the database on one node "
						 "and add the others as physical copies.")));
}

/* ---- reading the details ---- */

/* The strings after the mark, of each statement that has it. */
static List *
marked(const List *statements, const char *mark, int count)
{
	List	   *found = NIL;
	ListCell   *cell;

	foreach(cell, statements)
	{
		List	   *strings = selected_strings(lfirst_node(RawStmt, cell)->stmt);

		if (list_length(strings) == count + 1 && strcmp(linitial(strings), mark) == 0)
			found = lappend(found, list_delete_first(strings));
	}
	return found;
}

bool
script_has_details(const List *statements)
{
	return marked(statements, BEGIN_MARK, 1) != NIL;
}

char *
script_details_only(const List *statements)
{
	StringInfoData script;
	ListCell   *cell;
	ListCell   *string;

	initStringInfo(&script);
	foreach(cell, statements)
	{
		List	   *strings = selected_strings(lfirst_node(RawStmt, cell)->stmt);

		/* Their relations would all be locked in one step, and the caller has compared them. */
		if (strings == NIL || strcmp(linitial(strings), "column order") == 0)
			continue;
		foreach(string, strings)
			appendStringInfo(&script, "%s%s", foreach_current_index(string) == 0 ? "SELECT " : ", ",
							 quote_literal_cstr(lfirst(string)));
		appendStringInfoString(&script, ";\n");
	}
	return script.data;
}

/* ---- while the script runs ---- */

/*
 * pg_dump sets the default privileges last, and assumes that there are none until then.  But a resync
 * finds this node's old ones, and the script of an extension may add some.
 */
static const char default_privileges_query[] =
	"SELECT a.oid FROM pg_default_acl AS a LEFT JOIN pg_namespace AS n ON n.oid = a.defaclnamespace"
	" WHERE $1 IN (n.nspname, '') AND n.nspname IS DISTINCT FROM 'quorum'"
	" AND NOT EXISTS (SELECT FROM pg_seclabel WHERE provider = '" LOCAL_OBJECT_PROVIDER "'"
	"  AND classoid = n.tableoid AND objoid = n.oid)"
	" AND NOT EXISTS (SELECT FROM pg_shseclabel WHERE provider = '" LOCAL_OBJECT_PROVIDER "'"
	"  AND classoid = 'pg_authid'::regclass AND objoid = a.defaclrole)";

static void
drop_default_privileges(const SchemaRecord *record)
{
	ListCell   *cell;

	if (record->keeps_definitions)
		return;
	foreach(cell, internal_query_texts(default_privileges_query, TEXT_PARAMETER(record->schema_name)))
	{
		ObjectAddress object = {DefaultAclRelationId, atooid(lfirst(cell)), 0};

		performDeletion(&object, DROP_RESTRICT, 0);
	}
	CommandCounterIncrement();
}

void
script_details_begin(ScriptDetails *details, const SchemaRecord *record, const List *selects)
{
	List	   *begin = marked(selects, BEGIN_MARK, 1);

	*details = (ScriptDetails) {.record = record};
	if (begin == NIL)
		return;
	details->selects = selects;
	details->sequences = marked(selects, SEQUENCE_MARK, 3);
	extension_members_begin(&details->members, atoi(linitial(linitial(begin))) == PG_MAJORVERSION_NUM);
	drop_default_privileges(record);
}

static char *
type_of_sequence(const ScriptDetails *details, const RangeVar *name)
{
	ListCell   *cell;

	foreach(cell, details->sequences)
		if (name->schemaname != NULL && strcmp(linitial(lfirst(cell)), name->schemaname) == 0 &&
			strcmp(lsecond(lfirst(cell)), name->relname) == 0)
			return lthird(lfirst(cell));
	return NULL;
}

/*
 * ADD GENERATED always gives the sequence its column's type, in which the bounds may not fit.  If it is
 * to have another, moves the options to an ALTER SEQUENCE that also sets the type, and returns that.
 */
static AlterSeqStmt *
split_identity(const ScriptDetails *details, Node *statement)
{
	AlterTableCmd *command = IsA(statement, AlterTableStmt) ? linitial(((AlterTableStmt *) statement)->cmds) : NULL;
	AlterSeqStmt *alter;
	List	   *remaining = NIL;
	char	   *type;
	ListCell   *cell;

	if (command == NULL || command->subtype != AT_AddIdentity)
		return NULL;
	alter = makeNode(AlterSeqStmt);
	foreach(cell, castNode(Constraint, command->def)->options)
	{
		DefElem    *option = lfirst_node(DefElem, cell);

		if (strcmp(option->defname, "sequence_name") == 0)
			alter->sequence = makeRangeVarFromNameList((List *) option->arg);
		if (strcmp(option->defname, "sequence_name") == 0 || strstr(option->defname, "logged") != NULL)
			remaining = lappend(remaining, option);
		else
			alter->options = lappend(alter->options, option);
	}
	type = alter->sequence != NULL ? type_of_sequence(details, alter->sequence) : NULL;
	if (type == NULL)
		return NULL;
	castNode(Constraint, command->def)->options = remaining;
	alter->options = lappend(alter->options, makeDefElem("as", (Node *) SystemTypeName(type), -1));
	alter->options = lappend(alter->options, makeDefElem("restart", NULL, -1));
	return alter;
}

/*
 * pg_dump prints the state of a partition's internal trigger, but not the trigger, and that of a foreign
 * key has another name here.  Both follow later if the script has details.
 */
static bool
alters_missing_trigger(Node *statement)
{
	AlterTableStmt *alter = (AlterTableStmt *) statement;
	AlterTableCmd *command = IsA(statement, AlterTableStmt) ? linitial(alter->cmds) : NULL;

	return command != NULL &&
		(command->subtype == AT_EnableTrig || command->subtype == AT_EnableAlwaysTrig ||
		 command->subtype == AT_EnableReplicaTrig || command->subtype == AT_DisableTrig) &&
		!OidIsValid(get_trigger_oid(RangeVarGetRelid(alter->relation, NoLock, false), command->name, true));
}

static RawStmt *
in_place_of(const RawStmt *original, Node *statement)
{
	RawStmt    *result = makeNode(RawStmt);

	*result = *original;
	result->stmt = statement;
	return result;
}

List *
script_details_adapt(ScriptDetails *details, RawStmt *statement)
{
	Node	   *node = statement->stmt;
	AlterSeqStmt *sequence;

	if (details->selects == NIL)
		return alters_missing_trigger(node) ? NIL : list_make1(statement);
	if (IsA(node, SelectStmt) && script_has_details(list_make1(statement)))
		drop_default_privileges(details->record);
	if (details->record->schema_name[0] == '\0')
		node = extension_members_adapt(&details->members, node);
	if (node == NULL || alters_missing_trigger(node))
		return NIL;
	sequence = split_identity(details, node);
	if (sequence != NULL)
		return list_make2(in_place_of(statement, node), in_place_of(statement, (Node *) sequence));
	return list_make1(in_place_of(statement, node));
}

/* ---- after the script ---- */

/* Each of these queries returns statements.  $2 has a row m for each marked statement. */
#define MARKS \
	"(SELECT array_agg(string ORDER BY i) FROM unnest($2) WITH ORDINALITY AS strings (string, i)" \
	" GROUP BY (i - 1) / array_length($2, 2)) AS marks (m)"

#define SET_STATE \
	"format('ALTER TABLE ONLY %s %s TRIGGER %I', tgrelid::regclass, CASE m[4] WHEN 'D' THEN 'DISABLE'" \
	" WHEN 'A' THEN 'ENABLE ALWAYS' WHEN 'R' THEN 'ENABLE REPLICA' ELSE 'ENABLE' END, tgname)"

#define DIFFERING_TRIGGERS \
	" FROM (SELECT *, pg_get_triggerdef(oid) AS definition FROM here WHERE tgparentid = 0 AND NOT is_tied) AS t" \
	" FULL JOIN " MARKS " ON (m[1], m[2], m[3], m[5]) = (nspname, relname, tgname, definition)"

static const char drop_triggers_query[] =
	WITH_TRIGGERS " SELECT format('DROP TRIGGER %I ON %s', tgname, tgrelid::regclass)" DIFFERING_TRIGGERS
	" WHERE m IS NULL";

static const char create_triggers_query[] =
	WITH_TRIGGERS " SELECT m[5]" DIFFERING_TRIGGERS " WHERE tgname IS NULL AND m[5] <> ''";

#define JOIN_TRIGGERS \
	" FROM " MARKS " JOIN pg_trigger AS t ON tgname = m[3] AND tgrelid = to_regclass(format('%I.%I', m[1], m[2]))"

static const char trigger_states_query[] =
	"SELECT " SET_STATE JOIN_TRIGGERS " WHERE tgenabled::text <> m[4]";

static const char hide_triggers_query[] =
	"SELECT format('UPDATE pg_trigger SET tgisinternal = true WHERE oid = %s', t.oid)" JOIN_TRIGGERS
	" WHERE NOT tgisinternal";

static const char constraint_states_query[] =
	"SELECT " SET_STATE " FROM (" CONSTRAINT_TRIGGERS ") AS t"
	" LEFT JOIN " MARKS " ON (m[1], m[2], m[3]) = (nspname, relname, key) WHERE tgenabled <> coalesce(m[4], 'O')";

static const char sequence_types_query[] =
	"SELECT format('ALTER SEQUENCE %s AS %I', seqrelid::regclass, m[3]) FROM " MARKS
	" JOIN pg_sequence ON seqrelid = to_regclass(format('%I.%I', m[1], m[2])) WHERE seqtypid <> to_regtype(m[3])";

/* Without a mark, a key has the name of its root. */
#define MISNAMED_KEYS \
	" FROM (" DERIVED_KEYS ") AS k LEFT JOIN " MARKS " ON (m[1], m[2], m[3]) = (nspname, relname, key)," \
	" coalesce(m[4], root) AS wanted WHERE conname <> wanted AND NOT EXISTS (SELECT FROM pg_constraint" \
	"  WHERE conrelid = k.conrelid AND conname = wanted::name AND conparentid = 0)"

/* In two steps, because keys may have to swap their names. */
static const char free_key_names_query[] =
	"SELECT format('UPDATE pg_constraint SET conname = ''derived_%s'' WHERE oid = %1$s', k.oid)" MISNAMED_KEYS;

static const char key_names_query[] =
	"SELECT format('UPDATE pg_constraint SET conname = %L WHERE oid = %s AND NOT EXISTS (SELECT FROM pg_constraint"
	" WHERE conrelid = %s AND conname = %1$L)', wanted, k.oid, conrelid)" MISNAMED_KEYS;

/* A text array of two dimensions. */
static Datum
table_of(const List *rows, int width)
{
	Datum	   *texts = palloc(sizeof(Datum) * list_length(rows) * width);
	int			sizes[2] = {list_length(rows), width};
	int			first[2] = {1, 1};

	for (int i = 0; i < list_length(rows) * width; i++)
		texts[i] = CStringGetTextDatum(list_nth(list_nth(rows, i / width), i % width));
	return PointerGetDatum(construct_md_array(texts, NULL, 2, sizes, first, TEXTOID, -1, false, TYPALIGN_INT));
}

static List *
query_marked(const ScriptDetails *details, const char *query, const char *mark, int width)
{
	Oid			types[2] = {TEXTOID, TEXTARRAYOID};
	Datum		values[2] = {CStringGetTextDatum(details->record->schema_name),
							 table_of(marked(details->selects, mark, width), width)};

	return internal_query_texts(query, 2, types, values);
}

static void
run_results_of(const ScriptDetails *details, const char *query, const char *mark, int width)
{
	ListCell   *cell;

	foreach(cell, query_marked(details, query, mark, width))
	{
		internal_query_run(lfirst(cell));
		CommandCounterIncrement();
	}
}

static void
store_null_default(Oid relid, const char *column)
{
	AlterTableCmd *command = makeNode(AlterTableCmd);
	Oid			type;

	command->subtype = AT_CookedColumnDefault;
	command->num = get_attnum(relid, column);
	if (command->num <= 0)
		return;					/* the comparison with the donor reports it */
	type = get_atttype(relid, command->num);
	command->def = (Node *) makeNullConst(type, -1, get_typcollation(type));
	AlterTableInternal(relid, list_make1(command), false);
	CommandCounterIncrement();
}

static void
correct(const ScriptDetails *details, const Correction *correction)
{
	char	   *wanting = psprintf(" FROM (SELECT m[1]::name, m[2]::name, m[3]::name FROM " MARKS
								   " EXCEPT (%s)) AS wanting (a, b, c)", correction->query);
	List	   *found;

	if (marked(details->selects, correction->mark, 3) == NIL)
		return;
	if (correction->statement != NULL)
	{
		run_results_of(details,
					   psprintf("SELECT format(%s, a, b, c)%s", quote_literal_cstr(correction->statement), wanting),
					   correction->mark, 3);
		return;
	}
	found = query_marked(details, psprintf("SELECT coalesce(to_regclass(format('%%I.%%I', a, b))::oid, 0), c%s", wanting),
						 correction->mark, 3);
	for (int i = 0; i < list_length(found); i += 2)
		store_null_default(atooid(list_nth(found, i)), list_nth(found, i + 1));
}

void
script_details_finish(const ScriptDetails *details)
{
	if (details->selects == NIL)
		return;
	if (details->record->schema_name[0] == '\0')
		extension_members_finish(&details->members, details->selects);
	run_results_of(details, drop_triggers_query, TRIGGER_MARK, 5);
	run_results_of(details, create_triggers_query, TRIGGER_MARK, 5);
	run_results_of(details, trigger_states_query, TRIGGER_MARK, 5);
	run_results_of(details, hide_triggers_query, TRIGGER_MARK, 5);
	run_results_of(details, constraint_states_query, CONSTRAINT_MARK, 4);
	run_results_of(details, sequence_types_query, SEQUENCE_MARK, 3);
	run_results_of(details, free_key_names_query, FOREIGN_KEY_MARK, 4);
	run_results_of(details, key_names_query, FOREIGN_KEY_MARK, 4);
	for (int i = 0; i < lengthof(corrections); i++)
		correct(details, &corrections[i]);
}
