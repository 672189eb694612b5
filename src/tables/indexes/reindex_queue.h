/*
 * reindex_queue.h
 *	  Turns another node's REINDEX or refresh of a collation version into work for the index builder.
 */
#ifndef QUORUM_REINDEX_QUEUE_H
#define QUORUM_REINDEX_QUEUE_H

#include "postgres.h"

#include "nodes/primnodes.h"

#include "log/entries/writeset.h"

/*
 * The body of WRITESET_REINDEX is u8 target, u32 maintenance_work_mem in kB, text schema and name.
 * Texts that a target does not need are empty.
 */
typedef enum ReindexTarget
{
	TARGET_RELATION = 'r',		/* a table or an index, with its partitions */
	TARGET_SCHEMA = 's',
	TARGET_DATABASE = 'd',
	TARGET_COLLATION = 'c'		/* pg_catalog."default" stands for that of the database */
} ReindexTarget;

/* In a transaction that applies the log. */
extern void reindex_queue_apply(WriteSetReader *reader);

extern bool reindex_queue_is_empty(void);

/* In the index builder, outside of a transaction, once the rebuild of that index is durable. */
extern void reindex_queue_note_rebuilt(const RangeVar *name);

/* In the index builder, outside of a transaction.  Does nothing while a rebuild is queued. */
extern void reindex_queue_refresh_collations(void);

#endif							/* QUORUM_REINDEX_QUEUE_H */
