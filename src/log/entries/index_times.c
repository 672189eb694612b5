/*
 * index_times.c
 *	  Tracks the ages of log entries; see index_times.h.
 */
#include <string.h>

#include "log/entries/index_times.h"

/*
 * Drops each sample whose neighbors are close together for their age.  Keeps the newest, and also
 * the oldest, or the entries that it covers would look younger after each pass.
 */
static void
thin_out(IndexTimes *times, int64_t now_ms, int64_t part)
{
	uint32_t	kept = 0;

	for (uint32_t i = 0; i < times->count; i++)
	{
		const IndexTime *next = i + 1 < times->count ? &times->samples[i + 1] : 0;

		if (next == 0 || kept == 0 ||
			next->clock_ms - times->samples[kept - 1].clock_ms > (now_ms - next->clock_ms) / part)
			times->samples[kept++] = times->samples[i];
	}
	times->count = kept;
}

void
index_times_note(IndexTimes *times, uint64_t index, int64_t now_ms)
{
	IndexTime  *last = times->count > 0 ? &times->samples[times->count - 1] : 0;

	if (last != 0 && index <= last->index)
		return;
	if (last != 0 && now_ms - last->begun_ms < INDEX_TIMES_STEP_MS)
	{
		last->index = index;
		last->clock_ms = now_ms;
		return;
	}
	if (times->count == INDEX_TIMES_SAMPLES)
		thin_out(times, now_ms, INDEX_TIMES_PART);
	if (times->count == INDEX_TIMES_SAMPLES)
		thin_out(times, now_ms, 1);

	/* Evict the oldest; its entries take the next one's age. */
	if (times->count == INDEX_TIMES_SAMPLES)
		memmove(&times->samples[0], &times->samples[1], --times->count * sizeof(IndexTime));
	times->samples[times->count++] = (IndexTime) {index, now_ms, now_ms};
}

bool
index_times_age(const IndexTimes *times, uint64_t index, int64_t now_ms, int64_t *age_ms)
{
	uint32_t	low = 0;
	uint32_t	high = times->count;

	/* Find the first sample at or after the index. */
	while (low < high)
	{
		uint32_t	middle = (low + high) / 2;

		if (times->samples[middle].index < index)
			low = middle + 1;
		else
			high = middle;
	}
	if (low == times->count)
		return false;
	*age_ms = now_ms - times->samples[low].clock_ms;
	return true;
}

bool
index_times_are_valid(const IndexTimes *times, int64_t now_ms)
{
	if (times->count > INDEX_TIMES_SAMPLES)
		return false;
	for (uint32_t i = 0; i < times->count; i++)
	{
		const IndexTime *sample = &times->samples[i];

		if (sample->begun_ms < 0 || sample->begun_ms > sample->clock_ms || sample->clock_ms > now_ms ||
			(i > 0 && (sample->index <= sample[-1].index || sample->begun_ms < sample[-1].clock_ms)))
			return false;
	}
	return true;
}
