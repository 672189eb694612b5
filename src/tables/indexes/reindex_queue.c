/*
 * reindex_queue.c
 *	  Queues the indexes that another node's REINDEX covers; see the header.
 *
 * The queue consists of notes (index_notes.h).  They are durable before the entry commits, so no
 * crash loses a request.  If the transaction aborts, an index is rebuilt needlessly.
 *
 * Must never refresh a collation's version while an index may still have the old order, because
 * the version is the only sign of that.  So a refresh first queues each index that uses the collation,
 * unless the builder has noted that it rebuilt the index with the present library.
 *
 * Process: the workers that apply entries, and the index builder.  Locks: only those of catalogs.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "commands/collationcmds.h"
#include "commands/dbcommands.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/util/catalog_scan.h"
#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "tables/apply_internal.h"
#include "tables/indexes/index_damage.h"
#include "tables/indexes/index_notes.h"
#include "tables/indexes/reindex_queue.h"

/* ---- which library an index was built with ---- */

/* Those of the index i.  pg_depend would not show the default collation in an expression. */
#define COLLATIONS_OF_INDEX \
	"(SELECT unnest(i.indcollation::oid[]) UNION SELECT m[1]::oid" \
	" FROM regexp_matches(concat(i.indexprs, i.indpred), 'collid ([0-9]+)', 'g') AS m)"

static List *
outdated_collations_of(Oid index)
{
	List	   *collations = internal_query_oids(psprintf("SELECT c.id FROM pg_index AS i, LATERAL "
														  COLLATIONS_OF_INDEX " AS c (id)"
														  " WHERE i.indexrelid = %u::oid", index));
	ListCell   *cell;

	foreach(cell, collations)
		if (!collation_is_outdated(lfirst_oid(cell)))
			collations = foreach_delete_current(collations, cell);
	return collations;
}

static uint32
hash_of_actual_version(Oid collation)
{
	const char *query = collation == DEFAULT_COLLATION_OID ?
		"SELECT pg_database_collation_actual_version(oid) FROM pg_database"
		" WHERE datname = current_database()" :
		"SELECT pg_collation_actual_version(oid) FROM pg_collation WHERE oid = $1";
	List	   *rows = internal_query_texts(query, OID_PARAMETER(collation));
	const char *version = rows != NIL ? linitial(rows) : NULL;

	return version != NULL ? hash_bytes((const unsigned char *) version, (int) strlen(version)) : 0;
}

/* If a crash loses the note, the index is rebuilt once more. */
void
reindex_queue_note_rebuilt(const RangeVar *name)
{
	Oid			index;
	ListCell   *cell;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	index = relation_in_schema(name->schemaname, name->relname);
	foreach(cell, outdated_collations_of(index))
		index_note_add(NOTE_REBUILT, index, hash_of_actual_version(lfirst_oid(cell)));
	PopActiveSnapshot();
	CommitTransactionCommand();
}

static List *
rebuilt_with_actual_version(Oid collation)
{
	uint32		version = hash_of_actual_version(collation);
	List	   *indexes = NIL;
	ListCell   *cell;

	foreach(cell, index_notes(NOTE_REBUILT))
		if (((IndexNote *) lfirst(cell))->number == version)
			indexes = lappend_oid(indexes, ((IndexNote *) lfirst(cell))->object);
	return indexes;
}

static void
forget_rebuilds(void)
{
	ListCell   *cell;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(cell, index_notes(NOTE_REBUILT))
		if (outdated_collations_of(((IndexNote *) lfirst(cell))->object) == NIL)
			index_note_remove(lfirst(cell));
	PopActiveSnapshot();
	CommitTransactionCommand();
}

/* ---- requests ---- */

static bool
needs_repair(Oid index)
{
	return outdated_collations_of(index) != NIL || list_member_oid(damaged_indexes(), index);
}

static void
queue_index(Oid index_id, uint32 memory_kb)
{
	HeapTuple	row = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index_id));
	const FormData_pg_index *index;

	if (!HeapTupleIsValid(row))
		return;
	index = (Form_pg_index) GETSTRUCT(row);
	if (!index->indisvalid || get_rel_relkind(index_id) != RELKIND_INDEX ||
		get_rel_persistence(index_id) == RELPERSISTENCE_TEMP)
		return;

	/*
	 * PostgreSQL cannot rebuild an exclusion constraint concurrently, and outside of replicated
	 * schemas nobody would drop what an interrupted attempt leaves.  A plain REINDEX blocks the
	 * table's users, so it needs a reason.
	 */
	if (!index->indisexclusion && relation_has_replicated_schema(index->indrelid))
		index_note_add(NOTE_REBUILD, index_id, memory_kb);
	else if (needs_repair(index_id))
		index_note_add(NOTE_REBUILD_LOCKED, index_id, memory_kb);
}

static List *
indexes_of_relation(Oid relid)
{
	char		kind = get_rel_relkind(relid);
	List	   *relids = list_make1_oid(relid);
	List	   *indexes = NIL;
	ListCell   *cell;
	ListCell   *row;

	if (kind == RELKIND_PARTITIONED_TABLE || kind == RELKIND_PARTITIONED_INDEX)
		relids = find_all_inheritors(relid, NoLock, NULL);
	if (kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX)
		return relids;
	foreach(cell, relids)
		foreach(row, catalog_scan_by_oid(IndexRelationId, IndexIndrelidIndexId, NULL,
										 Anum_pg_index_indrelid, lfirst_oid(cell)))
			indexes = lappend_oid(indexes,
								  ((Form_pg_index) GETSTRUCT((HeapTuple) lfirst(row)))->indexrelid);
	return indexes;
}

/* With InvalidOid, those of all schemas.  Catalogs and TOAST tables use no collation. */
static List *
indexes_of_schema(Oid schema)
{
	return internal_query_oids(psprintf("SELECT oid FROM pg_class WHERE relkind = 'i' AND oid >= %u"
										" AND relnamespace <> 'pg_toast'::regnamespace"
										" AND %u::oid IN (0, relnamespace)",
										FirstNormalObjectId, schema));
}

static List *
indexes_of_collation(Oid collation)
{
	return internal_query_oids(psprintf("SELECT indexrelid FROM pg_index AS i WHERE indexrelid >= %u"
										" AND %u::oid IN " COLLATIONS_OF_INDEX,
										FirstNormalObjectId, collation));
}

static void
queue_refresh(const char *schema_name, const char *name, uint32 memory_kb)
{
	Oid			collation = get_collation_oid(list_make2(makeString(pstrdup(schema_name)),
														 makeString(pstrdup(name))), true);
	ListCell   *cell;

	/* A node that still has the old library must keep the version for the time when it is upgraded. */
	if (!collation_is_outdated(collation))
		return;
	foreach(cell, list_difference_oid(indexes_of_collation(collation),
									  rebuilt_with_actual_version(collation)))
		queue_index(lfirst_oid(cell), memory_kb);
	index_notes_sync();			/* the refresh must not outlast them */
	index_note_add(NOTE_REFRESH, collation, 0);
}

void
reindex_queue_apply(WriteSetReader *reader)
{
	uint8		target = writeset_read_u8(reader);
	uint32		memory_kb = writeset_read_u32(reader);
	const char *schema_name = writeset_read_text(reader);
	const char *name = writeset_read_text(reader);
	Oid			schema = get_namespace_oid(schema_name, true);
	List	   *indexes = NIL;
	ListCell   *cell;

	if (target != TARGET_RELATION && target != TARGET_SCHEMA && target != TARGET_DATABASE &&
		target != TARGET_COLLATION)
		writeset_malformed("unknown target of REINDEX");
	if (target != TARGET_DATABASE && !OidIsValid(schema))
		return;
	PushActiveSnapshot(GetTransactionSnapshot());
	if (target == TARGET_COLLATION)
		queue_refresh(schema_name, name, memory_kb);
	else if (target == TARGET_RELATION)
		indexes = indexes_of_relation(get_relname_relid(name, schema));
	else
		indexes = indexes_of_schema(schema);
	foreach(cell, indexes)
		queue_index(lfirst_oid(cell), memory_kb);
	PopActiveSnapshot();
	index_notes_sync();
	index_builder_want();
}

static bool
has_rebuilds(void)
{
	return index_notes(NOTE_REBUILD) != NIL || index_notes(NOTE_REBUILD_LOCKED) != NIL;
}

bool
reindex_queue_is_empty(void)
{
	return !has_rebuilds() && index_notes(NOTE_REFRESH) == NIL;
}

/* ---- collation versions ---- */

static void
refresh_version(Oid collation)
{
	if (collation == DEFAULT_COLLATION_OID)
	{
		AlterDatabaseRefreshCollStmt *statement = makeNode(AlterDatabaseRefreshCollStmt);

		statement->dbname = get_database_name(MyDatabaseId);
		(void) AlterDatabaseRefreshColl(statement);
	}
	else
	{
		AlterCollationStmt *statement = makeNode(AlterCollationStmt);
		HeapTuple	row = SearchSysCacheCopy1(COLLOID, ObjectIdGetDatum(collation));
		Form_pg_collation form;

		if (!HeapTupleIsValid(row))
			return;
		form = (Form_pg_collation) GETSTRUCT(row);
		statement->collname = list_make2(makeString(get_namespace_name(form->collnamespace)),
										 makeString(NameStr(form->collname)));
		(void) AlterCollation(statement);
	}
}

void
reindex_queue_refresh_collations(void)
{
	/* In this order, so that every rebuild that was requested before a refresh is seen. */
	List	   *notes = index_notes(NOTE_REFRESH);
	ListCell   *cell;

	if (notes == NIL || has_rebuilds())
		return;
	foreach(cell, notes)
	{
		const IndexNote *note = lfirst(cell);

		StartTransactionCommand();
		PushActiveSnapshot(GetTransactionSnapshot());
		if (damaged_indexes() == NIL)
			refresh_version(note->object);
		else
			ereport(WARNING,
					(errcode(ERRCODE_INDEX_CORRUPTED),
					 errmsg("the version of a collation is not refreshed on this node"),
					 errdetail("An index is corrupt, or could not be rebuilt."),
					 errhint("Repair that index, then refresh the version again.")));
		ForceSyncCommit();
		PopActiveSnapshot();
		CommitTransactionCommand();
		index_note_remove(note);
	}
	forget_rebuilds();
}
