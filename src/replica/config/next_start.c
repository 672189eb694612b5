/*
 * next_start.c
 *	  See next_start.h.
 *
 * PostgreSQL compares settings with each other only when it starts, and so do the libraries that it
 * loads.  We do not repeat their rules, but ask "postgres -C shared_memory_size".  That goes through
 * a start up to the allocation of shared memory: it checks the settings, loads the libraries and the
 * certificate, and adds up their requests.  It also locks the data directory, so it gets a temporary
 * one, which holds only the settings, PG_VERSION and a copy of the control file.
 *
 * Must never change this server's settings or files.  Locks: ControlFileLock, for that copy.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "catalog/pg_control.h"
#include "common/file_utils.h"
#include "common/string.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "base/util/file_bytes.h"
#include "base/util/run_sql.h"
#include "replica/config/next_start.h"
#include "replica/config/stored_config.h"

/* Backups skip this directory, and a restart empties it. */
#define TEMPORARY_DIRECTORY "base/" PG_TEMP_FILES_DIR

#define CONTROL_FILE "global/pg_control"
#define MEGABYTE (INT64CONST(1024) * 1024)

/* ---- the settings ---- */

static List *
with_setting(List *settings, const char *name, const char *value)
{
	ConfigItem *item = palloc(sizeof(ConfigItem));

	*item = (ConfigItem) {name, value};
	return lappend(settings, item);
}

static List *
without_setting(List *settings, const char *name)
{
	ListCell   *cell;

	foreach(cell, settings)
		if (pg_strcasecmp(((ConfigItem *) lfirst(cell))->name, name) == 0)
			settings = foreach_delete_current(settings, cell);
	return settings;
}

/* Skips the lines with a syntax error, which the problem restart_would_fail reports. */
static List *
settings_in_file(const char *path)
{
	ConfigVariable *head = NULL;
	ConfigVariable *tail = NULL;
	List	   *settings = NIL;

	(void) ParseConfigFile(path, false, NULL, 0, 0, DEBUG3, &head, &tail);
	for (; head != NULL; head = head->next)
		if (head->name != NULL)
			settings = with_setting(settings, head->name, head->value);
	return settings;
}

static SqlResult
query(const char *sql)
{
	return sql_execute(sql, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_READ_ONLY});
}

List *
next_start_settings(List *changes)
{
	SqlResult	options = query("SELECT name, reset_val FROM pg_settings WHERE source = 'command line'");
	List	   *settings = settings_in_file(PG_AUTOCONF_FILENAME);
	ListCell   *cell;

	foreach(cell, changes)
	{
		const ConfigItem *change = lfirst(cell);

		settings = without_setting(settings, change->name);
		if (change->value != NULL)
			settings = with_setting(settings, change->name, change->value);
	}
	settings = list_concat(settings_in_file(ConfigFileName), settings);
	for (uint64 i = 0; i < options.row_count; i++)
		settings = with_setting(settings, sql_text(&options, i, 0), sql_text(&options, i, 1));
	return settings;
}

const char *
next_start_value(List *settings, const char *name)
{
	const ConfigItem *item = config_item_find(settings, name);
	SqlResult	found;

	if (item != NULL)
		return item->value;
	found = query(psprintf("SELECT boot_val FROM pg_settings WHERE lower(name) = lower(%s)",
						   quote_literal_cstr(name)));
	return sql_text(&found, 0, 0);
}

int
next_start_number(List *settings, const char *name)
{
	const char *value = next_start_value(settings, name);
	int			number;
	bool		is_on;

	if (value == NULL)
		return 0;
	if (parse_int(value, &number, GetConfigOptionFlags(name, true), NULL))
		return number;
	return parse_bool(value, &is_on) && is_on;
}

void
append_setting_line(StringInfo text, const char *name, const char *value)
{
	appendStringInfo(text, "%s = '", name);
	for (const char *c = value; *c != '\0'; c++)
	{
		if (*c == '\'' || *c == '\\' || *c == '\n')
			appendStringInfoChar(text, *c == '\'' ? '\'' : '\\');
		appendStringInfoChar(text, *c == '\n' ? 'n' : *c);
	}
	appendStringInfoString(text, "'\n");
}

/* ---- the trial ---- */

/* Adapts the settings to a start in another directory, with nobody at the terminal. */
static List *
settings_for_trial(List *settings)
{
	static const char *const paths[] = {
		"ssl_ca_file", "ssl_cert_file", "ssl_crl_dir", "ssl_crl_file", "ssl_dh_params_file", "ssl_key_file"
	};
	List	   *trial = without_setting(without_setting(list_copy(settings), "data_directory"), "config_file");

	for (int i = 0; i < lengthof(paths); i++)
	{
		const char *path = next_start_value(settings, paths[i]);

		if (path != NULL && path[0] != '\0' && !is_absolute_path(path))
			trial = with_setting(trial, paths[i], psprintf("%s/%s", DataDir, path));
	}

	/* Such a command may wait for a person to type the passphrase. */
	if (next_start_value(settings, "ssl_passphrase_command")[0] != '\0' &&
		!next_start_number(settings, "ssl_passphrase_command_supports_reload"))
		trial = with_setting(trial, "ssl", "off");
	trial = with_setting(trial, "fsync", "off");
	trial = with_setting(trial, "log_destination", "stderr");
	trial = with_setting(trial, "log_error_verbosity", "terse");
	trial = with_setting(trial, "log_line_prefix", "");
	return with_setting(trial, "log_min_messages", "fatal");
}

static bool
create_directory(const char *path)
{
	return MakePGDirectory(path) == 0 || errno == EEXIST;
}

static bool
create_file(const char *directory, const char *name, const StringInfoData *content)
{
	FILE	   *file = AllocateFile(psprintf("%s/%s", directory, name), PG_BINARY_W);
	bool		is_written;

	if (file == NULL)
		return false;
	is_written = fwrite(content->data, 1, content->len, file) == content->len;
	return FreeFile(file) == 0 && is_written;
}

static void
remove_directory(const char *path)
{
	if (access(path, F_OK) == 0)
		(void) rmtree(path, true);
}

/* Returns false, with errno set, in place of an error: a full disk must not block every change. */
static bool
fill_directory(const char *directory, List *settings)
{
	StringInfoData version;
	StringInfoData control;
	StringInfoData text;
	bool		are_read;
	ListCell   *cell;

	initStringInfo(&text);
	foreach(cell, settings)
		append_setting_line(&text, ((ConfigItem *) lfirst(cell))->name, ((ConfigItem *) lfirst(cell))->value);
	remove_directory(directory);	/* left by an earlier process with this PID */

	LWLockAcquire(ControlFileLock, LW_SHARED);
	are_read = file_read(CONTROL_FILE, PG_CONTROL_FILE_SIZE, &control) && file_read("PG_VERSION", BLCKSZ, &version);
	LWLockRelease(ControlFileLock);

	return are_read && create_directory(TEMPORARY_DIRECTORY) && create_directory(directory) &&
		create_directory(psprintf("%s/global", directory)) && create_file(directory, CONTROL_FILE, &control) &&
		create_file(directory, "PG_VERSION", &version) && create_file(directory, "postgresql.conf", &text);
}

/* Returns whether the server got through.  Its last line is then the size, and otherwise the reason. */
static bool
run_server(const char *directory, StringInfo last_line)
{
	StringInfoData command;
	StringInfoData line;
	FILE	   *output;
	int			status;

	initStringInfo(&command);
	appendStringInfoChar(&command, '\'');
	for (const char *c = my_exec_path; *c != '\0'; c++)
		appendStringInfoString(&command, *c == '\'' ? "'\\''" : (char[]) {*c, '\0'});
	appendStringInfo(&command, "' -C shared_memory_size -D %s </dev/null 2>&1", directory);

	output = OpenPipeStream(command.data, PG_BINARY_R);
	if (output == NULL)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not run \"%s\": %m", my_exec_path)));
	initStringInfo(&line);
	while (pg_get_line_buf(output, &line))
	{
		resetStringInfo(last_line);
		appendBinaryStringInfo(last_line, line.data, pg_strip_crlf(line.data));
	}
	status = ClosePipeStream(output);
	CHECK_FOR_INTERRUPTS();		/* a cancel also ends the child, which is no verdict */
	if (status != 0 && last_line->len == 0)
		appendStringInfoString(last_line, wait_result_to_str(status));
	return status == 0;
}

/* The number after the label in a file of the kernel, or -1. */
static int64
kernel_number(const char *path, const char *label)
{
	StringInfoData text;
	const char *found;
	long long	number;

	if (access(path, R_OK) != 0 || !file_read(path, BLCKSZ, &text) ||
		(found = strstr(text.data, label)) == NULL || sscanf(found + strlen(label), "%lld", &number) != 1)
		return -1;
	return number;
}

/* The trial cannot allocate the memory, because the running server holds its own. */
static char *
why_memory_is_short(List *settings, int64 needed_mb)
{
	int64		huge_kb = kernel_number("/proc/meminfo", "Hugetlb:");
	int64		group_bytes = kernel_number("/sys/fs/cgroup/memory.max", "");
	int64		available_mb = (int64) sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE) / MEGABYTE;
	int			running_mb = pg_strtoint32(GetConfigOption("shared_memory_size", false, false));
	bool		needs_huge_pages;

	if (parse_bool(next_start_value(settings, "huge_pages"), &needs_huge_pages) && needs_huge_pages &&
		huge_kb >= 0 && needed_mb > huge_kb / 1024)
		return psprintf("it needs %lld MB of huge pages, and the machine has %lld MB",
						(long long) needed_mb, (long long) huge_kb / 1024);

	/* A container's limit does not count huge pages. */
	if (group_bytes >= 0)
		available_mb = Min(available_mb, group_bytes / MEGABYTE + Max(huge_kb, 0) / 1024);

	/* The size that the server runs with is known to work, if only by swapping. */
	if (needed_mb > available_mb && needed_mb > running_mb)
		return psprintf("it needs %lld MB of shared memory, and the machine has %lld MB of memory",
						(long long) needed_mb, (long long) available_mb);
	return NULL;
}

char *
next_start_try(List *settings)
{
	char	   *directory = psprintf(TEMPORARY_DIRECTORY "/" PG_TEMP_FILE_PREFIX "_quorum_trial%d", MyProcPid);
	StringInfo	answer = makeStringInfo();
	volatile bool has_started = false;

	PG_TRY();
	{
		if (fill_directory(directory, settings_for_trial(settings)))
			has_started = run_server(directory, answer);
		else
			appendStringInfo(answer, "could not write to directory \"%s\": %m", directory);
	}
	PG_FINALLY();
	{
		remove_directory(directory);
	}
	PG_END_TRY();
	if (has_started)
		return why_memory_is_short(settings, strtoi64(answer->data, NULL, 10));

	/* The message is in the encoding of no database. */
	for (char *c = answer->data; *c != '\0'; c++)
		if (IS_HIGHBIT_SET(*c))
			*c = '?';
	return answer->data;
}
