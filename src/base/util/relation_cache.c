/*
 * relation_cache.c
 *	  A per-process cache with one entry for each relation; see relation_cache.h.
 *
 * Process: any with a database.  Locks: none.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "base/util/relation_cache.h"
#include "base/util/relcache_callbacks.h"

static RelationCache *caches = NULL;	/* all that this process has used */

void
relation_cache_invalidate(RelationCache *cache, Oid relid)
{
	HASH_SEQ_STATUS scan;
	CachedRelation *entry;

	if (cache->entries == NULL)
		return;

	/* A scan for each invalidation would make DDL on thousands of tables take quadratic time. */
	if (OidIsValid(relid))
	{
		entry = hash_search(cache->entries, &relid, HASH_FIND, NULL);
		if (entry != NULL)
			entry->valid = false;
		if (entry == NULL || !entry->is_watched)
			return;
	}
	hash_seq_init(&scan, cache->entries);
	while ((entry = hash_seq_search(&scan)) != NULL)
	{
		if (relid == InvalidOid)
			entry->valid = false;
		if (cache->note_invalidation != NULL)
			cache->note_invalidation(entry, relid);
	}
}

static void
invalidate_all_caches(Datum argument, Oid relid)
{
	for (RelationCache *cache = caches; cache != NULL; cache = cache->next)
		relation_cache_invalidate(cache, relid);
}

void *
relation_cache_search(RelationCache *cache, Oid relid)
{
	bool		found;

	if (cache->entries == NULL)
	{
		HASHCTL		control = {
			.keysize = sizeof(Oid), .entrysize = cache->entry_size, .hcxt = CacheMemoryContext
		};

		relcache_callback_add(invalidate_all_caches);
		cache->entries = hash_create(cache->name, 32, &control,
									 HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
		cache->next = caches;
		caches = cache;
	}
	cache->latest = hash_search(cache->entries, &relid, HASH_ENTER, &found);
	if (!found)
	{
		memset(cache->latest, 0, cache->entry_size);
		cache->latest->relid = relid;
	}
	return cache->latest;
}

void
relation_cache_watch(RelationCache *cache, Oid relid)
{
	((CachedRelation *) relation_cache_search(cache, relid))->is_watched = true;
}
