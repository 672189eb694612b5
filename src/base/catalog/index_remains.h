/*
 * index_remains.h
 *	  Invalid indexes in replicated schemas that an interrupted REINDEX CONCURRENTLY has left
 *	  behind: either the new index or the one that it replaced.
 *
 * Any command that rewrites a table rebuilds all its indexes, including these, and marks them
 * valid.  A unique one would then reject committed rows after the index that it duplicates is
 * dropped.  So code that rewrites a table lists the leftovers first, and afterwards drops those
 * that have become valid.
 *
 * Process: those that apply entries, and the index builder; inside a transaction.
 */
#ifndef QUORUM_INDEX_REMAINS_H
#define QUORUM_INDEX_REMAINS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* The name is kept because ALTER TABLE may recreate the index with a new OID. */
typedef struct IndexRemains
{
	Oid			index;
	Oid			table;
	NameData	name;
} IndexRemains;

extern List *index_remains(void);	/* of IndexRemains */
extern List *index_remains_of(Oid table);
extern bool is_name_of_remains(const char *name);

/*
 * Drops the listed indexes that have become valid.  The transaction that rebuilt them holds
 * exclusive locks on their tables.
 */
extern void index_remains_drop_rebuilt(List *remains);

/* The transaction must hold an exclusive lock on the index's table. */
extern void index_remains_drop(Oid index);

#endif							/* QUORUM_INDEX_REMAINS_H */
