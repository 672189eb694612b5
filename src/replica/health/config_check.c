/*
 * config_check.c
 *	  Finds the problems in this node's configuration files and packages (ipc/status/node_problems.h),
 *	  and computes the digest that is compared with the leader's (ipc/status/config_digest.h).
 *
 * A problem's detail names settings and lines, never values: those can be secrets.
 *
 * Process: the check worker.  Locks: ACCESS SHARE on system catalogs.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "base/node/shmem.h"
#include "base/util/file_bytes.h"
#include "base/util/libraries.h"
#include "base/util/run_sql.h"
#include "base/util/wait.h"
#include "base/util/worker_step.h"
#include "ipc/status/config_digest.h"
#include "ipc/status/node_problems.h"
#include "log/markers/markers.h"
#include "replica/config/member_settings.h"
#include "replica/config/next_start.h"
#include "replica/health/archive_check.h"
#include "replica/health/config_check.h"
#include "replica/health/config_meaning.h"
#include "replica/health/findings.h"
#include "replica/health/stray_privileges.h"

#define STEP_TIMEOUT_MS 2000

static bool files_are_valid = false;
static Deadline next_check = 0;

/* What the files held at the start or the last reload.  Later edits are not in effect. */
static TimestampTz loaded_at = DT_NOBEGIN;
static ConfigDigest digest;
static char *login_rules = NULL;	/* as JSON, without the options: they can be secrets */

static SqlResult
query(const char *sql)
{
	return sql_execute(sql, (SqlOptions) {.flags = SQL_READ_ONLY});
}

/* ---- restarts ---- */

/* Values that are valid by themselves may not go together.  The reason is logged once. */
static bool
trial_start_fails(void)
{
	static bool has_failed = false;
	const char *why = next_start_try(next_start_settings(NIL));

	if (why != NULL && !has_failed)
		ereport(LOG,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("the server would not start with its changed settings"),
				 errdetail("A trial start failed: %s.", why)));
	has_failed = why != NULL;
	return has_failed;
}

/*
 * pg_file_settings has the same error for an invalid value as for one that needs a restart, but
 * reading it sets pending_restart for the latter.  So it is read first, by a statement of its own.
 */
static void
check_restart(void)
{
	SqlResult	found = query("SELECT FROM pg_file_settings WHERE error IS NOT NULL");
	const char *pending;
	const char *fault;

	if (found.row_count > 0)
		found = query(
			"SELECT string_agg(what, ', ') FILTER (WHERE is_pending),"
			"       string_agg(what, ', ') FILTER (WHERE NOT is_pending)"
			" FROM (SELECT coalesce(f.name, removed,"
			"                       regexp_replace(f.sourcefile, '.*/', '') || ' line ' || f.sourceline,"
			"                       'a configuration file') AS what,"
			"              removed IS NOT NULL OR s.pending_restart IS TRUE AS is_pending"
			"       FROM pg_file_settings f LEFT JOIN pg_settings s ON lower(s.name) = lower(f.name),"
			"            substring(f.error FROM '^parameter \"(.*)\" cannot be changed without') AS removed"
			"       WHERE f.error IS NOT NULL"
		/* The command line wins at the next start too. */
			"         AND (s.pending_restart AND s.source IN ('command line', 'override')) IS NOT TRUE"
		/* A start only warns of an extension's setting, and cannot look into the catalogs. */
			"         AND (s.pending_restart OR f.name IS NULL OR f.name !~*"
			"              '[.]|^(default_(text_search_config|table)|temp_tablespaces|transaction_)')) e");
	pending = sql_text(&found, 0, 0);
	fault = sql_text(&found, 0, 1);
	node_problem_set_or_clear(PROBLEM_RESTART_PENDING, pending);
	files_are_valid = false;
	if (fault == NULL)
	{
		/* A rule that has a type was parsed: its error only says that it cannot match. */
		found = query("SELECT 'pg_hba.conf line ' || min(line_number) FROM pg_hba_file_rules"
					  " WHERE error IS NOT NULL AND type IS NULL");
		fault = sql_text(&found, 0, 0);
	}

	/* A reload takes effect even if the trial fails or times out, so the digest must not depend on it. */
	files_are_valid = fault == NULL;
	if (files_are_valid && pending != NULL && trial_start_fails())
		fault = pending;
	node_problem_set_or_clear(PROBLEM_RESTART_WOULD_FAIL, fault);
}

static void
check_member_settings(void)
{
	node_problem_set_or_clear(PROBLEM_RESTART_WOULD_LEAVE, member_settings_find_wrong());
}

/* ---- the digest ---- */

static uint32
checksum_of(const char *text)
{
	return text == NULL ? 0 : crc_of((const uint8 *) text, strlen(text));
}

/*
 * Leaves out the rules that belong to the machine, to its standbys, or to the links between nodes.
 * Which those are changes with the members, without a reload.
 */
static uint32
checksum_of_login_rules(const char *conninfos)
{
	Oid			types[] = {TEXTOID, TEXTOID};
	Datum		values[2];
	SqlResult	rules;

	values[0] = CStringGetTextDatum(conninfos);
	values[1] = CStringGetTextDatum(login_rules);
	rules = sql_execute(
		"SELECT string_agg(concat_ws(' ', type, database, user_name, address, netmask, auth_method),"
		"                  ',' ORDER BY ordinality)"
		" FROM json_populate_recordset(NULL::pg_hba_file_rules, $2::json) WITH ORDINALITY"
		" WHERE type <> 'local' AND database <> '{replication}'"
		"   AND address !~ '^(127[.].*|::1|localhost|samehost)$'"
		"   AND address <> ALL (regexp_split_to_array($1, '[ =,''@/]+'))"
		"   AND NOT user_name <@ ARRAY(SELECT pg_get_userbyid(member)::text FROM pg_auth_members"
		"                              WHERE roleid = to_regrole('quorum_peer')"
		"                              UNION ALL SELECT '+quorum_peer')",
		(SqlOptions) {.flags = SQL_READ_ONLY, .parameters = {2, types, values}});
	return checksum_of(sql_text(&rules, 0, 0));
}

static void
read_files(void)
{
	SqlResult	rules = query("SELECT coalesce(jsonb_agg(to_jsonb(r) - 'options'), '[]')"
							  " FROM pg_hba_file_rules r");
	char	   *old_rules = login_rules;

	login_rules = MemoryContextStrdup(TopMemoryContext, sql_text(&rules, 0, 0));
	if (old_rules != NULL)
		pfree(old_rules);
	for (int i = 0; i < digest_item_count; i++)
	{
		const DigestItem *item = &digest_items[i];

		/* As SHOW has it: the variable of max_prepared_transactions includes our own places. */
		if (item->kind == PROBLEM_LIMIT_IS_LOWER)
			digest.values[i] = (uint32) pg_strtoint32(GetConfigOptionByName(item->name, NULL, false)) /
				config_digest_limit_unit(item->name);
		else if (strcmp(item->name, "TimeZone") == 0)
			digest.values[i] = time_zone_checksum();
	}
	settings_digest_fill(&digest.meaning);
	digest.count = digest.meaning.count = digest_item_count;
	loaded_at = PgReloadTime;
}

static void
publish_digest(void)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	char	   *conninfos = "";

	shmem_get_status(status);
	for (int i = 0; i < status->member_count; i++)
		conninfos = psprintf("%s %s", conninfos, status->members[i].conninfo);
	digest.values[DIGEST_LOGIN_RULES] = checksum_of_login_rules(conninfos);
	if (!rules_digest_fill(&digest.meaning, login_rules, conninfos))
		digest.meaning.values[DIGEST_LOGIN_RULES] = digest.values[DIGEST_LOGIN_RULES];
	config_digest_publish(&digest);
}

/* ---- packages ---- */

void
config_check_packages(void)
{
	const char *missing = NULL;
	SqlResult	found = query("SELECT DISTINCT p.probin, e.extname FROM pg_extension e"
							  " JOIN pg_depend d ON d.refclassid = e.tableoid AND d.refobjid = e.oid"
							  " JOIN pg_proc p ON d.classid = p.tableoid AND d.objid = p.oid"
							  " WHERE d.deptype = 'e' AND p.probin IS NOT NULL ORDER BY 2, 1");

	for (uint64 i = 0; i < found.row_count && missing == NULL; i++)
		if (!library_exists(sql_text(&found, i, 0)))
			missing = psprintf("the library of extension \"%s\" is not installed",
							   sql_text(&found, i, 1));
	found = query("SELECT DISTINCT plugin FROM pg_replication_slots"
				  " WHERE database = current_database() AND NOT temporary AND plugin <> ''"
				  " AND confirmed_flush_lsn IS NOT NULL AND slot_name <> '" ANCHOR_SLOT_NAME "'");
	for (uint64 i = 0; i < found.row_count && missing == NULL; i++)
		missing = output_plugin_problem(sql_text(&found, i, 0));
	finding_set(FINDING_PACKAGE_MISSING, missing);
}

/* A step that fails leaves its last result in place. */
static void
try_step(void (*step) (void))
{
	ErrorData  *error = worker_try_in_transaction(step, STEP_TIMEOUT_MS);

	if (error != NULL)
		ereport(DEBUG1, (errmsg_internal("could not check the configuration: %s", error->message)));
}

void
config_check_note_reload(void)
{
	next_check = 0;
}

long
config_check_run(void)
{
	if (shmem_node_id() == 0)
		return DIGEST_INTERVAL_MS;
	if (!deadline_has_passed(next_check))
		return ms_until(next_check);
	next_check = deadline_in_ms(DIGEST_INTERVAL_MS);
	try_step(check_restart);
	try_step(check_member_settings);
	if (files_are_valid && loaded_at != PgReloadTime)
		try_step(read_files);
	if (loaded_at == PgReloadTime)
		try_step(publish_digest);
	try_step(config_check_packages);
	try_step(stray_privileges_find);
	try_step(archive_check_run);
	return DIGEST_INTERVAL_MS;
}
