/*
 * former_tables.c
 *	  The IDs of the marked tables of a server that rejoins; see the header.
 *
 * Locks: QuorumShmem->log_state_lock, to write the record; ACCESS EXCLUSIVE on a table that is dropped.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_namespace.h"
#include "common/hashfn.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/former_member.h"
#include "base/node/shmem.h"
#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "ipc/apply/rows_to_keep.h"
#include "replica/resync/former_tables.h"
#include "replica/resync/missed_ddl.h"
#include "replica/resync/snapshot_internal.h"
#include "schema/dump/schema_rebuild.h"
#include "tables/current_entry.h"
#include "tables/definitions/name_conflicts.h"
#include "tables/definitions/table_dependents.h"

static List *listed;

static uint32
hash_name(Oid relid)
{
	const char *name = qualified_name_of(relid);

	return hash_bytes((const unsigned char *) name, (int) strlen(name));
}

static void
list_table(Oid relid)
{
	FormerCopy *copy;

	if (get_rel_name(relid) == NULL || !relation_is_marked(relid))
		return;
	copy = palloc(sizeof(FormerCopy));
	*copy = (FormerCopy) {replicated_table_by_relid(relid)->table_id, relid};
	listed = lappend(listed, copy);
}

List *
former_tables_list(void)
{
	listed = NIL;
	replicated_tables_visit(list_table);
	return listed;
}

void
former_tables_remember(const List *tables, bool has_same_history)
{
	const FormerMember *earlier = former_member_get();
	FormerMember record;
	ListCell   *cell;

	if (earlier == NULL)
		return;
	record = *earlier;
	record.has_same_history = has_same_history;
	record.copies = NIL;
	foreach(cell, tables)
	{
		FormerCopy *copy = lfirst(cell);

		if (get_rel_name(copy->relid) == NULL)
			continue;
		copy->name_hash = hash_name(copy->relid);
		record.copies = lappend(record.copies, copy);
	}
	LWLockAcquire(QuorumShmem->log_state_lock, LW_EXCLUSIVE);
	former_member_write(&record);
	LWLockRelease(QuorumShmem->log_state_lock);
}

Oid
former_table_by_id(uint64 table_id)
{
	const FormerMember *record = former_member_get();
	ListCell   *cell;

	foreach(cell, record != NULL && record->is_rejoining ? record->copies : NIL)
	{
		FormerCopy	copy = *(FormerCopy *) lfirst(cell);

		if (copy.table_id == table_id)
			return get_rel_name(copy.relid) != NULL && hash_name(copy.relid) == copy.name_hash ? copy.relid : InvalidOid;
	}
	return InvalidOid;
}

bool
former_table_is_only_older(uint64 table_id, Oid relid)
{
	const FormerMember *record = former_member_get();

	return record != NULL && record->has_same_history && list_member_oid(record->tables, relid) &&
		(relation_has_replicated_schema(relid) || former_table_by_id(table_id) == relid);
}

List *
former_tables_remembered(void)
{
	const FormerMember *record = former_member_get();
	List	   *copies = NIL;
	ListCell   *cell;

	foreach(cell, record != NULL ? record->copies : NIL)
		copies = lappend(copies, memcpy(palloc(sizeof(FormerCopy)), lfirst(cell), sizeof(FormerCopy)));
	foreach(cell, copies)
		if (!OidIsValid(former_table_by_id(((FormerCopy *) lfirst(cell))->table_id)))
			copies = foreach_delete_current(copies, cell);
	return copies;
}

/* ---- local tables that the cluster has come to replicate ---- */

bool
former_tables_are_listed(void)
{
	const FormerMember *record = rows_to_keep_pending() && own_database_tag() == 0 ? former_member_get() : NULL;

	/* An independent server's record also claims the whole database if a listed table is gone. */
	return record != NULL && record->is_rejoining && (!record->has_whole_databases || record->tables != NIL);
}

bool
former_table_was_local(Oid relid)
{
	return former_tables_are_listed() && !list_member_oid(former_member_get()->tables, relid) &&
		get_rel_namespace(relid) != get_namespace_oid("quorum", false);
}

/* Without the tables whose rows stay local in a replicated schema too, and which the record thus lacks. */
static const char schema_tables_query[] =
	"SELECT c.oid FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace"
	" WHERE $1 IN (nspname, '') AND nspname <> 'quorum' AND c.oid >= 16384 AND relkind = 'r' AND relpersistence = 'p'"
	" AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (c.tableoid, c.oid, 'e'))"
	" AND NOT EXISTS (SELECT FROM pg_seclabel WHERE (classoid, objoid) IN ((c.tableoid, c.oid), (n.tableoid, n.oid))"
	"  AND (provider = '" LOCAL_OBJECT_PROVIDER "' OR label = 'local rows'))";

void
former_tables_protect_local(const List *schemas)
{
	ListCell   *schema;
	ListCell   *table;

	if (!former_tables_are_listed())
		return;
	foreach(schema, schemas)
	{
		const char *name = ((const SchemaRecord *) lfirst(schema))->schema_name;

		foreach(table, internal_query_texts(schema_tables_query, TEXT_PARAMETER(name)))
			if (former_table_was_local(atooid(lfirst(table))))
				schema_rebuild_refuse_drop(qualified_name_of(atooid(lfirst(table))));
	}
}

void
former_tables_save_rows(const List *schemas)
{
	ListCell   *schema;
	ListCell   *table;

	foreach(schema, schemas)
	{
		const char *name = ((const SchemaRecord *) lfirst(schema))->schema_name;

		foreach(table, internal_query_texts(schema_tables_query, TEXT_PARAMETER(name)))
		{
			Oid			relid = atooid(lfirst(table));
			Oid			aside;

			/* This keeps writers out, and admits the pg_dump that compares the definitions next. */
			apply_note_relation(relid);
			LockRelationOid(relid, ExclusiveLock);
			if (get_rel_name(relid) != NULL && replicated_table_by_relid(relid) == NULL)
				name_conflict_save_rows_without_types(relid);

			/* The copy of a whole database replaces every schema that is not local. */
			aside = get_namespace_oid(psprintf(ASIDE_FORMAT, relid), true);
			if (name[0] == '\0' && OidIsValid(aside))
				object_make_local(NamespaceRelationId, aside);
		}
	}
	apply_note_table(NULL, NULL);
}

/* ---- tables that the cluster no longer has ---- */

typedef struct Drop
{
	Oid			relid;
	const List *copy_relids;	/* their foreign keys are the cluster's, which has dropped those too */
} Drop;

/* Without CASCADE, so that the table stays if a local view or foreign key needs it. */
static void
drop_table(void *argument)
{
	const Drop *drop = argument;
	List	   *keys = internal_query_texts("SELECT conrelid, format('ALTER TABLE %s DROP CONSTRAINT %I',"
											" conrelid::regclass, conname) FROM pg_constraint WHERE confrelid = $1",
											OID_PARAMETER(drop->relid));

	for (int i = 0; i < list_length(keys); i += 2)
		if (list_member_oid(drop->copy_relids, atooid(list_nth(keys, i))))
			internal_query_run(list_nth(keys, i + 1));
	internal_query_run(psprintf("DROP TABLE %s", qualified_name_of(drop->relid)));
}

static void
let_copy_go(Oid relid, bool was_dropped, const List *copy_relids)
{
	const char *name = qualified_name_of(relid);
	const ErrorData *error = was_dropped ? table_try(drop_table, &(Drop) {relid, copy_relids}, true) : NULL;

	if (was_dropped && error == NULL)
		ereport(LOG, (errmsg("dropped table %s, which the cluster has dropped", name)));
	else
		ereport(LOG,
				(errmsg("table %s is no longer replicated, and stays as a local table", name),
				 error != NULL ? errdetail("The cluster has dropped the table, but here that fails: %s.",
										   error->message) : 0));
}

/* Returns the donor's table of this relation's name, unless there is another copy of that table here. */
static IncomingTable *
new_table_named_like(const List *tables, Oid relid)
{
	ListCell   *cell;

	foreach(cell, tables)
	{
		IncomingTable *table = lfirst(cell);

		if (relation_in_schema(table->schema_name, table->table_name) == relid)
			return OidIsValid(former_table_by_id(table->table_id)) ? NULL : table;
	}
	return NULL;
}

void
former_tables_drop_obsolete(const List *history, const List *sorted_tables)
{
	List	   *copies = former_tables_remembered();
	List	   *copy_relids = NIL;
	ListCell   *cell;

	foreach(cell, copies)
		copy_relids = lappend_oid(copy_relids, ((FormerCopy *) lfirst(cell))->relid);
	foreach(cell, copies)
	{
		const FormerCopy *copy = lfirst(cell);
		IncomingTable *successor;

		if (incoming_table_by_id(sorted_tables, copy->table_id) != NULL)
			continue;

		/*
		 * If a new table has the name, the copy becomes that table, with its local objects.  The join has not
		 * allowed that for a table that is newer than itself, but a dropped table's rows would go anyway.
		 */
		successor = new_table_named_like(sorted_tables, copy->relid);
		if (successor != NULL)
		{
			successor->replaces_dropped_table = missed_ddl_has_drop(history, copy->table_id);
			continue;
		}
		LockRelationOid(copy->relid, AccessExclusiveLock);
		if (former_table_by_id(copy->table_id) == copy->relid && !relation_has_replicated_schema(copy->relid))
			let_copy_go(copy->relid, missed_ddl_has_drop(history, copy->table_id), copy_relids);
		CommandCounterIncrement();
	}
}
