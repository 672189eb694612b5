/*
 * relcache_callbacks.c
 *	  Relcache invalidation callbacks of this extension, behind one slot of the server.
 *
 * A process has ten slots for relcache callbacks, and asking for an eleventh is FATAL.  The plan cache,
 * the type cache, logical decoding and other extensions need theirs, often late in a session.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "base/util/relcache_callbacks.h"

typedef struct RelcacheCallback
{
	RelcacheCallbackFunction function;
	struct RelcacheCallback *next;
} RelcacheCallback;

static RelcacheCallback *callbacks = NULL;

static void
call_all(Datum argument, Oid relid)
{
	for (RelcacheCallback *each = callbacks; each != NULL; each = each->next)
		each->function(argument, relid);
}

void
relcache_callback_add(RelcacheCallbackFunction callback)
{
	RelcacheCallback **link;
	RelcacheCallback *added;

	for (link = &callbacks; *link != NULL; link = &(*link)->next)
		if ((*link)->function == callback)
			return;

	added = MemoryContextAllocZero(TopMemoryContext, sizeof(RelcacheCallback));
	added->function = callback;
	if (callbacks == NULL)
		CacheRegisterRelcacheCallback(call_all, (Datum) 0);
	*link = added;
}
