/*
 * schema_apply.c
 *	  Applies the schema operations of a write set, and runs the scripts that pg_dump wrote.
 *
 * A script is the definition of a schema or database that becomes replicated, or that this node
 * receives in an initial sync or a resync.  Single statements go to statements/ddl_replay.c.
 *
 * The origin applies its own entry too if the backend ended after proposing it, or if a crash undid
 * the local commit.  A schema that becomes replicated already exists there, so its script is not run.
 *
 * Locks: those of the statements; ROW EXCLUSIVE on quorum.replicated_schema.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "base/util/error_names.h"
#include "schema/common/ddl_targets.h"
#include "schema/common/exact_expressions.h"
#include "schema/dump/script_details.h"
#include "schema/marked_tables/table_history.h"
#include "schema/statements/ddl_replay.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/shmem.h"
#include "base/util/fixed_settings.h"
#include "base/util/internal_query.h"
#include "base/util/owner_privileges.h"
#include "schema/common/ddl_local.h"
#include "schema/common/ddl_record.h"
#include "schema/common/ddl_secrets.h"
#include "schema/common/schema_tables.h"
#include "schema/dump/adoption.h"
#include "schema/dump/column_order.h"
#include "schema/dump/copy_steps.h"
#include "schema/dump/derived_keys.h"
#include "schema/dump/own_data.h"
#include "schema/dump/schema_apply.h"
#include "schema/dump/schema_dump.h"
#include "schema/dump/script_versions.h"
#include "schema/relations/local_rows.h"
#include "schema/relations/view_rows.h"
#include "schema/replay/ddl_run.h"
#include "schema/roles/database_properties.h"
#include "schema/roles/ddl_roles.h"
#include "schema/roles/local_roles.h"
#include "schema/statements/statement_kinds.h"
#include "schema/types/type_oids.h"
#include "tables/apply_internal.h"
#include "tables/definitions/table_definition.h"

/* ---- scripts ---- */

/* Applies a SET statement of the script, until the caller's nest level ends. */
static void
assume_setting(VariableSetStmt *statement)
{
	if (statement->kind == VAR_SET_VALUE)
		(void) set_config_option(statement->name, ExtractSetVariableArgs(statement), PGC_SUSET,
								 PGC_S_SESSION, GUC_ACTION_SAVE, true, DEBUG1, false);
}

/*
 * pg_dump puts SET and RESET SESSION AUTHORIZATION around privileges that a role other than the
 * owner granted.  A worker cannot change that setting, because it has no value to return to.  So
 * this only notes the role, and returns true for such a statement.
 */
static bool
is_grantor(const VariableSetStmt *statement, Oid *grantor)
{
	if (strcmp(statement->name, "session_authorization") != 0)
		return false;
	*grantor = statement->kind == VAR_SET_VALUE ?
		get_role_oid(ExtractSetVariableArgs((VariableSetStmt *) statement), true) : InvalidOid;
	return true;
}

static void
run_as(Oid role, RawStmt *statement, const char *script)
{
	Oid			saved_user;
	int			saved_context;

	GetUserIdAndSecContext(&saved_user, &saved_context);
	SetUserIdAndSecContext(role, saved_context | SECURITY_LOCAL_USERID_CHANGE | SECURITY_RESTRICTED_OPERATION);
	ddl_run_parsed(statement, script);
	SetUserIdAndSecContext(saved_user, saved_context);
}

/* A script drops schema public if the cluster has none.  This node may have one of its own. */
static bool
drops_local_schema(Node *statement)
{
	DropStmt   *drop = (DropStmt *) statement;

	return IsA(statement, DropStmt) && drop->removeType == OBJECT_SCHEMA &&
		object_is_local(NamespaceRelationId, get_namespace_oid(strVal(linitial(drop->objects)), true));
}

/* Adapts a statement of a script to this node.  Returns false if it is to be skipped. */
static bool
adapt_script_statement(Node *statement, const DdlRecord *facts)
{
	const RangeVar *relation = ddl_new_relation(statement);

	if (IsA(statement, SelectStmt))
		return false;			/* prepare_script() has read those that matter */
	if (IsA(statement, CreateRoleStmt) && OidIsValid(get_role_oid(((CreateRoleStmt *) statement)->role, true)))
		return false;			/* the next ALTER ROLE sets its attributes */
	if (drops_local_schema(statement))
		return false;
	if (IsA(statement, CreateSchemaStmt))
		((CreateSchemaStmt *) statement)->if_not_exists = true;
	if (relation != NULL)
		ddl_set_local_aside(relation->relname);
	else if (IsA(statement, IndexStmt) && ((IndexStmt *) statement)->idxname != NULL)
		ddl_set_local_aside(((IndexStmt *) statement)->idxname);
	ddl_keep_own_password(statement);
	return ddl_run_actions(statement_kind(statement)->adapt,
						   &(DdlStatement) {.node = statement, .record = *facts});
}

typedef struct ScriptStatement
{
	RawStmt    *statement;
	const char *script;
} ScriptStatement;

static void
run_watched(void *argument)
{
	const ScriptStatement *run = argument;

	ddl_run_parsed(run->statement, run->script);
}

/*
 * ATTACH PARTITION computes bounds, which may run a domain's check.  That code must have the
 * privileges of the table's owner, not ours.
 */
static void
run_statement(RawStmt *statement, const char *script, Oid grantor)
{
	ScriptStatement run = {statement, script};
	Oid			relid = IsA(statement->stmt, AlterTableStmt) ?
		RangeVarGetRelid(((AlterTableStmt *) statement->stmt)->relation, NoLock, true) : InvalidOid;
	Oid			owner = OidIsValid(relid) ? owner_of_relation(relid) : InvalidOid;
	Oid			tree = derived_keys_before(statement->stmt);

	if (OidIsValid(grantor) && IsA(statement->stmt, GrantStmt))
		run_as(grantor, statement, script);
	else if (OidIsValid(owner) && !superuser_arg(owner))
		owner_privileges_watch(owner, run_watched, &run);
	else
		ddl_run_parsed(statement, script);
	derived_keys_after(tree);
}

/* A script that is being run.  A copy in steps (copy_steps.h) commits between its parts. */
typedef struct ScriptRun
{
	const SchemaRecord *record;
	char	   *text;			/* without secrets; NULL before the first part */
	List	   *statements;
	int			next;			/* position among them */
	int			head_length;	/* of the text before pg_dump's part */
	List	   *selects;		/* the statements that describe column orders and type OIDs */
	List	   *orders;
	List	   *settings;		/* VariableSetStmt *: the last one so far of each name */
	Oid			grantor;
	ScriptDetails details;
} ScriptRun;

static void
prepare_script(ScriptRun *run)
{
	const char *script = run->record->script;
	List	   *statements = parse_with_exact_expressions(&script);
	ListCell   *cell;

	foreach(cell, statements)
		if (IsA(lfirst_node(RawStmt, cell)->stmt, SelectStmt))
			run->selects = lappend(run->selects, lfirst(cell));
	run->orders = column_orders_in(run->selects);
	if (copy_is_in_steps())
		run->head_length = (int) (schema_dump_definitions(script) - script);
	run->text = ddl_text_without_secrets(script, statements);
	run->statements = local_roles_adapt_script(statements, run->record);
	script_details_begin(&run->details, run->record, run->selects);
}

static void
run_script_statement(ScriptRun *run, RawStmt *dumped, const DdlRecord *facts)
{
	ListCell   *cell;

	foreach(cell, script_details_adapt(&run->details, dumped))
	{
		RawStmt    *statement = lfirst(cell);

		if (adapt_script_statement(statement->stmt, facts) &&
			!database_properties_store_setting(statement->stmt) &&
			!column_order_create_child(statement, run->text, run->orders))
			run_statement(statement, run->text, run->grantor);
	}
}

static void
assume_and_remember(ScriptRun *run, VariableSetStmt *setting)
{
	ListCell   *cell;

	assume_setting(setting);
	foreach(cell, run->settings)
		if (strcmp(lfirst_node(VariableSetStmt, cell)->name, setting->name) == 0)
			run->settings = foreach_delete_current(run->settings, cell);
	run->settings = lappend(run->settings, setting);
}

/* Runs to the end of the script, or until it is time to commit. */
static void
run_part_of_script(void *argument)
{
	ScriptRun  *run = argument;
	char	   *own_role = GetUserNameFromId(GetUserId(), false);
	DdlRecord	facts = {.step = DDL_STEP_FIRST, .role = own_role, .session_role = own_role,
	.ordinary_roles = run->record->ordinary_roles};
	ListCell   *cell;

	fix_text_settings();
	(void) set_config_option("search_path", "", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);

	/* The script is parsed once, in the first part. */
	if (run->text == NULL)
		prepare_script(run);

	/* Each part starts afresh, so restore the expected type OIDs and the script's settings so far. */
	type_oids_expect_script(run->selects);
	foreach(cell, run->settings)
		assume_setting(lfirst(cell));
	for (; run->next < list_length(run->statements); run->next++)
	{
		RawStmt    *statement = list_nth_node(RawStmt, run->statements, run->next);

		/* The roles commit together: the next attempt would misjudge one that is half defined. */
		if (statement->stmt_location > run->head_length && copy_step_is_full())
			return;
		if (!IsA(statement->stmt, VariableSetStmt))
			run_script_statement(run, statement, &facts);
		else if (!is_grantor((VariableSetStmt *) statement->stmt, &run->grantor))
			assume_and_remember(run, (VariableSetStmt *) statement->stmt);
	}
	script_details_finish(&run->details);
	column_order_check(run->orders);
}

static bool
is_own_node(uint32 node_id)
{
	return shmem_node_id() == node_id;
}

void
schema_apply_script(SchemaRecord *record)
{
	ScriptRun	run = {.record = record};

	schema_do_own_work(run_part_of_script, &run);
	while (run.next < list_length(run.statements))
	{
		copy_step_commit();
		schema_do_own_work(run_part_of_script, &run);
	}
}

void
schema_apply_note(const char *name, bool begins)
{
	internal_query_run(psprintf(begins ? "INSERT INTO quorum.replicated_schema (schema_name) VALUES (%s)" :
								"DELETE FROM quorum.replicated_schema WHERE schema_name = %s",
								quote_literal_cstr(name)));
	replicated_schemas_invalidate();
}

void
schema_apply_forget_others(const List *records)
{
	StringInfoData names;
	ListCell   *cell;

	initStringInfo(&names);
	foreach(cell, records)
		appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "",
						 quote_literal_cstr(((SchemaRecord *) lfirst(cell))->schema_name));
	internal_query_run(psprintf("DELETE FROM quorum.replicated_schema"
								" WHERE schema_name <> ALL (ARRAY[%s]::name[])", names.data));
	replicated_schemas_invalidate();
}

/*
 * Drops the copies that quorum.unreplicate() left here while this node was down; on the other nodes
 * the user had to drop them first.  Local objects that depend on them are dropped too.
 */
static void
drop_copies(void *schema_name)
{
	Oid			type = NAMEOID;
	Datum		value = DirectFunctionCall1(namein, CStringGetDatum(schema_name));
	List	   *copies =
		internal_query_texts("SELECT format('%I.%I', n.nspname, c.relname) FROM pg_trigger AS t"
							 " JOIN pg_class AS c ON c.oid = t.tgrelid"
							 " JOIN pg_namespace AS n ON n.oid = c.relnamespace"
							 " WHERE t.tgname = '" COPY_TRIGGER_NAME "' AND $1 IN (n.nspname, '')",
							 1, &type, &value);
	ListCell   *cell;

	foreach(cell, copies)
	{
		internal_query_run(psprintf("DROP TABLE %s CASCADE", (char *) lfirst(cell)));
		ereport(LOG,
				(errmsg("the copy of table %s that quorum.unreplicate() left here was dropped: "
						"its schema is replicated now", (char *) lfirst(cell))));
	}
}

/* The origin has not compared these with its own if it was told to overwrite, and they may have changed since. */
static void
save_own_data(void *record)
{
	ListCell   *cell;

	own_data_save_large_objects();
	foreach(cell, ((SchemaRecord *) record)->tables)
		own_data_save_rows(((DdlTable *) lfirst(cell))->schema_name, ((DdlTable *) lfirst(cell))->table_name);
}

/* The tables' rows follow in later entries, as after quorum.replicate(). */
static void
begin_schema(SchemaRecord *record, uint32 origin_node)
{
	bool		is_own = is_own_node(origin_node);
	ListCell   *cell;

	if (!is_own)
	{
		schema_do_own_work(drop_copies, record->schema_name);
		if (record->is_complete)
			schema_do_own_work(save_own_data, record);
		record->script = script_for_this_version(record->script);
		schema_apply_script(record);
	}
	if (!record->was_replicated)
		schema_apply_note(record->schema_name, true);
	database_capture_set_complete(record->is_complete);
	local_rows_install(record->schema_name, record->local_rows);
	foreach(cell, record->tables)
	{
		const DdlTable *table = lfirst(cell);
		Oid			relid = schema_table_find(table);

		if (is_own)
			table_apply_renew(relid);
		else
			schema_table_empty(relid);	/* an extension's script may have filled it */
		replicated_table_note_copying(relid, table->table_id, origin_node, false);
	}
}

void
schema_apply_operation(WriteSetReader *reader, WriteSetOperation operation, uint32 origin_node)
{
	DdlRecord	statement;
	SchemaRecord schema;

	if (operation == WRITESET_DDL)
	{
		ddl_record_read(reader, &statement);
		(void) replicated_schemas_lock(RowExclusiveLock);
		ddl_replay_record(&statement, origin_node);
		return;
	}
	(void) replicated_schemas_lock(RowExclusiveLock);
	if (operation == WRITESET_VIEW_ROWS)
	{
		view_rows_apply(reader);
		return;
	}
	schema_record_read(reader, &schema);
	if (schema.adopted_at != InvalidXLogRecPtr)
		adoption_apply(&schema, origin_node);
	else if (schema.begins)
		begin_schema(&schema, origin_node);
	else
	{
		schema_apply_note(schema.schema_name, false);
		database_capture_set_complete(false);
	}
}
