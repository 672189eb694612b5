/*
 * atomic_max.h
 *	  A number in shared memory that several processes raise, and that never goes back.
 */
#ifndef QUORUM_ATOMIC_MAX_H
#define QUORUM_ATOMIC_MAX_H

#include "postgres.h"

#include "port/atomics.h"

/* A full memory barrier if it changes the number. */
static inline void
atomic_raise_u64(pg_atomic_uint64 *number, uint64 value)
{
	uint64		seen = pg_atomic_read_u64(number);

	while (seen < value && !pg_atomic_compare_exchange_u64(number, &seen, value))
		continue;
}

#endif							/* QUORUM_ATOMIC_MAX_H */
