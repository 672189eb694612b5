/*
 * builder_queue.h
 *	  The tagged databases (base/catalog/instance.h) that wait for the index builder.
 *
 * Process: any.  Nothing here raises an error.
 */
#ifndef QUORUM_BUILDER_QUEUE_H
#define QUORUM_BUILDER_QUEUE_H

#include "postgres.h"

#include "base/util/shared_area.h"

/*
 * A database that is waiting keeps its place, and the longer of its delays.  If the queue is full,
 * a later visit to the database (base/node/database_visit.h) adds it again.
 */
extern void builder_queue_add(Oid database, int delay_ms);

/* The first database whose delay has passed, or InvalidOid. */
extern Oid	builder_queue_next(void);

/* Returns false if the database was not in the queue. */
extern bool builder_queue_remove(Oid database);

extern const SharedArea builder_queue_area;

#endif							/* QUORUM_BUILDER_QUEUE_H */
