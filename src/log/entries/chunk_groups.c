/*
 * chunk_groups.c
 *	  Tracks the groups of chunks whose final entry has not arrived; see chunk_groups.h.
 *
 * Process: consensus worker, compactor, tests.
 *
 * Must never depend on anything but its arguments.  Even the order of groups[] follows from the
 * log, since it is part of the log snapshot.
 */
#include "log/entries/chunk_groups.h"

#include <stddef.h>

static ChunkGroup *
find_group(ChunkGroups *groups, ChunkGroupId id)
{
	for (uint32_t i = 0; i < groups->count; i++)
	{
		const ChunkGroupId *other = &groups->groups[i].id;

		if (other->number == id.number && other->origin == id.origin && other->incarnation == id.incarnation)
			return &groups->groups[i];
	}
	return NULL;
}

static void
remove_group(ChunkGroups *groups, ChunkGroup *group)
{
	*group = groups->groups[--groups->count];
}

static bool
is_over(const ChunkGroups *groups, const ChunkGroup *group, uint32_t origin, uint64_t incarnation)
{
	return groups->place - group->newest_place > CHUNK_GROUPS_DISTANCE ||
		(group->id.origin == origin && group->id.incarnation < incarnation);
}

void
chunk_groups_pass(ChunkGroups *groups, uint32_t origin, uint64_t incarnation, uint32_t length)
{
	groups->place += CHUNK_GROUPS_ENTRY_BYTES + (uint64_t) length;

	/* Scan backward, since remove_group() moves the last group into the gap. */
	for (uint32_t i = groups->count; i > 0; i--)
		if (is_over(groups, &groups->groups[i - 1], origin, incarnation))
			remove_group(groups, &groups->groups[i - 1]);
}

bool
chunk_groups_add(ChunkGroups *groups, ChunkGroupId id, uint64_t index)
{
	ChunkGroup *group = find_group(groups, id);

	if (group == NULL)
	{
		if (groups->count == CHUNK_GROUPS_CAPACITY)
			return false;
		group = &groups->groups[groups->count++];
		group->id = id;
		group->chunk_count = 0;
		group->first_index = index;
	}
	group->chunk_count++;
	group->newest_index = index;
	group->newest_place = groups->place;
	return true;
}

void
chunk_groups_keep(ChunkGroups *groups, ChunkGroupId id)
{
	ChunkGroup *group = find_group(groups, id);

	if (group != NULL)
		group->newest_place = groups->place;
}

void
chunk_groups_cancel(ChunkGroups *groups, ChunkGroupId id)
{
	ChunkGroup *group = find_group(groups, id);

	if (group != NULL)
		remove_group(groups, group);
}

uint64_t
chunk_groups_end(ChunkGroups *groups, ChunkGroupId id, uint32_t chunk_count)
{
	ChunkGroup *group = find_group(groups, id);
	uint64_t	newest_index;

	if (group == NULL)
		return 0;
	newest_index = group->chunk_count == chunk_count ? group->newest_index : 0;
	remove_group(groups, group);
	return newest_index;
}

uint64_t
chunk_groups_first_index(const ChunkGroups *groups)
{
	uint64_t	first_index = 0;

	for (uint32_t i = 0; i < groups->count; i++)
		if (first_index == 0 || groups->groups[i].first_index < first_index)
			first_index = groups->groups[i].first_index;
	return first_index;
}
