/*
 * table_uses.c
 *	  Tracks the last two users of each table; see table_uses.h.
 *
 * Process: consensus worker, compactor, tests.
 *
 * Invariant: the slots of a set are filled in order, and are never freed.
 */
#include "log/entries/table_uses.h"

#include <stddef.h>

/* Uses the high bits of the table's hash, because other hash tables use the low bits. */
static uint32_t
first_place(uint64_t table)
{
	return (uint32_t) (table >> 32) % TABLE_USES_SETS * TABLE_USES_SET;
}

static const TableUse *
find_use(const TableUses *uses, uint64_t table)
{
	const TableUse *set = &uses->uses[first_place(table)];

	for (int i = 0; i < TABLE_USES_SET && set[i].last_index != 0; i++)
		if (set[i].table == table)
			return &set[i];
	return NULL;
}

/* Returns a free slot, or evicts the least recently used table of the set. */
static TableUse *
make_place(TableUses *uses, uint64_t table)
{
	TableUse   *set = &uses->uses[first_place(table)];
	TableUse   *oldest = &set[0];

	for (int i = 0; i < TABLE_USES_SET; i++)
		if (set[i].last_index < oldest->last_index)
			oldest = &set[i];
	if (oldest->last_index > uses->floor)
		uses->floor = oldest->last_index;
	return oldest;
}

void
table_uses_begin(TableUses *uses, uint64_t index)
{
	if (uses->is_kept)
		return;
	uses->is_kept = true;
	uses->floor = index - 1;
}

void
table_uses_note(TableUses *uses, uint64_t table, uint64_t user, uint64_t index)
{
	TableUse   *use = (TableUse *) find_use(uses, table);

	if (use == NULL)
	{
		use = make_place(uses, table);
		use->table = table;
		use->other_index = uses->floor;
	}
	else if (use->user != user || user == 0)
		use->other_index = use->last_index;
	use->user = user;
	use->last_index = index;
}

uint64_t
table_uses_by_others(const TableUses *uses, uint64_t table, uint64_t user)
{
	const TableUse *use = find_use(uses, table);

	if (use == NULL)
		return uses->floor;
	return use->user == user ? use->other_index : use->last_index;
}

uint64_t
table_uses_by_anybody(const TableUses *uses, uint64_t table)
{
	const TableUse *use = find_use(uses, table);

	return use == NULL ? uses->floor : use->last_index;
}

uint32_t
table_uses_count(const TableUses *uses)
{
	uint32_t	count = 0;

	for (uint32_t i = 0; i < TABLE_USES_CAPACITY; i++)
		count += uses->uses[i].last_index != 0;
	return count;
}

bool
table_uses_restore(TableUses *uses, const TableUse *use)
{
	TableUse   *set = &uses->uses[first_place(use->table)];

	if (use->last_index == 0 || use->other_index > use->last_index || find_use(uses, use->table) != NULL)
		return false;
	for (int i = 0; i < TABLE_USES_SET; i++)
		if (set[i].last_index == 0)
		{
			set[i] = *use;
			return true;
		}
	return false;
}
