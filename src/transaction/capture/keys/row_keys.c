/*
 * row_keys.c
 *	  Hashes of the primary and unique keys of rows of replicated tables.
 *
 * Process: client backend, inside a transaction.  Must never make two values differ that a unique index takes for equal, on whatever
 * nodes they are: then two nodes could each insert one of them.  The other way round costs a needless 40001.
 *
 * How a column is hashed follows from the operator that its index means by "equal": with the extended hash function that belongs to it.  Enums
 * hash their OIDs, which differ between nodes: here their labels are hashed.  Where there is no such function, or its result could depend on
 * OIDs (object identifier types, containers of types that travel as text), all values of the key have one hash.
 *
 * Such a *coarse* key would make unrelated rows conflict.  In single-primary mode the whole table is listed instead: the transactions of one node, which
 * PostgreSQL's locks keep apart, do not conflict on it (log/entries/certifier.h), and it conflicts with whatever another node lists for that table, so the write
 * mode may change at any time.  An exclusion constraint has no equal keys at all, so it always stands for the whole table.
 *
 * The versions of an extension differ in the hash functions that they have, and each server updates
 * them when it likes.  So a key of an extension's type is hashed by the standard 32-bit function,
 * which old versions have too, and which hash indexes keep from ever changing.  A server that has
 * none lists the whole table in any write mode, which conflicts with any hash of another server.
 *
 * Texts that a nondeterministic collation takes for equal have one hash only by the same version of the collation, and an upgrade of the operating system
 * changes that on one node after the other.  So such keys are listed with the version (certified_keys.c).
 *
 * Invariants
 *	 1. A key with a null is no key, unless the index says NULLS NOT DISTINCT; a row outside of a partial index has no key there.
 *	 2. The seeds of two indexes are equal only if they have the same columns, expressions not told apart: then a conflict may be
 *		needless, but none is missed.
 *
 * Locks: none of its own; the relation is open.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/nbtree.h"
#include "access/tableam.h"
#include "catalog/index.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/typcache.h"

#include "base/catalog/invalid_indexes.h"
#include "base/node/shmem.h"
#include "base/util/as_other_node.h"
#include "base/util/c_functions.h"
#include "base/util/compat.h"
#include "base/util/relation_cache.h"
#include "ipc/proposals/turn.h"
#include "log/entries/writeset.h"
#include "log/rows/writeset_row.h"
#include "transaction/capture/keys/certified_keys.h"
#include "transaction/capture/keys/row_keys.h"
#include "transaction/sessions/writer.h"

#define TABLE_SEED UINT64CONST(0x7AB1E5EED0000001)
#define PRIMARY_SEED UINT64CONST(0x9B1ACEED00000002)
#define UNIQUE_SEED UINT64CONST(0x04100E5EED000003)
#define NULL_HASH UINT64CONST(0x0FF0F00D00000004)
#define VERSION_SEED UINT64CONST(0x7E25104500000005)

typedef struct KeyColumn
{
	AttrNumber	attribute;		/* 0: an expression */
	Oid			collation;
	bool		is_hashed_as_text;
	bool		is_of_extension;	/* its hash function may exist on some servers only */
	FmgrInfo	function;		/* a hash function, or the output function */
} KeyColumn;

typedef struct UniqueKey
{
	Oid			index;
	bool		is_primary;
	bool		is_plain;		/* neither expressions nor a predicate: foreign keys may refer to it */
	bool		is_unique;
	bool		is_exclusion;	/* a key WITHOUT OVERLAPS is both */
	bool		can_be_hashed;
	bool		is_of_extension;	/* some column is */
	bool		shares_seed;	/* with another index of the table: see invariant 2 */
	bool		nulls_not_distinct;
	bool		is_deferrable;	/* whoever inserts a value does not wait for another one who has it, until his commit */
	uint64		seed;
	VersionedKeys versioned;	/* hash 0: the hashes are the same everywhere */
	int			column_count;
	KeyColumn  *columns;
	IndexInfo  *info;
	bool		calls_users;	/* functions that do not come with the server: computed as on the other nodes */
	Oid			table_owner;
	char	   *name;
} UniqueKey;

typedef struct TableKeys
{
	CachedRelation cached;
	MemoryContext context;		/* of what follows */
	bool		has_primary;	/* it is the first; else the table as a whole stands for rows that are locked */
	int			count;
	UniqueKey  *keys;
} TableKeys;

static RelationCache cache = {"pg_quorum row keys", sizeof(TableKeys)};

uint64
row_keys_table_hash(uint64 table_id)
{
	return hash_combine64(TABLE_SEED, table_id);
}

/* ---- what the unique indexes are ---- */

static uint64
hash_of_number(uint64 number)
{
	return hash_bytes_extended((unsigned char *) &number, sizeof(number), 0);
}

/* False: no function, or one whose result need not be the same on all nodes. */
static bool
find_hash_function(KeyColumn *column, Oid column_type, Oid family, Oid operator_type, MemoryContext context)
{
	Oid			base_type = getBaseType(column_type);
	Oid			type = IsPolymorphicType(operator_type) ? base_type : operator_type;
	Oid			equality = get_opfamily_member(family, operator_type, operator_type, BTEqualStrategyNumber);
	Oid			comparison = get_opfamily_proc(family, operator_type, operator_type, BTORDER_PROC);
	bool		is_enum = get_typtype(base_type) == TYPTYPE_ENUM;
	TypeCacheEntry *entry;
	Oid			function;
	bool		is_varlena;

	column->is_of_extension = base_type >= FirstNormalObjectId && !is_enum;

	/* ltree has no hash function before version 1.3, but equal paths have the same text. */
	column->is_hashed_as_text = is_enum || c_function_is(comparison, "ltree_cmp");
	if (column->is_hashed_as_text)
	{
		getTypeOutputInfo(base_type, &function, &is_varlena);
		fmgr_info_cxt(function, &column->function, context);
		return true;
	}
	if (writeset_type_travels_as_text(base_type))
		return false;
	entry = lookup_type_cache(type, TYPECACHE_EQ_OPR | TYPECACHE_HASH_PROC | TYPECACHE_HASH_EXTENDED_PROC);
	function = column->is_of_extension ? entry->hash_proc : entry->hash_extended_proc;
	if (!OidIsValid(function) || entry->eq_opr != equality)
		return false;
	if (function >= FirstNormalObjectId && !column->is_of_extension)
	{
		/* A server that has not added this function to the built-in type lists a coarse key. */
		column->is_of_extension = true;
		return false;
	}
	fmgr_info_cxt(function, &column->function, context);
	return true;
}

/* Attribute numbers may differ between nodes where columns were dropped; what is the same is the order of the live ones. */
static uint64
place_of_column(Relation relation, AttrNumber attribute)
{
	uint64		place = 0;

	for (int i = 0; i < attribute; i++)
		if (!TupleDescAttr(RelationGetDescr(relation), i)->attisdropped)
			place++;
	return place;
}

/* The collation that tells which values of the column are equal. */
static Oid
collation_of_equality(const KeyColumn *column, Oid type)
{
	type = getBaseType(type);
	if (type_is_multirange(type))
		type = get_multirange_range(type);
	return type_is_range(type) ? get_range_collation(type) : column->collation;
}

static uint64
hash_of_version(Oid collation)
{
	LOCAL_FCINFO(call, 1);
	Datum		version;
	char	   *name;

	InitFunctionCallInfoData(*call, NULL, 1, InvalidOid, NULL, NULL);
	call->args[0].value = ObjectIdGetDatum(collation);
	call->args[0].isnull = false;
	version = pg_collation_actual_version(call);
	name = call->isnull ? "" : TextDatumGetCString(version);
	return hash_bytes_extended((unsigned char *) name, strlen(name), 0);
}

static void
note_version(UniqueKey *key, const KeyColumn *column, Oid type)
{
	Oid			collation = collation_of_equality(column, type);

	if (!OidIsValid(collation) || get_collation_isdeterministic(collation))
		return;
	key->versioned.hash = hash_combine64(VERSION_SEED, key->seed);
	key->versioned.version = (uint16) hash_combine64(key->versioned.version, hash_of_version(collation));
}

static void
build_key(UniqueKey *key, Relation relation, Relation index, MemoryContext context)
{
	Form_pg_index form = index->rd_index;

	key->index = RelationGetRelid(index);
	key->is_primary = form->indisprimary;
	key->nulls_not_distinct = form->indnullsnotdistinct;
	key->info = BuildIndexInfo(index);
	key->is_plain = key->info->ii_Expressions == NIL && key->info->ii_Predicate == NIL;
	key->calls_users = !key->is_plain && index_calls_functions_of_users(index);
	key->table_owner = relation->rd_rel->relowner;
	key->name = pstrdup(RelationGetRelationName(index));
	key->is_unique = form->indisunique;
	key->is_exclusion = form->indisexclusion;
	key->can_be_hashed = !key->is_exclusion;
	key->is_deferrable = !form->indimmediate;
	key->seed = key->is_primary ? PRIMARY_SEED : UNIQUE_SEED;
	key->column_count = IndexRelationGetNumberOfKeyAttributes(index);
	key->columns = MemoryContextAllocZero(context, key->column_count * sizeof(KeyColumn));
	for (int i = 0; i < key->column_count; i++)
	{
		KeyColumn  *column = &key->columns[i];
		Oid			type;			/* of the column: an index may store it as another one */

		column->attribute = form->indkey.values[i];
		column->collation = index->rd_indcollation[i];
		key->seed = hash_combine64(key->seed, place_of_column(relation, column->attribute));
		type = TupleDescAttr(column->attribute != 0 ? RelationGetDescr(relation) : RelationGetDescr(index),
							 column->attribute != 0 ? column->attribute - 1 : i)->atttypid;
		if (!find_hash_function(column, type, index->rd_opfamily[i], index->rd_opcintype[i], context))
			key->can_be_hashed = false;
		key->is_of_extension |= column->is_of_extension;
		note_version(key, column, type);
	}
	if (!key->can_be_hashed)
		key->versioned.hash = 0;	/* they have one hash anyway */
}

/* As on one server, where CREATE UNIQUE INDEX keeps them out.  They can't wait here: the builder waits for those who have the table open. */
static void
refuse_writes_until_built(Oid index, Relation relation)
{
	pg_atomic_write_u32(&QuorumShmem->index_is_missed, MyDatabaseId);
	shmem_wake_watcher();
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("table \"%s\" takes no writes on this node yet: its unique index \"%s\" is being built here", RelationGetRelationName(relation),
					get_rel_name(index)),
			 errhint("Retry the transaction, with backoff.")));
}

static void
refuse_writes_without(Oid index, Relation relation)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot write to table \"%s\" on this node because its unique index \"%s\" is invalid", RelationGetRelationName(relation),
					get_rel_name(index)),
			 errdetail("A replicated row could not be inserted into the index, because a function that "
					   "the index calls differs on this node."),
			 errhint("Make the function the same as on the other nodes, and run REINDEX INDEX.")));
}

static void
check_unique_indexes(Relation relation, List *indexes)
{
	ListCell   *cell;

	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);
		bool		is_given_up = unique_index_is_invalidated(index->rd_index);
		bool		is_being_built = is_given_up && index_state(lfirst_oid(cell)) != INDEX_INVALIDATED;
		bool		is_replaced = is_being_built && index_is_replaced(relation, index);

		index_close(index, NoLock);
		if (is_being_built && !is_replaced)
			refuse_writes_until_built(lfirst_oid(cell), relation);
		if (is_given_up && !is_being_built)
			refuse_writes_without(lfirst_oid(cell), relation);
	}
}

static void
find_shared_seeds(TableKeys *table)
{
	for (int i = 0; i < table->count; i++)
		for (int j = 0; j < i; j++)
			if (table->keys[i].seed == table->keys[j].seed && !(table->keys[i].is_plain && table->keys[j].is_plain))
				table->keys[i].shares_seed = table->keys[j].shares_seed = true;
}

static void
build_keys(TableKeys *table, Relation relation)
{
	List	   *indexes = RelationGetIndexList(relation);
	Oid			primary = primary_key_index(relation);
	MemoryContext old_context;
	ListCell   *cell;

	check_unique_indexes(relation, indexes);
	table->context = AllocSetContextCreate(CacheMemoryContext, "pg_quorum row keys", ALLOCSET_SMALL_SIZES);
	old_context = MemoryContextSwitchTo(table->context);
	table->count = 0;
	table->keys = palloc0((list_length(indexes) + 1) * sizeof(UniqueKey));
	table->has_primary = OidIsValid(primary);
	if (table->has_primary)
		indexes = lcons_oid(primary, list_delete_oid(indexes, primary));
	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);

		/*
		 * One that is being built concurrently may be valid by the time this transaction commits.  A
		 * valid one that is not ready was switched off for this transaction, and on this node only.
		 */
		if ((index->rd_index->indisunique || index->rd_index->indisexclusion) &&
			(index->rd_index->indisready || index->rd_index->indisvalid))
			build_key(&table->keys[table->count++], relation, index, table->context);
		index_close(index, NoLock);
	}
	find_shared_seeds(table);
	MemoryContextSwitchTo(old_context);
}

/*
 * The caller has the relation locked, so what its keys are does not change; but an invalidation that comes while they are used may make an inner
 * call build them anew, in other memory.
 */
static TableKeys *
keys_of(Relation relation)
{
	TableKeys  *table = relation_cache_entry(&cache, RelationGetRelid(relation));
	TableKeys	built;

	if (table->cached.valid)
		return table;
	table->cached.valid = true;		/* an invalidation while it is built makes it invalid again */
	PG_TRY();
	{
		build_keys(&built, relation);
	}
	PG_CATCH();
	{
		table->cached.valid = false;
		PG_RE_THROW();
	}
	PG_END_TRY();
	if (table->context != NULL)
		MemoryContextSetParent(table->context, TopTransactionContext);	/* a caller further up may be using it */
	table->context = built.context;
	table->has_primary = built.has_primary;
	table->count = built.count;
	table->keys = built.keys;
	return table;
}

/* ---- hashes ---- */

static uint64
hash_of_value(KeyColumn *column, Datum value)
{
	char	   *label;
	uint64		hash;

	if (!column->is_hashed_as_text && column->is_of_extension)
		return hash_of_number(DatumGetUInt32(FunctionCall1Coll(&column->function, column->collation, value)));
	if (!column->is_hashed_as_text)
		return DatumGetUInt64(FunctionCall2Coll(&column->function, column->collation, value, Int64GetDatum(0)));
	label = OutputFunctionCall(&column->function, value);
	hash = hash_bytes_extended((unsigned char *) label, strlen(label), 0);
	pfree(label);
	return hash;
}

/* False: no key, because of a null. */
static bool
hash_of_values(const UniqueKey *key, uint64 table_id, const Datum *values, const bool *nulls, uint64 *hash)
{
	*hash = hash_combine64(key->seed, hash_of_number(table_id));
	for (int i = 0; i < key->column_count; i++)
	{
		if (nulls[i] && !key->nulls_not_distinct)
			return false;
		if (key->can_be_hashed)
			*hash = hash_combine64(*hash, nulls[i] ? NULL_HASH : hash_of_value(&key->columns[i], values[i]));
	}
	return true;
}

/* Expressions and predicates are evaluated as the insertion into the index did. */
static bool
hash_of_computed_key(const UniqueKey *key, uint64 table_id, TupleTableSlot *row, uint64 *hash)
{
	EState	   *estate = CreateExecutorState();
	IndexInfo  *info = key->info;
	Datum		values[INDEX_MAX_KEYS];
	bool		nulls[INDEX_MAX_KEYS];
	bool		has_key = true;

	GetPerTupleExprContext(estate)->ecxt_scantuple = row;
	if (info->ii_Predicate != NIL)
		has_key = ExecQual(ExecPrepareQual(info->ii_Predicate, estate), GetPerTupleExprContext(estate));
	if (has_key)
	{
		info->ii_ExpressionsState = NIL;
		FormIndexDatum(info, row, estate, values, nulls);
		info->ii_ExpressionsState = NIL;	/* it went with the executor's state */
		has_key = hash_of_values(key, table_id, values, nulls, hash);
	}
	FreeExecutorState(estate);
	return has_key;
}

/* They have to come to the same key, or to one at all. */
static bool
hash_as_other_node(const UniqueKey *key, uint64 table_id, TupleTableSlot *row, uint64 *hash)
{
	AsOtherNode saved;
	bool		has_key;

	as_other_node_begin(&saved, key->table_owner, key->name);
	has_key = hash_of_computed_key(key, table_id, row, hash);
	as_other_node_end(&saved);
	return has_key;
}

static bool
hash_of_key(const UniqueKey *key, uint64 table_id, TupleTableSlot *row, uint64 *hash)
{
	Datum		values[INDEX_MAX_KEYS];
	bool		nulls[INDEX_MAX_KEYS];

	if (key->calls_users)
		return hash_as_other_node(key, table_id, row, hash);
	if (!key->is_plain)
		return hash_of_computed_key(key, table_id, row, hash);
	for (int i = 0; i < key->column_count; i++)
		values[i] = slot_getattr(row, key->columns[i].attribute, &nulls[i]);
	return hash_of_values(key, table_id, values, nulls, hash);
}

/* Of a row without a key, in that mode. */
static void
add_table_lock(Relation relation, uint64 table_id, CertifierMode mode)
{
	bool		is_shared = mode == CERTIFIER_SHARE || mode == CERTIFIER_KEY_SHARE;

	certified_keys_add_table_lock(row_keys_table_hash(table_id), is_shared ? CERTIFIER_TABLE_SHARE : CERTIFIER_TABLE_EXCLUSIVE, table_id,
								  RelationGetRelid(relation));
}

static void
add_lock(const UniqueKey *key, Relation relation, uint64 table_id, TupleTableSlot *row, uint64 hash, CertifierMode mode)
{
	if (key->is_of_extension)
		certified_keys_note_extension_key(table_id);
	if (key->is_exclusion || (key->is_of_extension && !key->can_be_hashed) ||
		((!key->can_be_hashed || key->shares_seed) && writer_is_single_primary()))
		add_table_lock(relation, table_id, mode);
	else
		certified_keys_add_versioned_lock(hash, mode, table_id, RelationGetRelid(relation), key->index, &row->tts_tid,
										  key->versioned.hash != 0 ? &key->versioned : NULL);
	if (key->is_deferrable)
		certified_keys_lower_base(turn_applied_index());
}

static void
add_key(const UniqueKey *key, Relation relation, uint64 table_id, TupleTableSlot *row, CertifierMode mode)
{
	uint64		hash;

	if (hash_of_key(key, table_id, row, &hash))
		add_lock(key, relation, table_id, row, hash, mode);
}

static void
add_all_keys(Relation relation, uint64 table_id, TupleTableSlot *row)
{
	TableKeys  *table = keys_of(relation);

	for (int i = 0; i < table->count; i++)
		add_key(&table->keys[i], relation, table_id, row, CERTIFIER_UPDATE);
}

void
row_keys_add_insert(Relation relation, uint64 table_id, TupleTableSlot *new_row)
{
	add_all_keys(relation, table_id, new_row);
}

void
row_keys_add_delete(Relation relation, uint64 table_id, TupleTableSlot *old_row)
{
	if (!keys_of(relation)->has_primary)
		add_table_lock(relation, table_id, CERTIFIER_UPDATE);
	add_all_keys(relation, table_id, old_row);
}

/*
 * Are the key's columns what they were, byte for byte?  The server asks the same before it decides which lock an update takes of the row, so
 * 1.0 that becomes 1.00 takes the stronger one; and values that have no hash cannot be told apart otherwise.  Keys with an expression or a
 * predicate are taken for changed.
 */
static bool
is_same_image(const UniqueKey *key, Relation relation, TupleTableSlot *old_row, TupleTableSlot *new_row)
{
	for (int i = 0; i < key->column_count && key->is_plain; i++)
	{
		AttrNumber	attribute = key->columns[i].attribute;
		Form_pg_attribute column = TupleDescAttr(RelationGetDescr(relation), attribute - 1);
		bool		was_null;
		bool		is_null;
		Datum		old_value;
		Datum		new_value;

		old_value = slot_getattr(old_row, attribute, &was_null);
		new_value = slot_getattr(new_row, attribute, &is_null);
		if (was_null != is_null ||
			(!is_null && !datum_image_eq(old_value, new_value, column->attbyval, column->attlen)))
			return false;
	}
	return key->is_plain;
}

/*
 * A key that stays the same needs no certification of its own: whoever inserts it elsewhere depends on the deletion of this row.  If one that
 * foreign keys may refer to changes, the row lock was FOR UPDATE, else FOR NO KEY UPDATE.
 */
void
row_keys_add_update(Relation relation, uint64 table_id, TupleTableSlot *old_row, TupleTableSlot *new_row)
{
	TableKeys  *table = keys_of(relation);
	CertifierMode mode = CERTIFIER_NO_KEY_UPDATE;
	bool		has_primary = table->has_primary;

	if (!has_primary)
		add_table_lock(relation, table_id, mode);
	for (int i = table->count - 1; i >= 0; i--)
	{
		const UniqueKey *key = &table->keys[i];
		bool		is_primary = i == 0 && has_primary;
		uint64		old_hash = 0;
		uint64		new_hash = 0;
		bool		had_key = hash_of_key(key, table_id, old_row, &old_hash);
		bool		has_key = hash_of_key(key, table_id, new_row, &new_hash);
		bool		is_same = is_same_image(key, relation, old_row, new_row);
		bool		has_full_hash = key->can_be_hashed && !key->is_of_extension;
		bool		is_changed = had_key != has_key || (had_key && (old_hash != new_hash || (!has_full_hash && !is_same)));

		if (!is_same && key->is_plain && key->is_unique)
			mode = CERTIFIER_UPDATE;
		if (is_changed && has_key)
			add_lock(key, relation, table_id, new_row, new_hash, CERTIFIER_UPDATE);
		if (had_key && (is_changed || is_primary))	/* the primary key is the last: by then the mode is known */
			add_lock(key, relation, table_id, old_row, old_hash, is_primary ? mode : CERTIFIER_UPDATE);
	}
}

void
row_keys_add_row_lock(Relation relation, uint64 table_id, ItemPointer row, CertifierMode mode)
{
	TupleTableSlot *slot;

	if (!keys_of(relation)->has_primary)
	{
		add_table_lock(relation, table_id, mode);
		return;
	}
	slot = table_slot_create(relation, NULL);
	if (table_tuple_fetch_row_version(relation, row, SnapshotAny, slot))
		add_key(&keys_of(relation)->keys[0], relation, table_id, slot, mode);
	ExecDropSingleTupleTableSlot(slot);
}

bool
row_keys_primary_hash(Relation relation, uint64 table_id, Oid index, const Datum *values, uint64 *hash)
{
	TableKeys  *table = keys_of(relation);
	UniqueKey  *key = &table->keys[0];
	bool		nulls[INDEX_MAX_KEYS] = {false};

	if (table->has_primary && key->is_of_extension)
		certified_keys_note_extension_key(table_id);
	return table->has_primary && key->index == index && key->can_be_hashed && key->versioned.hash == 0 && hash_of_values(key, table_id, values, nulls, hash);
}

bool
row_keys_row_hash(Relation relation, uint64 table_id, TupleTableSlot *row, uint64 *hash)
{
	TableKeys  *table = keys_of(relation);

	return table->has_primary && hash_of_key(&table->keys[0], table_id, row, hash);
}
