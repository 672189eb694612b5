/*
 * pending_lists.c
 *	  Decides for each row that apply inserts into a GIN index what becomes of its entries; see the
 *	  header.  That depends on the length of the pending list and on gin_pending_list_limit:
 *
 *	 - Up to the limit, they are appended.
 *	 - Beyond it, they are appended, and the index builder is asked to merge the list.
 *	 - Beyond MOST_LIMITS times the limit, they go straight into the index.  The builder is busy, too
 *	   slow or has no worker slot, and queries must read the whole list.  This slows apply down evenly,
 *	   which flow control can follow.
 *
 * GIN takes both decisions from the index's options, so those are changed in this process's relcache
 * entry for the duration of the insertion.  If the entry is reloaded meanwhile, that one insertion
 * behaves as it would in a session.
 *
 * Requests may be lost, since apply repeats them while a list is full.
 *
 * Locks: a private spinlock.  A merge takes ACCESS SHARE on the table and ROW EXCLUSIVE on the index,
 * and waits for neither.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/gin_private.h"
#include "access/relation.h"
#include "catalog/pg_am.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/spin.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/util/compat.h"
#include "base/util/owner_privileges.h"
#include "base/util/wait.h"
#include "tables/indexes/index_builder.h"
#include "tables/indexes/pending_lists.h"

#define MOST_LIMITS 4
#define MOST_REQUESTS 64
#define REPEAT_MS 100
#define REPEAT_AFTER_FAILURE_MS 60000

typedef struct Request
{
	Oid			database;
	Oid			index;
	bool		is_open;		/* the builder has not taken it yet */
	Deadline	may_repeat;
} Request;

typedef struct Requests
{
	slock_t		mutex;
	Request		items[MOST_REQUESTS];
} Requests;

static Requests *requests = NULL;

static void
initialize_shared(void)
{
	SpinLockInit(&requests->mutex);
}

const SharedArea pending_lists_area = {
	.name = "pg_quorum pending lists",
	.pointer = &requests,
	.size = sizeof(Requests),
	.initialize = initialize_shared
};

/* ---- requests ---- */

/* The index's own place, or else the one that has been unused longest.  Needs the spinlock. */
static Request *
place_for(Oid index)
{
	Request    *oldest = requests->items;

	for (Request *request = requests->items; request < requests->items + MOST_REQUESTS; request++)
	{
		if (request->index == index && request->database == MyDatabaseId)
			return request;
		if (request->may_repeat < oldest->may_repeat)
			oldest = request;
	}
	return oldest;
}

static void
request_merge(Oid index)
{
	int64		now = monotonic_us();
	Request    *request;
	bool		is_due;

	SpinLockAcquire(&requests->mutex);
	request = place_for(index);
	is_due = request->may_repeat <= now;
	if (is_due)
		*request = (Request) {MyDatabaseId, index, true, now + REPEAT_MS * INT64CONST(1000)};
	SpinLockRelease(&requests->mutex);
	if (is_due)
		index_builder_start();
}

List *
pending_lists_take_requests(void)
{
	Oid			indexes[MOST_REQUESTS];
	int			count = 0;
	List	   *result = NIL;

	SpinLockAcquire(&requests->mutex);
	for (Request *request = requests->items; request < requests->items + MOST_REQUESTS; request++)
		if (request->is_open && request->database == MyDatabaseId)
		{
			request->is_open = false;
			indexes[count++] = request->index;
		}
	SpinLockRelease(&requests->mutex);
	for (int i = 0; i < count; i++)
		result = lappend_oid(result, indexes[i]);
	return result;
}

void
pending_list_note_failure(Oid index)
{
	Request		failed = {MyDatabaseId, index, false, deadline_in_ms(REPEAT_AFTER_FAILURE_MS)};

	SpinLockAcquire(&requests->mutex);
	*place_for(index) = failed;
	SpinLockRelease(&requests->mutex);
}

/* ---- apply ---- */

static bool
is_longer_than(Relation index, int limits)
{
	GinStatsData stats;

	ginGetStats(index, &stats);
	return (int64) stats.nPendingPages * (BLCKSZ / 1024) >
		(int64) limits * GinGetPendingListCleanupSize(index);
}

/* An index without options gets the defaults, in memory that the relcache will free. */
static GinOptions *
options_of(Relation index)
{
	if (index->rd_options == NULL)
	{
		GinOptions *defaults = MemoryContextAllocZero(CacheMemoryContext, sizeof(GinOptions));

		SET_VARSIZE(defaults, sizeof(GinOptions));
		defaults->useFastUpdate = GIN_DEFAULT_USE_FASTUPDATE;
		defaults->pendingListCleanupSize = -1;
		index->rd_options = (bytea *) defaults;
	}
	return (GinOptions *) index->rd_options;
}

PendingListOptions
pending_list_begin_insert(Relation table, Relation index)
{
	PendingListOptions saved = {options_of(index)->useFastUpdate, options_of(index)->pendingListCleanupSize};

	if (saved.is_used && is_longer_than(index, 1))
	{
		/* After TRUNCATE or DDL our own lock keeps the builder out, so merge as a session does. */
		if (CheckRelationLockedByMe(table, AccessExclusiveLock, false) ||
			CheckRelationLockedByMe(index, ShareLock, true))
			return saved;
		if (index->rd_index->indisvalid)
			request_merge(RelationGetRelid(index));
		if (is_longer_than(index, MOST_LIMITS))
			options_of(index)->useFastUpdate = false;
	}
	options_of(index)->pendingListCleanupSize = MAX_KILOBYTES;
	return saved;
}

/* The saved options are still current, because ALTER INDEX needs an exclusive lock to change them. */
void
pending_list_end_insert(Relation index, PendingListOptions saved)
{
	GinOptions *options = (GinOptions *) index->rd_options;

	if (options == NULL)
		return;
	options->useFastUpdate = saved.is_used;
	options->pendingListCleanupSize = saved.limit_kb;
}

/* ---- the builder ---- */

void
pending_list_merge(Oid table, Oid index_id)
{
	Relation	index;

	if (!ConditionalLockRelationOid(table, AccessShareLock) ||
		!ConditionalLockRelationOid(index_id, RowExclusiveLock) ||
		(index = try_relation_open(index_id, NoLock)) == NULL)
		return;
	if (index->rd_rel->relkind == RELKIND_INDEX && index->rd_rel->relam == GIN_AM_OID &&
		index->rd_index->indisvalid && is_longer_than(index, 1))
	{
		GinState   *state = palloc(sizeof(GinState));
		OwnerPrivileges saved;

		/*
		 * Not gin_clean_pending_list(), which goes on until the list is empty: it would follow apply
		 * in ever smaller steps, and those cost several times as much for each entry.
		 */
		owner_privileges_assume(&saved, index->rd_rel->relowner);
		initGinState(state, index);
		ginInsertCleanup(state, false, true, false, NULL);
		owner_privileges_restore(&saved);
	}
	relation_close(index, NoLock);
}
