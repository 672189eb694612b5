/*
 * written_tables.c
 *	  Which tables the current transaction has written, by the counts that the server keeps for its statistics.
 *
 * Process: client backend.  The counts mean nothing unless written_counts_are_reliable().
 *
 * The counts are exact within a transaction: they are kept per subtransaction level, and the levels of rolled-back savepoints are gone.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/guc_tables.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/util/compat.h"
#include "base/util/compat_settings.h"
#include "base/util/relcache_callbacks.h"
#include "ipc/positions/position.h"
#include "ipc/positions/position_ring.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/rows/truncated_tables.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/sessions/may_write.h"

RowCounts
row_counts_plus(RowCounts left, RowCounts right)
{
	return (RowCounts) {left.inserted + right.inserted, left.updated + right.updated,
						left.deleted + right.deleted};
}

RowCounts
row_counts_minus(RowCounts left, RowCounts right)
{
	RowCounts	result;

	result.inserted = left.inserted - right.inserted;
	result.updated = left.updated - right.updated;
	result.deleted = left.deleted - right.deleted;
	return result;
}

int64
row_counts_total(RowCounts counts)
{
	return counts.inserted + counts.updated + counts.deleted;
}

bool
row_counts_are_zero(RowCounts counts)
{
	return counts.inserted == 0 && counts.updated == 0 && counts.deleted == 0;
}

/* ---- track_counts ---- */

static LocalTransactionId uncounted_transaction = InvalidLocalTransactionId;

/*
 * A function can switch counting off and on again within one query.  The server looks at the
 * setting when it opens a table, so a query that is running goes on uncounted even if the
 * transaction has written nothing yet.  A SET of its own before the first write is harmless.
 */
static void
assign_track_counts(bool value, void *extra)
{
	if (value != pgstat_track_counts && IsTransactionState() &&
		(TransactionIdIsValid(GetTopTransactionIdIfAny()) || ActiveSnapshotSet()))
		uncounted_transaction = LOCAL_XID(MyProc);
}

bool
written_counts_are_reliable(void)
{
	return pgstat_track_counts && uncounted_transaction != LOCAL_XID(MyProc);
}

void
written_tables_init(void)
{
	find_bool_setting("track_counts")->assign_hook = assign_track_counts;
}

/* ---- counting ---- */

static bool
is_replicated(Oid relid)
{
	const ReplicatedTable *table = replicated_table_by_relid(relid);

	return table != NULL && table->state == REPLICATED_TABLE_ACTIVE;
}

/*
 * Each nested statement sums the counts of all written tables, which may be thousands of partitions.
 * Their list is mostly the same as the last time, so the lookups are cached by their place in it.
 */
#define CACHED_LOOKUPS 8192

typedef struct CachedLookup
{
	uint64		generation;
	Oid			relid;
	bool		is_replicated;
} CachedLookup;

static CachedLookup lookups[CACHED_LOOKUPS];
static uint64 generation = 0;	/* 0: the callback is not registered yet */

/* Each change of the list of replicated tables sends an invalidation. */
static void
forget_lookups(Datum argument, Oid relid)
{
	generation++;
}

static bool
is_replicated_at(uint32 place, Oid relid)
{
	CachedLookup *lookup = &lookups[place % CACHED_LOOKUPS];
	uint64		before = generation;	/* the lookup itself may process invalidations */

	if (lookup->generation != generation || lookup->relid != relid)
	{
		bool		result = is_replicated(relid);

		*lookup = (CachedLookup) {before, relid, result};
	}
	return lookup->is_replicated;
}

static RowCounts
own_rows(const PgStat_TableXactStatus *written)
{
	return (RowCounts) {written->tuples_inserted, written->tuples_updated, written->tuples_deleted};
}

/*
 * A table's rows at this level and further out.  TRUNCATE resets the counts of its own subtransaction
 * at once, and those further out when it is released.  Leaving the latter out from the start keeps
 * RELEASE from changing the sum.
 */
static RowCounts
rows_up_to(const PgStat_TableXactStatus *written)
{
	RowCounts	counts = {0, 0, 0};

	for (; written != NULL; written = written->truncdropped ? NULL : written->upper)
		counts = row_counts_plus(counts, own_rows(written));
	return counts;
}

/*
 * Only the innermost subtransaction's counts change, and there may be thousands outside it.  So
 * level_sums[n] keeps the sum up to nesting level n, for the first summed_levels of those outside.
 */
static RowCounts *level_sums = NULL;
static int	level_capacity = 0;
static int	summed_levels = 0;
static uint64 summed_generation = 0;

/* The parent of a new subtransaction has been the innermost one. */
void
written_tables_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	if (event == SUBXACT_EVENT_START_SUB)
		summed_levels = Min(summed_levels, GetCurrentTransactionNestLevel() - 2);
}

/* What one level adds to the sum of those outside it. */
static RowCounts
rows_of_level(const PgStat_SubXactStatus *level, uint32 *place)
{
	RowCounts	counts = {0, 0, 0};

	for (const PgStat_TableXactStatus *written = level->first; written != NULL; written = written->next)
	{
		if (!is_replicated_at((*place)++, written_relid(written)))
			continue;
		counts = row_counts_plus(counts, own_rows(written));
		if (written->truncdropped)
			counts = row_counts_minus(counts, rows_up_to(written->upper));
	}
	return counts;
}

RowCounts
written_row_counts(void)
{
	int			current = GetCurrentTransactionNestLevel();
	const PgStat_SubXactStatus *level = pgstat_get_xact_stack_level(current);
	uint32		place = 0;

	if (generation == 0)
	{
		relcache_callback_add(forget_lookups);
		generation++;
	}
	if (current >= level_capacity)
	{
		RowCounts  *larger = MemoryContextAllocZero(TopMemoryContext, (2 * current + 1) * sizeof(RowCounts));

		if (level_sums != NULL)
			pfree(level_sums);
		level_sums = larger;
		level_capacity = 2 * current + 1;
		summed_levels = 0;
	}
	summed_levels = summed_generation == generation ? Min(summed_levels, current - 1) : 0;
	summed_generation = generation;

	/* The server's list runs outward, and lacks the levels that have written nothing. */
	memset(&level_sums[summed_levels + 1], 0, (current - summed_levels) * sizeof(RowCounts));
	for (; level != NULL && level->nest_level > summed_levels; level = level->prev)
		level_sums[level->nest_level] = rows_of_level(level, &place);
	for (int i = summed_levels + 1; i <= current; i++)
		level_sums[i] = row_counts_plus(level_sums[i], level_sums[i - 1]);
	summed_levels = current - 1;
	return level_sums[current];
}

RowCounts
written_rows_of(Oid relid)
{
	RowCounts	counts = {0, 0, 0};

	FOREACH_WRITTEN(written)
		if (written_relid(written) == relid && written == written->parent->trans)
			counts = row_counts_plus(counts, rows_up_to(written));
	return counts;
}

/*
 * On the node where the rows come from, too: its session may have died after proposing the end of the copy, which is then carried out by the
 * apply worker at any moment.
 */
static void
report_copying(Oid relid)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("table with OID %u cannot be changed while it is being replicated", relid),
			 errhint("If quorum.replicate() was interrupted, call it again.")));
}

static void
check_written(const PgStat_TableXactStatus *written, bool rows_are_captured)
{
	Oid			relid = written_relid(written);
	const ReplicatedTable *table = replicated_table_by_relid(relid);

	if (table == NULL)
		return;
	if (table->state != REPLICATED_TABLE_ACTIVE)
		report_copying(relid);
	if (rows_are_captured && (!written->truncdropped || truncated_tables_include(relid)))
		return;
	/* pg_upgrade leaves the triggers behind, and the apply worker makes them again when it starts. */
	if (!OidIsValid(get_trigger_oid(relid, CAPTURE_TRIGGER_NAME, true)))
		gate_report_no_writes();
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("a replicated table was changed without being captured"),
			 errdetail("The table has OID %u. Committing the change would make the nodes diverge.", relid),
			 errhint("A function wrote the table without firing its triggers, or its trigger \"%s\" is disabled.",
					 written->truncdropped ? TRUNCATE_TRIGGER_NAME : CAPTURE_TRIGGER_NAME)));
}

void
check_no_uncaptured_writes(bool rows_are_captured)
{
	FOREACH_WRITTEN(written)
		if (has_written(written))
			check_written(written, rows_are_captured);
}

/* ---- does the local commit have to be flushed? ---- */

/* A TOAST table's name holds the OID of the table that it belongs to. */
static Oid
owner_of_toast_table(Form_pg_class toast)
{
	Oid			owner;
	HeapTuple	tuple;
	bool		is_owner;

	if (toast->relkind != RELKIND_TOASTVALUE || sscanf(NameStr(toast->relname), "pg_toast_%u", &owner) != 1)
		return InvalidOid;
	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(owner));
	if (!HeapTupleIsValid(tuple))
		return InvalidOid;
	is_owner = ((Form_pg_class) GETSTRUCT(tuple))->reltoastrelid == toast->oid;
	ReleaseSysCache(tuple);
	return is_owner ? owner : InvalidOid;
}

static bool
is_local_table(Oid relid)
{
	HeapTuple	tuple;
	Form_pg_class form;
	bool		is_local;

	if (relid == position_ring_relid() || is_replicated(relid) || relid == position_relid())	/* the last one looks into the catalogs */
		return false;
	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	if (!HeapTupleIsValid(tuple))
		return true;			/* dropped by this transaction */
	form = (Form_pg_class) GETSTRUCT(tuple);
	is_local = form->relpersistence == RELPERSISTENCE_PERMANENT && !is_replicated(owner_of_toast_table(form));
	ReleaseSysCache(tuple);
	return is_local;
}

bool
capture_wrote_local_tables(void)
{
	if (!written_counts_are_reliable())
		return true;
	FOREACH_WRITTEN(written)
		if (has_written(written) && is_local_table(written_relid(written)))
			return true;
	return false;
}
