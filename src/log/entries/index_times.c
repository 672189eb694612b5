/*
 * index_times.c
 *	  For how long an entry of the log has been here; see the header.
 */
#include <string.h>

#include "log/entries/index_times.h"

/* Leaves out samples between two that are close enough.  The oldest stays, or what it covers would become younger each time; and the newest. */
static void
thin_out(IndexTimes *times, int64_t now_ms, int64_t part)
{
	uint32_t	kept = 0;

	for (uint32_t i = 0; i < times->count; i++)
	{
		const IndexTime *next = i + 1 < times->count ? &times->samples[i + 1] : 0;

		if (next == 0 || kept == 0 || next->clock_ms - times->samples[kept - 1].clock_ms > (now_ms - next->clock_ms) / part)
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
	if (times->count == INDEX_TIMES_SAMPLES)	/* what the oldest covers looks as young as what the next one does */
		memmove(&times->samples[0], &times->samples[1], --times->count * sizeof(IndexTime));
	times->samples[times->count++] = (IndexTime) {index, now_ms, now_ms};
}

bool
index_times_age(const IndexTimes *times, uint64_t index, int64_t now_ms, int64_t *age_ms)
{
	uint32_t	low = 0;
	uint32_t	high = times->count;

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
