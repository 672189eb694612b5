/*
 * archive_check.c
 *	  See archive_check.h.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "utils/guc.h"

#include "base/node/shmem.h"
#include "base/util/run_sql.h"
#include "ipc/status/node_problems.h"
#include "replica/health/archive_check.h"

/* It holds a node's name, so that it means nothing in a clone.  See quorumctl/node/settings.py. */
#define STOPPED_SETTING "quorumctl.archiving_stopped"

static const char *
why_turned_off(void)
{
	const char *node_name = GetConfigOption(STOPPED_SETTING, true, false);
	NodeIdentity identity;

	shmem_get_identity(&identity);
	if (node_name == NULL || identity.is_witness || strcmp(node_name, identity.node_name) != 0)
		return NULL;
	return "archive_mode has been off since a rebuild or restore";
}

/* A failure that the archiver's own retries cure is not reported, and neither is a mere backlog. */
static const char *
why_failing(void)
{
	SqlResult	found = sql_execute(
		"SELECT 'the archiver fails for ' || last_failed_wal FROM pg_stat_archiver"
		" WHERE last_failed_time > coalesce(last_archived_time, '-infinity')"
		"   AND EXISTS (SELECT FROM pg_ls_archive_statusdir()"
		"               WHERE name LIKE '%.ready' AND modification < now() - interval '1 min')",
		(SqlOptions) {.flags = SQL_READ_ONLY});

	return found.row_count > 0 ? sql_text(&found, 0, 0) : NULL;
}

void
archive_check_run(void)
{
	node_problem_set_or_clear(PROBLEM_NOT_ARCHIVING, XLogArchivingActive() ? why_failing() : why_turned_off());
}
