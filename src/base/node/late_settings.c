/*
 * late_settings.c
 *	  Gives a server that enters a cluster its settings without a restart; see the header.
 *
 * Process: a client backend publishes, and all others read.  Locks: none, since the postmaster reads
 * too.  A value is published at most once, under the lock of choose_database().
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "port/atomics.h"
#include "postmaster/interrupt.h"
#include "utils/guc.h"

#include "base/node/config.h"
#include "base/node/late_settings.h"
#include "base/util/internal_query.h"
#include "base/util/wait.h"

#define RELOAD_TIMEOUT_MS 10000
#define RELOAD_POLL_MS 100

typedef struct LateValue
{
	volatile bool is_published;
	char		value[NAMEDATALEN];
} LateValue;

/* The database comes first. */
static const char *const late_names[] = {"quorum.database", "quorum.read_lease"};
static bool is_taken[lengthof(late_names)];
static LateValue *late_values = NULL;

const SharedArea late_settings_area = {
	.name = "pg_quorum late settings",
	.pointer = &late_values,
	.size = lengthof(late_names) * sizeof(LateValue)
};

static const char *
published_value(int number)
{
	if (late_values == NULL || !late_values[number].is_published)
		return NULL;
	pg_read_barrier();
	return late_values[number].value;
}

const char *
late_settings_database(void)
{
	const char *published = published_value(0);

	return published != NULL ? published : quorum_database;
}

void
late_settings_take(void)
{
	for (int i = 0; i < lengthof(late_names); i++)
		if (!is_taken[i] && published_value(i) != NULL)
		{
			is_taken[i] = true;	/* first, because the check hook comes back here */
			SetConfigOption(late_names[i], published_value(i), PGC_POSTMASTER, PGC_S_FILE);
		}
}

bool
setting_is_unset(const char *name)
{
	return internal_query_value("SELECT 1 FROM pg_settings WHERE name = $1 AND source = 'default'"
								" AND NOT pending_restart", TEXT_PARAMETER(name)) != NULL;
}

void
setting_store(const char *name, const char *value)
{
	A_Const		argument = {.type = T_A_Const, .val.sval = {T_String, pstrdup(value)}};
	VariableSetStmt change = {.type = T_VariableSetStmt, .kind = VAR_SET_VALUE, .name = pstrdup(name),
	.args = list_make1(&argument)};

	AlterSystemSetConfigFile(&(AlterSystemStmt) {T_AlterSystemStmt, &change});
	for (int i = 0; i < lengthof(late_names); i++)
		if (strcmp(name, late_names[i]) == 0 && !late_values[i].is_published)
		{
			strlcpy(late_values[i].value, value, NAMEDATALEN);
			pg_write_barrier();
			late_values[i].is_published = true;
		}
}

void
settings_reload(void)
{
	Deadline	deadline = deadline_in_ms(RELOAD_TIMEOUT_MS);

	/* The postmaster reloads before it passes the signal on, so new processes have the values then. */
	ConfigReloadPending = false;
	(void) kill(PostmasterPid, SIGHUP);
	while (!ConfigReloadPending && wait_until(deadline, RELOAD_POLL_MS, WAIT_MEMBERSHIP))
		continue;
	ProcessConfigFile(PGC_SIGHUP);
}
