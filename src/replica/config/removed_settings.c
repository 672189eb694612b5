/*
 * removed_settings.c
 *	  See removed_settings.h.
 *
 * Must never take a setting from a member that still runs the previous release.  The file belongs to
 * this server alone, but the rows and privileges may be replicated, so they wait for the log format.
 *
 * Locks: none for the file, since no other process exists yet.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/identity.h"
#include "base/node/log_format.h"
#include "base/util/file_bytes.h"
#include "base/util/run_sql.h"
#include "base/util/worker_step.h"
#include "replica/config/removed_settings.h"
#include "replica/config/stored_config.h"
#include "schema/databases/database_job.h"
#include "transaction/sessions/writer.h"

#define WANTS_VOTE "quorumctl.wants_vote"
#define SLOT_TIMEOUT_MS 1000

/* ALTER SYSTEM and quorumctl both begin a line with the name, and escape line breaks in the value. */
static void
rewrite_file(void)
{
	StringInfoData old;
	StringInfoData kept;
	int			length;

	if (!file_read(PG_AUTOCONF_FILENAME, MaxAllocSize / 4, &old))
		return;
	initStringInfo(&kept);
	for (const char *line = old.data; *line != '\0'; line += length)
	{
		char	   *name = pnstrdup(line, strcspn(line, " \t=\n"));

		length = (int) strcspn(line, "\n");
		length += line[length] == '\n';

		/* Release 1.5 kept a learner's wish to vote here.  A copy of its files has no identity. */
		if (strncmp(line, WANTS_VOTE " = 'on'", strlen(WANTS_VOTE " = 'on'")) == 0 && identity_exists())
			identity_note_wants_vote();
		if (setting_was_removed(name) || strcmp(name, WANTS_VOTE) == 0)
			ereport(LOG,
					(errmsg("removing obsolete setting \"%s\" from \"%s\"", name, PG_AUTOCONF_FILENAME)));
		else
			appendBinaryStringInfo(&kept, line, length);
	}
	if (strcmp(kept.data, old.data) != 0)
		file_replace(PG_AUTOCONF_FILENAME, PG_AUTOCONF_FILENAME ".tmp", &kept);
}

void
removed_settings_clean_file(void)
{
	MemoryContext context = CurrentMemoryContext;

	/* A full disk is no reason not to start.  The next start tries again. */
	PG_TRY();
	{
		rewrite_file();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		EmitErrorReport();
		FlushErrorState();
	}
	PG_END_TRY();
}

static SqlResult
execute(const char *sql)
{
	return sql_execute(sql, (SqlOptions) {.flags = SQL_AS_SUPERUSER});
}

/* Adds nothing if there is nothing to delete, so that most clusters get no log entry. */
static void
add_deletions(StringInfo script, const char *name)
{
	char	   *rows = psprintf("quorum.config_item WHERE kind = '" CONFIG_SETTING "' AND name = '%s'", name);
	SqlResult	grantees = execute(psprintf(
		"SELECT string_agg(DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, ', ')"
		" FROM pg_parameter_acl, aclexplode(paracl) WHERE parname = '%s' AND grantee <> grantor", name));

	if (sql_text(&grantees, 0, 0) != NULL)
		appendStringInfo(script, "REVOKE ALL ON PARAMETER %s FROM %s CASCADE;", name, sql_text(&grantees, 0, 0));
	if (database_is_replicated())
	{
		stored_config_check_owner();
		if (execute(psprintf("SELECT FROM %s", rows)).row_count > 0)
			appendStringInfo(script, "DELETE FROM %s;", rows);
	}
}

static void
commit_script(void)
{
	writer_act_as_client();
	worker_begin_transaction();
	(void) execute(database_job_argument);
	worker_commit_transaction();
}

/* The check worker itself cannot write to a replicated database in single-primary mode. */
static void
run_on_all_nodes(const StringInfoData *script)
{
	const ErrorData *error = database_job_run(&(DatabaseJob) {
		.function = commit_script,
		.argument = script->data,
		.argument_size = (Size) script->len + 1,
		.slot_timeout_ms = SLOT_TIMEOUT_MS
	});

	if (error != NULL)
		ereport(ERROR,
				(errcode(error->sqlerrcode),
				 errmsg("could not delete obsolete settings: %s", error->message),
				 errdetail("The node will try again.")));
}

void
removed_settings_clean_catalogs(void)
{
	static bool is_done = false;
	StringInfoData script;
	bool		is_clean;

	if (is_done || log_format_in_force() < LOG_FORMAT_REMOVED_SETTINGS)
		return;
	StartTransactionCommand();
	XactReadOnly = false;		/* an independent server's privileges are local, also on a follower */
	PushActiveSnapshot(GetTransactionSnapshot());
	initStringInfo(&script);
	for (const char *const *name = removed_settings; *name != NULL; name++)
		add_deletions(&script, *name);
	is_clean = script.len == 0;
	if (!is_clean && !database_is_replicated())
		(void) execute(script.data);
	else if (!is_clean && execute("SELECT WHERE quorum.is_writer()").row_count > 0)
		run_on_all_nodes(&script);
	worker_commit_transaction();
	is_done = is_clean;
}
