/*
 * index_remains.h
 *	  Invalid indexes that REINDEX CONCURRENTLY has left, since it was ended: the one that it was making, or has replaced.  Only those of replicated schemas.
 *
 * Whatever gives a table new files builds all its indexes, those included, and calls them valid.  A unique one would then refuse agreed rows once the index that it was made for
 * is dropped.  So who does that here looks before, and drops afterwards what has become valid.
 *
 * Process: those that perform entries, and the index builder; in a transaction.
 */
#ifndef QUORUM_INDEX_REMAINS_H
#define QUORUM_INDEX_REMAINS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* ALTER TABLE may make it anew, under the same name. */
typedef struct IndexRemains
{
	Oid			index;
	Oid			table;
	NameData	name;
} IndexRemains;

extern List *index_remains(void);	/* of IndexRemains */
extern List *index_remains_of(Oid table);
extern bool is_name_of_remains(const char *name);

/* Of those, the ones that are valid by now.  The transaction has their tables for itself, as it has built them. */
extern void index_remains_drop_rebuilt(List *remains);

/* Its table must be the transaction's own. */
extern void index_remains_drop(Oid index);

#endif							/* QUORUM_INDEX_REMAINS_H */
