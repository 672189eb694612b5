/*
 * builder_queue.h
 *	  The index builders that are running, and the tasks that wait for one.
 *
 * Each database has at most one process that builds and analyzes, and one that vacuums.  So neither
 * kind of work waits for the other, or for another database, as long as there is room for a process:
 * each kind may fill just under a quarter of max_worker_processes, but at least one slot.
 *
 * Process: any.  Nothing here raises an error.
 */
#ifndef QUORUM_BUILDER_QUEUE_H
#define QUORUM_BUILDER_QUEUE_H

#include "postgres.h"

#include "base/util/shared_area.h"

typedef struct BuilderTask
{
	Oid			database;		/* a tagged one (base/catalog/instance.h); InvalidOid: the home database */
	bool		vacuums;
} BuilderTask;

/* All of a running builder's fields may be read without a lock, also in a signal handler. */
typedef struct Builder
{
	volatile int pid;			/* 0: this place is free */
	BuilderTask task;
	volatile Oid database;		/* its OID, also for the home database, once it is connected */
	volatile Oid table;			/* that it is working on, or InvalidOid */
} Builder;

#define MOST_BUILDERS 64

extern Builder *builder_at(int place);

/*
 * A task that is waiting keeps its place, and the longer of its delays.  If the queue is full, a
 * later visit to the database (base/node/database_visit.h) adds it again.
 */
extern void builder_queue_add(BuilderTask task, int delay_ms);

/* Finds the first task that is due, and for which a process may start. */
extern bool builder_queue_next(BuilderTask *task);

/* May another process start that does not vacuum? */
extern bool builder_queue_has_room(void);

/* Makes this process the task's builder.  Returns NULL if that is no longer needed or possible. */
extern Builder *builder_queue_begin(BuilderTask task);

/* Takes the builder's task from the queue again, if it is there and no other waits for the place. */
extern bool builder_queue_repeat(const Builder *builder);

extern void builder_queue_end(Builder *builder);

extern const SharedArea builder_queue_area;

#endif							/* QUORUM_BUILDER_QUEUE_H */
