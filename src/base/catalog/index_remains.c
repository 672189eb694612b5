/*
 * index_remains.c
 *	  See index_remains.h.
 *
 * Leftover indexes are recognized by the names that PostgreSQL gives them.
 *
 * Locks: ACCESS SHARE on pg_index.  Relies on the caller's locks on the tables.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "base/catalog/index_remains.h"
#include "base/catalog/replicated_schemas.h"

#define SUFFIX_LENGTH 6			/* of "_ccnew" and "_ccold" */

bool
is_name_of_remains(const char *name)
{
	size_t		length = strlen(name);

	/* PostgreSQL may have appended a number to make the name unique. */
	while (length > 0 && name[length - 1] >= '0' && name[length - 1] <= '9')
		length--;
	return length > SUFFIX_LENGTH &&
		(strncmp(name + length - SUFFIX_LENGTH, "_ccnew", SUFFIX_LENGTH) == 0 ||
		 strncmp(name + length - SUFFIX_LENGTH, "_ccold", SUFFIX_LENGTH) == 0);
}

/* Returns NULL if the index is not a leftover. */
static IndexRemains *
describe_remains(const FormData_pg_index *index)
{
	char	   *name = index->indisvalid ? NULL : get_rel_name(index->indexrelid);
	IndexRemains *remains;

	if (name == NULL || !is_name_of_remains(name) ||
		get_rel_relkind(index->indexrelid) != RELKIND_INDEX ||
		!relation_has_replicated_schema(index->indrelid))
		return NULL;
	remains = palloc0(sizeof(IndexRemains));
	remains->index = index->indexrelid;
	remains->table = index->indrelid;
	namestrcpy(&remains->name, name);
	return remains;
}

static List *
list_remains(ScanKey table)
{
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, IndexIndrelidIndexId, table != NULL, NULL, table != NULL, table);
	List	   *remains = NIL;
	HeapTuple	tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		IndexRemains *found = describe_remains((Form_pg_index) GETSTRUCT(tuple));

		if (found != NULL)
			remains = lappend(remains, found);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return remains;
}

List *
index_remains(void)
{
	return list_remains(NULL);
}

List *
index_remains_of(Oid table)
{
	ScanKeyData key;

	ScanKeyInit(&key, Anum_pg_index_indrelid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(table));
	return list_remains(&key);
}

void
index_remains_drop(Oid index)
{
	ObjectAddress address;

	ObjectAddressSet(address, RelationRelationId, index);
	performDeletion(&address, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
	CommandCounterIncrement();
}

void
index_remains_drop_rebuilt(List *remains)
{
	ListCell   *cell;

	foreach(cell, remains)
	{
		const IndexRemains *before = lfirst(cell);
		Oid			index = get_relname_relid(NameStr(before->name), get_rel_namespace(before->table));

		if (OidIsValid(index) && IndexGetRelation(index, true) == before->table && get_index_isvalid(index))
			index_remains_drop(index);
	}
}
