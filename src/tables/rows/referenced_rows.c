/*
 * referenced_rows.c
 *	  Finds the referenced rows that the cluster's rows would reassign, change or delete; see the header.
 *
 * The old rows and the new ones are never at hand together, so the old ones are kept as hashes.
 *
 * Locks: ACCESS SHARE on the referencing tables.
 */
#include "postgres.h"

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
#include "utils/ruleutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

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

/* The hashes of one row: of the referenced key, of the whole row, and of each of `columns`. */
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
	List	   *key;
	List	   *columns;
	List	   *unique;			/* the columns of all unique keys */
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
	return OF_COLUMNS + list_length(references->columns);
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

/* ---- the old rows ---- */

/*
 * Returns a query for the referenced rows' TIDs, with the key's own operators, and for whether each was shared
 * until a suspension.  Sets references->key.
 */
static char *
query_for(References *references, Relation table, HeapTuple constraint)
{
	AttrNumber	from[INDEX_MAX_KEYS];
	AttrNumber	to[INDEX_MAX_KEYS];
	Oid			operators[INDEX_MAX_KEYS];
	int			count;
	StringInfoData query;

	DeconstructFkConstraintRow(constraint, &count, from, to, operators, NULL, NULL, NULL, NULL);
	initStringInfo(&query);
	appendStringInfo(&query, "SELECT ctid, %s FROM ONLY %s AS p WHERE EXISTS (SELECT FROM %s %s AS f",
					 suspended_table_had_row(references->relid, "p"), qualified_name_of(references->relid),
					 get_rel_relkind(references->referencing) == RELKIND_RELATION ? "ONLY" : "",
					 references->referencing_name);
	for (int i = 0; i < count; i++)
	{
		Form_pg_attribute column = TupleDescAttr(RelationGetDescr(table), to[i] - 1);
		char	   *left = psprintf("p.%s", quote_identifier(NameStr(column->attname)));
		char	   *right = psprintf("f.%s", quote_identifier(get_attname(references->referencing, from[i], false)));

		if (OidIsValid(column->attcollation))
			left = psprintf("(%s COLLATE %s)", left, generate_collation_name(column->attcollation));
		appendStringInfoString(&query, i == 0 ? " WHERE " : " AND ");
		generate_operator_clause(&query, left, column->atttypid, operators[i],
								 right, get_atttype(references->referencing, from[i]));
		references->key = lappend_int(references->key, to[i]);
	}
	appendStringInfoChar(&query, ')');
	return query.data;
}

static void
hash_old_rows(References *references, Relation table, const char *query)
{
	SqlResult	tids = sql_execute(query, (SqlOptions) {.flags = SQL_LATEST_SNAPSHOT});
	TupleTableSlot *slot = table_slot_create(table, NULL);
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "referenced row", ALLOCSET_DEFAULT_SIZES);

	references->count = tids.row_count;
	allocate_hashes(references);
	for (uint64 row = 0; row < tids.row_count; row++)
	{
		MemoryContext old_context = MemoryContextSwitchTo(scratch);
		Datum		tid = DirectFunctionCall1(tidin, CStringGetDatum(sql_text(&tids, row, 0)));
		uint64	   *hashes = references->hashes + row * width_of(references);
		StringInfoData bytes;

		CHECK_FOR_INTERRUPTS();
		if (!table_tuple_fetch_row_version(table, (ItemPointer) DatumGetPointer(tid), SnapshotAny, slot))
			elog(ERROR, "a row of locked table \"%s\" has disappeared", RelationGetRelationName(table));
		initStringInfo(&bytes);
		writeset_put_row(&bytes, table, slot);
		hashes[OF_KEY] = hash_key(slot, references->key);
		hashes[OF_ROW] = row_hash(bytes.data, bytes.len).low;
		for (int i = 0; i < list_length(references->columns); i++)
			hashes[OF_COLUMNS + i] = sql_text(&tids, row, 1)[0] == 't' ? SAME_ROW :
				hash_column(slot, list_nth_int(references->columns, i));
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

static List *
find_references(Oid relid, const List *ignored, int flags)
{
	bool		with_all_columns = (flags & REFERENCES_WILL_BE_ALTERED) != 0;
	bool		is_strict = (flags & REFERENCES_WERE_ACCEPTED) == 0 && !is_former_copy(relid);
	Relation	table = table_open(relid, NoLock);
	List	   *found = NIL;
	InternalIdentity saved;
	ListCell   *cell;

	/* The rows are found by a query, and then read by TID without a snapshot. */
	Assert(CheckRelationLockedByMe(table, ShareLock, true));
	internal_identity_assume(&saved);	/* for all rows, and the same text on all nodes */
	foreach(cell, catalog_scan_by_oid(ConstraintRelationId, InvalidOid, NULL, Anum_pg_constraint_confrelid, relid))
	{
		Form_pg_constraint key = (Form_pg_constraint) GETSTRUCT((HeapTuple) lfirst(cell));
		References *references;

		if (OidIsValid(key->conparentid) || key->conrelid == relid || !is_local(key->conrelid) ||
			list_member_oid(ignored, key->conrelid))
			continue;
		LockRelationOid(key->conrelid, AccessShareLock);
		references = palloc(sizeof(References));
		*references = (References) {relid, key->conrelid, qualified_name_of(key->conrelid),
		.columns = columns_of(table, !with_all_columns), .unique = columns_of(table, true),
		.strictness = is_strict ? ANY_CHANGE : ONLY_UNIQUE_KEYS, .has_all_columns = with_all_columns};
		hash_old_rows(references, table, query_for(references, table, lfirst(cell)));
		if (references->count > 0)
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

static bool
compare_row(void *context, const TableRow *row)
{
	Comparison *comparison = context;
	const References *old = comparison->old;
	uint64		key = hash_key(row->slot, old->key);
	const uint64 *hashes = bsearch(&key, old->hashes, old->count, width_of(old) * sizeof(uint64), compare_keys);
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
referenced_rows_check(Oid relid)
{
	ReferenceChanges changes = {0};
	NodeIdentity identity;
	ListCell   *cell;

	forget_earlier_transaction();
	foreach(cell, remembered)
	{
		References *old = lfirst(cell);

		if (OidIsValid(relid) && old->relid != relid)
			continue;

		/* The table may have been set aside with its rows, or the referencing one may be marked now. */
		if (replicated_table_by_relid(old->relid) != NULL && get_rel_name(old->referencing) != NULL &&
			is_local(old->referencing))
			compare_with_table(old, &changes);
		remembered = foreach_delete_current(remembered, cell);
	}
	if (changes.reassigned != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errname(ERRNAME_KEYS_REASSIGNED),
				 errmsg("local rows would reference other rows than before"),
				 errdetail_internal("%s", changes.reassigned),
				 errhint(RENUMBER_HINT)));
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
