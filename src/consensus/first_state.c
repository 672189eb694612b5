/*
 * first_state.c
 *	  Creates the initial log snapshot of a cluster that was restored from a backup.
 *
 * Process: consensus worker, at the node's first start.
 *
 * The tables and their numbers exist, but the entries that produced them are in another cluster's
 * log.  So the new log begins as if it had been compacted, with a snapshot that has the members and
 * no history of transactions.  No transaction is in progress that could need one.
 *
 * Invariants
 *	 1. The snapshot is durable before the journal has its first record.  Any start that finds no
 *		snapshot creates it again, provided that the journal still has its first segment and so
 *		continues from the snapshot.
 *	 2. The snapshot is attributed to the node that was backed up (FIRST_NODE_ID), because this
 *		node's own snapshot would have to be recorded in its journal (recovery.c).
 */
#include "postgres.h"

#include <unistd.h>

#include "storage/fd.h"

#include "base/node/member_config.h"
#include "consensus/log_state_store.h"
#include "consensus/worker_internal.h"

#define FIRST_STATE_TEMPORARY_PATH LOG_STATE_PATH ".first"

/* A node that joined an existing cluster has other members in its first configuration. */
static bool
is_from_backup(const IdentityFile *identity)
{
	MemberConfig *config = palloc(sizeof(MemberConfig));
	bool		is_alone =
		member_config_decode(config, identity->config_bytes, identity->config_length) &&
		config->member_count == 1;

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
