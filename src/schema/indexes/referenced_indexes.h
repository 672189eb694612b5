/*
 * referenced_indexes.h
 *	  Moves foreign keys between unique indexes on the same columns.
 *
 * A foreign key depends on the first suitable index in the order of OIDs, and pg_dump does not say which
 * that was.  So it can be another one on each node, which matters only when one of them is dropped.
 *
 * Process: the workers that apply entries.
 */
#ifndef QUORUM_REFERENCED_INDEXES_H
#define QUORUM_REFERENCED_INDEXES_H

#include "postgres.h"

#include "nodes/nodes.h"

/* Before an index is dropped: moves its foreign keys to another one, if there is one. */
extern void referenced_indexes_release(Oid index);

/*
 * The same for the indexes that a replicated statement drops.  But the keys that the origin has dropped,
 * according to the record's effects, are moved to those indexes.
 */
extern void referenced_indexes_before_statement(Node *statement, const char *effects);

/* After a partition's index got a new parent: the foreign keys that use the parent now use this index too. */
extern void referenced_indexes_follow_parent(Oid index);

#endif							/* QUORUM_REFERENCED_INDEXES_H */
