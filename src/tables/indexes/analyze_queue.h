/*
 * analyze_queue.h
 *	  Tables that this node is to analyze or vacuum, because another node has or because autovacuum never will.
 *
 * The index builder works the queues off beside the log, so neither command delays apply.
 */
#ifndef QUORUM_ANALYZE_QUEUE_H
#define QUORUM_ANALYZE_QUEUE_H

#include "postgres.h"

#include "log/entries/writeset.h"

/* In a transaction that applies the log or a copy: the body of WRITESET_ANALYZE or WRITESET_VACUUM. */
extern void analyze_queue_apply(WriteSetReader *reader, WriteSetOperation kind);

/* In such a transaction: one table to analyze. */
extern void analyze_queue_add(Oid relid);

/* The same for all partitioned tables and inheritance parents, when their rows arrive in bulk. */
extern void analyze_queue_add_parents(void);

/* After that transaction has committed.  True if it queued a table.  Never raises. */
extern bool analyze_queue_note_commit(void);

extern bool analyze_queue_is_empty(void);	/* of both commands */
extern bool analyze_queue_has_vacuum(void);

/* In the index builder, outside of a transaction.  Analyzes some tables; false if there were none. */
extern bool analyze_queue_work(void);

/*
 * Likewise, vacuums one table.  Returns false if it found none that is not locked.  `announce` is called
 * with the table, and afterwards with InvalidOid.
 */
extern bool analyze_queue_vacuum(void (*announce) (Oid relid));

/* Without the queue, outside of a transaction.  An error is only logged. */
extern void analyze_or_log(Oid relid);

#endif							/* QUORUM_ANALYZE_QUEUE_H */
