/*
 * rule_constants.c
 *	  Adds functions and rules to a statement's record, and acts on them on a replica; see the header.
 *
 * Release 1.5 ignores these constants.
 *
 * Locks: those of the statement.
 */
#include "postgres.h"

#include "tcop/tcopprot.h"
#include "utils/regproc.h"

#include "base/util/internal_query.h"
#include "base/util/run_sql.h"
#include "log/entries/writeset.h"
#include "schema/marked_tables/rule_constants.h"
#include "schema/marked_tables/rule_statements.h"
#include "tables/definitions/table_functions.h"
#include "tables/definitions/table_rules.h"

/* Each is longer than any name of a column or setting. */
#define FUNCTIONS_KEY "the signature, hash, owner and source of a function that the table has begun to call"
#define GRANTED_KEY "the signature of a function whose privileges the statement changes on all nodes"
#define RULES_KEY "the definition of the table, whose rules the other nodes take in place of their own"

/* This statement changes nothing here.  On a replica it checks that the role may give the table its owner. */
static const char align_query[] =
	"SELECT format('ALTER TABLE %s OWNER TO %s, %s ROW LEVEL SECURITY', oid::regclass, relowner::regrole,"
	" CASE WHEN relrowsecurity THEN 'ENABLE' ELSE 'DISABLE' END) FROM pg_class WHERE oid = $1";

/* The statement that rule_constants_align() is running, or NULL. */
static const char *aligning = NULL;

/* ---- the origin ---- */

void
rule_constants_begin(DdlStatement *statement, Oid relid)
{
	statement->record.constant_groups |= CONSTANTS_RULES;

	/* A GRANT can name thousands of tables, and calls nothing. */
	if (!IsA(statement->node, GrantStmt))
		statement->functions = table_functions_list(relid);
}

/* On all nodes, after the statement. */
static void
note_new_trigger(Node *node, Oid relid)
{
	if (IsA(node, CreateTrigStmt))
		table_rules_note_shared(relid, ((CreateTrigStmt *) node)->trigname);
}

void
rule_constants_finish(DdlStatement *statement, Oid relid)
{
	Node	   *node = statement->node;
	bool		brings = IsA(node, CreateTrigStmt) || IsA(node, CreatePolicyStmt) || IsA(node, AlterPolicyStmt) ||
		IsA(node, CreateFunctionStmt);
	List	   *functions = IsA(node, GrantStmt) ? NIL : table_functions_list(relid);
	ListCell   *cell;

	note_new_trigger(node, relid);
	foreach(cell, statement->functions)
		if (table_functions_find(functions, ((TableFunction *) lfirst(cell))->signature) == NULL)
			rule_note_ended_use(relid, ((TableFunction *) lfirst(cell))->oid);
	if (IsA(node, CreateFunctionStmt))	/* it may be attached only later */
		rule_note_ended_use(relid, rule_created_function((CreateFunctionStmt *) node));
	foreach(cell, rule_grants_on_functions(node) ? rule_granted_functions((GrantStmt *) node) : NIL)
		ddl_record_add_constant(&statement->record, CONSTANTS_RULES, GRANTED_KEY, format_procedure_qualified(lfirst_oid(cell)));
	foreach(cell, functions)
	{
		const TableFunction *function = lfirst(cell);
		const TableFunction *before = table_functions_find(statement->functions, function->signature);
		char	   *fields[] = {function->signature, function->hash, function->owner, brings ? function->source : ""};

		if (before != NULL && strcmp(before->hash, function->hash) == 0)
			continue;
		for (int i = 0; i < lengthof(fields); i++)
			ddl_record_add_constant(&statement->record, CONSTANTS_RULES, FUNCTIONS_KEY, fields[i]);
	}

	/* An event trigger may run other statements meanwhile. */
	if (aligning != NULL && strcmp(aligning, statement->query) == 0)
		ddl_record_add_constant(&statement->record, CONSTANTS_RULES, RULES_KEY, table_rules_share(relid));
}

/* An ordinary statement gets the locks, the confirmation and the place in the history that the rules need. */
void
rule_constants_align(Oid relid)
{
	const char *outer = aligning;

	aligning = internal_query_value(align_query, OID_PARAMETER(relid));
	PG_TRY();
	{
		if (aligning != NULL)
			(void) sql_execute(aligning, (SqlOptions) {SQL_FIRES_TRIGGERS});
	}
	PG_FINALLY();
	{
		aligning = outer;
	}
	PG_END_TRY();
}

/* ---- a replica ---- */

static List *
functions_in(const DdlRecord *record)
{
	return table_functions_read(ddl_record_constants(record, CONSTANTS_RULES, FUNCTIONS_KEY));
}

/* The other functions that the statement names are local to the origin. */
static void
aim_at_functions(GrantStmt *grant, const List *signatures)
{
	ListCell   *cell;

	grant->targtype = ACL_TARGET_OBJECT;
	grant->objtype = OBJECT_ROUTINE;
	grant->objects = NIL;
	foreach(cell, signatures)
	{
		List	   *parsed = pg_parse_query(psprintf("GRANT ALL ON ROUTINE %s TO PUBLIC", (char *) lfirst(cell)));

		if (list_length(parsed) != 1 || !rule_grants_on_functions(linitial_node(RawStmt, parsed)->stmt))
			writeset_malformed("not the signature of a function");
		grant->objects = list_concat(grant->objects, ((GrantStmt *) linitial_node(RawStmt, parsed)->stmt)->objects);
	}
	if (grant->objects == NIL)
		writeset_malformed("a GRANT without functions");
}

void
rule_constants_prepare(DdlStatement *statement)
{
	if (rule_grants_on_functions(statement->node))
		aim_at_functions((GrantStmt *) statement->node,
						 ddl_record_constants(&statement->record, CONSTANTS_RULES, GRANTED_KEY));

	/* A new function is among the missing ones, which are created first. */
	if (IsA(statement->node, CreateFunctionStmt))
		((CreateFunctionStmt *) statement->node)->replace = true;
	(void) table_functions_create_missing(functions_in(&statement->record));
}

void
rule_constants_apply(const DdlStatement *statement, Oid relid)
{
	const char *definition = ddl_record_constant(&statement->record, CONSTANTS_RULES, RULES_KEY);

	note_new_trigger(statement->node, relid);
	table_functions_require(relid, functions_in(&statement->record));
	if (definition != NULL)
		table_rules_take(relid, definition, RULE_LOSS_IS_LOGGED);
}
