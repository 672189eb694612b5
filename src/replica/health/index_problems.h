/*
 * index_problems.h
 *	  Reports this node's unbuilt, invalid and outdated indexes as problems
 *	  (ipc/status/node_problems.h).  The same look reports the tables that have been set aside
 *	  (tables/definitions/name_conflicts.h).
 */
#ifndef QUORUM_INDEX_PROBLEMS_H
#define QUORUM_INDEX_PROBLEMS_H

#define INDEX_PROBLEMS_INTERVAL_MS 5000

/* In the check worker, outside of a transaction.  Does nothing until the interval has passed. */
extern void index_problems_look(void);

/* One look, in a transaction. */
extern void index_problems_find(void);

/* How long the worker may sleep without delaying the next look. */
extern long index_problems_due_ms(void);

#endif							/* QUORUM_INDEX_PROBLEMS_H */
