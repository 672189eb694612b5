/*
 * test_chunk_groups.c
 *	  Which groups of chunks are on their way equals its definition, a search backwards through the whole log.
 *
 * Bounds are tiny, so that groups are given up for each reason.
 */
#define CHUNK_GROUPS_CAPACITY 5
#define CHUNK_GROUPS_DISTANCE 4000
#include "log/entries/chunk_groups.c"		/* NOLINT(bugprone-suspicious-include) */

#include <string.h>

#include "random.h"
#include "tap.h"

#define LOG_LENGTH 300
#define RUNS 3000
#define NODES 3

typedef enum Kind
{
	OTHER,
	CHUNK,
	GIVEN_UP,
	LAST
} Kind;

typedef struct Entry
{
	Kind		kind;
	ChunkGroupId id;			/* of an entry without chunks: of its proposer */
	uint32_t	length;
	bool		is_refused;		/* a chunk for which there was no room */
} Entry;

static Entry entries[LOG_LENGTH + 1];	/* from 1 on */

static bool
same_group(const Entry *entry, const ChunkGroupId *id)
{
	return entry->kind != OTHER && entry->id.number == id->number && entry->id.origin == id->origin &&
		entry->id.incarnation == id->incarnation;
}

typedef struct Found
{
	uint32_t	chunk_count;	/* 0: there is no such group */
	uint64_t	first_index;
	uint64_t	newest_index;
} Found;

/* The group as it is behind the entry at `index`. */
static Found
look_for_group(uint64_t index, const ChunkGroupId *id)
{
	Found		found = {0};
	uint64_t	bytes = 0;		/* between the chunk before which we are and where we look */

	for (; index > 0; index--)
	{
		const Entry *entry = &entries[index];

		if (same_group(entry, id) && entry->kind == CHUNK && !entry->is_refused)
		{
			found.chunk_count++;
			found.first_index = index;
			if (found.newest_index == 0)
				found.newest_index = index;
			bytes = 0;
		}
		else if (same_group(entry, id) && entry->kind != CHUNK)
			break;
		if (entry->id.origin == id->origin && entry->id.incarnation > id->incarnation)
			break;
		bytes += CHUNK_GROUPS_ENTRY_BYTES + entry->length;
		if (bytes > CHUNK_GROUPS_DISTANCE)
			break;
	}
	return found;
}

static uint64_t
first_index_by_definition(uint64_t index)
{
	uint64_t	first_index = 0;

	for (uint64_t other = 1; other <= index; other++)
		if (entries[other].kind == CHUNK)
		{
			Found		found = look_for_group(index, &entries[other].id);

			if (found.chunk_count > 0 && (first_index == 0 || found.first_index < first_index))
				first_index = found.first_index;
		}
	return first_index;
}

/* What comes of an older start is a duplicate, and not told. */
static void
make_entry(Entry *entry, uint64_t incarnations[NODES])
{
	uint32_t	node = random_below(NODES);

	if (random_chance(2))
		incarnations[node]++;
	memset(entry, 0, sizeof(*entry));
	entry->kind = random_chance(40) ? OTHER : random_chance(80) ? CHUNK : random_chance(80) ? LAST : GIVEN_UP;
	entry->id = (ChunkGroupId) {1 + node, incarnations[node], 1 + random_below(3)};
	entry->length = random_chance(3) ? 3000 + random_below(2000) : random_below(300);
}

static void
test_requests(void)
{
	static ChunkGroups groups;
	const ChunkGroupId id = {1, 1, 1};

	chunk_groups_add(&groups, id, 1);
	for (int i = 0; i < 5; i++)
	{
		chunk_groups_pass(&groups, 2, 1, CHUNK_GROUPS_DISTANCE / 2);
		chunk_groups_keep(&groups, id);
	}
	ok(chunk_groups_end(&groups, id, 1) == 1, "requests keep a group open, and do not count as pieces");
	chunk_groups_keep(&groups, id);
	ok(chunk_groups_first_index(&groups) == 0, "a request does not open a group");
}

int
main(void)
{
	static ChunkGroups groups;
	bool		ends_equal = true;
	bool		first_indexes_equal = true;
	uint32_t	whole = 0;
	uint32_t	broken = 0;
	uint32_t	refused = 0;

	random_seed(81);
	for (int run = 0; run < RUNS; run++)
	{
		uint64_t	incarnations[NODES] = {1, 1, 1};

		memset(&groups, 0, sizeof(groups));
		for (uint64_t index = 1; index <= LOG_LENGTH; index++)
		{
			Entry	   *entry = &entries[index];

			make_entry(entry, incarnations);
			chunk_groups_pass(&groups, entry->id.origin, entry->id.incarnation, entry->length);
			if (entry->kind == CHUNK)
				entry->is_refused = !chunk_groups_add(&groups, entry->id, index);
			else if (entry->kind == GIVEN_UP)
				chunk_groups_cancel(&groups, entry->id);
			else if (entry->kind == LAST)
			{
				Found		found = {0};
				uint32_t	chunk_count;
				uint64_t	expected;

				entry->kind = OTHER;	/* it does not end what it looks for */
				found = look_for_group(index, &entry->id);
				entry->kind = LAST;
				chunk_count = random_chance(90) ? found.chunk_count : found.chunk_count + 1;
				expected = chunk_count == found.chunk_count ? found.newest_index : 0;
				ends_equal &= chunk_groups_end(&groups, entry->id, chunk_count) == expected;
				whole += expected != 0;
				broken += expected == 0;
			}
			refused += entry->is_refused;
			if (run % 20 == 0)
				first_indexes_equal &= chunk_groups_first_index(&groups) == first_index_by_definition(index);
		}
	}
	ok(ends_equal, "a last entry is told whether all of its pieces are there, and which was the newest");
	ok(first_indexes_equal, "the log is kept from the first piece on that may still be needed");
	ok(whole > RUNS && broken > RUNS && refused > RUNS, "and there was enough of each: whole ones, broken ones, pieces without room");
	test_requests();
	return tap_done();
}
