/*
 * monotonic_clock.h
 *	  How long something lasts, whatever happens to the wall clock.  The same clock in all processes of a machine.
 *
 * It goes on while the machine is suspended: a leader's lease (consensus/core/lease.c) ends then as it does for the other nodes.
 */
#ifndef QUORUM_MONOTONIC_CLOCK_H
#define QUORUM_MONOTONIC_CLOCK_H

#include "postgres.h"

#include <time.h>

#ifdef CLOCK_BOOTTIME
#define MONOTONIC_CLOCK CLOCK_BOOTTIME
#else
#define MONOTONIC_CLOCK CLOCK_MONOTONIC
#endif

static inline int64
monotonic_us(void)
{
	struct timespec now;

	clock_gettime(MONOTONIC_CLOCK, &now);
	return (int64) now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

/* Rounded down. */
static inline int64
ms_since(int64 began_us)
{
	return (monotonic_us() - began_us) / 1000;
}

#endif							/* QUORUM_MONOTONIC_CLOCK_H */
