/*
 * test_index_times.c
 *	  How old an entry of the log looks (src/log/entries/index_times.h): never older than it is, and younger by a bounded part, however many there were and however long ago.
 */
#include "log/entries/index_times.h"
#include "random.h"
#include "tap.h"

#define ENTRIES 200000

static IndexTimes times;
static int64_t applied_at[ENTRIES + 1];

static void
test_few(void)
{
	int64_t		age = -1;

	times.count = 0;
	ok(!index_times_age(&times, 1, 100, &age), "nothing is known of what was not noted");
	index_times_note(&times, 5, 100);
	ok(index_times_age(&times, 5, 130, &age) && age == 30, "an index is as old as its note");
	ok(index_times_age(&times, 3, 130, &age) && age == 30, "those below it are at least as old");
	ok(!index_times_age(&times, 6, 130, &age), "but none above it");
	index_times_note(&times, 5, 200);
	ok(index_times_age(&times, 5, 200, &age) && age == 100, "to note it again makes it no younger");
	index_times_note(&times, 7, 201);
	index_times_note(&times, 8, 205);
	ok(times.count == 2 && index_times_age(&times, 7, 300, &age) && age == 95, "what comes together has one time, the last");
	ok(index_times_are_valid(&times, 205) && !index_times_are_valid(&times, 204), "none of them is of the future");
}

/* Bursts, pauses and long silences. */
static void
test_by_lot(uint64_t seed)
{
	int64_t		now = 0;
	int			older = 0;
	int			younger = 0;
	int			invalid = 0;

	times.count = 0;
	random_seed(seed);
	for (int i = 1; i <= ENTRIES; i++)
	{
		uint64_t	kind = random_bits() % 1000;

		now += kind == 0 ? (int64_t) (random_bits() % 10000000) : kind < 50 ? (int64_t) (random_bits() % 2000) : (int64_t) (random_bits() % 5);
		applied_at[i] = now;
		index_times_note(&times, (uint64_t) i, now);
		if (i % 500 != 0)
			continue;
		invalid += !index_times_are_valid(&times, now);
		for (int look = 0; look < 50; look++)
		{
			int			index = 1 + (int) (random_bits() % (uint64_t) i);
			int64_t		real = now - applied_at[index];
			int64_t		age = -1;

			if (!index_times_age(&times, (uint64_t) index, now, &age) || age > real)
				older++;
			else if (real - age > INDEX_TIMES_STEP_MS + real / 8)
				younger++;
		}
	}
	ok(invalid == 0, "samples are what a file may hold");
	ok(older == 0, "no entry looks older than it is");
	ok(younger == 0, "nor younger by more than a part of its age");
	if (tap_failures > 0)
		printf("# seed %llu: %d older, %d younger, %d invalid\n", (unsigned long long) seed, older, younger, invalid);
}

int
main(void)
{
	test_few();
	test_by_lot(1);
	test_by_lot(2);
	return tap_done();
}
