/*
 * worker_slots.h
 *	  Starts a worker even if idle database workers (database_turn.h) fill max_worker_processes.
 */
#ifndef QUORUM_WORKER_SLOTS_H
#define QUORUM_WORKER_SLOTS_H

#include "postgres.h"

#include "postmaster/bgworker.h"

/* Like RegisterDynamicBackgroundWorker().  After an eviction it waits a moment, without interrupts. */
extern bool worker_register_evicting(BackgroundWorker *worker, BackgroundWorkerHandle **handle);

#endif							/* QUORUM_WORKER_SLOTS_H */
