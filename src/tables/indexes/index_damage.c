/*
 * index_damage.c
 *	  Finds and remembers corrupt indexes; see the header.
 *
 * amcheck's function is called straight from its library, so no extension has to be created.  Only
 * the index is read, not the table: that finds keys out of order, as after a change of collation.
 *
 * Locks: ACCESS SHARE on the table and on one index at a time.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/htup_details.h"
#include "access/relation.h"
#include "catalog/pg_am.h"
#include "catalog/pg_collation.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "base/util/attempt.h"
#include "base/util/catalog_scan.h"
#include "base/util/internal_query.h"
#include "tables/indexes/index_damage.h"
#include "tables/indexes/index_notes.h"

#define AMCHECK_LIBRARY "amcheck" DLSUFFIX
#define WAITER_CHECK_MS 100

/* ---- collations ---- */

bool
collation_is_outdated(Oid collation)
{
	const char *query = collation == DEFAULT_COLLATION_OID ?
		"SELECT 1 FROM pg_database WHERE datname = current_database()"
		" AND datcollversion <> pg_database_collation_actual_version(oid)" :
		"SELECT 1 FROM pg_collation WHERE oid = $1"
		" AND collversion <> pg_collation_actual_version(oid)";

	return OidIsValid(collation) && collation != C_COLLATION_OID &&
		internal_query_texts(query, OID_PARAMETER(collation)) != NIL;
}

/* ---- marks ---- */

void
index_damage_mark(Oid index)
{
	index_note_add(NOTE_DAMAGED, index, relation_file_number(index));
	index_notes_sync();
}

List *
damaged_indexes(void)
{
	List	   *notes = index_notes(NOTE_DAMAGED);
	List	   *indexes = NIL;
	ListCell   *cell;

	AcceptInvalidationMessages();	/* a note may be newer than the cached row of its index */
	foreach(cell, notes)
	{
		const IndexNote *note = lfirst(cell);

		if (OidIsValid(note->number) && relation_file_number(note->object) == note->number)
			indexes = lappend_oid(indexes, note->object);
		else
			index_note_remove(note);
	}
	return indexes;
}

/* ---- yielding ---- */

static volatile Oid watched_table = InvalidOid;
static volatile Oid watched_index = InvalidOid;
static volatile sig_atomic_t has_yielded = false;

/*
 * A signal handler, because amcheck has no callback.  A wait may end at any time, but its LOCK stays
 * in shared memory.  At worst a check is canceled needlessly.
 */
static void
cancel_if_blocking(void)
{
	for (uint32 i = 0; i < ProcGlobal->allProcCount && !has_yielded; i++)
	{
		const LOCK *lock = *(LOCK *volatile *) &ProcGlobal->allProcs[i].waitLock;

		if (lock != NULL && lock->tag.locktag_type == LOCKTAG_RELATION &&
			lock->tag.locktag_field1 == MyDatabaseId &&
			(lock->tag.locktag_field2 == watched_table || lock->tag.locktag_field2 == watched_index) &&
			ProcGlobal->allProcs[i].waitLockMode == AccessExclusiveLock)
			has_yielded = QueryCancelPending = InterruptPending = true;
	}
}

/* ---- amcheck ---- */

/* NULL if the library is not installed. */
static PGFunction
find_amcheck(void)
{
	char	   *path = psprintf("%s/" AMCHECK_LIBRARY, pkglib_path);

	if (access(path, R_OK) != 0)
		return NULL;
	return (PGFunction) load_external_function(path, "bt_index_check", true, NULL);
}

static void
verify(PGFunction amcheck, Oid index_id)
{
	Relation	index = try_relation_open(index_id, AccessShareLock);

	if (index == NULL)
		return;

	/* The third argument, checkunique, exists from PostgreSQL 17 on, and is ignored before. */
	if (index->rd_rel->relkind == RELKIND_INDEX && index->rd_rel->relam == BTREE_AM_OID &&
		index->rd_index->indisunique && index->rd_index->indisvalid)
		(void) DirectFunctionCall3(amcheck, ObjectIdGetDatum(index_id), BoolGetDatum(false),
								   BoolGetDatum(true));
	relation_close(index, AccessShareLock);
}

static ErrorData *
try_verify(PGFunction amcheck, Oid index)
{
	ErrorData  *volatile error = NULL;
	Attempt		attempt;

	attempt_begin(&attempt);
	PG_TRY();
	{
		verify(amcheck, index);
		attempt_keep(&attempt);
	}
	PG_CATCH();
	{
		error = attempt_failed_or_canceled(&attempt);
	}
	PG_END_TRY();
	return error;
}

/* Raises the error again unless it means corruption. */
static void
report_corruption(int level, Oid index, Relation table, ErrorData *error)
{
	if (error->sqlerrcode != ERRCODE_INDEX_CORRUPTED && error->sqlerrcode != ERRCODE_DATA_CORRUPTED)
		ReThrowError(error);
	ereport(level,
			(errcode(ERRCODE_INDEX_CORRUPTED),
			 errmsg("unique index \"%s\" of table \"%s\" is corrupt", get_rel_name(index),
					RelationGetRelationName(table)),
			 errdetail("amcheck reports: %s.", error->message),
			 errhint("Run REINDEX. If that finds duplicate keys, remove them first.")));
}

void
index_damage_refuse(Relation table)
{
	PGFunction	amcheck = find_amcheck();
	List	   *indexes = amcheck != NULL ? RelationGetIndexList(table) : NIL;
	ListCell   *cell;

	foreach(cell, indexes)
	{
		ErrorData  *error = try_verify(amcheck, lfirst_oid(cell));

		if (error != NULL)
			report_corruption(ERROR, lfirst_oid(cell), table, error);
	}
}

static void
search_indexes(PGFunction amcheck, Relation table)
{
	List	   *indexes = RelationGetIndexList(table);
	ListCell   *cell;

	foreach(cell, indexes)
	{
		Oid			index = lfirst_oid(cell);
		ErrorData  *error;

		if (!ConditionalLockRelationOid(index, AccessShareLock))
			continue;
		watched_index = index;
		error = try_verify(amcheck, index);
		if (has_yielded)
			return;
		if (error != NULL)
		{
			report_corruption(WARNING, index, table, error);
			index_damage_mark(index);
		}
		UnlockRelationOid(index, AccessShareLock);
	}
}

void
index_damage_search(Relation table)
{
	static TimeoutId timer = MAX_TIMEOUTS;
	PGFunction	amcheck = find_amcheck();

	if (amcheck == NULL)
		return;
	if (timer == MAX_TIMEOUTS)
		timer = RegisterTimeout(USER_TIMEOUT, cancel_if_blocking);
	watched_table = RelationGetRelid(table);
	has_yielded = false;
	enable_timeout_every(timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), WAITER_CHECK_MS),
						 WAITER_CHECK_MS);
	PG_TRY();
	{
		search_indexes(amcheck, table);
	}
	PG_FINALLY();
	{
		disable_timeout(timer, false);
		if (has_yielded)
			QueryCancelPending = false;
	}
	PG_END_TRY();
}
