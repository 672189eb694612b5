/*
 * stand_in_indexes.c
 *	  Creates and retires stand-ins for dropped indexes; see the header.
 *
 * Process: the workers that apply entries, and the index builder; inside a transaction.
 *
 * Locks: SHARE UPDATE EXCLUSIVE on the table.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "commands/defrem.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/invalid_indexes.h"
#include "base/catalog/local_objects.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "base/util/own_locks.h"
#include "base/util/owner_privileges.h"
#include "tables/apply_internal.h"
#include "tables/indexes/stand_in_indexes.h"

/* Ends as the names of leftovers do, so a stand-in only has to become invalid to be dropped. */
#define STAND_IN_SUFFIX "standin_ccold"

/* It must not keep the cluster from dropping a function, nor keep a foreign key alive. */
static bool
can_stand_in(Oid index_id)
{
	Relation	index = index_open(index_id, AccessShareLock);
	bool		result = index->rd_index->indisvalid && !index_calls_functions_of_users(index);

	index_close(index, NoLock);
	return result && get_index_ref_constraints(index_id) == NIL;
}

/* The origin will soon accept duplicates. */
static void
mark_valid_but_not_unique(Oid index)
{
	Relation	catalog = table_open(IndexRelationId, RowExclusiveLock);
	HeapTuple	row = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));
	Form_pg_index form;

	if (!HeapTupleIsValid(row))
		elog(ERROR, "cache lookup failed for index %u", index);
	form = (Form_pg_index) GETSTRUCT(row);
	form->indisvalid = true;
	form->indisunique = form->indnullsnotdistinct = false;
	CatalogTupleUpdate(catalog, &row->t_self, row);
	table_close(catalog, RowExclusiveLock);
}

static char *
choose_name(Oid index, const char *suffix)
{
	return ChooseRelationName(get_rel_name(index), NULL, suffix, get_rel_namespace(index), false);
}

bool
stand_in_keep(Oid index)
{
	Oid			relid = IndexGetRelation(index, false);
	Relation	table;
	OwnerPrivileges saved;
	Oid			copy;

	Assert(own_locks_include(relid, ShareUpdateExclusiveLock)); /* no builder finishes meanwhile */
	if (own_indexes_unbuilt(relid) == NIL || !can_stand_in(index))
		return false;

	/* If the statement is interrupted, all nodes must have an invalid index of that name. */
	table = table_open(relid, NoLock);
	owner_privileges_assume(&saved, table->rd_rel->relowner);
	copy = create_unbuilt_index_copy(table, index, choose_name(index, "ccnew"));
	owner_privileges_restore(&saved);
	CommandCounterIncrement();
	index_concurrently_swap(copy, index, choose_name(index, STAND_IN_SUFFIX));
	CommandCounterIncrement();
	index_leave_invalid(copy, false);
	mark_valid_but_not_unique(index);
	object_make_local(RelationRelationId, index);
	CacheInvalidateRelcache(table);
	table_close(table, NoLock);
	index_builder_want();
	return true;
}

List *
stand_ins_of(Oid table)
{
	List	   *indexes = NIL;
	ListCell   *row;

	foreach(row, catalog_scan_by_oid(IndexRelationId, IndexIndrelidIndexId, NULL,
									 Anum_pg_index_indrelid, table))
	{
		Oid			index = ((Form_pg_index) GETSTRUCT((HeapTuple) lfirst(row)))->indexrelid;
		const char *name = get_rel_name(index);

		if (name != NULL && is_leftover_name(name) && strstr(name, "_" STAND_IN_SUFFIX) != NULL &&
			object_is_local(RelationRelationId, index))
			indexes = lappend_oid(indexes, index);
	}
	return indexes;
}

List *
stand_ins_unneeded(void)
{
	/* An unbuilt index has the flags that invalid_indexes.h describes.  So may leftovers. */
	return internal_query_oids("SELECT c.oid FROM pg_seclabel AS l JOIN pg_class AS c ON c.oid = l.objoid"
							   " JOIN pg_index AS i ON i.indexrelid = c.oid"
							   " WHERE l.classoid = c.tableoid AND l.provider = '" LOCAL_OBJECT_PROVIDER "'"
							   " AND i.indisvalid AND c.relname ~ '_" STAND_IN_SUFFIX "[0-9]*$'"
							   " AND NOT EXISTS (SELECT FROM pg_index AS u JOIN pg_class AS n ON n.oid = u.indexrelid"
							   " WHERE u.indrelid = i.indrelid AND n.relname !~ '_cc(new|old)[0-9]*$'"
							   " AND u.indislive AND NOT u.indisvalid AND NOT u.indisready AND u.indcheckxmin)");
}

bool
stand_ins_retire(void)
{
	List	   *indexes = stand_ins_unneeded();
	bool		all_retired = true;
	ListCell   *cell;

	foreach(cell, indexes)
	{
		Oid			table = IndexGetRelation(lfirst_oid(cell), true);

		if (!OidIsValid(table))
			continue;
		if (!ConditionalLockRelationOid(table, ShareUpdateExclusiveLock))
			all_retired = false;
		else if (OidIsValid(IndexGetRelation(lfirst_oid(cell), true)))
			index_leave_invalid(lfirst_oid(cell), true);
	}
	return all_retired;
}
