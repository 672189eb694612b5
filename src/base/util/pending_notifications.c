/*
 * pending_notifications.c
 *	  See pending_notifications.h.
 */
#include "postgres.h"

#include "catalog/pg_database.h"
#include "commands/async.h"
#include "common/hashfn.h"
#include "storage/lmgr.h"
#include "utils/hsearch.h"

#include "base/util/commit_memory.h"
#include "base/util/pending_notifications.h"

#define INITIAL_COUNT 16

static List *pending = NIL;		/* PendingNotification, in commit_memory() */
static HTAB *hashes = NULL;		/* of those; likewise */

static void
forget(void *argument)
{
	pending = NIL;
	hashes = NULL;
}

static uint64
hash_text(const char *text, uint64 seed)
{
	return text == NULL ? 0 : hash_bytes_extended((const unsigned char *) text, (int) strlen(text), seed);
}

void
pending_notifications_add(const char *channel, const char *payload, bool is_for_others)
{
	static MemoryContextCallback callback = {.func = forget};
	uint64		hash = hash_text(payload, hash_text(channel, is_for_others));
	MemoryContext old_context;
	PendingNotification *item;
	bool		is_duplicate;

	if (hashes == NULL)
	{
		HASHCTL		control = {.keysize = sizeof(uint64), .entrysize = sizeof(uint64), .hcxt = commit_memory()};

		hashes = hash_create("pg_quorum notifications", INITIAL_COUNT, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
		MemoryContextRegisterResetCallback(commit_memory(), &callback);
	}
	(void) hash_search(hashes, &hash, HASH_ENTER, &is_duplicate);
	if (is_duplicate)
		return;
	old_context = MemoryContextSwitchTo(commit_memory());
	item = palloc(sizeof(PendingNotification));
	*item = (PendingNotification) {channel != NULL ? pstrdup(channel) : NULL, payload != NULL ? pstrdup(payload) : NULL,
	is_for_others, GetCurrentTransactionNestLevel(), hash};
	pending = lappend(pending, item);
	MemoryContextSwitchTo(old_context);
}

void
pending_notifications_add_unknown(void)
{
	pending_notifications_add(NULL, NULL, false);
}

pg_attribute_hot List *
pending_notifications_for_others(void)
{
	List	   *result = NIL;
	ListCell   *cell;

	foreach(cell, pending)
		if (((PendingNotification *) lfirst(cell))->is_for_others)
			result = lappend(result, lfirst(cell));
	return result;
}

void
pending_notifications_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	int			nest_level;

	if (pending == NIL || (event != SUBXACT_EVENT_COMMIT_SUB && event != SUBXACT_EVENT_ABORT_SUB))
		return;
	nest_level = GetCurrentTransactionNestLevel();
	for (int i = list_length(pending) - 1; i >= 0; i--)
	{
		PendingNotification *item = list_nth(pending, i);

		if (item->nest_level < nest_level)
			break;
		if (event == SUBXACT_EVENT_COMMIT_SUB)
			item->nest_level = nest_level - 1;
		else
		{
			(void) hash_search(hashes, &item->hash, HASH_REMOVE, NULL);
			pending = list_truncate(pending, i);
		}
	}
}

void
pending_notifications_withdraw(void)
{
	ListCell   *cell;

	foreach(cell, pending)
		if (((PendingNotification *) lfirst(cell))->channel == NULL)
			return;
	if (pending != NIL)
		AtAbort_Notify();
}

/*
 * Takes the lock of PreCommit_Notify() at once.  A transaction that has waited for the prepared one
 * then notifies after it.
 */
void
pending_notifications_send(void)
{
	ListCell   *cell;

	foreach(cell, pending)
	{
		const PendingNotification *item = lfirst(cell);

		if (item->channel != NULL)
			Async_Notify(item->channel, item->payload);
	}
	if (pending != NIL)
		LockSharedObject(DatabaseRelationId, InvalidOid, 0, AccessExclusiveLock);
}
