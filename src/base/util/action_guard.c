/*
 * action_guard.c
 *	  See action_guard.h.  Locks: none.
 */
#include "postgres.h"

#include "base/util/action_guard.h"
#include "base/util/error_names.h"

static volatile bool is_active = false;
static char table[NAMEDATALEN];

void
action_guard_begin(void)
{
	Assert(!is_active);
	table[0] = '\0';
	is_active = true;
}

void
action_guard_end(void)
{
	is_active = false;
}

bool
action_guard_is_active(void)
{
	return is_active;
}

void
action_guard_note_table(const char *name)
{
	strlcpy(table, name, sizeof(table));
}

const char *
action_guard_table(void)
{
	return table;
}

void
action_guard_refuse(const char *what)
{
	if (is_active)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED), errname(ERRNAME_NOT_IN_ACTION),
				 errmsg("cannot %s in a foreign key action for another node", what),
				 errhint(ACTION_GUARD_HINT)));
}
