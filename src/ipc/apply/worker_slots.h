/*
 * worker_slots.h
 *	  Decides who gets the slots of max_worker_processes.
 *
 * PostgreSQL gives a slot to the first process that asks.  We want this order:
 *
 *	 1. Apply.  If all databases are replicated, it needs one slot for the database at hand
 *		(database_tasks.h).  The processes below leave that slot alone.
 *	 2. Streaming workers (replica/apply/streaming/streaming_apply.h).  They get the other slots in log order, and their
 *		writers wait meanwhile.
 *	 3. Parallel queries and long maintenance, which start only in slots that neither needs.
 *	 4. Idle database workers and idle streaming workers, which exit when anybody lacks a slot.
 *
 * The server does not tell how many slots are free, so we count the workers that run.  That misses
 * one that is just starting, so a registration can still fail.
 */
#ifndef QUORUM_WORKER_SLOTS_H
#define QUORUM_WORKER_SLOTS_H

#include "postgres.h"

#include "base/node/workers.h"
#include "base/util/hook_call.h"

/* _PG_init() sets these to functions of replica/apply/streaming/streaming_apply.h. */
extern int	(*worker_slots_count_streams) (void);
extern bool (*worker_slots_evict_stream) (void);

/*
 * Returns how many streaming workers may be busy at once, including those that are.  *may_grow tells
 * whether slots are held by other workers that will end by themselves.
 */
extern int	worker_slots_for_streams(bool *may_grow);

/* May a worker start that could run for long?  If not, ask again later. */
extern bool worker_slot_is_spare(void);

/* Frees a slot, a moment later.  Returns false if no worker is idle. */
extern bool worker_slots_evict(void);

/* Like worker_launch().  After an eviction it waits a moment, without interrupts. */
extern bool worker_launch_evicting(QuorumWorker kind, Oid database, BackgroundWorkerHandle **handle);

/* Steps of the hooks, which limit the parallel workers of a statement. */
extern void worker_slots_run(const QueryCall *call);
extern void worker_slots_utility(UtilityCall *call);

#endif							/* QUORUM_WORKER_SLOTS_H */
