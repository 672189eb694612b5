/*
 * type_labels.c
 *	  Replicates changes to the labels of an enum; see type_labels.h.
 *
 * Must never fail because a node already has the label, as it does when a migration is run on each
 * node.
 *
 * Locks: those of ALTER TYPE; for a rename, SHARE on the replicated tables that store the type.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "libpq/pqformat.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/util/catalog_scan.h"
#include "log/rows/type_labels.h"
#include "log/rows/type_parts.h"

/* A sub-ID of the type.  PostgreSQL's own lock on an enum would make ADD VALUE wait too. */
#define LABELS_LOCK 0x514C

/* ---- tables that use a type ---- */

/* Adds the types that directly contain a type, and the relations that have a column of it. */
static List *
add_dependent_types(List *types, List **relids, Oid type)
{
	ListCell   *cell;

	foreach(cell, catalog_scan_dependents(TypeRelationId, type))
	{
		Form_pg_depend dependent = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(cell));
		Oid			container = dependent->classid == TypeRelationId ? dependent->objid : InvalidOid;

		if (dependent->classid == RelationRelationId && dependent->objsubid > 0)
		{
			*relids = list_append_unique_oid(*relids, dependent->objid);
			container = get_rel_type_id(dependent->objid);
		}
		if (OidIsValid(container))
			types = list_append_unique_oid(types, container);
	}
	return types;
}

/* Follows pg_depend, so it locks no table, and its cost does not grow with the number of tables. */
List *
tables_that_use_type(Oid type)
{
	List	   *types = list_make1_oid(type);
	List	   *relids = NIL;
	ListCell   *cell;

	/* The list grows during the loop, until it has every type that contains the first. */
	for (int i = 0; i < list_length(types); i++)
		types = add_dependent_types(types, &relids, list_nth_oid(types, i));
	foreach(cell, relids)
	{
		const ReplicatedTable *table;

		if (relation_is_frozen(lfirst_oid(cell)))
			continue;
		table = replicated_table_by_relid(lfirst_oid(cell));
		if (table != NULL ? table->state != REPLICATED_TABLE_ACTIVE :
			get_rel_relkind(lfirst_oid(cell)) != RELKIND_MATVIEW || !relation_has_replicated_schema(lfirst_oid(cell)))
			relids = foreach_delete_current(relids, cell);
	}
	list_sort(relids, list_oid_cmp);
	return relids;
}

Oid
table_that_uses_type(Oid type)
{
	List	   *tables = tables_that_use_type(type);

	return tables != NIL ? llast_oid(tables) : InvalidOid;
}

static Oid	wanted_schema;
static List *found_tables;

static bool
is_wanted(Oid type, void *context)
{
	HeapTuple	tuple;
	Oid			schema;

	tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(type));
	if (!HeapTupleIsValid(tuple))
		return false;
	schema = ((Form_pg_type) GETSTRUCT(tuple))->typnamespace;
	ReleaseSysCache(tuple);
	return schema == wanted_schema;
}

static void
look_into_table(Oid relid)
{
	const ReplicatedTable *table = replicated_table_by_relid(relid);
	Relation	relation = table != NULL && table->state == REPLICATED_TABLE_ACTIVE ?
		try_table_open(relid, AccessShareLock) : NULL;

	if (relation == NULL)
		return;
	for (int i = 0; i < RelationGetDescr(relation)->natts; i++)
		if (!TupleDescAttr(RelationGetDescr(relation), i)->attisdropped &&
			type_contains(TupleDescAttr(RelationGetDescr(relation), i)->atttypid, is_wanted, NULL))
			found_tables = list_append_unique_oid(found_tables, relid);
	table_close(relation, AccessShareLock);
}

Oid
table_that_uses_types_of(Oid schema)
{
	wanted_schema = schema;
	found_tables = NIL;
	replicated_tables_visit(look_into_table);
	return found_tables != NIL ? llast_oid(found_tables) : InvalidOid;
}

/* ---- encoding and applying ---- */

static char *
name_of_type(Oid type, Oid *schema)
{
	HeapTuple	tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(type));
	char	   *name;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for type %u", type);
	name = pstrdup(NameStr(((Form_pg_type) GETSTRUCT(tuple))->typname));
	*schema = ((Form_pg_type) GETSTRUCT(tuple))->typnamespace;
	ReleaseSysCache(tuple);
	return name;
}

void
type_label_put(StringInfo buffer, Oid type, const AlterEnumStmt *statement)
{
	Oid			schema;
	char	   *name = name_of_type(type, &schema);

	pq_sendbyte(buffer, WRITESET_TYPE_LABEL);
	pq_sendint64(buffer, 0);	/* no table */
	pq_sendbyte(buffer, (statement->newValIsAfter ? LABEL_IS_AFTER : 0) |
				(statement->oldVal != NULL ? LABEL_IS_RENAMED : 0));
	writeset_put_text(buffer, get_namespace_name(schema));
	writeset_put_text(buffer, name);
	writeset_put_text(buffer, statement->newVal);
	writeset_put_text(buffer, statement->oldVal != NULL ? statement->oldVal :
					  statement->newValNeighbor != NULL ? statement->newValNeighbor : "");
}

static bool
has_label(Oid type, const char *label)
{
	return SearchSysCacheExists2(ENUMTYPOIDNAME, ObjectIdGetDatum(type), CStringGetDatum(label));
}

static bool
lock_if_enum(Oid type, void *mode)
{
	if (get_typtype(type) == TYPTYPE_ENUM)
		LockDatabaseObject(TypeRelationId, type, LABELS_LOCK, *(LOCKMODE *) mode);
	return false;
}

void
type_labels_lock(Oid type, LOCKMODE mode)
{
	(void) type_contains(type, lock_if_enum, &mode);
}

void
type_label_lock_users(Oid type)
{
	ListCell   *cell;

	foreach(cell, tables_that_use_type(type))
		LockRelationOid(lfirst_oid(cell), ShareLock);
}

/* InvalidOid if this node has no such type. */
static Oid
read_type(WriteSetReader *reader)
{
	Oid			schema = get_namespace_oid(writeset_read_text(reader), true);
	char	   *name = writeset_read_text(reader);

	return GetSysCacheOid2(TYPENAMENSP, Anum_pg_type_oid, CStringGetDatum(name), ObjectIdGetDatum(schema));
}

LabelChange
type_label_read(WriteSetReader *reader)
{
	uint8		flags = writeset_read_u8(reader);
	LabelChange change = {.is_rename = (flags & LABEL_IS_RENAMED) != 0, .is_after = (flags & LABEL_IS_AFTER) != 0};

	change.type = read_type(reader);
	change.label = writeset_read_text(reader);
	change.other = writeset_read_text(reader);
	if (get_typtype(change.type) != TYPTYPE_ENUM)
		change.type = InvalidOid;
	return change;
}

void
type_label_rename(Oid type, const char *old_label, const char *label)
{
	if (!has_label(type, old_label) || has_label(type, label))
		return;
	type_label_lock_users(type);
	RenameEnumLabel(type, old_label, label);
	CommandCounterIncrement();
}

char *
type_label_provisional(const char *label)
{
	return psprintf("pg_quorum pending " UINT64_FORMAT,
					hash_bytes_extended((const unsigned char *) label, (int) strlen(label), 0));
}

void
type_label_apply(WriteSetReader *reader)
{
	LabelChange change = type_label_read(reader);

	if (!OidIsValid(change.type))
		return;
	if (change.is_rename)
	{
		type_label_rename(change.type, change.other, change.label);
		return;
	}

	/* A resync that failed may have added the label. */
	type_label_rename(change.type, type_label_provisional(change.label), change.label);
	if (!has_label(change.type, change.label))
		AddEnumLabel(change.type, change.label, has_label(change.type, change.other) ? change.other : NULL,
					 change.is_after, true);
}
