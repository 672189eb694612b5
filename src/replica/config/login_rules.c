/*
 * login_rules.c
 *	  The marked block of pg_hba.conf that holds the cluster's login rules; see stored_config.h.
 *
 * The block is added at the end, so a node's own rules come first, and stays wherever it is moved.
 * The server's own parser reads a copy of the new file before that replaces the old one.
 *
 * Process: client backends, which only check, and the check worker.  Locks: those of its queries.
 */
#include "postgres.h"

#include <netdb.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "catalog/pg_type.h"
#include "common/ip.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/file_bytes.h"
#include "base/util/run_sql.h"
#include "replica/config/stored_config.h"

#define BEGIN_MARK "# BEGIN pg_quorum"	/* the cluster's ID follows */
#define END_MARK "# END pg_quorum\n"
#define QUIET_SECONDS 2

/*
 * Finds a peer whose login would change.  $1 and $2 are the old and the new rules, $3 the members'
 * addresses, and $4 and $5 the role and the connection string by which they log in here.  "matches"
 * is NULL for a rule that is not evaluated, such as one with a host name: any rule up to the first
 * certain match may then decide.
 */
static const char lockout_query[] =
	"WITH peer AS (SELECT oid, rolname::text FROM pg_roles WHERE rolname = $4 OR rolcanlogin AND oid IN"
	"   (SELECT member FROM pg_auth_members WHERE roleid = to_regrole('quorum_peer'))),"
	" login AS (SELECT peer.*, nullif(a, 'local')::inet AS client, $5 ~ 'sslmode\\W+(require|verify)' OR"
	"     current_setting('ssl')::bool AND $5 !~ 'sslmode\\W+(disable|allow)' AS ssl"
	"   FROM peer, unnest(string_to_array(trim($3), ' ')) AS a"
	"   UNION SELECT peer.*, client_addr, ssl FROM peer JOIN pg_stat_activity ON usesysid = peer.oid"
	"     JOIN pg_stat_ssl USING (pid) WHERE client_addr IS NOT NULL),"
	" rule AS (SELECT login, is_new, ordinality, auth_method || coalesce(options, '{}')::text AS method,"
	"     type = ANY (CASE WHEN client IS NULL THEN '{local}' WHEN ssl THEN '{host,hostssl,hostnogssenc}'"
	"                 ELSE '{host,hostnossl,hostnogssenc}'::text[] END)"
	"     AND (database && ARRAY['all', current_database()::text]"
	"          OR nullif(database::text ~ '[{,\"](same|/)', true))"
	"     AND (user_name && (ARRAY['all', rolname] || ARRAY(SELECT '+' || g.rolname FROM pg_roles AS g"
	"                                  WHERE pg_has_role(login.oid, g.oid, 'member')))"
	"          OR nullif(user_name::text ~ '[{,\"]/', true))"
	"     AND CASE WHEN type = 'local' OR address = 'all' THEN true WHEN netmask IS NULL THEN NULL"
	"              WHEN family(client) <> family(netmask::inet) THEN false"
	"              ELSE client & netmask::inet = address::inet & netmask::inet END AS matches"
	"   FROM login, (VALUES (false, $1), (true, $2)) AS f(is_new, rules),"
	"     json_populate_recordset(NULL::pg_hba_file_rules, rules::json) WITH ORDINALITY"
	"   WHERE type IS NOT NULL),"
	" deciding AS (SELECT * FROM (SELECT *, min(ordinality) FILTER (WHERE matches)"
	"     OVER (PARTITION BY login, is_new) AS first FROM rule) AS r"
	"   WHERE matches IS NOT FALSE AND (ordinality > first) IS NOT TRUE)"
	" SELECT (login).rolname, coalesce(host((login).client), 'a local socket') FROM deciding"
	" GROUP BY login HAVING bool_or(NOT is_new AND method <> 'reject{}') AND (NOT bool_or(is_new)"
	"   OR bool_or(NOT is_new AND matches) AND bool_or(is_new AND matches) IS NOT TRUE"
	"   OR NOT array_agg(method) FILTER (WHERE is_new) <@"
	"     (array_agg(method) FILTER (WHERE NOT is_new) || 'trust{}'::text))";

/* A rule must stay one line of the block, and must not make the server read another file. */
static void
check_text(const ConfigItem *rule)
{
	const char *text = rule->value;
	bool		is_valid = strncmp(text, "host", 4) == 0 || strncmp(text, "local", 5) == 0;

	for (const char *c = text; is_valid && *c != '\0'; c++)
		is_valid = ((unsigned char) *c >= ' ' || *c == '\t') && !(*c == '\\' && c[1] == '\0') &&
			!(*c == '@' && strchr(" \t,", c[-1]) != NULL);
	if (!is_valid)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("login rule \"%s\" is not a single line of pg_hba.conf", rule->name),
				 errdetail("A rule begins with its connection type, and includes no file with @.")));
}

static const char *
find_line(const char *text, const char *line)
{
	for (const char *found = text; (found = strstr(found, line)) != NULL; found++)
		if (found == text || found[-1] == '\n')
			return found;
	return NULL;
}

static char *
read_hba_file(void)
{
	StringInfoData text;

	if (!file_read(HbaFileName, MaxAllocSize / 4, &text) || text.len == 0 || strlen(text.data) != text.len)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("file \"%s\" is missing, empty, or not text", HbaFileName)));
	return text.data;
}

static char *
lines_of(List *rules)
{
	StringInfoData lines;
	ListCell   *cell;

	initStringInfo(&lines);
	foreach(cell, rules)
	{
		const ConfigItem *rule = lfirst(cell);

		if (rule->value == NULL)
			continue;
		check_text(rule);
		appendStringInfo(&lines, "%s\n", rule->value);
	}
	return lines.data;
}

/* Returns whether the new text differs from the old. */
static bool
compose(const char *old, List *rules, StringInfo text)
{
	const char *begin = find_line(old, BEGIN_MARK);
	const char *end = find_line(old, END_MARK);
	const char *lines = lines_of(rules);
	NodeIdentity identity;
	char	   *mark;

	if ((begin == NULL) != (end == NULL) || (begin != NULL && end < begin))
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("the block of pg_quorum in file \"%s\" lacks a mark", HbaFileName),
				 errhint("Delete the rest of the block.")));
	shmem_get_identity(&identity);
	mark = psprintf(BEGIN_MARK " %016llx:", (unsigned long long) identity.cluster_id);
	initStringInfo(text);
	if (begin == NULL)
		appendStringInfo(text, "%s\n", old);
	else
	{
		const char *body = strchr(begin, '\n') + 1;
		char	   *old_lines = pnstrdup(body, end - body);

		appendBinaryStringInfo(text, old, (int) (begin - old));

		/*
		 * Another cluster's rules become the node's own.  But a cluster that was restored from a
		 * backup has a new ID and the same rules, and must still be able to revoke them.
		 */
		if (strncmp(begin, mark, strlen(mark)) != 0 && strcmp(old_lines, lines) != 0)
		{
			appendStringInfo(text, "%s%s\n", old_lines, end + strlen(END_MARK));
			end = NULL;
		}
	}
	appendStringInfo(text, "%s the cluster's login rules; changes here are overwritten\n%s%s", mark, lines,
					 end != NULL ? end : END_MARK);
	return strcmp(text->data, old) != 0;
}

/* Column 0 has the rules as JSON, and column 1 the first error. */
static SqlResult
parse_hba_file(void)
{
	/* A rule that has a type was parsed: its error only says that it cannot match. */
	return sql_execute("SELECT coalesce(json_agg(r), '[]'), min(format('Line %s: %s.', line_number,"
					   "   coalesce(error, 'invalid rule'))) FILTER (WHERE type IS NULL)"
					   " FROM pg_hba_file_rules AS r",
					   (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_READ_ONLY});
}

static void
parse_text(const StringInfoData *text, SqlResult *rules)
{
	char	   *real_name = HbaFileName;
	char	   *copy = psprintf("%s.quorum%d", real_name, MyProcPid);	/* relative includes work */

	PG_TRY();
	{
		file_replace(copy, copy, text);
		HbaFileName = copy;
		*rules = parse_hba_file();
	}
	PG_FINALLY();
	{
		HbaFileName = real_name;
		(void) unlink(copy);
	}
	PG_END_TRY();
}

static void
append_addresses(StringInfo addresses, const char *conninfo)
{
	struct addrinfo hint = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
	struct addrinfo *found = NULL;
	char		number[NI_MAXHOST];
	char	   *host;
	char	   *port;

	conninfo_get_address(conninfo, &host, &port);
	if (host[0] == '/' || host[0] == '@')
		appendStringInfoString(addresses, " local");
	else if (getaddrinfo(host, NULL, &hint, &found) == 0)
	{
		for (const struct addrinfo *each = found; each != NULL; each = each->ai_next)
			if (getnameinfo(each->ai_addr, each->ai_addrlen, number, sizeof(number), NULL, 0,
							NI_NUMERICHOST) == 0)
				appendStringInfo(addresses, " %.*s", (int) strcspn(number, "%"), number);
		freeaddrinfo(found);
	}
}

static void
check_peers(const char *old_rules, const char *new_rules)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	const char *conninfo = "";
	const char *role = NULL;
	Oid			types[] = {TEXTOID, TEXTOID, TEXTOID, TEXTOID, TEXTOID};
	Datum		values[lengthof(types)];
	StringInfoData addresses;
	SqlResult	found;

	shmem_get_status(status);
	initStringInfo(&addresses);
	for (int i = 0; i < status->member_count; i++)
	{
		append_addresses(&addresses, status->members[i].conninfo);
		if (status->members[i].node_id == shmem_node_id())
		{
			conninfo = status->members[i].conninfo;
			role = conninfo_get_user(conninfo);
		}
	}
	values[0] = CStringGetTextDatum(old_rules);
	values[1] = CStringGetTextDatum(new_rules);
	values[2] = CStringGetTextDatum(addresses.data);
	values[3] = CStringGetTextDatum(role != NULL ? role : "");
	values[4] = CStringGetTextDatum(conninfo);
	found = sql_execute(lockout_query, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_READ_ONLY,
						.parameters = {lengthof(types), types, values}});
	if (found.row_count > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("the login rules could lock out role \"%s\" from %s",
						sql_text(&found, 0, 0), sql_text(&found, 0, 1)),
				 errdetail("Another node logs in that way, and would meet another method or no rule."),
				 errhint("Keep a rule for +quorum_peer before the other rules.")));
}

static void
check_file(const StringInfoData *text)
{
	SqlResult	old_rules = parse_hba_file();
	SqlResult	new_rules;

	parse_text(text, &new_rules);
	if (sql_text(&new_rules, 0, 1) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("pg_hba.conf would not be valid with the login rules"),
				 errdetail_internal("%s", sql_text(&new_rules, 0, 1))));
	check_peers(sql_text(&old_rules, 0, 0), sql_text(&new_rules, 0, 0));
}

void
login_rules_check(List *rules)
{
	StringInfoData text;

	if (compose(read_hba_file(), rules, &text))
		check_file(&text);
}

bool
login_rules_are_being_edited(void)
{
	struct stat status;

	return stat(HbaFileName, &status) == 0 && llabs((long long) (time(NULL) - status.st_mtime)) < QUIET_SECONDS;
}

/* The server may be unable to assign the group.  That matters only if it has more rights than others. */
static void
copy_permissions(const char *path, const struct stat *from)
{
	bool		group_matters = ((from->st_mode >> 3) & ~from->st_mode & S_IRWXO) != 0;

	if ((chown(path, (uid_t) -1, from->st_gid) != 0 && group_matters) || chmod(path, from->st_mode & 0777) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not keep the group and mode of file \"%s\": %m", HbaFileName)));
	fsync_fname(path, false);
}

bool
login_rules_write(List *rules)
{
	char	   *old = read_hba_file();
	char		path[PATH_MAX];
	char	   *copy;
	StringInfoData text;
	struct stat status;

	if (!compose(old, rules, &text))
		return false;

	/* A symbolic link stays one. */
	if (realpath(HbaFileName, path) == NULL || stat(path, &status) != 0 || access(path, W_OK) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", HbaFileName)));
	check_file(&text);
	copy = psprintf("%s.quorum", path);
	file_replace(copy, copy, &text);
	copy_permissions(copy, &status);

	/* Editors take no lock, so look once more, after all that is slow. */
	if (login_rules_are_being_edited() || strcmp(read_hba_file(), old) != 0)
	{
		(void) unlink(copy);
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("file \"%s\" is being edited", HbaFileName)));
	}
	(void) durable_rename(copy, path, ERROR);
	return true;
}
