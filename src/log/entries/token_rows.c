/*
 * token_rows.c
 *	  Stores idempotency keys ("tokens") in a table; see token_rows.h.
 *
 * A key's owner is the session user, identified by name.  The role chosen by SET ROLE may differ
 * between an attempt and its retry, and role OIDs differ between nodes.
 *
 * Must never add a row on one node and not on another.  So whether the table is replicated is
 * checked only when all earlier entries are applied.
 *
 * Locks: ROW EXCLUSIVE on the table, to the end of the transaction that adds a row.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/indexing.h"
#include "common/hashfn.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_tables.h"
#include "base/catalog/service_tables.h"
#include "base/util/compat.h"
#include "log/entries/chosen_log.h"
#include "log/entries/token_memory.h"
#include "log/entries/token_rows.h"

#define ROLE_SEED UINT64CONST(0x201E70CE00000006)


/* ---- the table ---- */

static bool
is_active(Oid relid)
{
	const ReplicatedTable *table = replicated_table_by_relid(relid);

	return table != NULL && table->state == REPLICATED_TABLE_ACTIVE;
}

/*
 * Rereads the cache before it returns InvalidOid.  The transaction that made the table replicated
 * releases later commits before it sends its cache invalidations.
 */
Oid
token_rows_relid(void)
{
	Oid			relid = service_table_relid(SERVICE_TOKEN);

	if (!OidIsValid(relid) || is_active(relid))
		return relid;
	replicated_tables_invalidate();
	return is_active(relid) ? relid : InvalidOid;
}

static void
read_row(Relation relation, HeapTuple tuple, TokenRow *row)
{
	Datum		values[TOKEN_COLUMNS];
	bool		nulls[TOKEN_COLUMNS];

	heap_deform_tuple(tuple, RelationGetDescr(relation), values, nulls);
	row->log_index = (uint64) DatumGetInt64(values[TOKEN_LOG_INDEX - 1]);
	row->owner = (uint64) DatumGetInt64(values[TOKEN_OWNER - 1]);
	row->is_committed = DatumGetBool(values[TOKEN_IS_COMMITTED - 1]);
}

/*
 * Uses SnapshotSelf: the transaction's snapshot may be too old, and SERIALIZABLE must not count
 * this as a read.
 */
static bool
find(Relation relation, uint64 token, TokenRow *row)
{
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		is_found;

	ScanKeyInit(&key, TOKEN_HASH, BTEqualStrategyNumber, F_INT8EQ, Int64GetDatum((int64) token));
	scan = systable_beginscan(relation, primary_key_index(relation), true, SnapshotSelf, 1, &key);
	tuple = systable_getnext(scan);
	is_found = HeapTupleIsValid(tuple);
	if (is_found)
		read_row(relation, tuple, row);
	systable_endscan(scan);
	return is_found;
}

bool
token_rows_find(uint64 token, TokenRow *row)
{
	Oid			relid = token_rows_relid();
	Relation	relation;
	bool		is_found;

	if (!OidIsValid(relid))
		return false;
	relation = table_open(relid, AccessShareLock);
	is_found = find(relation, token, row);
	table_close(relation, AccessShareLock);
	return is_found;
}

/* A key that certification has forgotten is lost only if the table does not have it either. */
uint64
token_rows_floor(void)
{
	uint64		floor = token_memory_floor();
	TokenRow	row;

	return floor != 0 && token_rows_find(TOKEN_ROW_OF_FLOOR, &row) ? Min(floor, row.log_index) : floor;
}

/*
 * Keeps an existing row.  There is one if the outcome of a committed key is requested after
 * certification has forgotten the key.
 */
static void
add(uint64 token, const TokenRow *row)
{
	Oid			relid = token_rows_relid();
	Datum		values[TOKEN_COLUMNS];
	bool		nulls[TOKEN_COLUMNS] = {false};
	Relation	relation;
	TokenRow	earlier;

	if (!OidIsValid(relid))
		return;
	relation = table_open(relid, RowExclusiveLock);
	if (!find(relation, token, &earlier))
	{
		HeapTuple	tuple;

		values[TOKEN_HASH - 1] = Int64GetDatum((int64) token);
		values[TOKEN_LOG_INDEX - 1] = Int64GetDatum((int64) row->log_index);
		values[TOKEN_OWNER - 1] = Int64GetDatum((int64) row->owner);
		values[TOKEN_IS_COMMITTED - 1] = BoolGetDatum(row->is_committed);
		tuple = heap_form_tuple(RelationGetDescr(relation), values, nulls);
		CatalogTupleInsert(relation, tuple);
		heap_freetuple(tuple);
	}
	table_close(relation, NoLock);
}

/* ---- log entries ---- */

static uint64
role_hash(void)
{
	char	   *name = GetUserNameFromId(GetSessionUserId(), false);

	return hash_bytes_extended((unsigned char *) name, strlen(name), ROLE_SEED);
}

uint32
token_rows_put_owner(StringInfo buffer)
{
	pq_sendbyte(buffer, WRITESET_TOKEN_OWNER);
	pq_sendint64(buffer, 0);	/* no table */
	pq_sendint64(buffer, role_hash());
	return 1;
}

void
token_rows_add_own(uint64 token, uint64 log_index)
{
	TokenRow	row = {.log_index = log_index, .owner = role_hash(), .is_committed = true};

	add(token, &row);
}

void
token_rows_apply(WriteSetReader *reader, uint64 log_index)
{
	TokenRow	row = {.log_index = log_index, .is_committed = (reader->header.flags & WRITESET_FENCE) == 0};

	row.owner = writeset_read_u64(reader);
	if (reader->header.token == 0)
		writeset_malformed("it has a token owner but no token");
	add(reader->header.token, &row);
}

/* ---- ownership ---- */

bool
token_row_is_other(const TokenRow *row)
{
	return row->owner != role_hash();
}

bool
token_entry_is_other(uint64 log_index)
{
	WriteSetReader reader;
	WriteSetOperation operation;
	uint64		table_id;
	LogItem		item;

	if (log_index == 0 || !chosen_log_try_read_item(log_index, &item))
		return false;
	writeset_read_begin(&reader, chosen_log_read_payload(&item), item.length);
	return writeset_next_is(&reader, WRITESET_TOKEN_OWNER) && writeset_read_operation(&reader, &operation, &table_id) &&
		writeset_read_u64(&reader) != role_hash();
}
