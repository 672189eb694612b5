/*
 * prepared_verdicts.c
 *	  See prepared_verdicts.h.
 *
 * Process: whichever certifies entries.  Must never depend on anything but its arguments.
 *
 * Invariant: an entry that was noted is in its origin's ring, or its index is at most that origin's
 * floor.
 */
#include "log/entries/prepared_verdicts.h"

const PreparedVerdict *
prepared_verdicts_get(const OriginVerdicts *of_origin, uint32_t position)
{
	return &of_origin->ring[(of_origin->first + position) % PREPARED_VERDICTS_PER_ORIGIN];
}

static uint64_t
newest_index(const OriginVerdicts *of_origin)
{
	return prepared_verdicts_get(of_origin, of_origin->count - 1)->index;
}

/* Returns verdicts->count if the origin is not listed. */
static uint32_t
place_of(const PreparedVerdicts *verdicts, uint32_t origin)
{
	uint32_t	place = 0;

	while (place < verdicts->count && verdicts->origins[place].origin != origin)
		place++;
	return place;
}

/* Node IDs are never reused, so in the end the origin that has been silent for longest must go. */
static OriginVerdicts *
add_origin(PreparedVerdicts *verdicts, uint32_t origin)
{
	uint64_t	floor = verdicts->floor;	/* this origin may have been evicted before */
	OriginVerdicts *place = &verdicts->origins[0];

	if (verdicts->count < PREPARED_VERDICTS_ORIGINS)
		place = &verdicts->origins[verdicts->count++];
	else
	{
		for (uint32_t i = 1; i < verdicts->count; i++)
			if (newest_index(&verdicts->origins[i]) < newest_index(place))
				place = &verdicts->origins[i];
		if (newest_index(place) > verdicts->floor)
			verdicts->floor = newest_index(place);
	}
	place->origin = origin;
	place->floor = floor;
	place->first = place->count = 0;
	return place;
}

void
prepared_verdicts_note(PreparedVerdicts *verdicts, PreparedId id, uint64_t index)
{
	uint32_t	place = place_of(verdicts, id.origin);
	OriginVerdicts *own = place < verdicts->count ? &verdicts->origins[place] : add_origin(verdicts, id.origin);

	if (own->count == PREPARED_VERDICTS_PER_ORIGIN)
	{
		own->floor = own->ring[own->first].index;
		own->first = (own->first + 1) % PREPARED_VERDICTS_PER_ORIGIN;
		own->count--;
	}
	own->ring[(own->first + own->count++) % PREPARED_VERDICTS_PER_ORIGIN] = (PreparedVerdict) {id.number, index};
}

uint64_t
prepared_verdicts_find(const PreparedVerdicts *verdicts, PreparedId id)
{
	uint32_t	place = place_of(verdicts, id.origin);

	for (uint32_t i = 0; place < verdicts->count && i < verdicts->origins[place].count; i++)
	{
		const PreparedVerdict *verdict = prepared_verdicts_get(&verdicts->origins[place], i);

		if (verdict->number == id.number)
			return verdict->index;
	}
	return 0;
}

uint64_t
prepared_verdicts_floor(const PreparedVerdicts *verdicts, uint32_t origin)
{
	uint32_t	place = place_of(verdicts, origin);

	return place < verdicts->count ? verdicts->origins[place].floor : verdicts->floor;
}
