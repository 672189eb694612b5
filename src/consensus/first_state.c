/*
 * first_state.c
 *	  The log state with which the log of a cluster begins that was made from a backup.  Process: consensus worker, at the node's first start.
 *
 * The tables are there, and so are their numbers; what led to them is in the log of another cluster, which is not here.  So this one begins
 * as if it had been trimmed: with a state that knows the members, and of transactions nothing.  Nobody's transaction is under way that could need more.
 *
 * Invariants
 *	 1. It is durable before the journal has its first record.  A start that was interrupted before makes it once more.  So does one that finds none, as long
 *		as the journal is there from its beginning: it leads on from here.
 *	 2. It counts as that of the node which the backup is of (FIRST_NODE_ID): an own one would have to be in the journal (recovery.c).
 */
#include "postgres.h"

#include <unistd.h>

#include "storage/fd.h"

#include "base/node/member_config.h"
#include "consensus/log_state_store.h"
#include "consensus/worker_internal.h"

#define FIRST_STATE_TEMPORARY_PATH LOG_STATE_PATH ".first"

/* Whoever joins a cluster finds others there. */
static bool
is_from_backup(const IdentityFile *identity)
{
	MemberConfig *config = palloc(sizeof(MemberConfig));
	bool		is_alone = member_config_decode(config, identity->config_bytes, identity->config_length) && config->member_count == 1;

	pfree(config);
	return is_alone && identity->config_slot != 0;
}

void
first_state_make(const IdentityFile *identity)
{
	NodeIdentity of_backup = {.cluster_id = identity->cluster_id, .node_id = FIRST_NODE_ID};
	LogState	state;

	if (access(LOG_STATE_PATH, F_OK) == 0 || journal_lowest_segment(QUORUM_DIRECTORY) > 1 || !is_from_backup(identity))
		return;
	log_state_begin(&state, CurrentMemoryContext);
	state.index = identity->config_slot;
	log_state_set_config(&state, identity->config_slot, (uint8 *) identity->config_bytes, identity->config_length);
	log_state_store(&state, &of_backup, FIRST_STATE_TEMPORARY_PATH);
	log_state_free(&state);
	(void) durable_rename(FIRST_STATE_TEMPORARY_PATH, LOG_STATE_PATH, ERROR);
}
