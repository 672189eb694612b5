/*
 * id_set.c
 *	  A set of ids that lasts for one transaction; see id_set.h.  Locks: none.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "base/util/id_set.h"

#define INITIAL_IDS 8
#define MAX_UNHASHED_IDS 32

static bool
contains(const IdSet *set, uint64 id)
{
	if (set->hashed != NULL)
		return hash_search(set->hashed, &id, HASH_FIND, NULL) != NULL;
	for (int i = set->count - 1; i >= 0; i--)
		if (set->ids[i] == id)
			return true;
	return false;
}

static HTAB *
hash_all(const IdSet *set)
{
	HASHCTL		control = {
		.keysize = sizeof(uint64), .entrysize = sizeof(uint64), .hcxt = TopTransactionContext
	};
	HTAB	   *hashed = hash_create("pg_quorum id set", set->count, &control,
									 HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);

	for (int i = 0; i < set->count; i++)
		(void) hash_search(hashed, &set->ids[i], HASH_ENTER, NULL);
	return hashed;
}

pg_attribute_hot bool
id_set_add(IdSet *set, uint64 id)
{
	if (contains(set, id))
		return false;

	/* A savepoint can survive a failed allocation, so the set changes only after the last one. */
	if (set->count == set->capacity)
	{
		int			capacity = Max(INITIAL_IDS, 2 * set->capacity);

		set->ids = set->ids != NULL ? repalloc(set->ids, capacity * sizeof(uint64)) :
			MemoryContextAlloc(TopTransactionContext, capacity * sizeof(uint64));
		set->capacity = capacity;
	}
	if (set->hashed == NULL && set->count == MAX_UNHASHED_IDS)
		set->hashed = hash_all(set);
	if (set->hashed != NULL)
		(void) hash_search(set->hashed, &id, HASH_ENTER, NULL);
	set->ids[set->count++] = id;
	return true;
}
