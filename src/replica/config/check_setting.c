/*
 * check_setting.c
 *	  quorum.check_setting(): would this server accept a value, and start again with it?
 *
 * ALTER SYSTEM checks a value only as it writes it, and does not look for the files that it names.
 * quorumctl calls this on every node before it changes a setting on any.
 *
 * Process: client backends and the check worker.  Must never change a setting or load a library.
 * Locks: none.
 */
#include "postgres.h"

#include <fnmatch.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/varlena.h"

#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/run_sql.h"
#include "ipc/config_digest.h"
#include "replica/config/stored_config.h"

#define PLUGINS "$libdir/plugins/"

PG_FUNCTION_INFO_V1(quorum_check_setting);

static const char *const library_settings[] = {
	"shared_preload_libraries", "session_preload_libraries", "local_preload_libraries",
	"archive_library", NULL
};

static const char *const file_settings[] = {
	"hba_file", "ssl_ca_file", "ssl_cert_file", "ssl_crl_file", "ssl_dh_params_file",
	"ssl_key_file", NULL
};

static bool
is_among(const char *name, const char *const *names)
{
	for (; *names != NULL; names++)
		if (pg_strcasecmp(name, *names) == 0)
			return true;
	return false;
}

static bool
is_readable_file(const char *path)
{
	struct stat status;

	return stat(path, &status) == 0 && !S_ISDIR(status.st_mode) && access(path, R_OK) == 0;
}

static bool
is_library_at(const char *path)
{
	if (strncmp(path, "$libdir/", strlen("$libdir/")) == 0)
		path = psprintf("%s%s", pkglib_path, path + strlen("$libdir"));
	return is_readable_file(path) || is_readable_file(psprintf("%s%s", path, DLSUFFIX));
}

/* Searches as the server does.  search_path is a list of directories, separated by colons. */
static bool
library_exists(const char *library, const char *search_path)
{
	if (first_dir_separator(library) != NULL)
		return is_library_at(library);
	while (*search_path != '\0')
	{
		int			length = (int) strcspn(search_path, ":");

		if (is_library_at(psprintf("%.*s/%s", length, search_path, library)))
			return true;
		search_path += length + (search_path[length] == ':');
	}
	return false;
}

/* The server loads local_preload_libraries from that one directory only. */
static bool
plugin_exists(const char *library)
{
	if (strncmp(library, PLUGINS, strlen(PLUGINS)) == 0)
		library += strlen(PLUGINS);
	return first_dir_separator(library) == NULL && is_library_at(psprintf(PLUGINS "%s", library));
}

static void
check_libraries(const char *name, const char *value)
{
	bool		is_local = pg_strcasecmp(name, "local_preload_libraries") == 0;
	List	   *libraries;
	ListCell   *cell;

	if (!SplitDirectoriesString(pstrdup(value), ',', &libraries))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid list syntax in parameter \"%s\"", name)));
	foreach(cell, libraries)
		if (is_local ? !plugin_exists(lfirst(cell)) : !library_exists(lfirst(cell), Dynamic_library_path))
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("library \"%s\" of %s is not installed", (char *) lfirst(cell), name),
					 errdetail("The server would not start, or would refuse connections."),
					 is_local ? errhint("It must be in directory \"%s\" on every node.", PLUGINS) :
					 errhint("Correct the name, or install the library on every node.")));
}

static SqlResult
query(const char *sql)
{
	return sql_execute(sql, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_READ_ONLY});
}

/* The value that a built-in setting has without its line in postgresql.auto.conf. */
static const char *
value_after_reset(const char *name)
{
	SqlResult	found = query(psprintf("SELECT coalesce((SELECT f.setting FROM pg_file_settings AS f"
									   "   WHERE lower(f.name) = s.name AND f.sourcefile NOT LIKE '%%/"
									   PG_AUTOCONF_FILENAME "' ORDER BY seqno DESC LIMIT 1), boot_val)"
									   " FROM pg_settings AS s WHERE name = lower(%s)",
									   quote_literal_cstr(name)));

	return sql_text(&found, 0, 0);
}

static void
refuse_too_low(const char *name, const char *minimum, const char *purpose)
{
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("%s must be at least %s", name, minimum),
			 errdetail("The node needs that for %s at its next start.", purpose)));
}

static void
require_at_least(const char *name, const char *value, int minimum, const char *purpose)
{
	int			number;

	if (parse_int(value != NULL ? value : value_after_reset(name), &number, 0, NULL) && number < minimum)
		refuse_too_low(name, psprintf("%d", minimum), purpose);
}

/* Does the value leave room for what this node has?  NULL is a reset. */
static void
check_room(const char *name, const char *value)
{
	if (pg_strcasecmp(name, "wal_level") == 0)
	{
		if (query("SELECT FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary").row_count > 0 &&
			pg_strcasecmp(value != NULL ? value : value_after_reset(name), "logical") != 0)
			refuse_too_low(name, "logical", "its logical replication slots");
	}
	else if (pg_strcasecmp(name, "max_replication_slots") == 0)
	{
		/* Before PostgreSQL 18, it also limits the replication origins. */
		SqlResult	used = query("SELECT greatest((SELECT count(*) FROM pg_replication_slots WHERE NOT temporary),"
								 " (SELECT count(*) FROM pg_replication_origin_status"
								 "  WHERE " CppAsString2(PG_MAJORVERSION_NUM) " < 18))");

		require_at_least(name, value, (int) sql_number(&used, 0, 0), "its replication slots or origins");
	}
	else if (pg_strcasecmp(name, "max_worker_processes") == 0)	/* PostgreSQL takes one itself */
		require_at_least(name, value, WORKER_COUNT + 1, "the workers of pg_quorum");
}

static void
check_value(const char *name, const char *value)
{
	/* As at server start, but without assigning the value. */
	(void) set_config_option(name, value, PGC_POSTMASTER, PGC_S_FILE, GUC_ACTION_SET, false, ERROR,
							 false);
	check_room(name, value);
	if (is_among(name, library_settings))
		check_libraries(name, value);
	if (is_among(name, file_settings) && value[0] != '\0' && !is_readable_file(value))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the server cannot read file \"%s\" of %s", value, name),
				 errdetail("A server that needs the file does not start."),
				 errhint("Correct the name, or put the file on every node.")));
}

Datum
quorum_check_setting(PG_FUNCTION_ARGS)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	char	   *value = text_to_cstring(PG_GETARG_TEXT_PP(1));

	/* The answer shows which files exist, so it is only for those who could try the value. */
	if (pg_parameter_aclcheck(name, GetUserId(), ACL_ALTER_SYSTEM) != ACLCHECK_OK)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to set parameter \"%s\"", name),
				 errhint("The ALTER SYSTEM privilege on the parameter is required.")));

	check_value(name, value);
	PG_RETURN_VOID();
}

static bool
lists_this_library(const char *value)
{
	List	   *libraries = NIL;
	ListCell   *cell;

	(void) SplitDirectoriesString(pstrdup(value), ',', &libraries);
	foreach(cell, libraries)
	{
		const char *slash = last_dir_separator(lfirst(cell));
		const char *file = slash != NULL ? slash + 1 : lfirst(cell);

		if (strcmp(file, "pg_quorum") == 0 || strcmp(file, "pg_quorum" DLSUFFIX) == 0)
			return true;
	}
	return false;
}

/* NULL if nothing speaks against it. */
static const char *
why_not_stored(const char *name, const char *value)
{
	if (name[0] == '\0' || name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_.")] != '\0')
		return "That is not the name of a setting.";

	/* The parser of configuration files accepts less than SET does. */
	if (fnmatch("[0-9.]*", name, 0) == 0 || fnmatch("*.*.*", name, 0) == 0)
		return "A configuration file cannot hold that name.";
	if (setting_belongs_to_machine(name))
		return "It belongs to each machine. Use ALTER SYSTEM or quorumctl config.";
	if ((GetConfigOptionFlags(name, true) & (GUC_DISALLOW_IN_FILE | GUC_DISALLOW_IN_AUTO_FILE)) != 0)
		return "It cannot be set in a configuration file.";
	if (value != NULL && strpbrk(value, "\r\n") != NULL)
		return "The value contains a line break.";
	if (strcmp(name, "shared_preload_libraries") == 0 && (value == NULL || !lists_this_library(value)))
		return "It must contain pg_quorum.";
	if (strcmp(name, "quorum.database") == 0 && (value == NULL || strcmp(value, quorum_database) != 0))
		return "The nodes would leave the cluster at their next start.";
	if (strcmp(name, "wal_level") == 0 && value != NULL && pg_strcasecmp(value, "minimal") == 0)
		return "With wal_level minimal, a server that has walsenders does not start.";
	return NULL;
}

void
check_stored_setting(const char *name, const char *value)
{
	const char *why_not = why_not_stored(name, value);

	if (why_not != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("cannot store this change of setting \"%s\" in the cluster", name),
				 errdetail_internal("%s", why_not)));
	if (value != NULL)
		check_value(name, value);
	else
		check_room(name, NULL);
}
