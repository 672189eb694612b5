/*
 * schema_tables.c
 *	  The tables of replicated schemas; see the header.
 *
 * Locks: SHARE ROW EXCLUSIVE on a table that gets its triggers.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "storage/bufmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "base/util/own_locks.h"
#include "log/sequences/interleaving.h"
#include "schema/common/ddl_effects.h"
#include "schema/common/schema_tables.h"
#include "tables/apply_internal.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/checks/catalog_rows.h"
#include "transaction/capture/rows/direct_writes.h"

static bool is_at_own_work = false;

bool
schema_at_own_work(void)
{
	return is_at_own_work;
}

void
schema_do_own_work(void (*action) (void *argument), void *argument)
{
	bool		outer = is_at_own_work;
	int			level = NewGUCNestLevel();
	DdlEffects	ignored;
	CatalogBracket bracket;

	/* Users' event triggers do not fire in the replica role. */
	(void) set_config_option("session_replication_role", "replica", PGC_SUSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);

	/* Keep these effects apart from those of the user's statement, inside which we may be running. */
	ddl_effects_begin(&ignored, NULL);
	catalog_bracket_open(&bracket);
	is_at_own_work = true;
	PG_TRY();
	{
		action(argument);
	}
	PG_FINALLY();
	{
		is_at_own_work = outer;
		ddl_effects_end(&ignored);
	}
	PG_END_TRY();
	catalog_bracket_close(&bracket);
	AtEOXact_GUC(true, level);
}

/* ---- tables ---- */

bool
schema_table_has_rows(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	Form_pg_class form;
	bool		has_rows;

	if (!HeapTupleIsValid(tuple))
		return false;
	form = (Form_pg_class) GETSTRUCT(tuple);
	has_rows = form->relkind == RELKIND_RELATION &&
		form->relpersistence == RELPERSISTENCE_PERMANENT && schema_is_replicated(form->relnamespace);
	ReleaseSysCache(tuple);
	return has_rows && !object_is_local(RelationRelationId, relid) && !table_keeps_rows_local(relid) &&
		(database_capture_is_complete() || !OidIsValid(getExtensionOfObject(RelationRelationId, relid)));
}

List *
schema_tables_to_adopt(const List *relids)
{
	List	   *volatile wanted = NIL;

	replicated_schemas_assume_database(true);
	PG_TRY();
	{
		ListCell   *cell;

		foreach(cell, relids)
			if (schema_table_has_rows(lfirst_oid(cell)))
				wanted = lappend_oid(wanted, lfirst_oid(cell));
	}
	PG_FINALLY();
	{
		replicated_schemas_assume_database(false);
	}
	PG_END_TRY();
	return wanted;
}

typedef struct NewTable
{
	Oid			relid;
	uint64		table_id;
	uint32		origin_node;
} NewTable;

static void
register_table(void *argument)
{
	const NewTable *table = argument;

	replicated_table_note_copying(table->relid, table->table_id, table->origin_node, false);
	replicated_table_activate_locally(table->relid, table->table_id, 0);
}

Oid
schema_table_find(const DdlTable *table)
{
	Oid			schema = get_namespace_oid(table->schema_name, true);
	Oid			relid = OidIsValid(schema) ? get_relname_relid(table->table_name, schema) : InvalidOid;

	if (!OidIsValid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("log entry did not create table \"%s.%s\" on this node", table->schema_name,
						table->table_name)));
	return relid;
}

bool
schema_table_has_pages(Oid relid)
{
	Relation	relation = table_open(relid, AccessShareLock);
	bool		result = RelationGetNumberOfBlocks(relation) > 0;

	table_close(relation, AccessShareLock);
	return result;
}

void
schema_table_empty(Oid relid)
{
	if (schema_table_has_pages(relid))
		table_apply_renew(relid);
}

void
schema_table_register(Oid relid, uint64 table_id, uint32 origin_node)
{
	NewTable	table = {relid, table_id, origin_node};

	/* The caller sends the existing rows, so they do not count as uncaptured writes. */
	if (!am_apply_worker)
		direct_writes_exclude(relid);
	schema_do_own_work(register_table, &table);
}

static void
forget_table(void *argument)
{
	replicated_table_forget_locally(*(uint64 *) argument);
}

static void
run_query(void *argument)
{
	internal_query_run(argument);
}

void
schema_tables_forget(List *relids, List *schema_names)
{
	ListCell   *cell;

	foreach(cell, relids)
	{
		const ReplicatedTable *table = replicated_table_by_relid(lfirst_oid(cell));
		uint64		table_id = table != NULL ? table->table_id : 0;

		if (table != NULL && !am_apply_worker)
			capture_note_dropped_table(table_id, lfirst_oid(cell));
		if (table != NULL)
			schema_do_own_work(forget_table, &table_id);
	}
	foreach(cell, schema_names)
		schema_do_own_work(run_query,
						   psprintf("DELETE FROM quorum.replicated_schema WHERE schema_name = %s",
									quote_literal_cstr(lfirst(cell))));
	if (schema_names != NIL)
		replicated_schemas_invalidate();
}

void
schema_tables_forget_unfit(const List *objects)
{
	List	   *unfit = NIL;
	ListCell   *cell;

	foreach(cell, objects)
	{
		const ObjectAddress *object = lfirst(cell);

		if (object->classId == RelationRelationId &&
			get_rel_relkind(object->objectId) == RELKIND_RELATION &&
			replicated_table_by_relid(object->objectId) != NULL &&
			!schema_table_has_rows(object->objectId))
			unfit = lappend_oid(unfit, object->objectId);
	}
	schema_tables_forget(unfit, NIL);
	foreach(cell, unfit)
		interleaving_end(lfirst_oid(cell));
}

List *
schema_tables_interleave_sequences(const List *objects)
{
	List	   *changed = NIL;
	ListCell   *cell;

	foreach(cell, objects)
	{
		const ObjectAddress *object = lfirst(cell);

		/* GRANT takes no lock on the table and changes no column, so it must not wait for one here. */
		if (object->classId == RelationRelationId && replicated_table_by_relid(object->objectId) != NULL &&
			own_locks_include(object->objectId, AccessShareLock) && interleaving_begin(object->objectId))
			changed = lappend_oid(changed, object->objectId);
	}
	return changed;
}

/* ---- renamed tables and schemas ---- */

#define FOLLOW_NAMES \
	"UPDATE quorum.replicated_table AS r SET schema_name = n.nspname, table_name = c.relname" \
	" FROM pg_catalog.pg_class AS c" \
	" JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace" \
	" WHERE c.oid = r.relation AND (r.schema_name <> n.nspname OR r.table_name <> c.relname)"

static void
follow_schema(const RenameStmt *statement)
{
	schema_do_own_work(run_query,
					   psprintf("UPDATE quorum.replicated_schema SET schema_name = %s"
								" WHERE schema_name = %s",
								quote_literal_cstr(statement->newname),
								quote_literal_cstr(statement->subname)));
	replicated_schemas_invalidate();
	schema_do_own_work(run_query, FOLLOW_NAMES);
}

static void
follow_table(Oid relid)
{
	const ReplicatedTable *table = OidIsValid(relid) ? replicated_table_by_relid(relid) : NULL;

	if (table != NULL)
		schema_do_own_work(run_query, psprintf(FOLLOW_NAMES " AND r.table_id = " INT64_FORMAT " AND c.oid = %u",
											   (int64) table->table_id, relid));
}

/* Without effects, any table may have been renamed. */
static void
follow_touched(const DdlEffects *effects)
{
	ListCell   *cell;

	if (effects == NULL)
		schema_do_own_work(run_query, FOLLOW_NAMES);
	else
		foreach(cell, effects->touched)
			if (((ObjectAddress *) lfirst(cell))->classId == RelationRelationId)
				follow_table(((ObjectAddress *) lfirst(cell))->objectId);
}

static void
follow_move(const AlterObjectSchemaStmt *statement)
{
	/* The new schema may be local, and then the effects do not list the table. */
	if (statement->relation != NULL)
		follow_table(get_relname_relid(statement->relation->relname,
									   get_namespace_oid(statement->newschema, true)));
	else if (statement->objectType == OBJECT_EXTENSION)
		follow_touched(NULL);
}

void
schema_tables_follow(Node *statement, const DdlEffects *effects)
{
	const RenameStmt *rename = (RenameStmt *) statement;

	if (IsA(statement, AlterObjectSchemaStmt))
		follow_move((AlterObjectSchemaStmt *) statement);
	else if (!IsA(statement, RenameStmt))
		return;
	else if (rename->renameType == OBJECT_SCHEMA)
		follow_schema(rename);
	else if (rename->renameType == OBJECT_TABLE || rename->renameType == OBJECT_INDEX)
		follow_touched(effects);	/* ALTER INDEX ... RENAME also accepts a table */
}
