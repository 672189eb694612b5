/*
 * autonomous.c
 *	  Changes the services' tables in a separate log entry.  See autonomous.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "common/pg_prng.h"
#include "executor/tuptable.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "api/services/autonomous.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/compat.h"
#include "base/util/wait.h"
#include "ipc/proposals/turn.h"
#include "log/entries/writeset.h"
#include "log/rows/writeset_row.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/keys/row_keys.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

#define MAX_ATTEMPTS 200
#define LONGEST_PAUSE_MS 20

static void
catch_up(void)
{
	uint64		read_index;

	gate_check_may_write();
	if (!read_wait_for_quorum(READ_CHOSEN, &read_index))
		gate_report_no_writes();
}

/*
 * Randomized backoff that grows with each attempt, so that contenders for a row do not collide
 * again.
 */
static void
back_off(int attempts)
{
	long		longest_ms = Min(attempts, LONGEST_PAUSE_MS);
	long		pause_ms = (long) pg_prng_uint64_range(&pg_global_prng_state, 0, (uint64) longest_ms);

	if (pause_ms == 0)
		return;
	wait_a_moment(pause_ms, WAIT_LOCK_SERVICE);
}

void
autonomous_begin(AutonomousEntry *entry, ServiceTable table)
{
	const ReplicatedTable *replicated;

	writer_check();
	if (entry->attempts++ > 0)
		back_off(entry->attempts - 1);
	if (entry->attempts > MAX_ATTEMPTS)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("others have changed the same name %d times in a row", MAX_ATTEMPTS),
				 errhint("Retry.")));
	catch_up();
	entry->relation = table_open(service_table_relid(table), RowExclusiveLock);
	replicated = replicated_table_by_relid(RelationGetRelid(entry->relation));
	if (replicated == NULL)
		elog(ERROR, "table \"%s\" is not replicated", RelationGetRelationName(entry->relation));
	entry->table_id = replicated->table_id;
	entry->primary_key = primary_key_index(entry->relation);

	/* Read the index before taking the snapshot, so that every entry up to it is visible. */
	entry->base = turn_applied_index();
	entry->snapshot = RegisterSnapshot(GetLatestSnapshot());
	entry->snapshot->curcid = FirstCommandId;	/* without this transaction's own changes */
	entry->key_count = entry->change_count = 0;
	initStringInfo(&entry->keys);
	writeset_begin(&entry->keys);
	initStringInfo(&entry->changes);
}

int64
autonomous_place(const AutonomousEntry *entry)
{
	return (int64) entry->base + 1;
}

HeapTuple
autonomous_find(const AutonomousEntry *entry, const char *first, const char *second)
{
	ScanKeyData keys[2];
	int			key_count = 0;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&keys[key_count++], 1, BTEqualStrategyNumber, F_TEXTEQ, CStringGetTextDatum(first));
	if (second != NULL)
		ScanKeyInit(&keys[key_count++], 2, BTEqualStrategyNumber, F_TEXTEQ, CStringGetTextDatum(second));
	scan = systable_beginscan(entry->relation, entry->primary_key, true, entry->snapshot, key_count, keys);
	row = systable_getnext(scan);
	if (HeapTupleIsValid(row))
		row = heap_copytuple(row);
	systable_endscan(scan);
	return row;
}

bool
autonomous_is_own_change(HeapTuple row)
{
	uint16		mask = row->t_data->t_infomask;

	if ((mask & HEAP_XMAX_INVALID) != 0)
		return false;
	if (HEAP_XMAX_IS_LOCKED_ONLY(mask)) /* by quorum.send(), if the message already exists */
		return (mask & HEAP_XMAX_IS_MULTI) == 0 &&
			TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetRawXmax(row->t_data));
	return TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetUpdateXid(row->t_data));
}

/* ---- changes ---- */

static TupleTableSlot *
slot_of(const AutonomousEntry *entry, const Datum *values, const bool *nulls)
{
	TupleDesc	descriptor = RelationGetDescr(entry->relation);
	TupleTableSlot *slot = MakeSingleTupleTableSlot(descriptor, &TTSOpsVirtual);

	memcpy(slot->tts_values, values, descriptor->natts * sizeof(Datum));
	memcpy(slot->tts_isnull, nulls, descriptor->natts * sizeof(bool));
	return ExecStoreVirtualTuple(slot);
}

static void
put_row_key(AutonomousEntry *entry, TupleTableSlot *slot, CertifierMode mode)
{
	Relation	index = index_open(entry->primary_key, AccessShareLock);
	Datum		values[INDEX_MAX_KEYS];
	uint64		hash;

	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
		values[i] = slot->tts_values[index->rd_index->indkey.values[i] - 1];
	if (!row_keys_primary_hash(entry->relation, entry->table_id, entry->primary_key, values, &hash))
		elog(ERROR, "the primary key of table \"%s\" has no hash", RelationGetRelationName(entry->relation));
	index_close(index, AccessShareLock);
	writeset_put_certified_key(&entry->keys, hash, mode, 0);
	entry->key_count++;
}

void
autonomous_insert(AutonomousEntry *entry, const Datum *values, const bool *nulls)
{
	TupleTableSlot *slot = slot_of(entry, values, nulls);

	pq_sendbyte(&entry->changes, WRITESET_INSERT);
	pq_sendint64(&entry->changes, entry->table_id);
	writeset_put_new_row(&entry->changes, entry->relation, slot, NULL);
	put_row_key(entry, slot, CERTIFIER_UPDATE);
	entry->change_count++;
	ExecDropSingleTupleTableSlot(slot);
}

/* The primary key must not change. */
void
autonomous_update(AutonomousEntry *entry, const Datum *values, const bool *nulls, CertifierMode mode)
{
	TupleTableSlot *slot = slot_of(entry, values, nulls);

	pq_sendbyte(&entry->changes, WRITESET_UPDATE);
	pq_sendint64(&entry->changes, entry->table_id);
	writeset_put_key(&entry->changes, entry->relation, slot);
	writeset_put_new_row(&entry->changes, entry->relation, slot, NULL);
	put_row_key(entry, slot, mode);
	entry->change_count++;
	ExecDropSingleTupleTableSlot(slot);
}

/* ---- committing ---- */

/*
 * Returns true if the entry was certified.  The table's key makes it conflict with transactions
 * that write the whole table, or too many of its rows to list them.
 */
static bool
propose(AutonomousEntry *entry)
{
	CertifierVerdict verdict;

	writeset_put_certified_key(&entry->keys, row_keys_table_hash(entry->table_id), CERTIFIER_TABLE_ROW_EXCLUSIVE, 0);
	appendBinaryStringInfo(&entry->keys, entry->changes.data, entry->changes.len);
	writeset_finish(&entry->keys, entry->base, 0, 0, entry->key_count + 1, entry->change_count);
	(void) gate_propose_at_once(entry->keys.data, entry->keys.len, &verdict);
	if (verdict.reason != CERTIFIER_APPLY && verdict.reason != CERTIFIER_CONFLICT &&
		verdict.reason != CERTIFIER_TOO_OLD)
		elog(ERROR, "the log has rejected an entry for reason %d", (int) verdict.reason);
	return verdict.reason == CERTIFIER_APPLY;
}

bool
autonomous_commit(AutonomousEntry *entry)
{
	bool		is_committed;

	Assert(entry->snapshot != NULL);
	UnregisterSnapshot(entry->snapshot);
	entry->snapshot = NULL;
	table_close(entry->relation, RowExclusiveLock); /* the apply worker needs it */
	is_committed = entry->change_count == 0 || propose(entry);
	pfree(entry->keys.data);
	pfree(entry->changes.data);
	return is_committed;
}
