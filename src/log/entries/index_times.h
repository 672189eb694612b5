/*
 * index_times.h
 *	  For how long an entry of the log has been here, at least.
 *
 * Pure: no shared memory, no clock, no allocation.  A sample says that an index, and so each one below it, was applied when the clock showed that time.  An
 * index is at least as old as the first sample that covers it.  Samples that lie close together for their age are taken together, so a fixed number of them lasts for
 * years; an entry may look younger for that, by a part of its age (INDEX_TIMES_PART), and never looks older than it is.
 */
#ifndef QUORUM_INDEX_TIMES_H
#define QUORUM_INDEX_TIMES_H

#include <stdbool.h>
#include <stdint.h>

#define INDEX_TIMES_SAMPLES 2048
#define INDEX_TIMES_STEP_MS 10		/* what was applied within that time has one sample */
#define INDEX_TIMES_PART 32

typedef struct IndexTime
{
	uint64_t	index;
	int64_t		clock_ms;
	int64_t		begun_ms;		/* of the first index that it is for */
} IndexTime;

typedef struct IndexTimes
{
	uint32_t	count;
	IndexTime	samples[INDEX_TIMES_SAMPLES];	/* the oldest first; indexes grow, times do not fall */
} IndexTimes;

/* `index` is applied now.  Nothing happens if that is known of it. */
extern void index_times_note(IndexTimes *times, uint64_t index, int64_t now_ms);

/* False: no sample covers it. */
extern bool index_times_age(const IndexTimes *times, uint64_t index, int64_t now_ms, int64_t *age_ms);

/* Are these samples what index_times_note() makes, and none of later than that?  For those that come from a file. */
extern bool index_times_are_valid(const IndexTimes *times, int64_t now_ms);

#endif							/* QUORUM_INDEX_TIMES_H */
