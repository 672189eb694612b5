/*
 * login_rules.c
 *	  Checks the cluster's login rules, and writes them to pg_hba.conf; see stored_config.h.
 *
 * The server's own parser reads a copy of the new file before that replaces the old one.
 *
 * Process: client backends, which only check, and the check worker.  Locks: those of its queries.
 */
#include "postgres.h"

#include <netdb.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "catalog/pg_authid.h"
#include "catalog/pg_type.h"
#include "common/ip.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "base/node/resolve.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/file_bytes.h"
#include "base/util/run_sql.h"
#include "replica/config/hba_block.h"
#include "replica/config/stored_config.h"

#define QUIET_SECONDS 2

/*
 * Finds a peer whose login would change.  $1 and $2 are the old and the new rules, $3 the members'
 * addresses, and $4 and $5 the role and the connection string by which they log in here.  "matches"
 * is NULL for a rule that is not evaluated, such as one with a host name: any rule up to the first
 * certain match may then decide.  The superuser on the socket, whom quorumctl and pg_dump need, is
 * the login without an OID.  Its method may change, as long as it is admitted.
 */
static const char lockout_query[] =
	"WITH peer AS (SELECT oid, rolname::text FROM pg_roles WHERE rolname = $4 OR rolcanlogin AND oid IN"
	"   (SELECT member FROM pg_auth_members WHERE roleid = to_regrole('quorum_peer'))),"
	" login AS (SELECT peer.*, nullif(a, 'local')::inet AS client, $5 ~ 'sslmode\\W+(require|verify)' OR"
	"     current_setting('ssl')::bool AND $5 !~ 'sslmode\\W+(disable|allow)' AS ssl"
	"   FROM peer, unnest(string_to_array(trim($3), ' ')) AS a"
	"   UNION SELECT peer.*, client_addr, ssl FROM peer JOIN pg_stat_activity ON usesysid = peer.oid"
	"     JOIN pg_stat_ssl USING (pid) WHERE client_addr IS NOT NULL"
	"   UNION SELECT NULL, pg_get_userbyid(" CppAsString2(BOOTSTRAP_SUPERUSERID) "), NULL, false),"
	" rule AS (SELECT login, is_new, ordinality, CASE WHEN login.oid IS NULL AND auth_method <> 'reject'"
	"     THEN 'trust{}' ELSE auth_method || coalesce(options, '{}')::text END AS method,"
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

/* Does rule a match every connection that rule b matches, as far as this one field goes? */
#define HAS_TYPE(a, b) "(" #a ".type = " #b ".type OR " #a ".type = 'host' AND " #b ".type <> 'local')"
#define HAS_ROLES(a, b) "('all' = ANY (" #a ".roles) OR " #b ".user_name <@ " #a ".roles)"
#define HAS_DATABASES(a, b) \
	"(" #b ".database <@ " #a ".database OR 'all' = ANY (" #a ".database) AND " #b ".database <> '{replication}')"
#define HAS_ADDRESSES(a, b) \
	"(CASE WHEN " #a ".type = 'local' OR " #a ".address = 'all' THEN true" \
	"      WHEN " #b ".address = 'all' THEN host(" #a ".mask) = '0.0.0.0'" \
	"      WHEN family(" #a ".mask) = family(" #b ".mask)" \
	"        THEN " #b ".mask & " #a ".mask = " #a ".mask AND " #b ".network & " #a ".mask = " #a ".network" \
	"      ELSE " #a ".address = " #b ".address END IS TRUE)"
#define EITHER(has) "(" has(e, s) " OR " has(s, e) ")"

/*
 * Finds each stored rule s that an earlier line e with another method hides.  $1 has all rules, and
 * the stored ones are on lines $2 to $3.  A line hides a rule wholly if it matches all of the rule's
 * connections.  It hides a rule in part if it admits more roles, and matches some of the connections;
 * a line for fewer roles is a deliberate exception.  Host names and regular expressions are compared
 * only as text.
 *
 * Most files admit all roles from the machine itself.  So a part counts always if a remote client
 * escapes a rule that rejects.  If the client is remote or the rule rejects, it counts only with $4.
 */
static const char hidden_query[] =
	"WITH rule AS MATERIALIZED (SELECT ordinality, line_number, type, database, user_name, address,"
	"     netmask::inet AS mask, CASE WHEN netmask IS NOT NULL THEN address::inet & netmask::inet END AS network,"
	"     auth_method || coalesce(options, '{}')::text AS method,"
	"     address ~ '^(127[.].*|::1|localhost|samehost)$' OR type = 'local' AS is_local,"
	"     line_number BETWEEN $2 AND $3 AND NOT (fields->>'is_included')::bool AS is_stored,"
	"     user_name || ARRAY(SELECT unnest(ARRAY[r.rolname::text, '+' || r.rolname])"
	"       FROM unnest(user_name) AS name JOIN pg_roles AS g ON name = '+' || g.rolname, pg_roles AS r"
	"       WHERE NOT r.rolsuper AND pg_has_role(r.oid, g.oid, 'member')) AS roles"
	"   FROM json_array_elements($1::json) WITH ORDINALITY AS j(fields),"
	"     json_populate_record(NULL::pg_hba_file_rules, fields) WHERE type IS NOT NULL),"
	" hiding AS (SELECT DISTINCT ON (s.ordinality) s.line_number, e.line_number AS earlier, is_whole, differs"
	"   FROM rule AS s, rule AS e, LATERAL (SELECT"
	"       " HAS_TYPE(e, s) " AND " HAS_DATABASES(e, s) " AND " HAS_ADDRESSES(e, s) " AS is_whole,"
	/* The method md5 uses SCRAM for every role that could pass scram-sha-256. */
	"       e.method <> s.method AND (e.method, s.method) <> ('md5{}', 'scram-sha-256{}') AS differs) AS l"
	"   WHERE s.is_stored AND e.ordinality < s.ordinality AND " HAS_ROLES(e, s) " AND (is_whole OR"
	"     differs AND e.method <> 'reject{}' AND NOT " HAS_ROLES(s, e) " AND " EITHER(HAS_TYPE)
	"     AND (" EITHER(HAS_DATABASES) " OR e.database && s.database) AND " EITHER(HAS_ADDRESSES)
	"     AND (s.method = 'reject{}')::int + (NOT e.is_local)::int + $4::int >= 2)"
	"   ORDER BY s.ordinality, e.ordinality)"
	" SELECT line_number, earlier, is_whole FROM hiding WHERE differs ORDER BY line_number";

static char *
read_text(const char *path)
{
	StringInfoData text;

	if (!file_read(path, MaxAllocSize / 4, &text) || text.len == 0 || strlen(text.data) != text.len)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("file \"%s\" is missing, empty, or not text", path)));
	return text.data;
}

static void
write_text(const char *path, const char *text)
{
	StringInfoData content;

	initStringInfo(&content);
	appendStringInfoString(&content, text);
	file_replace(path, path, &content);
}

/* Column 0 has the rules as JSON, and column 1 the first error. */
static SqlResult
parse_hba_file(void)
{
	/*
	 * A rule that has a type was parsed: its error only says that it cannot match.  The column
	 * file_name came with PostgreSQL 16, as did the inclusion of other files.
	 */
	return sql_execute("SELECT coalesce(json_agg(r), '[]'), min(format('Line %s: %s.', line_number,"
					   "   coalesce(error, 'invalid rule'))) FILTER (WHERE type IS NULL)"
					   " FROM (SELECT *, to_json(h)->>'file_name' <> current_setting('hba_file') IS TRUE"
					   "       AS is_included FROM pg_hba_file_rules AS h) AS r",
					   (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_READ_ONLY});
}

static SqlResult
parse_text(const char *text)
{
	char	   *real_name = HbaFileName;
	char	   *copy = psprintf("%s.quorum%d", real_name, MyProcPid);	/* relative includes work */
	SqlResult  *rules = palloc(sizeof(SqlResult));

	PG_TRY();
	{
		write_text(copy, text);
		HbaFileName = copy;
		*rules = parse_hba_file();
	}
	PG_FINALLY();
	{
		HbaFileName = real_name;
		(void) unlink(copy);
	}
	PG_END_TRY();
	return *rules;
}

/* The host is a name only if the C library cannot resolve names in the background. */
static void
append_address(StringInfo addresses, const char *host)
{
	struct addrinfo hint = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
	struct addrinfo *found = NULL;
	char		number[NI_MAXHOST];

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
append_addresses(StringInfo addresses, const char *conninfo)
{
	ListCell   *cell;

	foreach(cell, conninfo_addresses(conninfo))
	{
		const char *host = ((const ConninfoAddress *) lfirst(cell))->name;
		List	   *found = list_make1((char *) host);
		char	   *why;
		ListCell   *each;

		if (resolver_takes(host))
			found = resolve_host(host, NO_DEADLINE, NULL, &why);
		foreach(each, found)
			append_address(addresses, lfirst(each));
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
				 errdetail("A node or its administrator logs in that way, and would meet another method or no rule."),
				 errhint("Keep the rules for +quorum_peer and the local superuser before the other rules.")));
}

/* Returns the rules of the text, as JSON. */
static const char *
check_text(const char *text)
{
	SqlResult	old_rules = parse_hba_file();
	SqlResult	new_rules = parse_text(text);

	if (sql_text(&new_rules, 0, 1) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("pg_hba.conf would not be valid with the login rules"),
				 errdetail_internal("%s", sql_text(&new_rules, 0, 1))));
	check_peers(sql_text(&old_rules, 0, 0), sql_text(&new_rules, 0, 0));
	return sql_text(&new_rules, 0, 0);
}

/* Each row has the line of a stored rule, the line that hides it, and whether it does so wholly. */
static SqlResult
find_hidden(const HbaText *file, const char *parsed_rules, bool wants_all)
{
	Oid			types[] = {TEXTOID, INT4OID, INT4OID, BOOLOID};
	Datum		values[] = {CStringGetTextDatum(parsed_rules), Int32GetDatum(file->first_line),
	Int32GetDatum(file->first_line + list_length(file->rules) - 1), BoolGetDatum(wants_all)};

	return sql_execute(hidden_query, (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_READ_ONLY,
					   .parameters = {lengthof(types), types, values}});
}

/* NULL if the line is outside the block. */
static const ConfigItem *
rule_on_line(const HbaText *file, int line)
{
	int			index = line - file->first_line;

	return index >= 0 && index < list_length(file->rules) ? list_nth(file->rules, index) : NULL;
}

static void
warn_if_hidden(const HbaText *file, const char *parsed_rules, const ConfigItem *change)
{
	SqlResult	hidden = find_hidden(file, parsed_rules, true);

	for (uint64 i = 0; i < hidden.row_count; i++)
	{
		int			earlier_line = (int) sql_number(&hidden, i, 1);
		const ConfigItem *rule = rule_on_line(file, (int) sql_number(&hidden, i, 0));
		const ConfigItem *earlier = rule_on_line(file, earlier_line);

		if (rule != NULL && (rule == change || earlier == change))
			ereport(WARNING,
					(errcode(ERRCODE_WARNING),
					 sql_text(&hidden, i, 2)[0] == 't' ?
					 errmsg("login rule \"%s\" has no effect", rule->name) :
					 errmsg("login rule \"%s\" has no effect on some connections", rule->name),
					 earlier != NULL ?
					 errdetail("Login rule \"%s\" matches first.", earlier->name) :
					 errdetail("Line %d of this node's pg_hba.conf matches first.", earlier_line),
					 earlier != NULL ?
					 errhint("Rules apply in the order of their names.") :
					 errhint("On each node, remove that line, or move it below the block of pg_quorum.")));
	}
}

/* A copy outside the block outlives the rule.  Release 1.3 left such copies after a restore. */
static void
warn_if_copied(const HbaText *file, const ConfigItem *old_rule)
{
	ListCell   *cell;

	foreach(cell, file->own_lines)
		if (strcmp(lfirst(cell), old_rule->value) == 0)
		{
			ereport(WARNING,
					(errcode(ERRCODE_WARNING),
					 errmsg("this node's pg_hba.conf has a copy of the former login rule \"%s\"", old_rule->name),
					 errdetail("The copy is outside the block of pg_quorum, and stays in effect."),
					 errhint("Remove that line on each node, and reload the configuration.")));
			return;
		}
}

static int
compare_names(const ListCell *a, const ListCell *b)
{
	return strcmp(((ConfigItem *) lfirst(a))->name, ((ConfigItem *) lfirst(b))->name);
}

void
login_rules_check(ConfigItem *change)
{
	List	   *rules = list_make1(change);
	const ConfigItem *old_rule = NULL;
	HbaText		file;
	ListCell   *cell;

	foreach(cell, stored_config_read(CONFIG_LOGIN_RULE))
		if (strcmp(((ConfigItem *) lfirst(cell))->name, change->name) == 0)
			old_rule = lfirst(cell);
		else
			rules = lappend(rules, lfirst(cell));
	list_sort(rules, compare_names);
	file = hba_block_compose(read_text(HbaFileName), rules);
	if (file.is_changed)
		warn_if_hidden(&file, check_text(file.text), change);
	if (old_rule != NULL && old_rule->value != NULL &&
		(change->value == NULL || strcmp(change->value, old_rule->value) != 0))
		warn_if_copied(&file, old_rule);
}

void
login_rules_check_file(const char *path)
{
	(void) check_text(read_text(path));
}

char *
login_rules_find_hidden(List *rules)
{
	HbaText		file = hba_block_compose(read_text(HbaFileName), rules);
	SqlResult	parsed = parse_hba_file();
	SqlResult	hidden = find_hidden(&file, sql_text(&parsed, 0, 0), false);

	if (file.is_changed || hidden.row_count == 0)
		return NULL;
	return psprintf("pg_hba.conf line %s (hidden by line %s)", sql_text(&hidden, 0, 0), sql_text(&hidden, 0, 1));
}

bool
login_rules_are_foreign(void)
{
	return hba_block_is_foreign(read_text(HbaFileName));
}

bool
login_rules_are_being_edited(void)
{
	struct stat status;

	return stat(HbaFileName, &status) == 0 && llabs((long long) (time(NULL) - status.st_mtime)) < QUIET_SECONDS;
}

/* The server may be unable to assign the group.  That matters only if it has more privileges than others. */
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
	char	   *old = read_text(HbaFileName);
	HbaText		file = hba_block_compose(old, rules);
	char		path[PATH_MAX];
	char	   *copy;
	struct stat status;

	if (!file.is_changed)
		return false;

	/* A symbolic link stays one. */
	if (realpath(HbaFileName, path) == NULL || stat(path, &status) != 0 || access(path, W_OK) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", HbaFileName)));
	(void) check_text(file.text);
	copy = psprintf("%s.quorum", path);
	write_text(copy, file.text);
	copy_permissions(copy, &status);

	/* Editors take no lock, so look once more, after all that is slow. */
	if (login_rules_are_being_edited() || strcmp(read_text(HbaFileName), old) != 0)
	{
		(void) unlink(copy);
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("file \"%s\" is being edited", HbaFileName)));
	}
	(void) durable_rename(copy, path, ERROR);
	return true;
}
