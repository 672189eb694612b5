/*
 * slots_worker.h
 *	  The process "quorum slots"; see the README.
 */
#ifndef QUORUM_SLOTS_WORKER_H
#define QUORUM_SLOTS_WORKER_H

#include "postgres.h"

extern PGDLLEXPORT void quorum_slots_worker_main(Datum argument);

#endif							/* QUORUM_SLOTS_WORKER_H */
