/*
 * config_digest.c
 *	  See config_digest.h.
 */
#include "postgres.h"

#include <fnmatch.h>

#include "lib/stringinfo.h"
#include "storage/spin.h"
#include "utils/formatting.h"

#include "base/catalog/database_state.h"
#include "base/node/config.h"
#include "base/util/compat_settings.h"
#include "base/util/wait.h"
#include "ipc/status/config_digest.h"
#include "ipc/status/known_nodes.h"

/*
 * A change reaches the nodes one after the other, so a difference must last to count.  A digest that
 * a busy worker has not renewed is withdrawn before it could be taken for such a difference.
 */
#define GRACE_SECONDS 15
#define VALID_MS (DIGEST_INTERVAL_MS + 3000)

const DigestItem digest_items[] = {
	[DIGEST_LOGIN_RULES] = {"pg_hba.conf", PROBLEM_LOGIN_RULES_DIFFER},
#define LIMIT(name) {name, PROBLEM_LIMIT_IS_LOWER},
#define AFFECTS_RESULTS(name) {name, PROBLEM_SETTINGS_DIFFER},
#include "ipc/status/machine_settings.def"
};
const int	digest_item_count = lengthof(digest_items);

StaticAssertDecl(lengthof(digest_items) <= DIGEST_MAX_ITEMS, "too many items for a ConfigDigest");

static const char *const per_node_patterns[] = {
#define PER_NODE(pattern) pattern,
#include "ipc/status/machine_settings.def"
	NULL
};

static const char *const tuning_patterns[] = {
#define TUNING(pattern) pattern,
#include "ipc/status/machine_settings.def"
	NULL
};

static const char *const overridable_patterns[] = {
#define OVERRIDABLE(pattern) pattern,
#include "ipc/status/machine_settings.def"
	NULL
};

typedef struct SharedDigest
{
	slock_t		mutex;
	Deadline	valid_until;
	ConfigDigest digest;
} SharedDigest;

static SharedDigest *shared = NULL;

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
}

const SharedArea config_digest_area = {
	.name = "pg_quorum configuration digest",
	.pointer = &shared,
	.size = sizeof(SharedDigest),
	.initialize = initialize_shared
};

static bool
matches_any(const char *const *patterns, const char *name)
{
	for (; *patterns != NULL; patterns++)
		if (fnmatch(*patterns, name, 0) == 0)
			return true;
	return false;
}

bool
setting_belongs_to_machine(const char *name)
{
	return matches_any(per_node_patterns, name) || matches_any(tuning_patterns, name);
}

bool
setting_is_overridable(const char *name)
{
	return matches_any(overridable_patterns, name) && !matches_any(per_node_patterns, name);
}

bool
config_digest_is_other(const char *name)
{
	for (int i = 0; i < digest_item_count; i++)
		if (pg_strcasecmp(digest_items[i].name, name) == 0)
			return false;
	return !setting_belongs_to_machine(name) && !setting_was_removed(name);
}

uint32
config_digest_limit_unit(const char *name)
{
	return LOCK_TABLE_IS_FIXED && strcmp(name, "max_locks_per_transaction") == 0 ? 2 : 1;
}

void
config_digest_publish(const ConfigDigest *digest)
{
	Deadline	valid_until = deadline_in_ms(VALID_MS);

	SpinLockAcquire(&shared->mutex);
	shared->digest = *digest;
	shared->valid_until = valid_until;
	SpinLockRelease(&shared->mutex);
}

void
config_digest_get(ConfigDigest *digest)
{
	Deadline	valid_until;

	SpinLockAcquire(&shared->mutex);
	*digest = shared->digest;
	valid_until = shared->valid_until;
	SpinLockRelease(&shared->mutex);
	if (deadline_has_passed(valid_until))
		digest->count = digest->meaning.count = 0;
}

static bool
item_differs(int i, const ConfigDigest *node, const ConfigDigest *leader)
{
	if (digest_items[i].kind == PROBLEM_LIMIT_IS_LOWER)
		return node->values[i] < leader->values[i];

	/* One name is one zone, even if the machines have different versions of the time zone database. */
	if (strcmp(digest_items[i].name, "TimeZone") == 0 && node->values[i] == leader->values[i])
		return false;
	return node->meaning.values[i] != leader->meaning.values[i];
}

uint64
config_digest_differences(const ConfigDigest *other)
{
	ConfigDigest own;
	uint64		kinds = 0;

	if (server_is_independent())
		return 0;
	config_digest_get(&own);
	for (int i = 0; i < Min(own.count, other->count); i++)
		if (item_differs(i, other, &own))
			kinds |= PROBLEM_BIT(digest_items[i].kind);
	return kinds;
}

/* ---- naming the differences ---- */

/*
 * In a rolling restart the followers get a new value first.  The leader reports that it has yet to
 * restart, so theirs is no problem.  `pending` is the detail of that report.
 */
static bool
is_pending(const char *pending, const char *name)
{
	return strstr(psprintf(", %s,", asc_tolower(pending, strlen(pending))), psprintf(", %s,", name)) != NULL;
}

/* Adds a whole entry, or else ends the list with dots. */
static void
add_name(StringInfo names, const char *name)
{
	if (names->len >= 3 && strcmp(names->data + names->len - 3, DIGEST_REST) == 0)
		return;
	if (names->len + strlen(name) + sizeof(", , " DIGEST_REST) > PROBLEM_DETAIL_BYTES)
		name = DIGEST_REST;
	appendStringInfo(names, "%s%s", names->len > 0 ? ", " : "", name);
}

/* An entry of ConfigMeaning.settings. */
typedef struct ListedSetting
{
	char		name[NAMEDATALEN * 2];
	unsigned int meaning;
	unsigned int text;
	char		is_default;		/* '0' or '1' */
	const char *shown;			/* empty: must not be shown */
} ListedSetting;

/* Reads the entry that begins there.  The leader's may be malformed. */
static bool
read_setting(const char *entry, ListedSetting *setting)
{
	int			length;

	if (entry == NULL || sscanf(entry, " %127[^=]=%8x %8x %c%n", setting->name, &setting->meaning, &setting->text,
								&setting->is_default, &length) != 4)
		return false;
	setting->shown = pnstrdup(entry + length, strcspn(entry + length, "\n"));
	return true;
}

static bool
find_setting(const ConfigMeaning *node, const char *name, ListedSetting *setting)
{
	return read_setting(strstr(node->settings, psprintf("\n%s=", name)), setting);
}

static void
add_setting(StringInfo names, const char *name, const ConfigMeaning *own, const ConfigMeaning *leader)
{
	ListedSetting setting;
	const char *ours = find_setting(own, name, &setting) ? setting.shown : "default";
	const char *theirs = find_setting(leader, name, &setting) ? setting.shown : "default";

	add_name(names, ours[0] == '\0' || theirs[0] == '\0' ? name :
			 psprintf("%s = %s (leader: %s)", name, ours, theirs));
}

/*
 * Adds the other settings that both nodes have set differently, and those that only one has changed.
 * Another major version may lack a setting, or have that value as its default, so then only the first count.
 */
static void
add_other_settings(StringInfo names, const ConfigMeaning *own, const ConfigMeaning *leader, const char *pending,
				   bool is_same_version)
{
	for (int side = 0; side < 2; side++)
	{
		const ConfigMeaning *node = side == 0 ? leader : own;
		const ConfigMeaning *other = side == 0 ? own : leader;

		for (const char *at = strchr(node->settings, '\n'); at != NULL; at = strchr(at + 1, '\n'))
		{
			ListedSetting a;
			ListedSetting b;
			bool		differs;

			if (!read_setting(at, &a) || !config_digest_is_other(a.name) || is_pending(pending, a.name))
				continue;

			/* The texts count too, because only one node may have loaded the library that defines it. */
			if (find_setting(other, a.name, &b))
				differs = side == 0 && a.meaning != b.meaning && a.text != b.text &&
					(is_same_version || (a.is_default == '0' && b.is_default == '0'));
			else
				differs = is_same_version && a.is_default == '0' && !other->lacks_settings;
			if (differs)
				add_setting(names, a.name, own, leader);
		}
	}
	if (names->len == 0 && is_same_version && (own->lacks_settings || leader->lacks_settings) &&
		own->others_checksum != leader->others_checksum)
		add_name(names, DIGEST_REST);
}

static const DigestRule *
find_rule(const ConfigMeaning *node, uint32 key)
{
	for (int i = 0; i < node->rule_count; i++)
		if (node->rules[i].key == key)
			return &node->rules[i];
	return NULL;
}

static char *
line_of(const DigestRule *rule)
{
	return psprintf("line %u%s", rule->line, rule->is_included ? " of an included file" : "");
}

/* Adds the lines of `node` that have an effect, and that `other` lacks at least in part. */
static void
add_lines(StringInfo names, const char *prefix, const ConfigMeaning *node, const ConfigMeaning *other)
{
	uint32		last_line = 0;

	for (int i = 0; i < node->rule_count && other->rule_count < DIGEST_MAX_RULES; i++)
	{
		const DigestRule *rule = &node->rules[i];

		if (rule->effect != 0 && rule->line != last_line && find_rule(other, rule->key) == NULL)
		{
			add_name(names, psprintf("%s %s", prefix, line_of(rule)));
			last_line = rule->line;
		}
	}
}

/* Only superusers may read pg_hba.conf, so its lines are named by number. */
static void
add_login_rules(StringInfo names, const ConfigMeaning *own, const ConfigMeaning *leader)
{
	add_lines(names, "pg_hba.conf lacks the leader's", leader, own);
	add_lines(names, "pg_hba.conf has the extra", own, leader);
	for (int i = 0; i < own->rule_count && names->len == 0; i++)
	{
		const DigestRule *theirs = find_rule(leader, own->rules[i].key);

		if (theirs != NULL && theirs->effect != own->rules[i].effect)
			add_name(names, psprintf("pg_hba.conf %s differs from the leader's %s in its connection type or order",
									 line_of(&own->rules[i]), line_of(theirs)));
	}
	if (names->len == 0)
		add_name(names, "pg_hba.conf");
}

/* ---- the comparison ---- */

/* Reports the names once there have been some for long enough, and empties them. */
static void
note_differences(ProblemKind kind, StringInfo names)
{
	static int	seconds[PROBLEM_KIND_COUNT];

	seconds[kind] = names->len == 0 ? 0 : Min(seconds[kind] + 1, GRACE_SECONDS);
	node_problem_set_or_clear(kind, seconds[kind] == GRACE_SECONDS ? names->data : NULL);
	resetStringInfo(names);
}

/* Compares the items of one kind that both nodes know. */
static void
compare_kind(ProblemKind kind, const ConfigDigest *own, const ConfigDigest *leader, const char *pending,
			 StringInfo names)
{
	for (int i = 0; i < Min(own->count, leader->count); i++)
	{
		const char *name = digest_items[i].name;

		if (digest_items[i].kind != kind || !item_differs(i, own, leader) || is_pending(pending, name))
			continue;
		if (kind == PROBLEM_LIMIT_IS_LOWER)
			add_name(names, psprintf("%s = %u (leader: %u)", name,
									 own->values[i] * config_digest_limit_unit(name),
									 leader->values[i] * config_digest_limit_unit(name)));
		else if (kind == PROBLEM_LOGIN_RULES_DIFFER)
			add_login_rules(names, &own->meaning, &leader->meaning);
		else
			add_setting(names, name, &own->meaning, &leader->meaning);
	}
	note_differences(kind, names);
}

void
config_digest_compare(void)
{
	KnownNode	node;
	ConfigDigest own;
	ConfigDigest leader = {0};
	const char *pending = "";
	uint32		leader_id;
	bool		is_compared;
	bool		is_same_version = true;
	StringInfoData names;

	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	leader_id = QuorumShmem->status.leader_id;
	is_compared = QuorumShmem->identity.node_id != 0 && !QuorumShmem->identity.is_witness &&
		QuorumShmem->identity.node_id != leader_id;
	LWLockRelease(QuorumShmem->lock);
	config_digest_get(&own);
	is_compared = is_compared && !server_is_independent();
	if (is_compared)
	{
		/* Without a leader the last result stays, because the election needs it. */
		if (!known_nodes_find(leader_id, &node) || !known_node_is_fresh(&node))
			return;
		leader = node.report.digest;
		pending = node.report.problems.details[PROBLEM_RESTART_PENDING];
		is_same_version = node.report.server_version / 10000 == PG_VERSION_NUM / 10000;
		if (own.count == 0 || leader.count == 0 || node.report.role != NODE_LEADER)
			return;
	}
	initStringInfo(&names);
	compare_kind(PROBLEM_SETTINGS_DIFFER, &own, &leader, pending, &names);
	compare_kind(PROBLEM_LIMIT_IS_LOWER, &own, &leader, pending, &names);
	compare_kind(PROBLEM_LOGIN_RULES_DIFFER, &own, &leader, pending, &names);
	if (is_compared)
		add_other_settings(&names, &own.meaning, &leader.meaning, pending, is_same_version);
	note_differences(PROBLEM_OTHER_SETTINGS_DIFFER, &names);
	pfree(names.data);
}
