/*
 * test_table_uses.c
 *	  Who was last at each table equals its definition, a search through all uses; and of a table that was forgotten never too little is said.
 *
 * There is one set of places only, so that tables are forgotten all the time.
 */
#define TABLE_USES_SETS 1
#include "log/entries/table_uses.c"		/* NOLINT(bugprone-suspicious-include) */

#include <string.h>

#include "random.h"
#include "tap.h"

#define USES 400
#define RUNS 2000
#define TABLES 14
#define USERS 3

typedef struct Use
{
	uint64_t	table;
	uint64_t	user;
} Use;

static Use	history[USES + 1];		/* by index, from 1 on */
static uint64_t kept_from;

static uint64_t
by_definition(uint64_t index, uint64_t table, uint64_t user)
{
	for (uint64_t other = index; other >= kept_from; other--)
		if (history[other].table == table && history[other].user != user)
			return other;
	return kept_from - 1;
}

int
main(void)
{
	static TableUses uses;
	bool		never_too_little = true;
	bool		exact = true;
	bool		at_most_floor = true;

	random_seed(4711);
	for (int run = 0; run < RUNS; run++)
	{
		uint32_t	tables = 2 + random_below(TABLES - 1);

		memset(&uses, 0, sizeof(uses));
		kept_from = 1 + random_below(5);
		table_uses_begin(&uses, kept_from);
		table_uses_begin(&uses, kept_from + 100);
		for (uint64_t index = kept_from; index <= USES; index++)
		{
			uint64_t	table = random_below(tables);
			uint64_t	user = random_below(USERS);
			uint64_t	expected;
			uint64_t	found;

			history[index] = (Use){table, user};
			table_uses_note(&uses, table, user, index);
			table = random_below(tables);
			user = 1 + random_below(USERS - 1);
			expected = by_definition(index, table, user);
			found = table_uses_by_others(&uses, table, user);
			never_too_little &= found >= expected;
			exact &= found == expected || tables > TABLE_USES_SET;
			at_most_floor &= found == expected || found <= uses.floor;
		}
	}
	ok(exact, "while there is room for all tables, the last use by others is known of each");
	ok(never_too_little, "of a table that was forgotten no use is missed");
	ok(at_most_floor, "and no later one is made up than that of what was forgotten last");
	return tap_done();
}
