/*
 * config_digest.c
 *	  See config_digest.h.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "storage/spin.h"

#include "base/util/wait.h"
#include "ipc/config_digest.h"
#include "ipc/known_nodes.h"

/*
 * A change reaches the nodes one after the other, so a difference must last to count.  A digest that
 * a busy worker has not renewed is withdrawn before it could be taken for such a difference.
 */
#define GRACE_SECONDS 15
#define VALID_MS (DIGEST_INTERVAL_MS + 3000)

/* The positions are part of the wire format: add new items at the end. */
const DigestItem digest_items[] = {
	{"pg_hba.conf", PROBLEM_LOGIN_RULES_DIFFER},
	{"max_connections", PROBLEM_LIMIT_IS_LOWER},
	{"max_locks_per_transaction", PROBLEM_LIMIT_IS_LOWER},
	{"max_prepared_transactions", PROBLEM_LIMIT_IS_LOWER},
	{"max_wal_senders", PROBLEM_LIMIT_IS_LOWER},
	{"max_worker_processes", PROBLEM_LIMIT_IS_LOWER},
	{"DateStyle", PROBLEM_SETTINGS_DIFFER},
	{"IntervalStyle", PROBLEM_SETTINGS_DIFFER},
	{"TimeZone", PROBLEM_SETTINGS_DIFFER},
	{"array_nulls", PROBLEM_SETTINGS_DIFFER},
	{"backslash_quote", PROBLEM_SETTINGS_DIFFER},
	{"bytea_output", PROBLEM_SETTINGS_DIFFER},
	{"default_text_search_config", PROBLEM_SETTINGS_DIFFER},
	{"default_transaction_isolation", PROBLEM_SETTINGS_DIFFER},
	{"extra_float_digits", PROBLEM_SETTINGS_DIFFER},
	{"idle_in_transaction_session_timeout", PROBLEM_SETTINGS_DIFFER},
	{"idle_session_timeout", PROBLEM_SETTINGS_DIFFER},
	{"lc_monetary", PROBLEM_SETTINGS_DIFFER},
	{"lc_numeric", PROBLEM_SETTINGS_DIFFER},
	{"lc_time", PROBLEM_SETTINGS_DIFFER},
	{"lo_compat_privileges", PROBLEM_SETTINGS_DIFFER},
	{"lock_timeout", PROBLEM_SETTINGS_DIFFER},
	{"password_encryption", PROBLEM_SETTINGS_DIFFER},
	{"row_security", PROBLEM_SETTINGS_DIFFER},
	{"search_path", PROBLEM_SETTINGS_DIFFER},
	{"standard_conforming_strings", PROBLEM_SETTINGS_DIFFER},
	{"statement_timeout", PROBLEM_SETTINGS_DIFFER},
	{"transform_null_equals", PROBLEM_SETTINGS_DIFFER},
	{"xmlbinary", PROBLEM_SETTINGS_DIFFER},
	{"xmloption", PROBLEM_SETTINGS_DIFFER},
};
const int	digest_item_count = lengthof(digest_items);

StaticAssertDecl(lengthof(digest_items) <= DIGEST_MAX_ITEMS, "too many items for a ConfigDigest");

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

	config_digest_get(&own);
	for (int i = 0; i < Min(own.count, other->count); i++)
		if (item_differs(i, other, &own))
			kinds |= PROBLEM_BIT(digest_items[i].kind);
	return kinds;
}

/* Compares the items of one kind that both nodes know. */
static void
compare_kind(ProblemKind kind, const ConfigDigest *own, const ConfigDigest *leader)
{
	static int	seconds[PROBLEM_KIND_COUNT];
	StringInfoData names;

	initStringInfo(&names);
	for (int i = 0; i < Min(own->count, leader->count); i++)
		if (digest_items[i].kind == kind && item_differs(i, own, leader))
			appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "", digest_items[i].name);
	seconds[kind] = names.len == 0 ? 0 : Min(seconds[kind] + 1, GRACE_SECONDS);
	if (seconds[kind] == GRACE_SECONDS)
		node_problem_set(kind, names.data);
	else
		node_problem_clear(kind);
	pfree(names.data);
}

void
config_digest_compare(void)
{
	KnownNode	node;
	ConfigDigest own;
	ConfigDigest leader = {0};
	uint32		leader_id;
	bool		is_compared;

	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	leader_id = QuorumShmem->status.leader_id;
	is_compared = QuorumShmem->identity.node_id != 0 && !QuorumShmem->identity.is_witness &&
		QuorumShmem->identity.node_id != leader_id;
	LWLockRelease(QuorumShmem->lock);
	config_digest_get(&own);
	if (is_compared)
	{
		/* Without a leader the last result stays, because the election needs it. */
		if (!known_nodes_find(leader_id, &node) || !known_node_is_fresh(&node))
			return;
		leader = node.report.digest;
		if (node.report.checks_itself && (own.count == 0 || leader.count == 0))
			return;
	}
	compare_kind(PROBLEM_SETTINGS_DIFFER, &own, &leader);
	compare_kind(PROBLEM_LIMIT_IS_LOWER, &own, &leader);
	compare_kind(PROBLEM_LOGIN_RULES_DIFFER, &own, &leader);
}
