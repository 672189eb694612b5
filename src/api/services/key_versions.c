/*
 * key_versions.c
 *	  The versions that quorum.set() gives to the keys of the key-value store.
 *
 * A key's version must grow even across a deletion, which leaves no row to count from.  So a new
 * version is at least the next log index plus an offset.  A key can get ahead of that sum: one
 * transaction may change it many times, and the last member of a cluster takes its keys into a new
 * log.  When quorum.set() deletes such a key, it raises the offset in the same transaction.
 *
 * The offset is the version of the row of quorum.setting whose key is empty, which no user can set.
 * Usually there is no such row, and the offset is 0.
 *
 * Process: client backends.  Locks: ACCESS SHARE on quorum.setting.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/relscan.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "access/tableam.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/service_tables.h"
#include "base/util/compat.h"
#include "ipc/proposals/turn.h"

PG_FUNCTION_INFO_V1(quorum_next_key_version);

/*
 * Uses the latest snapshot: a REPEATABLE READ transaction can create a key deleted since it began.
 * The scan itself must not use it.  Under SERIALIZABLE that would lock an index page, and transactions
 * that create different keys would conflict.  SnapshotSelf could miss a row that is being updated.
 */
static int64
read_offset(void)
{
	Relation	relation = table_open(service_table_relid(SERVICE_SETTING), AccessShareLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	ScanKeyData key;
	SysScanDesc scan;
	bool		is_null;
	int64		offset = 0;

	ScanKeyInit(&key, SETTING_KEY, BTEqualStrategyNumber, F_TEXTEQ, CStringGetTextDatum(""));
	scan = systable_beginscan(relation, primary_key_index(relation), true, SnapshotAny, 1, &key);
	while (HeapTupleIsValid(systable_getnext(scan)))
		if (table_tuple_satisfies_snapshot(relation, scan->slot, snapshot))
			offset = DatumGetInt64(slot_getattr(scan->slot, SETTING_VERSION, &is_null));
	systable_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(relation, AccessShareLock);
	return offset;
}

/* Returns a version above that of every key whose deletion this session can have seen. */
Datum
quorum_next_key_version(PG_FUNCTION_ARGS)
{
	int64		offset = read_offset();

	PG_RETURN_INT64((int64) turn_applied_index() + 1 + offset);
}
