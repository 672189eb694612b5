/*
 * local_indexes.c
 *	  Labels the indexes that PostgreSQL derives from a local index as local too.
 *
 * A label belongs to an OID, and PostgreSQL carries no label over to an index that it creates by
 * itself.  So a new index is local if its parent index is, or if it takes over the name of a local
 * index that it replaces, as in ALTER COLUMN TYPE and REINDEX CONCURRENTLY.
 *
 * The label is set in the transaction that creates the index or gives it the name.  Afterwards
 * nothing in the catalogs would tell the index from a replicated one.
 *
 * Process: client backends and the workers that apply entries.  Locks: the statement's.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/invalid_indexes.h"
#include "base/catalog/local_objects.h"
#include "schema/common/ddl_effects.h"
#include "schema/indexes/local_indexes.h"
#include "transaction/capture/rows/written_tables.h"

/* The name of a local index, which another index of the table may be about to take over. */
typedef struct LocalName
{
	Oid			table;
	NameData	name;
	Oid			copy;			/* that REINDEX CONCURRENTLY is building; InvalidOid after a drop */
} LocalName;

static List *local_names = NIL; /* in TopMemoryContext, because REINDEX commits several times */

static void
remember_if_local(Oid table, Oid index, Oid copy)
{
	const char *name = object_is_local(RelationRelationId, index) ? get_rel_name(index) : NULL;
	MemoryContext old_context;
	LocalName  *local;

	if (name == NULL)
		return;
	old_context = MemoryContextSwitchTo(TopMemoryContext);
	local = palloc(sizeof(LocalName));
	local->table = table;
	local->copy = copy;
	namestrcpy(&local->name, name);
	local_names = lappend(local_names, local);
	MemoryContextSwitchTo(old_context);
}

/* PostgreSQL does not say which index it copies.  The name that the copy gets in the end does. */
static void
note_copy(Oid relid, Oid copy)
{
	Relation	table = relation_open(relid, NoLock);
	ListCell   *cell;

	foreach(cell, RelationGetIndexList(table))
		remember_if_local(relid, lfirst_oid(cell), copy);
	relation_close(table, NoLock);
}

static bool
replaces_dropped_index(Oid table, const char *name)
{
	ListCell   *cell;

	foreach(cell, local_names)
	{
		const LocalName *local = lfirst(cell);

		if (!OidIsValid(local->copy) && local->table == table && strcmp(NameStr(local->name), name) == 0)
			return true;
	}
	return false;
}

/* The system caches do not show the new relation yet. */
static void
note_new_relation(Oid relid, bool is_internal)
{
	Datum		table;
	Datum		parent;
	Datum		name;
	bool		is_local = false;

	if (!ddl_object_column(IndexRelationId, relid, Anum_pg_index_indrelid, &table))
		return;

	/* The index of a partition gets a generated name, which may have been that of another one. */
	if (ddl_object_column(InheritsRelationId, relid, Anum_pg_inherits_inhparent, &parent))
		is_local = object_is_local(RelationRelationId, DatumGetObjectId(parent));
	else if (ddl_object_column(RelationRelationId, relid, Anum_pg_class_relname, &name))
	{
		is_local = is_internal && replaces_dropped_index(DatumGetObjectId(table), DatumGetCString(name));
		if (!is_local && is_leftover_name(DatumGetCString(name)))
			note_copy(DatumGetObjectId(table), relid);
	}

	/* This advances the command counter, which index_create() does right after the hook anyway. */
	if (is_local)
		object_make_local(RelationRelationId, relid);
}

void
local_indexes_note_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id,
						  void *argument)
{
	if (class_id != RelationRelationId || sub_id != 0 || !in_quorum_database())
		return;
	if (access == OAT_POST_CREATE)
		note_new_relation(object_id, ((ObjectAccessPostCreate *) argument)->is_internal);
	else if (access == OAT_DROP &&
			 (((ObjectAccessDrop *) argument)->dropflags & PERFORM_DELETION_INTERNAL) != 0)
		remember_if_local(IndexGetRelation(object_id, true), object_id, InvalidOid);
}

/* Returns false if a later transaction of REINDEX CONCURRENTLY may still give the copy its name. */
static bool
settle(const LocalName *local)
{
	const char *name = OidIsValid(local->copy) ? get_rel_name(local->copy) : NULL;

	if (name == NULL)
		return true;
	if (strcmp(name, NameStr(local->name)) != 0)
		return !is_leftover_name(name);
	PushActiveSnapshot(GetTransactionSnapshot());
	object_make_local(RelationRelationId, local->copy);
	PopActiveSnapshot();
	return true;
}

pg_attribute_hot void
local_indexes_xact(XactEvent event)
{
	ListCell   *cell;

	if (event != XACT_EVENT_PRE_COMMIT && event != XACT_EVENT_ABORT)
		return;
	foreach(cell, local_names)
	{
		LocalName  *local = lfirst(cell);

		if (event == XACT_EVENT_PRE_COMMIT && !settle(local))
			continue;
		local_names = foreach_delete_current(local_names, cell);
		pfree(local);
	}
}
