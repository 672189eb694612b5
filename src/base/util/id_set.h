/*
 * id_set.h
 *	  A set of OIDs or table ids that lasts for one transaction, and keeps the order of insertion.
 *
 * It is asked for each row.  Most transactions use a few tables, and a search of the array is the
 * fastest way.  One that writes thousands of partitions gets a hash table.
 */
#ifndef QUORUM_ID_SET_H
#define QUORUM_ID_SET_H

#include "postgres.h"

#include "utils/hsearch.h"

/* All zeros is the empty set.  The memory is in TopTransactionContext. */
typedef struct IdSet
{
	uint64	   *ids;
	int			count;
	int			capacity;
	HTAB	   *hashed;			/* NULL while there are few */
} IdSet;

/* Returns false if the id was there already. */
extern bool id_set_add(IdSet *set, uint64 id);

#endif							/* QUORUM_ID_SET_H */
