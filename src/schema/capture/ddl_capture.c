/*
 * ddl_capture.c
 *	  Statements that change a replicated schema go into the write set; see the header.
 *
 * Process: client backend.  Only what a statement did tells whether the other nodes need it (ddl_effects.h), so it runs first.  What can't travel is an error then,
 * which takes the statement back.
 *
 * What runs inside of other statements (DO, CALL, functions, event triggers) comes here by itself.  CREATE SCHEMA with elements and CREATE EXTENSION are one statement.
 *
 * The server's own locks keep a change of the schema and the rows of others apart: on the one writer, or, where each node writes, on all of them (cluster_locks.h).
 *
 * Locks: ROW EXCLUSIVE of quorum.replicated_schema, to the end of the transaction.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/extension.h"
#include "nodes/parsenodes.h"
#include "storage/lmgr.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "schema/capture/catalog_writes.h"
#include "schema/capture/ddl_resolved.h"
#include "schema/common/ddl_effects.h"
#include "schema/common/ddl_local.h"
#include "schema/common/ddl_record.h"
#include "schema/common/ddl_session.h"
#include "schema/common/ddl_targets.h"
#include "schema/common/ddl_text.h"
#include "schema/common/ddl_wait.h"
#include "schema/common/schema_tables.h"
#include "schema/common/security_labels.h"
#include "schema/definitions/definition_check.h"
#include "schema/extensions/ddl_extensions.h"
#include "schema/extensions/ddl_packages.h"
#include "schema/extensions/extension_tables.h"
#include "schema/extensions/repack.h"
#include "schema/indexes/concurrently.h"
#include "schema/locks/cluster_locks.h"
#include "schema/locks/ddl_locks.h"
#include "schema/relations/ddl_models.h"
#include "schema/relations/ddl_rows.h"
#include "schema/relations/like_copies.h"
#include "schema/relations/new_table_rows.h"
#include "schema/relations/partition_keys.h"
#include "schema/relations/view_rows.h"
#include "schema/roles/ddl_roles.h"
#include "schema/roles/ddl_sets.h"
#include "schema/statements/statement_kinds.h"
#include "schema/types/type_oids.h"
#include "transaction/capture/capture.h"
#include "transaction/commit/confirm.h"
#include "transaction/sessions/writer.h"

typedef struct NotedStatement
{
	Node	   *node;			/* a copy: the server writes into its own */
	CreateTableAsStmt *by_query;
	int			location;		/* of its text, in what the client has sent */
	bool		is_local;		/* its effect stays on this node */
	bool		is_of_repack;	/* see repack.h */
	bool		is_concurrent;	/* see concurrently.h */
	bool		has_last_step;	/* that is still to be logged from here */
	AlteredTable altered;
	DdlRecord	record;
	DdlEffects	effects;
	Oid			left_schema;	/* replicated, by an extension */
	List	   *labels;			/* of the object of a SECURITY LABEL, before it */
	RowCounts	uncaptured;
	List	   *filled;			/* Oid: tables whose rows go along */
	NewTableWatch new_table;
	bool		runs_script;	/* see extension_tables.h */
	List	   *scripted;		/* Oid: replicated tables that the script has written */
} NotedStatement;

/* ---- which statements ---- */

pg_noreturn static void
refuse_unknown(Node *node)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot run %s in a replicated database", CreateCommandName(node)),
			 errdetail("This version of pg_quorum does not know whether the statement must be replicated."),
			 errhint("Install a version of pg_quorum that supports this version of PostgreSQL.")));
}

static bool
needs_capture(Node *node, ProcessUtilityContext context)
{
	const StatementKind *kind = statement_kind(node);

	if (kind->class == STATEMENT_LOCAL || kind->class == STATEMENT_CONTAINER)
		return false;

	/* Each node runs these by itself, as a part of something else. */
	if (am_apply_worker || schema_at_own_work() || creating_extension ||
		(context == PROCESS_UTILITY_SUBCOMMAND && !kind->even_as_subcommand))
		return false;
	if (!IsTransactionState() || IsAbortedTransactionBlockState() || RecoveryInProgress() ||
		!in_quorum_database())
		return false;
	if (kind->class == STATEMENT_REFUSED && database_is_replicated())
		refuse_unknown(node);
	if (kind->class == STATEMENT_REFUSED || (kind->only_if != NULL && !kind->only_if(node)))
		return false;

	/* The lock makes quorum.replicate_schema() wait, so that its dump does not miss this statement. */
	return replicated_schemas_lock(RowExclusiveLock) && replicated_schemas_exist();
}

/* ---- before the statement runs ---- */

static void
lock_tables(const StatementKind *kind, Node *node)
{
	const RangeVar *relation = statement_relation(node);
	List	   *tables = NIL;
	ListCell   *cell;

	Assert(kind->locks == NULL || kind->lock_mode == NoLock);
	if (!writer_is_each_node() && !kind->locks_origin)
		return;
	if (relation != NULL ? !ddl_relation_is_replicated(relation) :
		kind->names_replicated != NULL && !kind->names_replicated(node))
		return;
	if (kind->locks != NULL)
		tables = kind->locks(node);
	else if (kind->lock_mode != NoLock)
		tables = ddl_locks_of_relation(relation, kind->lock_mode);

	/* Even without tables, this keeps the DDL of other nodes out until the commit. */
	if (writer_is_each_node())
		cluster_locks_take(tables);
	if (kind->locks_origin)
		foreach(cell, tables)
			LockRelationOid(((TableLock *) lfirst(cell))->relid, ((TableLock *) lfirst(cell))->mode);
}

static void
begin_statement(NotedStatement *noted, const PlannedStmt *statement, const char *query)
{
	const StatementKind *kind = statement_kind(statement->utilityStmt);

	memset(noted, 0, sizeof(NotedStatement));
	noted->node = copyObject(statement->utilityStmt);
	noted->by_query = ddl_table_by_query(noted->node);
	noted->is_of_repack = repack_owns_statement(noted->node);
	noted->is_local = noted->is_of_repack || ddl_is_local(statement_relation(noted->node));
	noted->is_concurrent = kind->is_concurrent != NULL && kind->is_concurrent(noted->node);
	if (noted->is_local)
		return;
	if (!noted->is_concurrent)
		lock_tables(kind, noted->node);
	confirm_note_statement();
	ddl_sets_lock(noted->node);
	noted->left_schema = ddl_check_move(noted->node);
	ddl_check_names(noted->node);
	noted->labels = security_labels_before(noted->node);
	ddl_session_note(&noted->record);
	noted->record.constant_groups = kind->constants;
	noted->record.ordinary_roles = ddl_ordinary_roles(noted->node);
	if (IsA(noted->node, DropStmt))
		noted->record.statement = ddl_text_of_drop((DropStmt *) noted->node);
	if (noted->record.statement == NULL)
		noted->record.statement = ddl_text(statement, query, &noted->location);
	if (IsA(noted->node, AlterTableStmt))
		ddl_rows_before(&noted->altered, (AlterTableStmt *) noted->node, query);
	noted->uncaptured = capture_uncaptured();
	noted->runs_script = extension_tables_follow_script(noted->node);
}

/* ---- after ---- */

/* Its names may not have told that it is for all nodes. */
static void
check_is_writer(const NotedStatement *noted)
{
	writer_check();
	if (noted->is_concurrent)
		concurrently_lock_step(noted->node, noted->record.step);
	else if (!cluster_locks_are_held())
		cluster_locks_take(NIL);
}

static uint32
own_node_id(void)
{
	NodeIdentity identity;

	shmem_get_identity(&identity);
	return identity.node_id;
}

static void
register_table(NotedStatement *noted, Oid relid)
{
	DdlTable   *table = palloc(sizeof(DdlTable));

	table->table_id = replicated_table_draw_id(own_node_id());
	table->schema_name = get_namespace_name(get_rel_namespace(relid));
	table->table_name = get_rel_name(relid);
	schema_table_register(relid, table->table_id, own_node_id());
	noted->record.tables = lappend(noted->record.tables, table);
	if (schema_table_has_pages(relid))
		noted->filled = lappend_oid(noted->filled, relid);
}

/* Where there is one writer they travel by name. */
static void
tell_sequences(const List *relids)
{
	ListCell   *cell;

	if (writer_is_each_node())
		foreach(cell, relids)
			capture_note_filled_table(replicated_table_by_relid(lfirst_oid(cell))->table_id);
}

/* New ones get their numbers here; one that has become unlogged has none any more. */
static void
follow_tables(NotedStatement *noted)
{
	ListCell   *cell;

	schema_tables_forget(noted->effects.dropped_tables, noted->effects.dropped_schemas);
	foreach(cell, noted->effects.touched)
	{
		const ObjectAddress *object = lfirst(cell);

		if (object->classId == RelationRelationId && schema_table_has_rows(object->objectId) && replicated_table_by_relid(object->objectId) == NULL)
			register_table(noted, object->objectId);
	}
	schema_tables_forget_unfit(noted->effects.touched);
	schema_tables_follow(noted->node);
	tell_sequences(list_union_oid(schema_tables_share_numbers(noted->effects.touched), noted->filled));
}

static Oid
new_table_of(const NotedStatement *noted)
{
	ListCell   *cell;

	foreach(cell, noted->effects.touched)
		if (((ObjectAddress *) lfirst(cell))->classId == RelationRelationId && get_rel_relkind(((ObjectAddress *) lfirst(cell))->objectId) == RELKIND_RELATION)
			return ((ObjectAddress *) lfirst(cell))->objectId;
	elog(ERROR, "the statement has made no table");
}

static void
put_record(const DdlRecord *record, uint32 place)
{
	StringInfoData bytes;

	initStringInfo(&bytes);
	ddl_record_put(&bytes, record);
	capture_add_at(place, bytes.data, bytes.len);
	pfree(bytes.data);
}

/* Of several records at one place, the one that is added last is applied first. */
static void
put_required_extensions(const NotedStatement *noted, uint32 place)
{
	List	   *statements = ddl_extensions_required(noted->node, &noted->effects);
	DdlRecord	record = noted->record;

	record.tables = NIL;
	record.effects = "";
	for (int i = list_length(statements) - 1; i >= 0; i--)
	{
		record.statement = list_nth(statements, i);
		put_record(&record, place);
	}
}

static void
put_statement(NotedStatement *noted)
{
	uint32		place = noted->effects.first_place != DDL_NOT_PLACED ? noted->effects.first_place : capture_place();

	if (noted->by_query != NULL)
		noted->record.statement = ddl_text_of_table(new_table_of(noted), noted->by_query->into);
	else if (ddl_copies_own_table(noted->node))
		noted->record.statement = ddl_text_of_table(new_table_of(noted), NULL);
	else if (IsA(noted->node, CreateExtensionStmt) || IsA(noted->node, AlterExtensionStmt))
	{
		ddl_check_packages(ddl_extension_in(noted->node));
		noted->record.statement = ddl_text_of_extension(ddl_extension_in(noted->node), noted->node);
	}
	else if (ddl_is_of_roles(noted->node))
		noted->record.statement = ddl_text_of_role(noted->node, noted->record.statement, noted->location);
	else
	{
		noted->record.statement = ddl_resolved_text(noted->node, noted->record.statement, noted->location, noted->effects.made);
		ddl_models_note(noted->node, &noted->record);
		like_copies_note(noted->node, &noted->effects, &noted->record);
	}
	if (IsA(noted->node, CreateExtensionStmt) || IsA(noted->node, AlterExtensionStmt))
		ddl_extensions_note(&noted->record);
	ddl_session_note_current(noted->node, &noted->record);
	ddl_sets_note(noted->node, &noted->record);
	type_oids_note(noted->node, noted->effects.touched, &noted->record);
	security_labels_note(noted->node, noted->labels, &noted->record);
	noted->record.effects = ddl_effects_text(&noted->effects);
	put_record(&noted->record, place);
	put_required_extensions(noted, place);
	if (!writer_is_each_node())	/* there the connections of cluster_locks.c wait */
		ddl_wait_at_commit();
}

static void
end_statement(NotedStatement *noted)
{
	Oid			view;
	ListCell   *cell;

	if (noted->is_local)
	{
		ddl_keep_local(&noted->effects, noted->is_of_repack);
		return;
	}
	ddl_check_parents(noted->node);
	if (noted->effects.replicated == 0)
		return;
	check_is_writer(noted);
	ddl_check_travels(noted->node);
	partition_keys_check(noted->effects.made);
	if (!ddl_check_dependencies(noted->effects.touched))
		return;					/* it goes with the session, as what it rests on */

	/* A concurrent detach rewrites nothing, but other sessions may while it waits. */
	if (IsA(noted->node, AlterTableStmt) && !noted->is_concurrent)
		noted->filled = ddl_rows_after(&noted->altered, &noted->record);
	if (noted->runs_script)
		noted->scripted = extension_tables_lock_scripted(noted->scripted, &noted->effects);
	follow_tables(noted);
	view = view_rows_filled_by(noted->node, noted->effects.touched);
	noted->record.view_rows_follow = OidIsValid(view);
	put_statement(noted);
	definition_check_note(&noted->effects, noted->filled != NIL || noted->scripted != NIL);
	capture_keep_uncaptured(noted->uncaptured);
	foreach(cell, noted->filled)
		ddl_send_rows(lfirst_oid(cell), replicated_table_by_relid(lfirst_oid(cell))->table_id,
					  new_table_is_marked(&noted->new_table, lfirst_oid(cell)));
	extension_tables_send(noted->scripted);
	if (OidIsValid(view))
		view_rows_capture(view, IsA(noted->node, RefreshMatViewStmt) && ((RefreshMatViewStmt *) noted->node)->concurrent);
}

/* ---- CONCURRENTLY ---- */

/* The statement is about to commit its first transaction. */
static void
end_first_step(void *argument)
{
	NotedStatement *noted = argument;
	MemoryContext old_context = MemoryContextSwitchTo(noted->effects.context);

	ddl_note_targets(noted->node);
	ddl_effects_end(&noted->effects);
	noted->record.step = DDL_STEP_FIRST;
	end_statement(noted);
	noted->has_last_step = !noted->is_local && noted->effects.replicated > 0 && !IsA(noted->node, IndexStmt);
	ddl_effects_begin(&noted->effects, NULL);
	MemoryContextSwitchTo(old_context);
}

static void
end_last_step(NotedStatement *noted)
{
	if (!noted->has_last_step)
		return;
	noted->record.step = DDL_STEP_LAST;
	noted->effects.replicated++;	/* the server reported a dropped index in the first step */
	noted->effects.first_place = 0; /* before whatever event triggers have done */
	end_statement(noted);
}

/* It ends in another transaction than it began in, which is still open; but its strings live as long as the statement. */
static void
begin_concurrent(NotedStatement *noted)
{
	if (!noted->is_local)
		concurrently_begin(noted->node, &noted->record);
	noted->uncaptured = (RowCounts) {0, 0, 0};
	if (noted->is_local || log_format_in_force() >= LOG_FORMAT_DDL_STEPS)
		concurrently_at_commit(end_first_step, noted);
}

/* ---- the hook ---- */

static void
run_noted(const UtilityCall *call)
{
	MemoryContext statement_context = CurrentMemoryContext;
	NotedStatement *noted = palloc(sizeof(NotedStatement));
	CommandId	command;
	CatalogBracket bracket;

	begin_statement(noted, call->statement, call->query);
	if (noted->is_concurrent)
		begin_concurrent(noted);
	else
		CommandCounterIncrement();
	command = GetCurrentCommandId(false);
	catalog_bracket_open(&bracket);
	ddl_effects_begin(&noted->effects, capture_place);
	if (noted->runs_script)
		capture_begin_script();
	new_table_watch_begin(&noted->new_table,
						  !noted->is_local && (noted->by_query != NULL || IsA(noted->node, CreateStmt)));
	PG_TRY();
	{
		utility_goes_on(call);
		MemoryContextSwitchTo(statement_context);
		CommandCounterIncrement();
		if (noted->has_last_step)
			concurrently_note_last_target();
		else if (noted->is_concurrent || GetCurrentCommandId(false) != command)	/* else nothing has happened, as with IF NOT EXISTS */
			ddl_note_targets(noted->node);
		else
			noted->effects.replicated = 0;
	}
	PG_FINALLY();
	{
		new_table_watch_end(&noted->new_table);
		ddl_effects_end(&noted->effects);
		if (noted->runs_script)
			noted->scripted = capture_end_script();
		if (noted->is_concurrent)
			concurrently_at_commit(NULL, NULL);
	}
	PG_END_TRY();
	if (OidIsValid(noted->left_schema))
		noted->effects.replicated++;

	/* A concurrent statement has reported its objects in an earlier transaction. */
	if (!noted->is_local && !noted->is_concurrent && noted->effects.replicated == 0)
		catalog_writes_check_unreplicated(noted->node, &noted->effects, &bracket);
	catalog_bracket_close(&bracket);
	if (noted->record.step == DDL_STEP_FIRST)
		end_last_step(noted);
	else
		end_statement(noted);
	new_table_finish(&noted->new_table);
}

void
definition_utility(UtilityCall *call)
{
	if (!needs_capture(call->statement->utilityStmt, call->context))
	{
		utility_goes_on(call);
		return;
	}
	if (quorum_ddl != DDL_LOCAL)
		call->statement = concurrently_if_possible(call->statement);
	run_noted(call);
}
