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
#include "access/htup_details.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/service_tables.h"
#include "base/util/compat.h"
#include "ipc/turn.h"

PG_FUNCTION_INFO_V1(quorum_next_key_version);

/* Uses the latest snapshot: a REPEATABLE READ transaction can create a key deleted since it began. */
static int64
read_offset(void)
{
	Relation	relation = table_open(service_table_relid(SERVICE_SETTING), AccessShareLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;
	bool		is_null;
	int64		offset = 0;

	ScanKeyInit(&key, SETTING_KEY, BTEqualStrategyNumber, F_TEXTEQ, CStringGetTextDatum(""));
	scan = systable_beginscan(relation, primary_key_index(relation), true, snapshot, 1, &key);
	row = systable_getnext(scan);
	if (HeapTupleIsValid(row))
		offset = DatumGetInt64(heap_getattr(row, SETTING_VERSION, RelationGetDescr(relation), &is_null));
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
