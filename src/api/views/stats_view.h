/*
 * stats_view.h
 *	  The shared memory of quorum.stats: the counters' values at the last reset.
 */
#ifndef QUORUM_STATS_VIEW_H
#define QUORUM_STATS_VIEW_H

#include "postgres.h"

extern Size stats_view_shmem_size(void);
extern void stats_view_shmem_startup(void);

#endif							/* QUORUM_STATS_VIEW_H */
