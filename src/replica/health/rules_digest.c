/*
 * rules_digest.c
 *	  Reduces pg_hba.conf to what it decides for remote clients; see config_meaning.h.
 *
 * Each line is split into rules for one database, one role and one address family.  A rule then loses
 * the connections that an earlier rule takes, and those that would meet the same method without it.
 * What remains is summed up, together with the order of each two rules that conflict.  So files with
 * equal sums decide alike, however their lines are grouped, repeated or sorted.
 *
 * Groups, host names and regular expressions are not resolved: such a field covers only its like, and
 * may overlap with anything.  Options are left out, because they can be secrets or name local files.
 */
#include "postgres.h"

#include <arpa/inet.h>

#include "catalog/pg_type.h"
#include "utils/builtins.h"

#include "base/util/file_bytes.h"
#include "base/util/run_sql.h"
#include "replica/health/config_meaning.h"

#define MAX_RULES 1000			/* all pairs are compared, every ten seconds */
#define ADDRESS_BYTES 16

/*
 * Leaves out what belongs to the machine, to its standbys, or to the links between nodes.  quorumctl
 * alternates between a peer role and its twin with the suffix _alt, which need not exist yet.
 * "transports" has a bit each for plain, TLS and GSSAPI connections.
 */
static const char rules_query[] =
	"SELECT line_number, to_jsonb(r)->>'file_name' <> current_setting('hba_file') IS TRUE,"
	"   CASE type WHEN 'hostssl' THEN 2 WHEN 'hostnossl' THEN 5 WHEN 'hostgssenc' THEN 4"
	"     WHEN 'hostnogssenc' THEN 3 ELSE 7 END AS transports,"
	"   replace(db, 'samegroup', 'samerole'), who, auth_method, version,"
	"   CASE WHEN netmask IS NULL AND address <> 'all' THEN lower(address) END, address, netmask"
	" FROM json_populate_recordset(NULL::pg_hba_file_rules, $1::json) WITH ORDINALITY AS r,"
	"   unnest(database) AS db, unnest(user_name) AS who, unnest(ARRAY[4, 6]) AS version"
	" WHERE type <> 'local' AND db <> 'replication' AND (family(netmask::inet) <> version) IS NOT TRUE"
	"   AND address !~* '^(127[.].*|::1|localhost|samehost)$'"
	"   AND (address <> ALL (regexp_split_to_array($2, '[ =,''@/]+'))"
	"        OR netmask !~ '^(255([.]255){3}|ffff(:ffff){7})$')"
	"   AND who <> '+quorum_peer' AND regexp_replace(who, '_alt$', '') NOT IN"
	"     (SELECT regexp_replace(pg_get_userbyid(member), '_alt$', '') FROM pg_auth_members"
	"      WHERE roleid = to_regrole('quorum_peer'))"
	" ORDER BY ordinality, db COLLATE \"C\", who COLLATE \"C\", version";

typedef struct Rule
{
	DigestRule	digest;
	uint32		transports;		/* for which the rule still has an effect */
	const char *database;
	const char *role;
	const char *method;
	int			ip_version;
	const char *host_name;		/* or "samenet"; NULL for a network */
	uint8		network[ADDRESS_BYTES];
	uint8		mask[ADDRESS_BYTES];	/* zeros for "all" */
} Rule;

static void
read_rule(Rule *rule, const SqlResult *rows, uint64 row)
{
	const char *address = sql_text(rows, row, 8);
	const char *mask = sql_text(rows, row, 9);
	int			family;
	char	   *key;

	rule->digest.line = (uint32) sql_number(rows, row, 0);
	rule->digest.is_included = sql_text(rows, row, 1)[0] == 't';
	rule->transports = (uint32) sql_number(rows, row, 2);
	rule->database = sql_text(rows, row, 3);
	rule->role = sql_text(rows, row, 4);
	rule->method = sql_text(rows, row, 5);
	rule->ip_version = (int) sql_number(rows, row, 6);
	rule->host_name = sql_text(rows, row, 7);
	family = rule->ip_version == 4 ? AF_INET : AF_INET6;
	if (mask != NULL && (inet_pton(family, address, rule->network) != 1 || inet_pton(family, mask, rule->mask) != 1))
		rule->host_name = psprintf("%s/%s", address, mask);
	for (int i = 0; i < ADDRESS_BYTES; i++)
		rule->network[i] &= rule->mask[i];
	key = psprintf("%s\n%s\n%s\n%d\n%s", rule->database, rule->role, rule->method, rule->ip_version,
				   rule->host_name != NULL ? rule->host_name : "");
	rule->digest.key = crc_of(key, strlen(key)) + 3 * crc_of(rule->network, ADDRESS_BYTES) +
		5 * crc_of(rule->mask, ADDRESS_BYTES);
}

static bool
name_covers(const char *a, const char *b)
{
	return strcmp(a, "all") == 0 || strcmp(a, b) == 0;
}

static bool
is_plain_name(const char *name)
{
	return name[0] != '+' && name[0] != '/' && strcmp(name, "all") != 0 && strcmp(name, "sameuser") != 0 &&
		strcmp(name, "samerole") != 0;
}

static bool
names_may_overlap(const char *a, const char *b)
{
	return strcmp(a, b) == 0 || !is_plain_name(a) || !is_plain_name(b);
}

/* Does a match every client that b matches, whatever the transport? */
static bool
covers(const Rule *a, const Rule *b)
{
	if (a->ip_version != b->ip_version || !name_covers(a->database, b->database) || !name_covers(a->role, b->role))
		return false;
	if (a->host_name != NULL)
		return b->host_name != NULL && strcmp(a->host_name, b->host_name) == 0;
	for (int i = 0; i < ADDRESS_BYTES; i++)
		if ((b->mask[i] & a->mask[i]) != a->mask[i] || (b->network[i] & a->mask[i]) != a->network[i])
			return false;
	return true;
}

/* The transports over which some client may match both rules, and get another method from each. */
static uint32
conflicts(const Rule *a, const Rule *b)
{
	if (a->ip_version != b->ip_version || strcmp(a->method, b->method) == 0 ||
		!names_may_overlap(a->database, b->database) || !names_may_overlap(a->role, b->role))
		return 0;
	for (int i = 0; i < ADDRESS_BYTES; i++)
		if (((a->network[i] ^ b->network[i]) & a->mask[i] & b->mask[i]) != 0)
			return 0;
	return a->transports & b->transports;
}

static void
reduce(Rule *rules, int count)
{
	for (int i = 0; i < count; i++)
		for (int earlier = 0; earlier < i; earlier++)
			if (covers(&rules[earlier], &rules[i]))
				rules[i].transports &= ~rules[earlier].transports;

	/* A rule is needed only as an exception to a later one, or if no later one has the same result. */
	for (int i = count - 1; i >= 0; i--)
	{
		Rule	   *rule = &rules[i];
		uint32		needed = 0;

		for (int later = i + 1; later < count; later++)
		{
			needed |= conflicts(rule, &rules[later]);
			if (strcmp(rule->method, rules[later].method) == 0 && covers(&rules[later], rule))
				rule->transports &= needed | ~rules[later].transports;
		}
		if (strcmp(rule->method, "reject") == 0)	/* as the end of the file does */
			rule->transports &= needed;
	}
}

/* Rules with one key have no transport in common by now, so their effects add up as one line's would. */
static void
add_rule(ConfigMeaning *meaning, const DigestRule *rule)
{
	for (int i = 0; i < meaning->rule_count; i++)
		if (meaning->rules[i].key == rule->key)
		{
			if (meaning->rules[i].effect == 0)
				meaning->rules[i] = *rule;
			else
				meaning->rules[i].effect += rule->effect;
			return;
		}
	if (meaning->rule_count < DIGEST_MAX_RULES)
		meaning->rules[meaning->rule_count++] = *rule;
}

bool
rules_digest_fill(ConfigMeaning *meaning, const char *json, const char *conninfos)
{
	Oid			types[] = {TEXTOID, TEXTOID};
	Datum		values[] = {CStringGetTextDatum(json), CStringGetTextDatum(conninfos)};
	SqlResult	rows = sql_execute(rules_query, (SqlOptions) {.flags = SQL_READ_ONLY, .row_limit = MAX_RULES + 1,
								   .parameters = {lengthof(types), types, values}});
	int			count = (int) rows.row_count;
	Rule	   *rules = palloc0(count * sizeof(Rule));

	meaning->rule_count = 0;
	meaning->values[DIGEST_LOGIN_RULES] = 0;
	if (count > MAX_RULES)
		return false;
	for (int i = 0; i < count; i++)
		read_rule(&rules[i], &rows, i);
	reduce(rules, count);
	for (int i = 0; i < count; i++)
	{
		DigestRule *rule = &rules[i].digest;

		/* The square makes the sum depend on which of two rules comes first. */
		rule->effect = rules[i].transports;
		for (int earlier = 0; earlier < i; earlier++)
			rule->effect += rules[earlier].digest.key * rules[earlier].digest.key * conflicts(&rules[earlier], &rules[i]);
		meaning->values[DIGEST_LOGIN_RULES] += (rule->key * 2 + 1) * rule->effect;
		add_rule(meaning, rule);
	}
	return true;
}
