/*
 * pending_notifications.c
 *	  See pending_notifications.h.
 */
#include "postgres.h"

#include "catalog/pg_database.h"
#include "commands/async.h"
#include "nodes/pg_list.h"
#include "storage/lmgr.h"

#include "base/util/commit_memory.h"
#include "base/util/pending_notifications.h"

typedef struct Pending
{
	int			nest_level;
	char	   *channel;		/* NULL: unknown */
	char	   *payload;
} Pending;

static List *pending = NIL;		/* in commit_memory() */
static bool is_registered = false;	/* forget(), for the end of that memory */

static void
forget(void *argument)
{
	pending = NIL;
	is_registered = false;
}

void
pending_notifications_add(const char *channel, const char *payload)
{
	static MemoryContextCallback callback = {.func = forget};
	MemoryContext old_context = MemoryContextSwitchTo(commit_memory());
	Pending    *item = palloc0(sizeof(Pending));

	if (!is_registered)
		MemoryContextRegisterResetCallback(commit_memory(), &callback);
	is_registered = true;
	item->nest_level = GetCurrentTransactionNestLevel();
	if (channel != NULL)
	{
		item->channel = pstrdup(channel);
		item->payload = pstrdup(payload);
	}
	pending = lappend(pending, item);
	MemoryContextSwitchTo(old_context);
}

void
pending_notifications_add_unknown(void)
{
	if (pending == NIL || ((Pending *) llast(pending))->channel != NULL)
		pending_notifications_add(NULL, NULL);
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
		Pending    *item = list_nth(pending, i);

		if (item->nest_level < nest_level)
			break;
		if (event == SUBXACT_EVENT_COMMIT_SUB)
			item->nest_level = nest_level - 1;
		else
			pending = list_truncate(pending, i);
	}
}

void
pending_notifications_withdraw(void)
{
	ListCell   *cell;

	foreach(cell, pending)
		if (((Pending *) lfirst(cell))->channel == NULL)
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
		const Pending *item = lfirst(cell);

		if (item->channel != NULL)
			Async_Notify(item->channel, item->payload);
	}
	if (pending != NIL)
		LockSharedObject(DatabaseRelationId, InvalidOid, 0, AccessExclusiveLock);
}
