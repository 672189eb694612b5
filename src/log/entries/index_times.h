/*
 * index_times.h
 *	  Tracks a lower bound on the age of each log entry on this node.
 *
 * A sample says that an index, and so every lower one, was applied by a certain time.  An entry is
 * at least as old as the first sample that covers it.  Samples that are close together for their
 * age are merged, so a fixed number of them lasts for years.  An entry may therefore look younger
 * than it is, by about 1 / INDEX_TIMES_PART of its age, but never older.
 *
 * Pure: no shared memory, no clock, no allocation.
 */
#ifndef QUORUM_INDEX_TIMES_H
#define QUORUM_INDEX_TIMES_H

#include <stdbool.h>
#include <stdint.h>

#define INDEX_TIMES_SAMPLES 2048
#define INDEX_TIMES_STEP_MS 10		/* entries applied within this time share a sample */
#define INDEX_TIMES_PART 32

typedef struct IndexTime
{
	uint64_t	index;
	int64_t		clock_ms;
	int64_t		begun_ms;		/* when the sample's first index was recorded */
} IndexTime;

typedef struct IndexTimes
{
	uint32_t	count;
	IndexTime	samples[INDEX_TIMES_SAMPLES];	/* oldest first; indexes and times ascend */
} IndexTimes;

/* Records that `index` is applied now, unless a sample already covers it. */
extern void index_times_note(IndexTimes *times, uint64_t index, int64_t now_ms);

/* Returns false if no sample covers the index. */
extern bool index_times_age(const IndexTimes *times, uint64_t index, int64_t now_ms, int64_t *age_ms);

/* Validates samples read from a file: could index_times_note() have produced them by now_ms? */
extern bool index_times_are_valid(const IndexTimes *times, int64_t now_ms);

#endif							/* QUORUM_INDEX_TIMES_H */
