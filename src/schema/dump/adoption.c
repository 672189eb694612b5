/*
 * adoption.c
 *	  Marks a database and its tables as replicated; see the header.
 *
 * Locks, in this order: SHARE ROW EXCLUSIVE on quorum.replicated_schema, and on the tables that need
 * more than a row in the list; then the lock that blocks uncaptured writes.  All are short locks.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"

#include "base/catalog/adoption_state.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/shmem.h"
#include "base/util/internal_query.h"
#include "base/util/short_locks.h"
#include "ipc/proposals/turn.h"
#include "log/sequences/interleaving.h"
#include "schema/common/schema_tables.h"
#include "schema/dump/adoption.h"
#include "schema/dump/schema_apply.h"
#include "schema/roles/database_properties.h"

#define TABLES "SELECT oid FROM pg_class WHERE relkind = 'r'"

static const char unlisted_query[] =
	TABLES " EXCEPT SELECT relation::oid FROM quorum.replicated_table ORDER BY 1";

static const char without_triggers_query[] =
	TABLES " EXCEPT SELECT tgrelid FROM pg_trigger WHERE tgisinternal AND tgenabled = 'A'"
	" AND tgname IN ('" CAPTURE_TRIGGER_NAME "', '" TRUNCATE_TRIGGER_NAME "')"
	" GROUP BY 1 HAVING count(*) = 2 ORDER BY 1";

/*
 * Writers that neither a trigger nor the lock against DDL shows: a CONCURRENTLY statement between
 * its transactions, and an extension that writes its tables from C.
 */
static const char unseen_writers_query[] =
	"SELECT oid FROM pg_class WHERE relkind IN ('r', 'm') AND relpersistence <> 't'"
	" AND relnamespace <> 'quorum'::regnamespace AND oid IN ("
	"SELECT indrelid FROM pg_index WHERE NOT indisvalid"
	" UNION SELECT inhrelid FROM pg_inherits WHERE inhdetachpending"
	" UNION SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e')";

/* ---- triggers ---- */

void
adoption_block_ddl(void)
{
	Oid			list = get_relname_relid("replicated_schema", get_namespace_oid("quorum", false));

	short_lock_relations(list_make1_oid(list), ShareRowExclusiveLock);
}

List *
adoption_tables_without_triggers(void)
{
	return schema_tables_to_adopt(internal_query_oids(without_triggers_query));
}

static void
create_triggers(void *relid)
{
	replicated_table_create_triggers(*(Oid *) relid);
}

void
adoption_create_triggers(Oid relid)
{
	schema_do_own_work(create_triggers, &relid);
}

/* DDL since the triggers were created may have added tables, or taken some out. */
static void
finish_tables(void)
{
	List	   *missing = adoption_tables_without_triggers();
	List	   *unwanted = adoption_tables_with_idle_triggers();
	List	   *unseen = internal_query_oids(unseen_writers_query);
	ListCell   *cell;

	short_lock_relations(list_concat_copy(missing, unseen), ShareRowExclusiveLock);
	short_lock_relations(unwanted, AccessExclusiveLock);
	foreach(cell, missing)
		replicated_table_create_triggers(lfirst_oid(cell));
	foreach(cell, unwanted)
		replicated_table_drop_triggers(lfirst_oid(cell));
	foreach(cell, unseen)
		if (replicated_table_by_relid(lfirst_oid(cell)) != NULL)
			replicated_table_bury_invalid_indexes(lfirst_oid(cell));
}

/* ---- the list of tables ---- */

/* One statement for all: each change of the list makes this process load it again. */
static void
list_as_replicated(const List *tables)
{
	StringInfoData rows;
	ListCell   *cell;

	initStringInfo(&rows);
	foreach(cell, tables)
	{
		const DdlTable *table = lfirst(cell);
		Oid			schema = get_namespace_oid(table->schema_name, true);
		Oid			relid = OidIsValid(schema) ? get_relname_relid(table->table_name, schema) : InvalidOid;

		if (schema_table_has_rows(relid))
			appendStringInfo(&rows, "%s(" UINT64_FORMAT ", %u::oid)", rows.len > 0 ? ", " : "",
							 table->table_id, relid);
	}
	if (rows.len == 0)
		return;
	internal_query_run(psprintf("INSERT INTO quorum.replicated_table"
								" (table_id, relation, schema_name, table_name, state, origin_node)"
								" SELECT id, relid, name[1], name[2], 'a', %u FROM (VALUES %s) AS t (id, relid),"
								" pg_identify_object_as_address(%u, relid, 0) AS a (type, name)",
								shmem_node_id(), rows.data, RelationRelationId));
	replicated_tables_invalidate();
}

/* Among thousands of random numbers two could be equal, so only the first is drawn. */
static List *
number_unlisted_tables(void)
{
	uint64		table_id = replicated_table_draw_id(shmem_node_id());
	List	   *tables = NIL;
	ListCell   *cell;

	foreach(cell, schema_tables_to_adopt(internal_query_oids(unlisted_query)))
	{
		DdlTable   *table = palloc(sizeof(DdlTable));

		/* The drawn part has 31 bits, so counting on does not reach the node's number. */
		while (replicated_table_by_id(table_id) != NULL)
			table_id++;
		table->table_id = table_id++;
		table->schema_name = get_namespace_name(get_rel_namespace(lfirst_oid(cell)));
		table->table_name = get_rel_name(lfirst_oid(cell));
		tables = lappend(tables, table);
	}
	return tables;
}

static void
begin_interleaving(Oid relid)
{
	(void) interleaving_begin(relid);
}

/* Tables that the record has keep their numbers.  Afterwards it lists the others instead. */
static void
mark_database(void *argument)
{
	SchemaRecord *record = argument;

	database_properties_let_members_connect();
	schema_apply_note("", true);
	database_capture_set_complete(true);
	list_as_replicated(record->tables);
	record->tables = number_unlisted_tables();
	list_as_replicated(record->tables);
	if (interleaving_may_differ())
		replicated_tables_visit(begin_interleaving);

	/* Writes go on up to here. */
	finish_tables();
	adoption_block_uncaptured_writes();
	adoption_set_index(turn_applied_index());

	/* Sessions cache facts about a table that depend on whether it is replicated. */
	CacheInvalidateRelcacheAll();

	/* Once later entries use the numbers of the tables, a crash must not take this commit. */
	ForceSyncCommit();
}

SchemaRecord *
adoption_mark_database(void)
{
	SchemaRecord *record = palloc(sizeof(SchemaRecord));

	*record = (SchemaRecord) {.begins = true, .is_complete = true, .schema_name = "", .script = ""};
	schema_do_own_work(mark_database, record);
	record->adopted_at = GetFlushRecPtr(&record->adopted_timeline);
	return record;
}

/* ---- apply ---- */

void
adoption_apply(const SchemaRecord *record, uint32 origin_node)
{
	SchemaRecord rest = *record;

	/* The origin itself lacks the rows if its data files were replaced by older ones. */
	if (origin_node != shmem_node_id() || GetWALInsertionTimeLine() != record->adopted_timeline ||
		GetXLogInsertRecPtr() < record->adopted_at)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node's data is from before the cluster adopted its database"),
				 errdetail("The log does not contain the objects and rows that existed at the adoption."),
				 errhint("If another node has the adopted data, call quorum.resync() here, or rebuild this "
						 "node from a new base backup. Both replace this node's data.")));

	/* Other sessions have gone on since the origin's session failed, and may have run DDL. */
	adoption_block_ddl();
	schema_do_own_work(mark_database, &rest);
}
