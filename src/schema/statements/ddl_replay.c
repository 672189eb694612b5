/*
 * ddl_replay.c
 *	  Replays a DDL statement of the log; see the header.
 *
 * The statement runs again, and the names of what it creates and drops are compared with the
 * origin's.  A local object can make the server choose another name, for a sequence for example,
 * and the next statement would then change the wrong object.
 *
 * The origin replays its own statement too if the backend ended after proposing it, or if a crash
 * undid the local commit.  Nothing of the first run is left then.
 *
 * Locks: the statement's.
 */
#include "postgres.h"

#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "nodes/parsenodes.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_tables.h"
#include "log/sequences/number_shares.h"
#include "schema/common/ddl_effects.h"
#include "schema/common/ddl_local.h"
#include "schema/common/ddl_secrets.h"
#include "schema/common/ddl_session.h"
#include "schema/common/schema_tables.h"
#include "schema/indexes/concurrent_replay.h"
#include "schema/relations/ddl_models.h"
#include "schema/relations/like_copies.h"
#include "schema/replay/ddl_checked.h"
#include "schema/replay/ddl_fit.h"
#include "schema/replay/ddl_run.h"
#include "schema/roles/local_roles.h"
#include "schema/statements/ddl_replay.h"
#include "schema/statements/statement_kinds.h"
#include "schema/types/type_oids.h"
#include "tables/apply_internal.h"

static void
empty_tables(const DdlRecord *record)
{
	ListCell   *cell;

	foreach(cell, record->emptied)
	{
		const ReplicatedTable *table = replicated_table_by_id(*(uint64 *) lfirst(cell));

		if (table == NULL)
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_TABLE),
					 errmsg("log entry fills unknown table number " UINT64_FORMAT, *(uint64 *) lfirst(cell))));
		table_apply_renew(table->relid);
	}
}

/* That of a partitioned table takes indexes which the partitions have; at the origin also one that CREATE INDEX CONCURRENTLY left behind there when it failed. */
static void
forget_more_indexes(const DdlRecord *record, DdlEffects *effects)
{
	ListCell   *cell;

	foreach(cell, effects->made)
	{
		const ObjectAddress *object = lfirst(cell);

		if (object->classId == RelationRelationId && get_rel_relkind(object->objectId) == RELKIND_INDEX)
			(void) ddl_effects_forget_extra(effects, object->objectId, record->effects);
	}
}

static void
check_effects(const DdlRecord *record, DdlEffects *effects)
{
	forget_more_indexes(record, effects);
	if (!ddl_effects_match(effects, record->effects))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("replicated statement creates or drops different objects on this node"),
				 errdetail("There: %s. Here: %s.", record->effects, ddl_effects_text(effects)),
				 errhint("Rename or drop the local object whose name conflicts. Apply then resumes automatically.")));
}

/* One that was unlogged until now may have rows of this node. */
static void
register_tables(const DdlRecord *record, uint32 origin_node)
{
	ListCell   *cell;

	foreach(cell, record->tables)
	{
		const DdlTable *table = lfirst(cell);
		Oid			relid = schema_table_find(table);

		schema_table_empty(relid);
		schema_table_register(relid, table->table_id, origin_node);
	}
}

/* What a backslash means is a setting.  Afterwards the record's text holds no secret. */
static RawStmt *
parse_one(DdlRecord *record)
{
	int			level = NewGUCNestLevel();
	List	   *statements;

	ddl_session_assume(record, InvalidOid);
	statements = pg_parse_query(record->statement);
	AtEOXact_GUC(true, level);
	if (list_length(statements) != 1)
		writeset_malformed("not one statement");
	record->statement = ddl_text_without_secrets(record->statement, statements);
	if (IsA(linitial_node(RawStmt, statements)->stmt, ExplainStmt))
		linitial_node(RawStmt, statements)->stmt = ((ExplainStmt *) linitial_node(RawStmt, statements)->stmt)->query;
	return linitial_node(RawStmt, statements);
}

/* Before LOG_FORMAT_VIEW_ROWS.  Its query runs apart: it may fail here, and the log does not wait for that. */
static void
fill_view(const DdlRecord *record, const CreateTableAsStmt *statement)
{
	DdlRecord	refresh = *record;
	DdlEffects	effects;
	RangeVar   *view = statement->into->rel;

	refresh.statement = psprintf("REFRESH MATERIALIZED VIEW %s", view->schemaname != NULL ? quote_qualified_identifier(view->schemaname, view->relname) :
								 quote_identifier(view->relname));
	(void) ddl_run_record(&refresh, parse_one(&refresh), &effects);
}

static bool
begin_checked(const DdlRecord *record, Node *statement, List **checked)
{
	int			level = NewGUCNestLevel();
	bool		is_left;

	ddl_session_assume(record, InvalidOid);
	ddl_session_name_user(record);
	is_left = ddl_checked_begin(statement, checked);
	AtEOXact_GUC(true, level);
	return is_left;
}

/* What it says of numbers is said to each node alike, and each has its own. */
static bool
changes_sequence(Node *statement)
{
	ListCell   *cell;

	if (IsA(statement, AlterTableStmt))
		foreach(cell, ((AlterTableStmt *) statement)->cmds)
			if (lfirst_node(AlterTableCmd, cell)->subtype == AT_SetIdentity)
				return true;
	return IsA(statement, AlterSeqStmt);
}

void
ddl_replay_record(DdlRecord *record, uint32 origin_node)
{
	RawStmt    *statement = parse_one(record);
	DdlEffects	effects;
	List	   *checked;
	List	   *models;
	bool		fills_view = false;

	if (record->view_rows_follow && IsA(statement->stmt, RefreshMatViewStmt))
		return;
	record->constant_groups = statement_kind(statement->stmt)->constants;
	type_oids_expect_record(record);
	empty_tables(record);
	ddl_set_locals_aside(record->effects);
	if (!ddl_fit(statement->stmt, record) || !local_roles_fit_statement(statement->stmt, record) ||
		concurrent_replay_step(statement->stmt, record->step))
		return;
	if (IsA(statement->stmt, CreateTableAsStmt))
	{
		fills_view = !record->view_rows_follow && !((CreateTableAsStmt *) statement->stmt)->into->skipData;
		((CreateTableAsStmt *) statement->stmt)->into->skipData = true;
	}
	models = ddl_models_create(statement->stmt, record);
	if (!begin_checked(record, statement->stmt, &checked) || !ddl_run_record(record, statement, &effects))
		return;
	ddl_models_drop(models);
	ddl_checked_end(checked, effects.touched);
	like_copies_fit(statement->stmt, &effects, record);
	check_effects(record, &effects);
	schema_tables_forget(effects.dropped_tables, effects.dropped_schemas);
	register_tables(record, origin_node);
	schema_tables_forget_unfit(effects.touched);
	schema_tables_follow(statement->stmt);
	(void) schema_tables_share_numbers(effects.touched);
	if (changes_sequence(statement->stmt))
		number_shares_settle();
	if (fills_view)
		fill_view(record, (CreateTableAsStmt *) statement->stmt);
}
