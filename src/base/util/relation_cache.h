/*
 * relation_cache.h
 *	  A per-process cache with one entry for each relation, invalidated with the relcache.
 *
 * Entries are never removed, so a pointer to one stays valid.  The owner builds an entry that is
 * not valid, and decides when to free what the entry pointed to before.
 */
#ifndef QUORUM_RELATION_CACHE_H
#define QUORUM_RELATION_CACHE_H

#include "postgres.h"

#include "utils/hsearch.h"

/* The first member of each entry. */
typedef struct CachedRelation
{
	Oid			relid;			/* hash key */
	bool		valid;
	bool		is_watched;		/* other entries may depend on this relation */
} CachedRelation;

/* A static variable of the owner, which sets the first three members. */
typedef struct RelationCache
{
	const char *name;
	Size		entry_size;

	/* Optional.  Called for every entry when a watched relation is invalidated; InvalidOid means all. */
	void		(*note_invalidation) (void *entry, Oid relid);

	HTAB	   *entries;
	CachedRelation *latest;
	struct RelationCache *next;
} RelationCache;

/* Acts on this cache as a relcache invalidation of the relation would. */
extern void relation_cache_invalidate(RelationCache *cache, Oid relid);

/* From now on, an invalidation of this relation calls note_invalidation. */
extern void relation_cache_watch(RelationCache *cache, Oid relid);

/* The slow path of relation_cache_entry(). */
extern void *relation_cache_search(RelationCache *cache, Oid relid);

/* The relation's entry.  A new one is zeroed, and so not valid. */
static inline void *
relation_cache_entry(RelationCache *cache, Oid relid)
{
	/* This runs for each row, and consecutive rows are mostly of the same table. */
	if (cache->latest != NULL && cache->latest->relid == relid)
		return cache->latest;
	return relation_cache_search(cache, relid);
}

#endif							/* QUORUM_RELATION_CACHE_H */
