/*
 * config_files.c
 *	  Brings this node's configuration files in line with quorum.config_item; see stored_config.h.
 *
 * A stored setting goes into postgresql.auto.conf, once for each change.  The same file lists the
 * changes that it has received, so one rename records both, and a base backup carries both.  A later
 * local value therefore stays, and is reported: that is how a node that does not start is cured.
 *
 * For an overridable setting, such as work_mem, the stored value is only a default.  A local value is
 * not reported, and outlasts later changes too.
 *
 * Process: the check worker.  Locks: AutoFileLock, as ALTER SYSTEM.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/timestamp.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/service_tables.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/file_bytes.h"
#include "base/util/run_sql.h"
#include "base/util/wait.h"
#include "base/util/worker_step.h"
#include "ipc/services/service_changes.h"
#include "ipc/status/config_digest.h"
#include "ipc/status/node_problems.h"
#include "replica/config/next_start.h"
#include "replica/config/setting_meaning.h"
#include "replica/config/stored_config.h"
#include "tables/definitions/table_definition.h"

#define RECEIVED_SETTING "quorumctl.stored_changes"	/* each change_id, between commas */
#define DEFAULT_PREFIX "quorumctl.default_"	/* see write_setting(); settings.py has it too */
#define INTERVAL_MS 2000
#define UNUSED_INTERVAL_MS 5000	/* while the cluster stores nothing */
#define EDITOR_INTERVAL_MS 500	/* while somebody edits pg_hba.conf */
#define STEP_TIMEOUT_MS 10000

/* The state of one pass, in the worker's memory context for that pass. */
static struct
{
	MemoryContext context;
	List	   *settings;
	List	   *rules;
	List	   *lines;			/* ConfigVariables of postgresql.auto.conf */
	ConfigItem *item;			/* the setting that is being checked */
	List	   *valid;			/* settings that have passed the check */
	StringInfoData received;
	StringInfoData differing;	/* names for the problem's detail */
	ErrorData  *error;			/* the first */
	bool		needs_reload;
}			pass;

static uint32 changes_seen = 0;

const ConfigItem *
config_item_find(List *settings, const char *name)
{
	for (int i = list_length(settings) - 1; i >= 0; i--)
		if (pg_strcasecmp(((ConfigItem *) list_nth(settings, i))->name, name) == 0)
			return list_nth(settings, i);
	return NULL;
}

void
stored_config_check_owner(void)
{
	if (!superuser_arg(owner_of_relation(service_table_relid(SERVICE_CONFIG))))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("table quorum.config_item does not belong to a superuser"),
				 errdetail("Its owner could take control of every node."),
				 errhint("Set quorum.ddl to \"local\", and change its owner on this node.")));
}

List *
stored_config_read(const char *kind)
{
	List	   *items = NIL;
	SqlResult	rows;
	int			level;

	if (!service_table_is_replicated(SERVICE_CONFIG) || !database_is_replicated())
		return NIL;
	stored_config_check_owner();
	level = NewGUCNestLevel();
	(void) set_config_option("quorum.read_consistency", "local", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	rows = sql_execute(psprintf("SELECT name, value, change_id FROM quorum.config_item"
								" WHERE kind = '%s' ORDER BY name", kind),
					   (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT});
	AtEOXact_GUC(true, level);
	for (uint64 i = 0; i < rows.row_count; i++)
	{
		ConfigItem *item = palloc(sizeof(ConfigItem));

		*item = (ConfigItem) {sql_text(&rows, i, 0), sql_text(&rows, i, 1), sql_text(&rows, i, 2)};
		if (strcmp(kind, CONFIG_SETTING) != 0 || !setting_was_removed(item->name))
			items = lappend(items, item);
	}
	return items;
}

/* ---- postgresql.auto.conf ---- */

static void
read_lines(void)
{
	ConfigVariable *head = NULL;
	ConfigVariable *tail = NULL;

	MemoryContextSwitchTo(pass.context);
	(void) ParseConfigFile(PG_AUTOCONF_FILENAME, false, NULL, 0, 0, ERROR, &head, &tail);
	for (pass.lines = NIL; head != NULL; head = head->next)
		if (head->name != NULL)
			pass.lines = lappend(pass.lines, head);
}

/* Of several lines for one setting, the last counts. */
static const char *
value_in_file(const char *name)
{
	const char *value = NULL;
	ListCell   *cell;

	foreach(cell, pass.lines)
		if (pg_strcasecmp(((ConfigVariable *) lfirst(cell))->name, name) == 0)
			value = ((ConfigVariable *) lfirst(cell))->value;
	return value;
}

static void
set_line(const char *name, const char *value)
{
	ConfigVariable *line = palloc0(sizeof(ConfigVariable));
	ListCell   *cell;

	foreach(cell, pass.lines)
		if (pg_strcasecmp(((ConfigVariable *) lfirst(cell))->name, name) == 0)
			pass.lines = foreach_delete_current(pass.lines, cell);
	if (value == NULL)
		return;
	line->name = pstrdup(name);
	line->value = pstrdup(value);
	pass.lines = lappend(pass.lines, line);
}

static void
write_lines(void)
{
	StringInfoData text;
	ListCell   *cell;

	initStringInfo(&text);
	appendStringInfoString(&text, "# ALTER SYSTEM and pg_quorum rewrite this file.\n");
	foreach(cell, pass.lines)
	{
		const ConfigVariable *line = lfirst(cell);

		append_setting_line(&text, line->name, line->value);
	}
	file_replace(PG_AUTOCONF_FILENAME, PG_AUTOCONF_FILENAME ".tmp", &text);
}

static bool
is_listed(const ConfigItem *item, const char *received)
{
	return received != NULL && strstr(received, psprintf(",%s,", item->change_id)) != NULL;
}

static bool
was_received(const ConfigItem *item)
{
	return is_listed(item, value_in_file(RECEIVED_SETTING));
}

List *
stored_config_unwritten(void)
{
	const char *received = next_start_value(next_start_settings(NIL), RECEIVED_SETTING);
	List	   *items = NIL;
	ListCell   *cell;

	foreach(cell, stored_config_read(CONFIG_SETTING))
		if (!is_listed(lfirst(cell), received) && setting_can_be_stored(lfirst(cell)))
			items = lappend(items, lfirst(cell));
	return items;
}

static bool
needs_restart(const char *name)
{
	return sql_execute(psprintf("SELECT FROM pg_settings WHERE lower(name) = %s"
								" AND context = 'postmaster'", quote_literal_cstr(name)),
					   (SqlOptions) {.flags = SQL_READ_ONLY}).row_count > 0;
}

/* ---- the steps of a pass ---- */

static void
note_difference(const char *name)
{
	appendStringInfo(&pass.differing, "%s%s", pass.differing.len > 0 ? ", " : "", name);
}

static void
read_items(void)
{
	MemoryContextSwitchTo(pass.context);
	pass.settings = stored_config_read(CONFIG_SETTING);
	pass.rules = stored_config_read(CONFIG_LOGIN_RULE);
}

static void
apply_rules(void)
{
	ListCell   *cell;

	pass.needs_reload = login_rules_write(pass.rules);
	foreach(cell, pass.rules)
		appendStringInfo(&pass.received, "%s,", ((ConfigItem *) lfirst(cell))->change_id);
}

/* The search compares all pairs of rules, so it is repeated only after a reload. */
static void
find_hidden_rule(void)
{
	static TimestampTz searched_at = 0;
	static char hidden[PROBLEM_DETAIL_BYTES];

	if (searched_at != PgReloadTime)
	{
		const char *found = login_rules_find_hidden(pass.rules);

		strlcpy(hidden, found != NULL ? found : "", sizeof(hidden));
		searched_at = PgReloadTime;
	}
	if (hidden[0] != '\0')
		note_difference(hidden);
}

/*
 * A cluster that stores no rules changes no file.  If it comes from a backup that is older than its
 * first rule, the block in the file admits clients that quorum.configuration does not show.
 */
static void
find_foreign_rules(void)
{
	if (database_is_replicated() && login_rules_are_foreign())
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("pg_hba.conf has a block of login rules that the restored cluster does not store")));
}

/*
 * A value that needs another one, which comes later in the order of names, fails in this pass and
 * succeeds in the next.  So the file never has a combination with which the server does not start.
 *
 * After ALTER SYSTEM RESET the stored value returns.  But not one that is read at the start: its line
 * may have been deleted because the server did not start with it.
 */
static void
check_item(void)
{
	ConfigItem *item = pass.item;

	MemoryContextSwitchTo(pass.context);
	if (was_received(item) && needs_restart(item->name))
		return;
	check_stored_setting(item);
	(void) check_next_start(item, pass.valid, ERROR);
	pass.valid = lappend(pass.valid, item);
}

static bool
is_missing(const ConfigItem *item)
{
	return !was_received(item) || (item->value != NULL && value_in_file(item->name) == NULL);
}

static char *
checksum_text(const char *value)
{
	return psprintf("%08x", value != NULL ? crc_of(value, strlen(value)) : 0);
}

/*
 * A second line has the checksum of the last default that this node has received.  A value that does not
 * match it was set here since then, and stays.  The first default replaces any value, because that may
 * come from the node that this one was cloned from, or from "quorumctl config" of release 1.3.
 */
static void
write_setting(const ConfigItem *item)
{
	bool		is_overridden = false;

	if (setting_is_overridable(item->name))
	{
		const char *dot = strchr(item->name, '.');
		char	   *note = psprintf(DEFAULT_PREFIX "%s", dot != NULL ? dot + 1 : item->name);
		const char *last_default = value_in_file(note);
		const char *own = value_in_file(item->name);

		is_overridden = own != NULL && last_default != NULL && strcmp(checksum_text(own), last_default) != 0;
		set_line(note, checksum_text(item->value));
	}
	if (!is_overridden)
		set_line(item->name, item->value);
}

static void
apply_settings(void)
{
	bool		is_changed = false;
	const char *old_received;
	ListCell   *cell;

	LWLockAcquire(AutoFileLock, LW_EXCLUSIVE);
	read_lines();
	foreach(cell, pass.settings)
	{
		const ConfigItem *item = lfirst(cell);
		bool		is_due = list_member_ptr(pass.valid, item) && is_missing(item);

		if (is_due)
			write_setting(item);
		if (is_due || was_received(item))
			appendStringInfo(&pass.received, "%s,", item->change_id);
		is_changed |= is_due;
	}
	old_received = value_in_file(RECEIVED_SETTING);
	if (is_changed || old_received == NULL || strcmp(old_received, pass.received.data) != 0)
	{
		set_line(RECEIVED_SETTING, pass.received.data);
		write_lines();
		pass.needs_reload = true;
	}
	LWLockRelease(AutoFileLock);
}

/* Reports the setting unless the node's own value means the same as the stored one. */
static void
compare_with_stored(const ConfigItem *item, List *options)
{
	const ConfigItem *option = config_item_find(options, item->name);
	const char *own = option != NULL ? option->value : value_in_file(item->name);
	const char *shown_own;
	const char *shown_stored;

	if (own == NULL)
		own = next_start_value(next_start_settings(NIL), item->name);
	if (own != NULL && (strcmp(own, item->value) == 0 ||
						setting_meaning(item->name, own) == setting_meaning(item->name, item->value)))
		return;
	shown_own = own != NULL ? setting_for_display(item->name, own) : NULL;
	shown_stored = setting_for_display(item->name, item->value);
	note_difference(shown_own == NULL || shown_stored == NULL ? item->name :
					psprintf("%s = %s%s (stored: %s)", item->name, shown_own,
							 option != NULL ? " on the command line" : "", shown_stored));
}

static void
find_differences(void)
{
	List	   *options = command_line_settings();
	ListCell   *cell;

	foreach(cell, pass.settings)
	{
		const ConfigItem *item = lfirst(cell);

		if (!was_received(item))
			note_difference(item->name);
		else if (item->value != NULL && !setting_is_overridable(item->name))
			compare_with_stored(item, options);
	}
}

static bool
try_step(void (*step) (void))
{
	ErrorData  *error = worker_try_in_transaction(step, STEP_TIMEOUT_MS);

	MemoryContextSwitchTo(pass.context);
	if (pass.error == NULL)
		pass.error = error;
	return error == NULL;
}

static void
apply_all(void)
{
	static bool is_first = true;
	ListCell   *cell;

	if (pass.rules != NIL && !try_step(apply_rules))
		note_difference("pg_hba.conf");
	else if (pass.rules != NIL && !pass.needs_reload)
		(void) try_step(find_hidden_rule);
	(void) try_step(read_lines);
	foreach(cell, pass.settings)
	{
		pass.item = lfirst(cell);
		if (is_missing(pass.item))
			(void) try_step(check_item);
	}
	if (!try_step(apply_settings))
		note_difference(PG_AUTOCONF_FILENAME);
	else
	{
		const char *loaded = GetConfigOption(RECEIVED_SETTING, true, false);

		/* An earlier worker may have died before its reload.  Crash recovery reads no files. */
		pass.needs_reload |= is_first && (loaded == NULL || strcmp(loaded, pass.received.data) != 0);
		is_first = false;
		(void) try_step(find_differences);
	}
	if (pass.needs_reload)
		(void) kill(PostmasterPid, SIGHUP);
}

bool
stored_config_has_changed(void)
{
	return changes_seen != service_changes_of_config();
}

long
stored_config_apply(void)
{
	static TimestampTz reloaded_at = 0;
	static Deadline due = 0;
	static uint32 logged = 0;
	uint32		checksum;
	NodeIdentity identity;

	if (reloaded_at == PgReloadTime && !deadline_has_passed(due) && !stored_config_has_changed())
		return ms_until(due);
	changes_seen = service_changes_of_config();
	due = deadline_in_ms(INTERVAL_MS);
	reloaded_at = PgReloadTime;
	memset(&pass, 0, sizeof(pass));
	pass.context = CurrentMemoryContext;
	initStringInfo(&pass.differing);
	initStringInfo(&pass.received);
	appendStringInfoChar(&pass.received, ',');

	if (shmem_node_id() != 0 && !try_step(read_items))
	{
		/* A resync may have locked the table.  The last result then stays. */
		if (pass.error->sqlerrcode != ERRCODE_INSUFFICIENT_PRIVILEGE)
			return INTERVAL_MS;
		note_difference("the owner of quorum.config_item");
	}
	else if (pass.rules != NIL && login_rules_are_being_edited())
	{
		changes_seen--;			/* still to be done, also before a long table check */
		return EDITOR_INTERVAL_MS;
	}
	else if (pass.settings != NIL || pass.rules != NIL)
		apply_all();
	else
		due = deadline_in_ms(UNUSED_INTERVAL_MS);
	shmem_get_identity(&identity);
	if (pass.rules == NIL && identity.generation.number > 0 && !identity.is_witness &&
		!try_step(find_foreign_rules))
		note_difference("pg_hba.conf");
	if (pass.differing.len > 0)
		node_problem_set(PROBLEM_STORED_CONFIG_DIFFERS, pass.differing.data);
	else
		node_problem_clear(PROBLEM_STORED_CONFIG_DIFFERS);

	/* The reason may quote a value, so it goes only to the server log, and only once. */
	checksum = pass.error == NULL ? 0 : crc_of(pass.error->message, strlen(pass.error->message));
	if (pass.error != NULL && checksum != logged)
		ereport(LOG,
				(errcode(pass.error->sqlerrcode),
				 errmsg("could not apply the stored configuration: %s", pass.error->message),
				 pass.error->detail != NULL ? errdetail_internal("%s", pass.error->detail) : 0));
	logged = checksum;
	return ms_until(due);
}
