/*
 * stats_view.h
 *	  The shared memory of quorum.stats: the counters' values at the last reset.
 */
#ifndef QUORUM_STATS_VIEW_H
#define QUORUM_STATS_VIEW_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea stats_view_area;

#endif							/* QUORUM_STATS_VIEW_H */
