/*
 * monotonic_clock.h
 *	  A clock for durations, independent of the wall clock and shared by all processes of a machine.
 *
 * It keeps running while the machine is suspended, so that a leader lease (consensus/core/lease.c)
 * expires as the other nodes expect.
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
