/*
 * check_setting.c
 *	  quorum.check_setting(): would this server accept a value, and start again with it?
 *
 * ALTER SYSTEM checks a value only by itself, and does not look for the files that it names.  The
 * checks here have three steps:
 *
 *	1. the value by itself, with the files and directories that it names;
 *	2. the limits that PostgreSQL checks only after recovery, or that pg_quorum needs (table "limits");
 *	3. a trial start (next_start.h), for everything that the server and its libraries check themselves.
 *
 * The last two compare the node with and without the change.  A fault that the node has already must
 * not block the changes that cure it.
 *
 * Process: client backends and the check worker.  Must never change a setting, nor run code that a
 * value names for a role that could not set the value.  Locks: none.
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

#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/conninfo.h"
#include "base/util/libraries.h"
#include "base/util/run_sql.h"
#include "ipc/status/config_digest.h"
#include "replica/config/next_start.h"
#include "replica/config/stored_config.h"

#define LONGEST_LOGIN_DELAY_S 1
#define SHORTEST_IDLE_TIMEOUT_MS 100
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

static SqlResult
query(const char *sql)
{
	return sql_execute(sql, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_READ_ONLY});
}

static int
query_number(const char *sql)
{
	SqlResult	found = query(sql);

	return (int) sql_number(&found, 0, 0);
}

static bool
may_alter_system(const char *name)
{
	return pg_parameter_aclcheck(name, GetUserId(), ACL_ALTER_SYSTEM) == ACLCHECK_OK;
}

/*
 * A string may name a library or hold a script, and the peer role may ask about any value.  For that
 * role such a value is not tried out.  The check worker still does so before it writes the value.
 */
static bool
may_try(const ConfigItem *change)
{
	return change->value == NULL || may_alter_system(change->name) ||
		query(psprintf("SELECT FROM pg_settings WHERE lower(name) = lower(%s) AND vartype <> 'string'",
					   quote_literal_cstr(change->name))).row_count > 0;
}

/* ---- the value by itself ---- */

static List *
split_list(const char *name, const char *value)
{
	List	   *items;

	if (!SplitDirectoriesString(pstrdup(value), ',', &items))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid list syntax in parameter \"%s\"", name)));
	return items;
}

/* The server loads local_preload_libraries from that one directory only.  NULL if it is elsewhere. */
static const char *
plugin_path(const char *library)
{
	if (strncmp(library, PLUGINS, strlen(PLUGINS)) == 0)
		library += strlen(PLUGINS);
	return first_dir_separator(library) == NULL ? psprintf(PLUGINS "%s", library) : NULL;
}

static void
check_libraries(const char *name, const char *value, bool may_load)
{
	bool		is_local = pg_strcasecmp(name, "local_preload_libraries") == 0;
	ListCell   *cell;

	foreach(cell, split_list(name, value))
	{
		const char *library = is_local ? plugin_path(lfirst(cell)) : lfirst(cell);

		if (library == NULL || !library_exists(library))
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("library \"%s\" of %s is not installed", (char *) lfirst(cell), name),
					 errdetail("The server would not start, or would refuse connections."),
					 is_local ? errhint("It must be in directory \"%s\" on every node.", PLUGINS) :
					 errhint("Correct the name, or install the library on every node.")));

		/* Many libraries refuse to be loaded by a session, and every login would fail in the same way. */
		if (may_load && MyBackendType == B_BACKEND &&
			(is_local || pg_strcasecmp(name, "session_preload_libraries") == 0))
			load_file(library, false);
	}
}

static void
check_library_path(List *settings, const char *path)
{
	int			level = NewGUCNestLevel();

	(void) set_config_option("dynamic_library_path", path, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, ERROR, false);
	for (const char *const *name = library_settings; *name != NULL; name++)
		check_libraries(*name, next_start_value(settings, *name), false);
	AtEOXact_GUC(true, level);
}

static void
check_directory(const char *name, const char *path)
{
	if (access(psprintf("%s/.", path), W_OK | X_OK) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the server cannot write to directory \"%s\" of %s", path, name),
				 errdetail("A server that needs the directory does not start."),
				 errhint("Correct the name, or create the directory on every node.")));
}

/* The server creates the last component of log_directory itself, but no directory that log_filename names. */
static void
check_log_directory(List *settings)
{
	const char *directory = next_start_value(settings, "log_directory");
	char	   *path = pstrdup(directory);
	char	   *subdirectory = pstrdup(next_start_value(settings, "log_filename"));

	if (!next_start_number(settings, "logging_collector"))
		return;
	if (access(path, F_OK) != 0)
		get_parent_directory(path);
	check_directory("log_directory", path[0] != '\0' ? path : ".");
	get_parent_directory(subdirectory);
	if (subdirectory[0] != '\0' && strchr(subdirectory, '%') == NULL)
		check_directory("log_filename", psprintf("%s/%s", directory, subdirectory));
}

static bool
links_need_tls(void)
{
	NodeIdentity identity;
	const char *mode;

	if (shmem_node_id() == 0)
		return false;
	shmem_get_identity(&identity);
	mode = conninfo_get_option(identity.conninfo, "sslmode");
	return mode != NULL && (strcmp(mode, "require") == 0 || strncmp(mode, "verify-", 7) == 0);
}

/* With these values the server starts, but is of no use.  NULL if the value is none of them. */
static const char *
why_logins_fail(const char *name, List *settings)
{
	if (pg_strcasecmp(name, "db_user_namespace") == 0 && next_start_number(settings, name))
		return "The server would append the name of the database to the name of every role.";
	if ((pg_strcasecmp(name, "pre_auth_delay") == 0 || pg_strcasecmp(name, "post_auth_delay") == 0) &&
		next_start_number(settings, name) > LONGEST_LOGIN_DELAY_S)
		return "Logins would time out, also those of the other nodes.";
	if (pg_strcasecmp(name, "idle_session_timeout") == 0 && next_start_number(settings, name) > 0 &&
		next_start_number(settings, name) < SHORTEST_IDLE_TIMEOUT_MS)
		return "Sessions would end before their first statement. Without a unit, the value is in milliseconds.";
	if (pg_strcasecmp(name, "ssl") == 0 && !next_start_number(settings, name) && links_need_tls())
		return "The other nodes connect to this one only with TLS.";
	return NULL;
}

static void
check_value(const ConfigItem *change)
{
	const char *name = change->name;
	List	   *settings;
	const char *value;			/* after a reset, that of postgresql.conf or the default */
	const char *why;
	ListCell   *cell;

	/* As at server start, but without assigning the value. */
	if (change->value != NULL)
		(void) set_config_option(name, change->value, PGC_POSTMASTER, PGC_S_FILE, GUC_ACTION_SET, false,
								 ERROR, false);
	settings = next_start_settings(list_make1(unconstify(ConfigItem *, change)));
	value = change->value != NULL ? change->value : next_start_value(settings, name);
	if (value == NULL)
		return;
	if (is_among(name, library_settings))
		check_libraries(name, value, may_try(change));
	if (pg_strcasecmp(name, "dynamic_library_path") == 0)
		check_library_path(settings, value);

	/* The default of such a file need not exist.  The trial start shows whether it is needed. */
	if (is_among(name, file_settings) && change->value != NULL && value[0] != '\0' && !is_readable_file(value))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the server cannot read file \"%s\" of %s", value, name),
				 errdetail("A server that needs the file does not start."),
				 errhint("Correct the name, or put the file on every node.")));
	if (pg_strcasecmp(name, "hba_file") == 0)
		login_rules_check_file(value);
	if (pg_strcasecmp(name, "log_directory") == 0 || pg_strcasecmp(name, "log_filename") == 0 ||
		pg_strcasecmp(name, "logging_collector") == 0)
		check_log_directory(settings);
	if (pg_strcasecmp(name, "unix_socket_directories") == 0)
		foreach(cell, split_list(name, value))
			if (((char *) lfirst(cell))[0] != '@')	/* the abstract namespace */
				check_directory(name, lfirst(cell));
	if ((why = why_logins_fail(name, settings)) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("logins would fail with this value of %s", name),
				 errdetail_internal("%s", why)));
}

/* ---- the value among the others ---- */

static int
needed_workers(List *settings)
{
	/*
	 * PostgreSQL takes one itself.  With all databases replicated, apply needs one for the database
	 * at hand, and a database command needs two.
	 */
	return WORKER_COUNT + 1 + next_start_number(settings, "quorum.cluster_slots") +
		(instance_is_replicated() ? 2 : 0);
}

static int
needed_connections(List *settings)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));

	/* Each other node needs one for requests, and one for its link if no walsender is free. */
	shmem_get_status(status);
	return next_start_number(settings, "superuser_reserved_connections") +
		next_start_number(settings, "reserved_connections") + 2 * Max(status->member_count - 1, 0) + 1;
}

static int
needed_origins(List *settings)
{
	return query_number("SELECT count(*) FROM pg_replication_origin_status");
}

static int
needed_slots(List *settings)
{
	int			slots = query_number("SELECT count(*) FROM pg_replication_slots WHERE NOT temporary");

	/* Cluster slots need the node's anchor.  Before PostgreSQL 18, the setting also limits the origins. */
	slots = Max(slots, next_start_number(settings, "quorum.cluster_slots"));
	return PG_VERSION_NUM < 180000 ? Max(slots, needed_origins(settings)) : slots;
}

static int
needed_prepared_transactions(List *settings)
{
	return query_number("SELECT count(*) FROM pg_prepared_xacts WHERE NOT starts_with(gid, 'pg_quorum.')");
}

static int
needed_election_timeout(List *settings)
{
	return 2 * next_start_number(settings, "quorum.heartbeat_interval");
}

static const struct
{
	const char *name;
	int			(*needed) (List *settings);
	const char *unit;
	const char *purpose;
}			limits[] = {
	{"max_active_replication_origins", needed_origins, "", "its replication origins"},
	{"max_connections", needed_connections, "", "the reserved connections, the other nodes and a client"},
	{"max_prepared_transactions", needed_prepared_transactions, "", "its prepared transactions"},
	{"max_replication_slots", needed_slots, "", "its replication slots or origins"},
	{"max_worker_processes", needed_workers, "", "the workers of pg_quorum"},
	{"quorum.election_timeout", needed_election_timeout, " ms", "two periods of quorum.heartbeat_interval"},
};

static bool
report_too_low(int elevel, const char *name, const char *minimum, const char *purpose)
{
	ereport(elevel,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("%s must be at least %s", name, minimum),
			 errdetail("The node needs that for %s at its next start.", purpose)));
	return false;
}

static bool
is_logical(List *settings)
{
	return pg_strcasecmp(next_start_value(settings, "wal_level"), "logical") == 0;
}

static bool
check_limits(List *before, List *after, int elevel)
{
	for (int i = 0; i < lengthof(limits); i++)
	{
		const char *name = limits[i].name;
		int			needed;
		int			missing;

		if (GetConfigOption(name, true, false) == NULL) /* not in this version */
			continue;
		needed = limits[i].needed(after);
		missing = needed - next_start_number(after, name);
		if (missing > 0 && missing > limits[i].needed(before) - next_start_number(before, name))
			return report_too_low(elevel, name, psprintf("%d%s", needed, limits[i].unit), limits[i].purpose);
	}
	if (is_logical(before) && !is_logical(after) &&
		query("SELECT FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary").row_count > 0)
		return report_too_low(elevel, "wal_level", "logical", "its logical replication slots");
	return true;
}

/* A certificate and its key cannot change in one step.  The reasons are OpenSSL's, and not translated. */
static bool
is_half_of_key_pair(const char *name, const char *why_not)
{
	return (pg_strcasecmp(name, "ssl_cert_file") == 0 || pg_strcasecmp(name, "ssl_key_file") == 0) &&
		(strstr(why_not, "key values mismatch") != NULL || strstr(why_not, "no certificate assigned") != NULL);
}

bool
check_next_start(ConfigItem *change, List *earlier, int elevel)
{
	List	   *before = next_start_settings(earlier);
	List	   *after = next_start_settings(lappend(list_copy(earlier), change));
	const char *why_not;

	if (!check_limits(before, after, elevel))
		return false;
	if (!may_try(change) || (why_not = next_start_try(after)) == NULL)
		return true;
	if (is_half_of_key_pair(change->name, why_not))
	{
		ereport(WARNING,
				(errcode(ERRCODE_WARNING),
				 errmsg("the server's certificate and private key do not match after this change of %s", change->name),
				 errdetail("The server keeps using the previous pair, but would not start again."),
				 errhint("Change the other of ssl_cert_file and ssl_key_file before a restart.")));
		return true;
	}
	if (next_start_try(before) != NULL)
	{
		/* The reason concerns another setting, which the caller may have no right to see. */
		ereport(WARNING,
				(errcode(ERRCODE_WARNING),
				 errmsg("the server would not start again, with or without this change of %s", change->name),
				 errdetail_log("A trial start failed: %s.", why_not),
				 errhint("See the server log, and correct the configuration before a restart.")));
		return true;
	}
	ereport(elevel,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("the server would not start after this change of %s", change->name),
			 errdetail("A trial start failed: %s.", why_not),
			 errhint("If the value depends on another setting, change that one first.")));
	return false;
}

/* The arguments are the name and the value.  From extension 1.4 on, a null value is a reset. */
Datum
quorum_check_setting(PG_FUNCTION_ARGS)
{
	ConfigItem	change = {0};

	if (PG_ARGISNULL(0))
		PG_RETURN_NULL();
	change.name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	if (!PG_ARGISNULL(1))
		change.value = text_to_cstring(PG_GETARG_TEXT_PP(1));

	/* The answer shows which files exist, so it is only for those who could try the value. */
	if (!may_alter_system(change.name))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to set parameter \"%s\"", change.name),
				 errhint("The ALTER SYSTEM privilege on the parameter is required.")));

	check_value(&change);
	(void) check_next_start(&change, NIL, ERROR);
	PG_RETURN_VOID();
}

/* ---- what the cluster may store ---- */

bool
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
	if (setting_belongs_to_machine(name) && !setting_is_overridable(name))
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

bool
setting_can_be_stored(const ConfigItem *change)
{
	return why_not_stored(change->name, change->value) == NULL &&
		(strchr(change->name, '.') != NULL || GetConfigOption(change->name, true, false) != NULL);
}

void
check_stored_setting(const ConfigItem *change)
{
	const char *why_not = why_not_stored(change->name, change->value);

	if (why_not != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("cannot store this change of setting \"%s\" in the cluster", change->name),
				 errdetail_internal("%s", why_not)));
	check_value(change);
}
