/*
 * refusal.c
 *	  Why this node cannot serve a request now; see refusal.h.
 *
 * Process: client backend.  Locks: QuorumShmem->lock, shortly.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/identity.h"
#include "transaction/sessions/refusal.h"

Refusal
node_refusal(NodeStatus *status, NodeIdentity *identity)
{
	uint32		removed = pg_atomic_read_u32(&QuorumShmem->removed);

	shmem_get_status(status);
	shmem_get_identity(identity);
	if (identity->node_id == 0)
		return identity_exists() ? REFUSAL_STARTING : REFUSAL_NO_CLUSTER;
	if (removed != 0)
		return removed == REMOVED_LEFT_BEHIND ? REFUSAL_LEFT_BEHIND : REFUSAL_REMOVED;
	if (pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0)
		return REFUSAL_APPLY_STOPPED;
	if (status->has_quorum)
		return REFUSAL_NOT_READY;
	return status->voters_reachable < status->quorum_size ? REFUSAL_MINORITY : REFUSAL_NO_LEADER;
}

bool
node_has_quorum(void)
{
	NodeStatus	status;
	NodeIdentity identity;

	return node_refusal(&status, &identity) == REFUSAL_NOT_READY;
}

/* A physical standby shows what it has replayed, as any hot standby does. */
bool
server_is_detached(void)
{
	return shmem_node_id() == 0 && IsTransactionState() && in_home_database() && !RecoveryInProgress() &&
		!identity_exists() && shared_tables_exist() && !database_is_replicated();
}

int
errdetail_minority(const NodeStatus *status, const NodeIdentity *identity)
{
	return errdetail("%d of %d voters can be reached from node \"%s\"; %d are needed.",
					 status->voters_reachable, status->voter_count, identity->node_name,
					 status->quorum_size);
}

void
require_apply_running(void)
{
	if (pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node has stopped applying the log"),
				 errhint("See last_error in quorum.status.")));
}

void
report_node_is_out(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node is no longer a member of its cluster"),
			 errhint("Connect to a member.")));
}
