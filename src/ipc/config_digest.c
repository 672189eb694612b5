/*
 * config_digest.c
 *	  See config_digest.h.
 */
#include "postgres.h"

#include <fnmatch.h>

#include "lib/stringinfo.h"
#include "storage/spin.h"

#include "base/node/config.h"
#include "base/util/wait.h"
#include "ipc/config_digest.h"
#include "ipc/known_nodes.h"

/*
 * A change reaches the nodes one after the other, so a difference must last to count.  A digest that
 * a busy worker has not renewed is withdrawn before it could be taken for such a difference.
 */
#define GRACE_SECONDS 15
#define VALID_MS (DIGEST_INTERVAL_MS + 3000)

const DigestItem digest_items[] = {
	{"pg_hba.conf", PROBLEM_LOGIN_RULES_DIFFER},
#define LIMIT(name) {name, PROBLEM_LIMIT_IS_LOWER},
#define AFFECTS_RESULTS(name) {name, PROBLEM_SETTINGS_DIFFER},
#include "../../quorumctl/machine_settings.def"
};
const int	digest_item_count = lengthof(digest_items);

StaticAssertDecl(lengthof(digest_items) <= DIGEST_MAX_ITEMS, "too many items for a ConfigDigest");

static const char *const machine_patterns[] = {
#define PER_NODE(pattern) pattern,
#define TUNING(pattern) pattern,
#include "../../quorumctl/machine_settings.def"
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

bool
setting_belongs_to_machine(const char *name)
{
	for (int i = 0; i < lengthof(machine_patterns); i++)
		if (fnmatch(machine_patterns[i], name, 0) == 0)
			return true;
	return false;
}

bool
config_digest_is_other(const char *name)
{
	for (int i = 0; i < digest_item_count; i++)
		if (pg_strcasecmp(digest_items[i].name, name) == 0)
			return false;
	return !setting_belongs_to_machine(name);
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
		digest->count = 0;
}

static bool
item_differs(int i, const ConfigDigest *node, const ConfigDigest *leader)
{
	if (digest_items[i].kind == PROBLEM_LIMIT_IS_LOWER)
		return node->values[i] < leader->values[i];
	return node->values[i] != leader->values[i];
}

uint32
config_digest_differences(const ConfigDigest *other)
{
	ConfigDigest own;
	uint32		kinds = 0;

	if (quorum_independent)
		return 0;
	config_digest_get(&own);
	for (int i = 0; i < Min(own.count, other->count); i++)
		if (item_differs(i, other, &own))
			kinds |= PROBLEM_BIT(digest_items[i].kind);
	return kinds;
}

static void
add_name(StringInfo names, const char *name)
{
	appendStringInfo(names, "%s%s", names->len > 0 ? ", " : "", name);
}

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
compare_kind(ProblemKind kind, const ConfigDigest *own, const ConfigDigest *leader, StringInfo names)
{
	for (int i = 0; i < Min(own->count, leader->count); i++)
		if (digest_items[i].kind == kind && item_differs(i, own, leader))
			add_name(names, digest_items[i].name);
	note_differences(kind, names);
}

/* Adds the settings in `list` that `other` lacks, or those for which it has another checksum. */
static void
compare_others(const char *list, const char *other, bool finds_missing, bool skips_rest, StringInfo names)
{
	char		name[NAMEDATALEN * 2];
	char		key[sizeof(name) + 2];
	char		checksum[9];
	int			length;

	for (; sscanf(list, " %127[^=]=%8s%n", name, checksum, &length) == 2; list += length)
	{
		const char *found;

		snprintf(key, sizeof(key), " %s=", name);
		found = strstr(other, key);
		if (skips_rest && strcmp(name, DIGEST_REST) == 0)
			continue;
		if (found == NULL ? finds_missing :
			!finds_missing && strncmp(found + strlen(key), checksum, strlen(checksum)) != 0)
			add_name(names, name);
	}
}

void
config_digest_compare(void)
{
	KnownNode	node;
	ConfigDigest own;
	ConfigDigest leader = {0};
	uint32		leader_id;
	bool		is_compared;
	bool		is_same_version = true;
	StringInfoData names;

	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	leader_id = QuorumShmem->status.leader_id;
	is_compared = QuorumShmem->identity.node_id != 0 && !QuorumShmem->identity.is_witness &&
		QuorumShmem->identity.node_id != leader_id && !quorum_independent;
	LWLockRelease(QuorumShmem->lock);
	config_digest_get(&own);
	if (is_compared)
	{
		/* Without a leader the last result stays, because the election needs it. */
		if (!known_nodes_find(leader_id, &node) || !known_node_is_fresh(&node))
			return;
		leader = node.report.digest;
		is_same_version = node.report.server_version / 10000 == PG_VERSION_NUM / 10000;
		if (node.report.checks_itself &&
			(own.count == 0 || leader.count == 0 || node.report.role != NODE_LEADER))
			return;
	}
	initStringInfo(&names);
	compare_kind(PROBLEM_SETTINGS_DIFFER, &own, &leader, &names);
	compare_kind(PROBLEM_LIMIT_IS_LOWER, &own, &leader, &names);
	compare_kind(PROBLEM_LOGIN_RULES_DIFFER, &own, &leader, &names);
	compare_others(leader.others, own.others, false, !is_same_version, &names);

	/* Another major version may lack a setting, or have that value as its default. */
	if (leader.count > 0 && is_same_version)
	{
		compare_others(leader.others, own.others, true, false, &names);
		compare_others(own.others, leader.others, true, false, &names);
	}
	note_differences(PROBLEM_OTHER_SETTINGS_DIFFER, &names);
	pfree(names.data);
}
