/*
 * skipped_entry.c
 *	  Searches the log for an entry written by quorum.skip_entry().  See skipped_entry.h.
 *
 * Nodes that could apply the skipped entry keep its effect, and the others lack it.  The function
 * says so, and the next verification of the tables finds the difference.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "log/entries/chosen_log.h"
#include "log/entries/writeset.h"
#include "replica/apply/errors/skipped_entry.h"

#define LONGEST_SKIP 64			/* in bytes; longer entries need not be read */

static bool
skips(const LogItem *item, uint64 index)
{
	WriteSetReader reader;
	WriteSetOperation operation;
	uint64		table_id;
	uint64		skipped_index = 0;

	if (item->verdict != LOG_VERDICT_APPLY || item->length > LONGEST_SKIP)
		return false;
	writeset_read_begin(&reader, chosen_log_read_payload(item), item->length);
	if (writeset_next_is(&reader, WRITESET_SKIP) && writeset_read_operation(&reader, &operation, &table_id))
		skipped_index = writeset_read_u64(&reader);
	return skipped_index == index;
}

bool
skipped_entry_find(uint64 index, uint64 chosen_index)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum skipped entry", ALLOCSET_SMALL_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	bool		found = false;

	for (uint64 i = index + 1; i <= chosen_index && !found; i++)
	{
		LogItem		item;

		chosen_log_read_item(i, &item);
		found = skips(&item, index);
		MemoryContextReset(context);
	}
	MemoryContextSwitchTo(old_context);
	MemoryContextDelete(context);
	return found;
}
