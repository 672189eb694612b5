/*
 * log_limits.c
 *	  How much journal this node keeps for other members, from its settings and its free disk space.
 *
 * A size that the user has set applies as it is.  Only the defaults adapt to the disk.
 *
 * Process: consensus worker.  Locks: those of known_nodes.h and node_problems.h.
 */
#include "postgres.h"

#include <sys/statvfs.h>

#include "utils/guc_tables.h"

#include "base/node/config.h"
#include "base/util/compat.h"
#include "base/util/compat_settings.h"
#include "consensus/log_limits.h"
#include "consensus/worker_internal.h"
#include "ipc/status/known_nodes.h"

#define MB ((uint64) 1024 * 1024)

/* `cache` keeps the setting's address, which never changes. */
static bool
is_set(const char *name, const struct config_generic **cache)
{
	if (*cache == NULL)
	{
		int			count;
		struct config_generic **settings = all_settings(&count);

		for (int i = 0; i < count; i++)
			if (strcmp(settings[i]->name, name) == 0)
				*cache = settings[i];
	}
	return *cache != NULL && (*cache)->source != PGC_S_DEFAULT;
}

static bool
get_free_bytes(uint64 *bytes)
{
	struct statvfs disk;

	if (statvfs(QUORUM_DIRECTORY, &disk) != 0 || disk.f_blocks == 0)
		return false;
	*bytes = (uint64) disk.f_bavail * disk.f_frsize;
	return true;
}

uint64
log_limits_retention_bytes(void)
{
	static const struct config_generic *setting = NULL;
	uint64		limit = quorum_log_retention_size_mb * MB;
	uint64		room;

	if (is_set("quorum.log_retention_size", &setting) || !get_free_bytes(&room))
		return limit;

	/* The journal's own size counts as room, or the limit would fall as the journal grows. */
	room += journal_size_bytes(worker.journal);
	return Min(limit, Max(room / 4, quorum_log_keep_size_mb * MB));
}

bool
log_limits_exceeds_hold(uint64 bytes)
{
	static const struct config_generic *setting = NULL;
	bool		is_over_size = bytes > quorum_log_hold_size_mb * MB;
	uint64		retention = log_limits_retention_bytes();
	uint64		free_bytes;

	if (bytes <= retention)
		return is_over_size && is_set("quorum.log_hold_size", &setting);

	/* A hold may not use the last of the disk for what the retention would not keep. */
	return is_over_size || (get_free_bytes(&free_bytes) && free_bytes < retention);
}

/* Only the leader knows how far the other members are. */
void
log_limits_check_absent(const PaxosStatus *status)
{
	const char *detail = NULL;

	for (uint32 p = 0; status->role == PAXOS_LEADER && p < status->peer_count && detail == NULL; p++)
	{
		const PaxosPeerStatus *peer = &status->peers[p];
		const MemberConfigItem *member = member_config_find(&worker.config, peer->node_id);
		KnownNode	node;
		uint64		bytes;
		uint64		limit;

		if (member == NULL || (known_nodes_find(peer->node_id, &node) && known_node_is_fresh(&node)))
			continue;

		/* A new leader has not heard from an absent member, and keeps its whole journal for it. */
		bytes = trimming_bytes_from(peer->delivered_slot + 1);
		limit = log_limits_retention_bytes();
		if (bytes > limit / 2)
			detail = psprintf("node \"%s\" needs " UINT64_FORMAT " of at most " UINT64_FORMAT " MB",
							  member->node_name, Min(bytes, limit) / MB, limit / MB);
	}
	node_problem_set_or_clear(PROBLEM_RETENTION_HALF_USED, detail);
}
