/*
 * piece_groups.c
 *	  Tracks the groups of chunks whose final entry has not arrived; see piece_groups.h.
 *
 * Process: consensus worker, compactor, tests.
 *
 * Must never depend on anything but its arguments.  Even the order of groups[] follows from the
 * log, since it is part of the log snapshot.
 */
#include "log/entries/piece_groups.h"

#include <stddef.h>

static PieceGroup *
find_group(PieceGroups *groups, PieceGroupId id)
{
	for (uint32_t i = 0; i < groups->count; i++)
	{
		const PieceGroupId *other = &groups->groups[i].id;

		if (other->number == id.number && other->origin == id.origin && other->incarnation == id.incarnation)
			return &groups->groups[i];
	}
	return NULL;
}

static void
remove_group(PieceGroups *groups, PieceGroup *group)
{
	*group = groups->groups[--groups->count];
}

static bool
is_over(const PieceGroups *groups, const PieceGroup *group, uint32_t origin, uint64_t incarnation)
{
	return groups->place - group->newest_place > PIECE_GROUPS_DISTANCE ||
		(group->id.origin == origin && group->id.incarnation < incarnation);
}

void
piece_groups_pass(PieceGroups *groups, uint32_t origin, uint64_t incarnation, uint32_t length)
{
	groups->place += PIECE_GROUPS_ENTRY_BYTES + (uint64_t) length;

	/* Scan backward, since remove_group() moves the last group into the gap. */
	for (uint32_t i = groups->count; i > 0; i--)
		if (is_over(groups, &groups->groups[i - 1], origin, incarnation))
			remove_group(groups, &groups->groups[i - 1]);
}

bool
piece_groups_add(PieceGroups *groups, PieceGroupId id, uint64_t index)
{
	PieceGroup *group = find_group(groups, id);

	if (group == NULL)
	{
		if (groups->count == PIECE_GROUPS_CAPACITY)
			return false;
		group = &groups->groups[groups->count++];
		group->id = id;
		group->piece_count = 0;
		group->first_index = index;
	}
	group->piece_count++;
	group->newest_index = index;
	group->newest_place = groups->place;
	return true;
}

void
piece_groups_keep(PieceGroups *groups, PieceGroupId id)
{
	PieceGroup *group = find_group(groups, id);

	if (group != NULL)
		group->newest_place = groups->place;
}

void
piece_groups_give_up(PieceGroups *groups, PieceGroupId id)
{
	PieceGroup *group = find_group(groups, id);

	if (group != NULL)
		remove_group(groups, group);
}

uint64_t
piece_groups_end(PieceGroups *groups, PieceGroupId id, uint32_t piece_count)
{
	PieceGroup *group = find_group(groups, id);
	uint64_t	newest_index;

	if (group == NULL)
		return 0;
	newest_index = group->piece_count == piece_count ? group->newest_index : 0;
	remove_group(groups, group);
	return newest_index;
}

uint64_t
piece_groups_first_index(const PieceGroups *groups)
{
	uint64_t	first_index = 0;

	for (uint32_t i = 0; i < groups->count; i++)
		if (first_index == 0 || groups->groups[i].first_index < first_index)
			first_index = groups->groups[i].first_index;
	return first_index;
}
