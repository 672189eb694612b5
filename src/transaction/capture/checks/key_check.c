/*
 * key_check.c
 *	  Refuses to change a row that its primary key does not identify.
 *
 * The log names the row of an UPDATE or DELETE by its key.  If a change of the sort order has let
 * duplicates into the table, a replica would change whichever copy its index finds.  The replica
 * cannot notice that, because the same damage hides the other copy from it.  The origin knows the
 * row, so it checks that the index leads there, and to no other.
 *
 * That costs an index lookup, so it is done only for keys whose order depends on a library.
 *
 * Process: client backends.  Locks: ROW EXCLUSIVE on the index, which the statement has already.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_am.h"
#include "catalog/pg_collation.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/util/compat.h"
#include "transaction/capture/checks/key_check.h"

/* Every changed row comes here, so this takes no lock.  That on the table keeps the index. */
static bool
depends_on_collation(Oid index_id)
{
	Relation	index = RelationIdGetRelation(index_id);
	bool		result = false;

	if (index == NULL)
		return false;
	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
		result |= OidIsValid(index->rd_indcollation[i]) && index->rd_indcollation[i] != C_COLLATION_OID;
	result &= index->rd_rel->relam == BTREE_AM_OID && index->rd_index->indisready;
	RelationClose(index);
	return result;
}

static void
make_keys(Relation index, TupleTableSlot *row, ScanKeyData *keys)
{
	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
	{
		Oid			type = index->rd_opcintype[i];
		Oid			equality = get_opfamily_member(index->rd_opfamily[i], type, type, BTEqualStrategyNumber);
		bool		is_null;
		Datum		value = slot_getattr(row, index->rd_index->indkey.values[i], &is_null);

		ScanKeyEntryInitialize(&keys[i], is_null ? SK_ISNULL : 0, i + 1, BTEqualStrategyNumber, type,
							   index->rd_indcollation[i], get_opcode(equality), value);
	}
}

/* This transaction may have stored the key again since.  No other one can have. */
static bool
is_duplicate(Relation table, TupleTableSlot *found)
{
	HeapTuple	tuple = ExecFetchSlotHeapTuple(found, false, NULL);

	return table_tuple_satisfies_snapshot(table, found, SnapshotSelf) &&
		!TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data));
}

static bool
key_identifies(Relation table, Relation index, TupleTableSlot *row)
{
	int			key_count = IndexRelationGetNumberOfKeyAttributes(index);
	ScanKeyData keys[INDEX_MAX_KEYS];
	TupleTableSlot *found = table_slot_create(table, NULL);
	IndexScanDesc scan = begin_index_scan(table, index, SnapshotAny, key_count);
	bool		is_reached = false;
	bool		has_duplicate = false;

	make_keys(index, row, keys);
	index_rescan(scan, keys, key_count, NULL, 0);
	while (index_getnext_slot(scan, ForwardScanDirection, found))
	{
		if (ItemPointerEquals(&found->tts_tid, &row->tts_tid))
			is_reached = true;
		else if (index->rd_index->indimmediate) /* a deferrable key may have duplicates for now */
			has_duplicate |= is_duplicate(table, found);
	}
	index_endscan(scan);
	ExecDropSingleTupleTableSlot(found);
	return is_reached && !has_duplicate;
}

void
key_check_old_row(Relation table, TupleTableSlot *row)
{
	Oid			index_id = primary_key_index(table);
	Relation	index;

	if (!OidIsValid(index_id) || !depends_on_collation(index_id) ||
		table->rd_tableam != GetHeapamTableAmRoutine())
		return;
	index = index_open(index_id, RowExclusiveLock);
	if (!key_identifies(table, index, row))
		ereport(ERROR,
				(errcode(ERRCODE_INDEX_CORRUPTED),
				 errmsg("primary key \"%s\" of replicated table \"%s\" is corrupt",
						RelationGetRelationName(index), RelationGetRelationName(table)),
				 errdetail("The key does not identify a row that the statement changes, so the other "
						   "nodes might change a different row."),
				 errhint("Run REINDEX. If that finds duplicate keys, drop the primary key, merge the rows "
						 "that share a key, and add the key again.")));
	index_close(index, NoLock);
}
