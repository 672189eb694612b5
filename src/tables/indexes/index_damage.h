/*
 * index_damage.h
 *	  Finds and remembers valid indexes that may give wrong answers on this node.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_INDEX_DAMAGE_H
#define QUORUM_INDEX_DAMAGE_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/relcache.h"

/* Does the library have another version of it than the catalog records? */
extern bool collation_is_outdated(Oid collation);

/*
 * Verify the table's unique B-trees with amcheck, if its library is installed.  The first raises
 * XX002 for a corrupt index.  The second logs and marks it, and stops early if somebody waits for a
 * lock on the table or the index.
 */
extern void index_damage_refuse(Relation table);
extern void index_damage_search(Relation table);

/* The mark lasts until the index is rebuilt or dropped. */
extern void index_damage_mark(Oid index);

/* The OIDs of the marked indexes. */
extern List *damaged_indexes(void);

#endif							/* QUORUM_INDEX_DAMAGE_H */
