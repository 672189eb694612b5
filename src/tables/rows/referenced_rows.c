/*
 * referenced_rows.c
 *	  Finds the referenced rows that the cluster's rows would reassign, change or delete; see the header.
 *
 * The old rows and the new ones are never at hand together, so the old ones are kept as hashes.
 *
 * Locks: ACCESS SHARE on the referencing tables; see also REFERENCES_ARE_OLDER.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/sysattr.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/pg_constraint.h"
#include "commands/trigger.h"
#include "common/hashfn.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "optimizer/optimizer.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "base/catalog/local_references.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/node/shmem.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/error_names.h"
#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"
#include "log/rows/table_rows.h"
#include "log/rows/writeset_row.h"
#include "tables/rows/referenced_rows.h"

/* In place of a column's hash: the row is the same on all nodes, whatever values an upgrade has given it. */
#define SAME_ROW PG_UINT64_MAX

#define SHOWN_KEYS 20

/* The hashes of one row: of the referenced key, of the whole row, and of each of `columns` or `identities`. */
enum
{
	OF_KEY, OF_ROW, OF_COLUMNS
};

/* Besides a change in a unique key, what makes a referenced row another one? */
typedef enum Strictness
{
	ONLY_UNIQUE_KEYS,
	ANY_CHANGE,
	ANY_CHANGE_OR_DELETION
} Strictness;

/* The rows that one foreign key references.  The lists have attribute numbers. */
typedef struct References
{
	Oid			relid;
	Oid			referencing;	/* InvalidOid if that table is on another node */
	char	   *referencing_name;
	NameData	key_name;		/* DDL that the node has missed may give the key another OID */
	List	   *key;
	List	   *columns;
	List	   *unique;			/* the columns of all unique keys */
	List	   *identities;		/* only of an older copy: lists of columns, any of which identifies a row */
	uint64		count;
	uint64	   *hashes;
	Strictness	strictness;
	bool		has_all_columns;
} References;

/* References, in TopTransactionContext of that transaction. */
static List *remembered = NIL;
static LocalTransactionId remembered_in = InvalidLocalTransactionId;

/* ---- hashes ---- */

static Size
width_of(const References *references)
{
	return OF_COLUMNS + list_length(references->columns) + list_length(references->identities);
}

static void
allocate_hashes(References *references)
{
	references->hashes = palloc_extended(references->count * width_of(references) * sizeof(uint64),
										 MCXT_ALLOC_HUGE);
}

static uint64
hash_column(TupleTableSlot *slot, int column)
{
	Form_pg_attribute attribute = TupleDescAttr(slot->tts_tupleDescriptor, column - 1);
	bool		is_null;
	Datum		value = slot_getattr(slot, column, &is_null);
	TypeCacheEntry *type;
	Oid			output;
	bool		is_varlena;
	char	   *printed;

	if (is_null || attribute->attisdropped)
		return 0;

	/* Equal strings and numerics can be spelled differently.  Other hash functions may use OIDs. */
	type = lookup_type_cache(getBaseType(attribute->atttypid), TYPECACHE_HASH_EXTENDED_PROC_FINFO);
	if (OidIsValid(type->hash_extended_proc) && (OidIsValid(attribute->attcollation) || type->type_id == NUMERICOID))
		return DatumGetUInt64(FunctionCall2Coll(&type->hash_extended_proc_finfo, attribute->attcollation,
												value, UInt64GetDatum(1)));
	getTypeOutputInfo(type->type_id, &output, &is_varlena);
	printed = OidOutputFunctionCall(output, value);
	return row_hash(printed, strlen(printed)).low;
}

static uint64
hash_key(TupleTableSlot *slot, const List *key)
{
	uint64		hash = 0;
	ListCell   *cell;

	foreach(cell, key)
		hash = hash_combine64(hash, hash_column(slot, lfirst_int(cell)));
	return hash;
}

/* An expression stands for the columns that it uses, so that no user's function has to run. */
static List *
columns_of(Relation table, bool only_unique)
{
	Bitmapset  *used = NULL;
	List	   *columns = NIL;
	ListCell   *cell;

	foreach(cell, catalog_scan_by_oid(IndexRelationId, IndexIndrelidIndexId, NULL, Anum_pg_index_indrelid,
									  RelationGetRelid(table)))
	{
		Form_pg_index index = (Form_pg_index) GETSTRUCT((HeapTuple) lfirst(cell));
		bool		is_plain;
		Datum		expressions = SysCacheGetAttr(INDEXRELID, lfirst(cell), Anum_pg_index_indexprs, &is_plain);

		if (!index->indisunique || !index->indisvalid)
			continue;
		for (int i = 0; i < index->indnkeyatts; i++)
			if (index->indkey.values[i] != InvalidAttrNumber)
				used = bms_add_member(used, index->indkey.values[i] - FirstLowInvalidHeapAttributeNumber);
		if (!is_plain)
			pull_varattnos(stringToNode(TextDatumGetCString(expressions)), 1, &used);
	}
	only_unique &= !bms_is_member(-FirstLowInvalidHeapAttributeNumber, used);	/* the whole row */
	for (int column = 1; column <= RelationGetNumberOfAttributes(table); column++)
		if (!TupleDescAttr(RelationGetDescr(table), column - 1)->attisdropped &&
			(!only_unique || bms_is_member(column - FirstLowInvalidHeapAttributeNumber, used)))
			columns = lappend_int(columns, column);
	return columns;
}

/* The whole row, and then each unique key that shares no column with the referenced one. */
static List *
identities_of(Relation table, const List *key)
{
	List	   *identities = list_make1(columns_of(table, false));
	ListCell   *cell;

	foreach(cell, RelationGetIndexList(table))
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);
		bool		identifies = index->rd_index->indisunique && index->rd_index->indisvalid &&
			RelationGetIndexPredicate(index) == NIL;
		List	   *columns = NIL;

		for (int i = 0; identifies && i < index->rd_index->indnkeyatts; i++)
		{
			AttrNumber	column = index->rd_index->indkey.values[i];

			identifies = column > 0 && !list_member_int(key, column);
			columns = lappend_int(columns, column);
		}
		index_close(index, AccessShareLock);
		if (identifies)
			identities = lappend(identities, columns);
	}
	return identities;
}

/* ---- the old rows ---- */

/* The TIDs of the rows that the key references, and whether each was shared until a suspension. */
static SqlResult
find_rows(const ForeignKey *key)
{
	char	   *targets = psprintf("ctid, %s", suspended_table_had_row(key->referenced, "p"));

	return sql_execute(query_for_referenced_rows(key, targets), (SqlOptions) {.flags = SQL_LATEST_SNAPSHOT});
}

static void
fetch_row(Relation table, const SqlResult *tids, uint64 row, TupleTableSlot *slot)
{
	Datum		tid = DirectFunctionCall1(tidin, CStringGetDatum(sql_text(tids, row, 0)));

	/* The table cannot have changed since the query, so this needs no snapshot. */
	Assert(CheckRelationLockedByMe(table, ShareLock, true));
	CHECK_FOR_INTERRUPTS();
	if (!table_tuple_fetch_row_version(table, (ItemPointer) DatumGetPointer(tid), SnapshotAny, slot))
		elog(ERROR, "a row of locked table \"%s\" has disappeared", RelationGetRelationName(table));
}

static void
hash_old_rows(References *references, Relation table, const ForeignKey *key)
{
	SqlResult	tids = find_rows(key);
	TupleTableSlot *slot = table_slot_create(table, NULL);
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "referenced row", ALLOCSET_DEFAULT_SIZES);

	references->count = tids.row_count;
	allocate_hashes(references);
	for (uint64 row = 0; row < tids.row_count; row++)
	{
		MemoryContext old_context = MemoryContextSwitchTo(scratch);
		uint64	   *hashes = references->hashes + row * width_of(references);
		StringInfoData bytes;

		fetch_row(table, &tids, row, slot);
		initStringInfo(&bytes);
		writeset_put_row(&bytes, table, slot);
		hashes[OF_KEY] = hash_key(slot, references->key);
		hashes[OF_ROW] = row_hash(bytes.data, bytes.len).low;
		for (int i = 0; i < list_length(references->columns); i++)
			hashes[OF_COLUMNS + i] = sql_text(&tids, row, 1)[0] == 't' ? SAME_ROW :
				hash_column(slot, list_nth_int(references->columns, i));
		for (int i = 0; i < list_length(references->identities); i++)
			hashes[OF_COLUMNS + i] = hash_key(slot, list_nth(references->identities, i));
		MemoryContextSwitchTo(old_context);
		MemoryContextReset(scratch);
	}
	ExecDropSingleTupleTableSlot(slot);
	MemoryContextDelete(scratch);
	sql_result_free(&tids);
}

static bool
is_local(Oid relid)
{
	return replicated_table_by_relid(relid) == NULL && !relation_has_replicated_schema(relid);
}

static bool
is_former_copy(Oid relid)
{
	return relation_is_suspended(relid) || OidIsValid(get_trigger_oid(relid, COPY_TRIGGER_NAME, true));
}

/* The keys (ForeignKey *) of local tables, also those whose triggers are disabled. */
static List *
keys_to(Oid relid)
{
	List	   *keys = NIL;
	ListCell   *cell;

	foreach(cell, catalog_scan_by_oid(ConstraintRelationId, InvalidOid, NULL, Anum_pg_constraint_confrelid, relid))
	{
		Form_pg_constraint key = (Form_pg_constraint) GETSTRUCT((HeapTuple) lfirst(cell));

		if (!OidIsValid(key->conparentid) && key->conrelid != relid && is_local(key->conrelid))
			keys = lappend(keys, foreign_key_read(key->oid));
	}
	return keys;
}

static List *
find_references(Oid relid, const List *ignored, int flags)
{
	bool		with_all_columns = (flags & REFERENCES_WILL_BE_ALTERED) != 0;
	bool		is_strict = (flags & REFERENCES_WERE_ACCEPTED) == 0 && !is_former_copy(relid);
	bool		is_older = (flags & REFERENCES_ARE_OLDER) != 0;
	Relation	table;
	List	   *found = NIL;
	InternalIdentity saved;
	ListCell   *cell;

	if (is_older && keys_to(relid) == NIL)
		return NIL;
	table = table_open(relid, is_older ? AccessExclusiveLock : NoLock);
	internal_identity_assume(&saved);	/* for all rows, and the same text on all nodes */
	foreach(cell, keys_to(relid))
	{
		const ForeignKey *key = lfirst(cell);
		References *references;

		if (list_member_oid(ignored, key->referencing))
			continue;
		LockRelationOid(key->referencing, AccessShareLock);
		references = palloc(sizeof(References));
		*references = (References) {relid, key->referencing, qualified_name_of(key->referencing), key->name,
			.unique = columns_of(table, true),
		.strictness = is_strict ? ANY_CHANGE : ONLY_UNIQUE_KEYS, .has_all_columns = with_all_columns};
		for (int i = 0; i < key->count; i++)
			references->key = lappend_int(references->key, key->to[i]);
		if (is_older)
			references->identities = identities_of(table, references->key);
		else
			references->columns = columns_of(table, !with_all_columns);
		hash_old_rows(references, table, key);

		/* An orphan references no row now, and must not get one. */
		if (references->count > 0 || is_older)
			found = lappend(found, references);
	}
	internal_identity_restore(&saved);
	table_close(table, NoLock);
	return found;
}

/* ---- the new rows ---- */

typedef struct Comparison
{
	const References *old;
	uint64		unchanged;
	uint64		changed;		/* only outside the unique keys */
	uint64		reassigned;
} Comparison;

static int
compare_keys(const void *left, const void *right)
{
	uint64		one = ((const uint64 *) left)[OF_KEY];
	uint64		other = ((const uint64 *) right)[OF_KEY];

	return (one > other) - (one < other);
}

/* The hashes must be sorted.  Returns NULL if no row with that key was referenced. */
static const uint64 *
old_hashes_of(const References *old, TupleTableSlot *slot)
{
	uint64		key = hash_key(slot, old->key);

	return bsearch(&key, old->hashes, old->count, width_of(old) * sizeof(uint64), compare_keys);
}

static bool
compare_row(void *context, const TableRow *row)
{
	Comparison *comparison = context;
	const References *old = comparison->old;
	const uint64 *hashes = old_hashes_of(old, row->slot);
	bool		is_other = false;
	bool		is_equal = old->has_all_columns && old->strictness != ONLY_UNIQUE_KEYS;

	if (hashes == NULL)
		return true;
	for (int i = 0; i < list_length(old->columns); i++)
	{
		int			column = list_nth_int(old->columns, i);
		bool		is_unique = list_member_int(old->unique, column);

		/* If the table has been altered, only the columns that are left can be compared. */
		if ((!is_unique && !is_equal) || hashes[OF_COLUMNS + i] == SAME_ROW ||
			TupleDescAttr(row->slot->tts_tupleDescriptor, column - 1)->attisdropped ||
			hash_column(row->slot, column) == hashes[OF_COLUMNS + i])
			continue;
		is_other |= is_unique;
		is_equal = false;
	}
	if (is_other)
		comparison->reassigned++;
	else if (is_equal || hashes[OF_ROW] == row_hash(row->bytes, row->length).low)
		comparison->unchanged++;
	else
		comparison->changed++;
	return true;
}

static void
add_sentence(char **sentences, const References *references, uint64 count, const char *fate)
{
	if (count > 0)
		*sentences = psprintf("%s%sTable %s references " UINT64_FORMAT " %s of %s that %s.",
							  *sentences != NULL ? *sentences : "", *sentences != NULL ? " " : "",
							  references->referencing_name, count, count == 1 ? "row" : "rows",
							  qualified_name_of(references->relid), fate);
}

static void
compare_with_table(References *old, ReferenceChanges *changes)
{
	Relation	table = table_open(old->relid, AccessShareLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	Comparison	comparison = {old};
	InternalIdentity saved;

	/* The table may have been altered.  Its old keys count too, as far as their columns are left. */
	old->unique = list_union_int(list_intersection_int(old->unique, columns_of(table, false)),
								 columns_of(table, true));
	qsort(old->hashes, old->count, width_of(old) * sizeof(uint64), compare_keys);
	internal_identity_assume(&saved);
	(void) table_rows_visit(table, snapshot, 0, compare_row, &comparison);
	internal_identity_restore(&saved);
	UnregisterSnapshot(snapshot);
	table_close(table, NoLock);
	add_sentence(&changes->reassigned, old, comparison.reassigned, "would get another value in another unique key");
	if (comparison.reassigned == 0 && old->strictness == ANY_CHANGE)
		add_sentence(&changes->reassigned, old, comparison.changed, "would get other values");
	if (comparison.reassigned == 0 && old->strictness == ANY_CHANGE_OR_DELETION)
		add_sentence(&changes->reassigned, old, old->count - comparison.unchanged, "would get other values, or be deleted");
	add_sentence(&changes->changed, old, old->count - comparison.unchanged, "the cluster's rows change or delete");
}

/* ---- the new rows of an older copy ---- */

static bool
has_null(TupleTableSlot *slot, const List *columns)
{
	ListCell   *cell;

	foreach(cell, columns)
		if (TupleDescAttr(slot->tts_tupleDescriptor, lfirst_int(cell) - 1)->attisdropped || slot_attisnull(slot, lfirst_int(cell)))
			return true;
	return false;
}

static bool
is_same_row(const References *old, TupleTableSlot *slot)
{
	const uint64 *hashes = old_hashes_of(old, slot);

	for (int i = 0; hashes != NULL && i < list_length(old->identities); i++)
	{
		const List *columns = list_nth(old->identities, i);

		/* The first is the whole row.  A unique key with a null identifies nothing, since many rows can have it. */
		if (hashes[OF_COLUMNS + i] == hash_key(slot, columns) && (i == 0 || !has_null(slot, columns)))
			return true;
	}
	return false;
}

typedef struct ReusedKeys
{
	const ForeignKey *first;	/* NULL if no foreign key has any */
	StringInfoData sentences;	/* one for each foreign key */
} ReusedKeys;

/* Looks at the rows that are referenced now, so it also finds the new owner of an orphan. */
static void
find_reused_keys(References *old, const ForeignKey *key, ReusedKeys *reused)
{
	Relation	table = table_open(old->relid, NoLock);
	TupleTableSlot *slot = table_slot_create(table, NULL);
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "referenced row", ALLOCSET_DEFAULT_SIZES);
	uint64		count = 0;
	StringInfoData shown;
	InternalIdentity saved;
	SqlResult	tids;

	initStringInfo(&shown);
	qsort(old->hashes, old->count, width_of(old) * sizeof(uint64), compare_keys);
	internal_identity_assume(&saved);
	tids = find_rows(key);
	for (uint64 row = 0; row < tids.row_count; row++)
	{
		MemoryContext old_context = MemoryContextSwitchTo(scratch);

		fetch_row(table, &tids, row, slot);
		if (!is_same_row(old, slot) && count++ < SHOWN_KEYS)
		{
			Datum		values[INDEX_MAX_KEYS];
			bool		is_null;

			for (int i = 0; i < key->count; i++)
				values[i] = slot_getattr(slot, key->to[i], &is_null);
			appendStringInfo(&shown, "%s(%s)", count > 1 ? ", " : "", foreign_key_print(key, values));
		}
		MemoryContextSwitchTo(old_context);
		MemoryContextReset(scratch);
	}
	sql_result_free(&tids);
	internal_identity_restore(&saved);
	ExecDropSingleTupleTableSlot(slot);
	MemoryContextDelete(scratch);
	table_close(table, NoLock);
	if (count == 0)
		return;
	appendStringInfo(&reused->sentences,
					 "%sValues of foreign key \"%s\" whose rows have changed: " UINT64_FORMAT ", among them %s.",
					 reused->first != NULL ? "\n" : "", NameStr(key->name), count, shown.data);
	if (reused->first == NULL)
		reused->first = key;
}

/* keep_references accepts all findings at once, so one error must show them all. */
static void
refuse_reused_keys(const ReusedKeys *reused, const char *reassigned)
{
	ereport(ERROR,
			(errcode(ERRCODE_FOREIGN_KEY_VIOLATION), errname(ERRNAME_KEY_REUSED),
			 errmsg("local table %s references rows of %s that may have been deleted and replaced",
					qualified_name_of(reused->first->referencing), qualified_name_of(reused->first->referenced)),
			 errdetail_log("%s%s%s", reused->sentences.data, reassigned != NULL ? "\n" : "",
						   reassigned != NULL ? reassigned : ""),
			 errhint("The server log names the keys, also those of other tables. Delete the local rows whose owners "
					 "are gone, and then call quorum.resync(keep_references => true).")));
}

static void
compare_with_newer_table(References *old, ReusedKeys *reused)
{
	ListCell   *cell;

	foreach(cell, keys_to(old->relid))
	{
		const ForeignKey *key = lfirst(cell);

		if (key->referencing == old->referencing && strcmp(NameStr(key->name), NameStr(old->key_name)) == 0)
			find_reused_keys(old, key, reused);
	}
}

/* ---- between nodes ---- */

/* Attribute numbers differ between nodes, so columns go by name. */
static void
put_columns(StringInfo buffer, Oid relid, const List *columns)
{
	pq_sendint16(buffer, list_length(columns));
	for (int i = 0; i < list_length(columns); i++)
		writeset_put_text(buffer, get_attname(relid, list_nth_int(columns, i), false));
}

static List *
read_columns(WriteSetReader *reader, Oid relid)
{
	List	   *columns = NIL;

	for (int count = writeset_read_u16(reader); count > 0; count--)
	{
		const char *name = writeset_read_text(reader);
		int			column = strlen(name) < NAMEDATALEN ? get_attnum(relid, name) : 0;

		if (column <= 0)
			writeset_malformed("unknown column of a unique key");
		columns = lappend_int(columns, column);
	}
	return columns;
}

/*
 * u32 count; for each foreign key its table's name, both lists of columns, u32 rows, and their u64 hashes.
 * Release 1.6 adds u8 is_former_copy().
 */
void
referenced_rows_put(StringInfo buffer, Oid relid, const List *ignored)
{
	List	   *found = find_references(relid, ignored, 0);
	ListCell   *cell;

	pq_sendint32(buffer, list_length(found));
	foreach(cell, found)
	{
		const References *references = lfirst(cell);

		writeset_put_text(buffer, references->referencing_name);
		put_columns(buffer, relid, references->key);
		put_columns(buffer, relid, references->columns);
		pq_sendint32(buffer, (uint32) references->count);
		for (uint64 i = 0; i < references->count * width_of(references); i++)
			pq_sendint64(buffer, references->hashes[i]);
	}
	pq_sendbyte(buffer, is_former_copy(relid));
}

ReferenceChanges
referenced_rows_compare(WriteSetReader *reader, Oid relid)
{
	ReferenceChanges changes = {0};
	List	   *received = NIL;
	bool		is_former;
	ListCell   *cell;

	for (uint32 count = writeset_read_u32(reader); count > 0; count--)
	{
		References *references = palloc(sizeof(References));

		*references = (References) {relid, InvalidOid, writeset_read_text(reader)};
		references->key = read_columns(reader, relid);
		references->columns = read_columns(reader, relid);
		references->count = writeset_read_u32(reader);
		if (references->count * width_of(references) > reader->data.len / sizeof(uint64))
			writeset_malformed("too many referenced rows");
		allocate_hashes(references);
		for (uint64 i = 0; i < references->count * width_of(references); i++)
			references->hashes[i] = writeset_read_u64(reader);
		received = lappend(received, references);
	}
	is_former = reader->data.cursor < reader->data.len ? writeset_read_u8(reader) != 0 : relation_is_suspended(relid);
	foreach(cell, received)
	{
		References *references = lfirst(cell);

		references->strictness = is_former ? ONLY_UNIQUE_KEYS : ANY_CHANGE_OR_DELETION;
		compare_with_table(references, &changes);
		pfree(references->hashes);
	}
	return changes;
}

/* ---- within a transaction ---- */

static void
forget_earlier_transaction(void)
{
	if (remembered_in != LOCAL_XID(MyProc))
		remembered = NIL;
	remembered_in = LOCAL_XID(MyProc);
}

void
referenced_rows_remember(Oid relid, int flags)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);

	forget_earlier_transaction();
	remembered = list_concat(remembered, find_references(relid, NIL, flags));
	MemoryContextSwitchTo(old_context);
}

char *
referenced_rows_check(Oid relid, bool are_kept)
{
	ReferenceChanges changes = {0};
	ReusedKeys	reused = {0};
	NodeIdentity identity;
	ListCell   *cell;

	initStringInfo(&reused.sentences);
	forget_earlier_transaction();
	foreach(cell, remembered)
	{
		References *old = lfirst(cell);

		if (OidIsValid(relid) && old->relid != relid)
			continue;

		/* The table may have been set aside with its rows, or the referencing one may be marked now. */
		if (replicated_table_by_relid(old->relid) != NULL && get_rel_name(old->referencing) != NULL &&
			is_local(old->referencing))
		{
			if (old->identities == NIL)
				compare_with_table(old, &changes);
			else if (!are_kept)
				compare_with_newer_table(old, &reused);
		}
		remembered = foreach_delete_current(remembered, cell);
	}
	if (reused.first != NULL)
		refuse_reused_keys(&reused, changes.reassigned);
	if (changes.reassigned != NULL && !are_kept)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errname(ERRNAME_KEYS_REASSIGNED),
				 errmsg("local rows would reference other rows than before"),
				 errdetail_internal("%s", changes.reassigned),
				 errhint("Renumber those rows and their references on this node, or delete the references. If the "
						 "rows stand for the same things on both sides, call quorum.resync(keep_references => true).")));
	shmem_get_identity(&identity);
	if (changes.changed != NULL)
		referenced_rows_warn(identity.node_name, changes.changed);
	return changes.changed;
}

bool
referenced_rows_were_refused(const ErrorData *error)
{
	return error_has_name(error, ERRNAME_KEYS_REASSIGNED);
}

void
referenced_rows_warn(const char *node_name, const char *changed)
{
	ereport(WARNING,
			(errmsg("local rows on node \"%s\" reference rows that are changed or deleted", node_name),
			 errdetail_internal("%s", changed),
			 errhint("Check the referencing rows on that node.")));
}
